//! Normalises the characters and names in pasted input: full-width and typographic characters, quotes,
//! escapes, and long weekday and month names.

use std::borrow::Cow;

/// The full-width forms of ASCII characters, and their offset from ASCII.
const FULL_WIDTH: std::ops::RangeInclusive<char> = '\u{ff01}'..='\u{ff5e}';
const FULL_WIDTH_ABOVE_ASCII: u32 = 0xfee0;

/// Quotation marks that are often copied together with an expression.
const QUOTES: [char; 11] = ['\'', '"', '`', '‘', '’', '“', '”', '「', '」', '«', '»'];

/// Characters that join the items on both sides. `/` is not included, because a field may start with it
/// (`/5`).
const JOINING: [char; 3] = [',', '-', '#'];

/// Long names and their cron abbreviations.
const NAMES: [(&str, &str); 25] = [
    ("SUNDAY", "SUN"),
    ("MONDAY", "MON"),
    ("TUESDAY", "TUE"),
    ("TUES", "TUE"),
    ("WEDNESDAY", "WED"),
    ("WEDS", "WED"),
    ("THURSDAY", "THU"),
    ("THURS", "THU"),
    ("THUR", "THU"),
    ("FRIDAY", "FRI"),
    ("SATURDAY", "SAT"),
    ("JANUARY", "JAN"),
    ("FEBRUARY", "FEB"),
    ("MARCH", "MAR"),
    ("APRIL", "APR"),
    ("JUNE", "JUN"),
    ("JULY", "JUL"),
    ("AUGUST", "AUG"),
    ("SEPTEMBER", "SEP"),
    ("SEPT", "SEP"),
    ("OCTOBER", "OCT"),
    ("NOVEMBER", "NOV"),
    ("DECEMBER", "DEC"),
    ("WEEKDAYS", "MON-FRI"),
    ("WEEKENDS", "SAT,SUN"),
];

/// Converts the text to ASCII where possible, strips surrounding quotes and abbreviates names. Line breaks
/// are kept, because they separate expressions.
pub(super) fn to_plain_ascii(text: &str) -> String {
    let ascii: String = text.chars().filter_map(ascii).collect();
    let bare = ascii.trim().trim_matches(QUOTES).trim();
    words(bare).map(abbreviate).collect()
}

/// Removes the spaces inside lists and ranges, as in `MON, FRI` and `MON - FRI`.
pub(super) fn join_lists(plain: &str) -> String {
    let mut fields: Vec<String> = Vec::new();
    for part in plain.split_whitespace() {
        match fields.last_mut() {
            Some(before) if before.ends_with(JOINING) || part.starts_with(JOINING) => before.push_str(part),
            _ => fields.push(part.to_owned()),
        }
    }
    fields.join(" ")
}

/// Returns the ASCII equivalent of a character. Returns `None` for invisible characters and for backslashes,
/// which escape a star in shells and Markdown.
fn ascii(character: char) -> Option<char> {
    Some(match character {
        '\\' | '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2060}' | '\u{feff}' => {
            return None;
        }
        character if FULL_WIDTH.contains(&character) => {
            char::from_u32(u32::from(character) - FULL_WIDTH_ABOVE_ASCII).unwrap_or(character)
        }
        '\u{2010}'..='\u{2015}' | '−' | '﹣' | '﹘' => '-',
        '、' | '﹐' | '﹑' => ',',
        '∗' | '⁎' | '﹡' => '*',
        '∕' | '⁄' => '/',
        '﹖' => '?',
        '﹟' => '#',
        character if character.is_whitespace() && !character.is_control() => ' ',
        character => character,
    })
}

/// Splits the text into alternating runs of letters and other characters.
fn words(text: &str) -> impl Iterator<Item = &str> {
    let mut rest = text;
    std::iter::from_fn(move || {
        let is_word = rest.chars().next()?.is_ascii_alphabetic();
        let end = rest.find(|c: char| c.is_ascii_alphabetic() != is_word).unwrap_or(rest.len());
        let (word, after_part) = rest.split_at(end);
        rest = after_part;
        Some(word)
    })
}

/// Abbreviates a name: `MONDAY` becomes `MON` and `FRIDAYL` becomes `FRIL`.
fn abbreviate(word: &str) -> Cow<'_, str> {
    let upper = word.to_ascii_uppercase();
    let known = |name: &str| NAMES.iter().find(|(long, _)| *long == name).map(|(_, short)| *short);
    match (known(&upper), upper.strip_suffix('L').and_then(known)) {
        (Some(short), _) => short.into(),
        (None, Some(last)) => format!("{last}L").into(),
        (None, None) => word.into(),
    }
}
