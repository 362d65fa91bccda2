//! The two names of each cluster limit that is a retention period. The protocol, JSON output and stored text
//! use `X_kept`. Text for people uses `X_retention`. The API accepts both.

/// Returns the name to show for the limit that the protocol calls `name`.
#[doc(hidden)]
pub fn limit_display_name(name: &str) -> String {
    name.strip_suffix("_kept").map_or_else(|| name.to_owned(), |subject| format!("{subject}_retention"))
}

/// Returns whether `given` is either name of the limit that the protocol calls `name`.
#[doc(hidden)]
pub fn is_limit_name(given: &str, name: &str) -> bool {
    given == name || given == limit_display_name(name)
}
