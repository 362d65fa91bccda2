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
    let mut row: Vec<usize> = (0..=b.len()).collect();
    for (i, left) in a.bytes().enumerate() {
        let mut diagonal = i;
        row[0] = i + 1;
        for (j, right) in b.bytes().enumerate() {
            let changed = diagonal + usize::from(left != right);
            diagonal = row[j + 1];
            row[j + 1] = changed.min(diagonal + 1).min(row[j] + 1);
        }
    }
    row[b.len()]
}
