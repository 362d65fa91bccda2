//! Finds the known name that a misspelled one probably means, for "did you mean" in error messages.

/// Returns the candidate that is closest to `name`, if it is within one edit for every three letters. Case,
/// `_` and `-` are ignored, so `nodeGroup` finds `node_group`.
pub fn nearest_name<T: AsRef<str>>(name: &str, candidates: impl IntoIterator<Item = T>) -> Option<T> {
    let letters = |text: &str| text.replace(['_', '-'], "").to_lowercase();
    let name = letters(name);
    let edits_max = name.len().div_ceil(3);
    let scored = candidates.into_iter().map(|known| (edit_distance(&name, &letters(known.as_ref())), known));
    scored.filter(|(edits, _)| *edits <= edits_max).min_by_key(|(edits, _)| *edits).map(|(_, known)| known)
}

/// The Levenshtein distance of two strings, in bytes.
pub fn edit_distance(a: &str, b: &str) -> usize {
    // `strsim::levenshtein` counts characters, and the generic function does not accept slices.
    strsim::generic_levenshtein(&a.as_bytes().to_vec(), &b.as_bytes().to_vec())
}
