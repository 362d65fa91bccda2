//! A validation error for one field of a request.

use std::borrow::Cow;
use std::fmt;

/// One invalid field. A rejected request lists all invalid fields that were found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FieldError {
    /// The field's path in the API, such as `job.cron.expression`.
    pub field: Cow<'static, str>,
    /// A lower-case phrase that describes the problem and the valid values.
    pub problem: String,
}

impl FieldError {
    pub fn new(field: impl Into<Cow<'static, str>>, problem: impl Into<String>) -> FieldError {
        FieldError { field: field.into(), problem: problem.into() }
    }

    /// Prefixes the field's path with `parent`. For example, `expression` under `job.cron` becomes
    /// `job.cron.expression`.
    pub fn under(self, parent: &str) -> FieldError {
        FieldError { field: format!("{parent}.{}", self.field).into(), problem: self.problem }
    }
}

/// The codes of violations. Within a process a fixed phrase marks the code.
#[doc(hidden)]
impl FieldError {
    /// The schedule is valid, but has no occurrence left.
    pub const NO_OCCURRENCE: &str = "NO_OCCURRENCE";
    pub const LEAVES_NO_OCCURRENCE: &str = "leaves no occurrence";
    pub const NEVER_FIRES_AFTER: &str = "never fires after";

    /// Returns the code that the API sends as the violation's `reason`.
    pub fn reason(&self) -> Option<&'static str> {
        let phrases = [Self::LEAVES_NO_OCCURRENCE, Self::NEVER_FIRES_AFTER];
        phrases.iter().any(|phrase| self.problem.contains(phrase)).then_some(Self::NO_OCCURRENCE)
    }
}

impl fmt::Display for FieldError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.field, self.problem)
    }
}

impl std::error::Error for FieldError {}
