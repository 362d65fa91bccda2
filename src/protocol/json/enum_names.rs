//! Converts between enum numbers and value names. The names omit the prefix that all values of an enum share.

use prost_reflect::EnumDescriptor;

/// Returns the common prefix of the value names, such as `JOB_STATE_` for `JOB_STATE_UNSPECIFIED`.
fn prefix(enum_type: &EnumDescriptor) -> String {
    enum_type.default_value().name().trim_end_matches("UNSPECIFIED").to_owned()
}

/// Returns the name of an enum value, such as `SUCCEEDED`, or its number if this version does not know the
/// value.
pub fn enum_name(enum_type: &EnumDescriptor, number: i32) -> String {
    match enum_type.get_value(number) {
        Some(value) => value.name().trim_start_matches(&prefix(enum_type)).to_owned(),
        None => number.to_string(),
    }
}

/// Returns the names of all values except `UNSPECIFIED`.
#[doc(hidden)]
pub fn all_names(enum_type: &EnumDescriptor) -> Vec<String> {
    enum_type
        .values()
        .filter(|value| value.number() != 0)
        .map(|value| enum_name(enum_type, value.number()))
        .collect()
}

/// Parses a value name, with or without the prefix and in any letter case.
pub(super) fn read(enum_type: &EnumDescriptor, text: &str) -> Result<i32, String> {
    let prefix = prefix(enum_type);
    let matches_text = |name: &str| {
        name.eq_ignore_ascii_case(text) || name.trim_start_matches(&prefix).eq_ignore_ascii_case(text)
    };
    let found = enum_type.values().find(|value| matches_text(value.name())).map(|value| value.number());
    found.ok_or_else(|| format!("is {text:?}; expected one of {}", all_names(enum_type).join(", ")))
}
