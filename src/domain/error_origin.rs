//! The type and place of an exception, by which failures with different messages are recognised as one cause.

use serde::{Deserialize, Serialize};

/// The type of an exception, and the innermost frame of the application that it passed through. Each string has at most
/// [`ErrorOrigin::BYTES_MAX`] bytes, and no control characters.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ErrorOrigin {
    pub type_name: String,
    /// A path or module name that is the same on every host.
    pub file: String,
    /// Empty if it is unknown.
    pub function: String,
    /// 0 if it is unknown.
    pub line: u32,
}

impl ErrorOrigin {
    /// The maximum size of each string. It leaves room for a qualified class name.
    pub const BYTES_MAX: usize = 256;

    /// Returns the place, such as `app.py:7 in send`. It is empty if only the type is known.
    pub fn place(&self) -> String {
        let ErrorOrigin { file, function, line, .. } = self;
        let file = if file.is_empty() || *line == 0 { file.clone() } else { format!("{file}:{line}") };
        let separator = if file.is_empty() || function.is_empty() { "" } else { " in " };
        format!("{file}{separator}{function}")
    }

    /// Returns the total size of the strings.
    pub fn bytes(&self) -> usize {
        self.type_name.len() + self.file.len() + self.function.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn place_omits_what_is_unknown() {
        let place = |file: &str, function: &str, line| {
            ErrorOrigin { type_name: "E".into(), file: file.into(), function: function.into(), line }.place()
        };
        assert_eq!(place("app.py", "send", 7), "app.py:7 in send");
        assert_eq!([place("app.py", "", 0), place("", "send", 7), place("", "", 0)], ["app.py", "send", ""]);
    }
}
