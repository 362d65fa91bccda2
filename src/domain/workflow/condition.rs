//! The condition of a step, which compares a param or a part of a result with a fixed text.
//!
//! Every replica evaluates conditions and stores the messages, so neither may depend on how a JSON library formats
//! numbers or errors.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use super::limits::{CONDITION_BYTES_MAX, FIELD_DEPTH_MAX};
use crate::{FieldError, StepName};

/// The part of a value that a message shows.
const SHOWN_CHARS_MAX: usize = 64;

/// A comparison that must hold for a step to run.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Condition {
    pub operand: Operand,
    pub comparison: Comparison,
    pub value: String,
}

/// The value that a condition reads.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Operand {
    Param(String),
    /// `field` is a path such as `checks.0.state`. It is empty for the whole result.
    Result {
        step: StepName,
        field: String,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Comparison {
    Equals,
    NotEquals,
}

impl Condition {
    /// The step whose result the condition reads.
    pub fn source(&self) -> Option<&StepName> {
        match &self.operand {
            Operand::Param(_) => None,
            Operand::Result { step, .. } => Some(step),
        }
    }

    /// Returns the reason if the condition does not hold for this value. A param that is not set counts as empty.
    pub fn mismatch(&self, actual: Option<&str>) -> Option<String> {
        let is_equal = actual.unwrap_or_default() == self.value;
        let wanted = match (self.comparison, is_equal) {
            (Comparison::Equals, true) | (Comparison::NotEquals, false) => return None,
            (Comparison::Equals, false) => quoted(&self.value),
            (Comparison::NotEquals, true) => "a different value".to_owned(),
        };
        let actual = actual.map_or_else(|| "not set".to_owned(), quoted);
        Some(format!("{} is {actual}, and only_if requires {wanted}", self.operand))
    }

    /// Returns the text that a condition compares: the content of a JSON string, or any other value as it is written.
    ///
    /// # Errors
    /// Completes the sentence "the result ..." if it has no single value at `field`.
    pub fn value_in(result: &[u8], field: &str) -> Result<String, String> {
        let mut text = std::str::from_utf8(result).map_err(|_| "is not UTF-8 text")?.trim_ascii();
        if !field.is_empty() {
            serde_json::from_str::<&RawValue>(text).map_err(|_| "is not JSON")?;
            text = field.split('.').try_fold(text, member).ok_or_else(|| format!("has no field {field}"))?;
            if text.starts_with(['{', '[']) {
                return Err(format!("has an object or a list in field {field}"));
            }
        }
        Ok(serde_json::from_str(text).unwrap_or_else(|_| text.to_owned()))
    }

    pub(super) fn bytes(&self) -> usize {
        let (Operand::Param(name) | Operand::Result { field: name, .. }) = &self.operand;
        name.len() + self.value.len()
    }

    pub(super) fn error(&self) -> Option<FieldError> {
        let bytes = self.bytes();
        if bytes > CONDITION_BYTES_MAX {
            let problem = format!("has {bytes} bytes; at most {CONDITION_BYTES_MAX} are allowed");
            return Some(FieldError::new("only_if", problem));
        }
        let Operand::Result { field, .. } = &self.operand else { return None };
        let is_path = field.split('.').count() <= FIELD_DEPTH_MAX && !field.split('.').any(str::is_empty);
        (!field.is_empty() && !is_path).then(|| {
            let problem =
                format!("must be 1 to {FIELD_DEPTH_MAX} names with dots between them, as in checks.0.state");
            FieldError::new("only_if.field", problem)
        })
    }
}

impl fmt::Display for Operand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Operand::Param(name) => write!(f, "param {name}"),
            Operand::Result { step, field } if field.is_empty() => write!(f, "the result of step {step}"),
            Operand::Result { step, field } => write!(f, "field {field} of the result of step {step}"),
        }
    }
}

/// Returns the JSON text of an object's member or of a list's element.
fn member<'a>(json: &'a str, name: &str) -> Option<&'a str> {
    let value = if json.starts_with('[') {
        serde_json::from_str::<Vec<&RawValue>>(json).ok()?.into_iter().nth(name.parse().ok()?)
    } else {
        serde_json::from_str::<BTreeMap<String, &RawValue>>(json).ok()?.remove(name)
    };
    value.map(RawValue::get)
}

fn quoted(text: &str) -> String {
    let shown: String = text.chars().take(SHOWN_CHARS_MAX).collect();
    let ellipsis = if shown.len() < text.len() { "..." } else { "" };
    format!("\"{}{ellipsis}\"", shown.replace(char::is_control, " "))
}
