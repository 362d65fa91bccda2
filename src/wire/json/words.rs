//! Converts between enum numbers and value names. The names omit the prefix that all values of an enum share.

use prost_reflect::EnumDescriptor;

/// Returns the common prefix of the value names, such as `JOB_STATE_` for `JOB_STATE_UNSPECIFIED`.
fn prefix(words: &EnumDescriptor) -> String {
    words.default_value().name().trim_end_matches("UNSPECIFIED").to_owned()
}

/// Returns the name of an enum value, such as `SUCCEEDED`, or its number if this version does not know the
/// value.
pub fn word(words: &EnumDescriptor, number: i32) -> String {
    match words.get_value(number) {
        Some(value) => value.name().trim_start_matches(&prefix(words)).to_owned(),
        None => number.to_string(),
    }
}

/// Returns the names of all values except `UNSPECIFIED`.
pub(super) fn all(words: &EnumDescriptor) -> Vec<String> {
    words.values().filter(|value| value.number() != 0).map(|value| word(words, value.number())).collect()
}

/// Parses a value name, with or without the prefix and in any letter case.
pub(super) fn read(words: &EnumDescriptor, text: &str) -> Result<i32, String> {
    let prefix = prefix(words);
    let is_meant = |name: &str| {
        name.eq_ignore_ascii_case(text) || name.trim_start_matches(&prefix).eq_ignore_ascii_case(text)
    };
    let found = words.values().find(|value| is_meant(value.name())).map(|value| value.number());
    found.ok_or_else(|| format!("is {text:?}; expected one of {}", all(words).join(", ")))
}
