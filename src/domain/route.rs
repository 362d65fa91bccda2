//! Restrictions on which TaskTrackers of a node group may execute a job.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::workflow::limits::KEY_BYTES_MAX;
use super::{FieldError, Identity};

/// Names and values that a TaskTracker offers or a job requires.
pub type Labels = BTreeMap<String, String>;

/// The TaskTrackers that may execute a job. It is stored by position, so its fields never change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Route {
    /// A TaskTracker must offer all of these labels.
    pub labels: Labels,
    /// Jobs with the same key run on the same TaskTracker while it is available.
    pub sticky_key: Option<String>,
    /// The only TaskTracker that may execute the job. Only a broadcast sets it, and it overrides `sticky_key`.
    pub pin: Option<Identity>,
}

impl Route {
    /// The maximum number of labels that a job requires.
    pub const REQUIRED_LABELS_MAX: usize = 8;
    /// The maximum number of labels that a TaskTracker offers.
    pub const OFFERED_LABELS_MAX: usize = 32;
    /// The longest name of a label in characters.
    pub const LABEL_NAME_CHARS_MAX: usize = 64;
    /// The longest value of a label in bytes.
    pub const LABEL_VALUE_BYTES_MAX: usize = 256;

    /// Returns the route in the form that a job stores: `None` if it restricts nothing.
    pub fn unless_empty(self) -> Option<Box<Route>> {
        (self != Route::default()).then(|| Box::new(self))
    }

    /// Validates the labels of a job, a step or a TaskTracker, which may have up to `max` of them.
    ///
    /// # Errors
    /// Returns the first problem, as an error of the field `labels`.
    pub fn check_labels(labels: &Labels, max: usize) -> Result<(), FieldError> {
        let problem = if labels.len() > max {
            Some(format!("has {} entries; at most {max} are allowed", labels.len()))
        } else {
            labels.iter().find_map(|(name, value)| label_problem(name, value))
        };
        problem.map_or(Ok(()), |problem| Err(FieldError::new("labels", problem)))
    }

    /// Returns the errors of a job's route.
    pub(super) fn check(&self) -> Vec<FieldError> {
        let mut errors = Vec::new();
        errors.extend(Route::check_labels(&self.labels, Route::REQUIRED_LABELS_MAX).err());
        if let Some(key) = self.sticky_key.as_ref().filter(|key| !(1..=KEY_BYTES_MAX).contains(&key.len())) {
            let problem = format!("has {} bytes; must have 1 to {KEY_BYTES_MAX}", key.len());
            errors.push(FieldError::new("sticky_key", problem));
        }
        errors
    }
}

fn label_problem(name: &str, value: &str) -> Option<String> {
    let (chars_max, bytes_max) = (Route::LABEL_NAME_CHARS_MAX, Route::LABEL_VALUE_BYTES_MAX);
    if !(1..=chars_max).contains(&name.chars().count()) || name.contains(|c: char| c == '=' || c.is_control())
    {
        let start: String = name.chars().take(chars_max).collect();
        return Some(format!(
            "has the name {start:?}; give 1 to {chars_max} printable characters other than `=`"
        ));
    }
    (value.len() > bytes_max || value.contains(char::is_control))
        .then(|| format!("has an invalid value for {name}; give at most {bytes_max} bytes of printable text"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_are_short_and_printable() {
        let is_valid = |name: &str, value: &str, max: usize| {
            Route::check_labels(&[(name.to_owned(), value.to_owned())].into(), max).is_ok()
        };
        assert!(is_valid("gpu", "a=100", 1) && is_valid(&"n".repeat(64), "", 1));
        assert!(!is_valid("gpu", "a100", 0));
        assert!(["", "a=b", "a\n", &"n".repeat(65)].iter().all(|name| !is_valid(name, "v", 1)));
        assert!(["a\n", &"v".repeat(257)].iter().all(|value| !is_valid("n", value, 1)));
    }

    #[test]
    fn sticky_key_is_bounded() {
        let errors =
            |bytes: usize| Route { sticky_key: Some("k".repeat(bytes)), ..Route::default() }.check().len();
        assert_eq!([0, 1, KEY_BYTES_MAX, KEY_BYTES_MAX + 1].map(errors), [1, 0, 0, 1]);
    }
}
