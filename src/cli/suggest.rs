//! Finds the name that a misspelled one was probably meant to be.

/// One typing mistake is tolerated for each so many characters.
const CHARS_PER_MISTAKE: usize = 3;

/// The closest of `known`, ignoring case, if it is close enough to be a typing mistake.
pub(super) fn nearest<'a>(typed: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let letters = |text: &str| -> Vec<char> { text.to_lowercase().chars().collect() };
    let typed = letters(typed);
    // A payload may be long, and the distance costs the product of both lengths.
    let known = known.into_iter().filter(|name| typed.len() <= 2 * name.len());
    let (mistakes, name) = known.map(|name| (edit_distance(&typed, &letters(name)), name)).min()?;
    (mistakes * CHARS_PER_MISTAKE <= typed.len()).then_some(name)
}

/// The optimal string alignment distance: swapping two neighbours counts as one mistake.
fn edit_distance(a: &[char], b: &[char]) -> usize {
    let mut rows = vec![(0..=b.len()).collect::<Vec<_>>()];
    for (i, left) in a.iter().enumerate() {
        let mut row = vec![i + 1];
        for (j, right) in b.iter().enumerate() {
            let mut best = (rows[i][j] + usize::from(left != right)).min(rows[i][j + 1] + 1).min(row[j] + 1);
            if i > 0 && j > 0 && *left == b[j - 1] && a[i - 1] == *right {
                best = best.min(rows[i - 1][j - 1] + 1);
            }
            row.push(best);
        }
        rows.push(row);
    }
    rows[a.len()][b.len()]
}
