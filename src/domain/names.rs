//! Names that people choose: node groups, task ids, kinds, identities, request ids.
//!
//! A name is 1 to 64 printable characters (LTS's limit), so it fits one line of a log, one cell of a table and one
//! terminator of a key. Cloning one is cheap, and most take no memory of their own: a job has four, and they are compared by
//! the dozen for each.

use std::fmt;

use serde::de::{Error, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use smol_str::SmolStr;

use super::FieldError;

/// The longest name in characters (LTS's column width).
const NAME_CHARS_MAX: usize = 64;

/// The longest subject of an alarm: two names and what is between them.
const SUBJECT_CHARS_MAX: usize = 2 * NAME_CHARS_MAX + 1;

fn check(field: &'static str, text: &str, chars_max: usize) -> Result<(), FieldError> {
    // Most are plain ASCII, and each key that is read from disk comes by here.
    if (1..=chars_max).contains(&text.len()) && text.bytes().all(|byte| matches!(byte, b' '..=b'~')) {
        return Ok(());
    }
    if text.is_empty() {
        return Err(FieldError::new(field, format!("is empty; give 1 to {chars_max} printable characters")));
    }
    let chars = text.chars().count();
    if chars > chars_max {
        return Err(FieldError::new(
            field,
            format!("has {chars} characters; at most {chars_max} are allowed"),
        ));
    }
    match text.chars().find(|c| c.is_control()) {
        Some(c) => {
            Err(FieldError::new(field, format!("contains {c:?}; only printable characters are allowed")))
        }
        None => Ok(()),
    }
}

/// The content type of payloads of which nothing is said. It is just too long to be kept in place, and most jobs have it.
pub(super) const ANY_BYTES: &str = "application/octet-stream";

fn small(text: &str) -> SmolStr {
    if text == ANY_BYTES { SmolStr::new_static(ANY_BYTES) } else { SmolStr::new(text) }
}

/// Takes a stored name as it is: it was checked when it came.
struct Text;

impl Visitor<'_> for Text {
    type Value = SmolStr;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a name")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<SmolStr, E> {
        Ok(small(text))
    }
}

macro_rules! name {
    ($(#[$doc:meta])* $name:ident, $field:literal) => {
        name!($(#[$doc])* $name, $field, NAME_CHARS_MAX);
    };
    ($(#[$doc:meta])* $name:ident, $field:literal, $chars_max:expr) => {
        $(#[$doc])*
        #[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(SmolStr);

        impl $name {
            /// # Errors
            /// If `text` is empty, too long or not printable; the error names the field.
            pub fn new(text: impl AsRef<str>) -> Result<$name, FieldError> {
                check($field, text.as_ref(), $chars_max).map(|()| $name(small(text.as_ref())))
            }
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }
        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }
        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }
        impl Serialize for $name {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.serialize_str(&self.0)
            }
        }
        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<$name, D::Error> {
                deserializer.deserialize_str(Text).map($name)
            }
        }
        impl std::str::FromStr for $name {
            type Err = FieldError;
            fn from_str(text: &str) -> Result<$name, FieldError> {
                $name::new(text)
            }
        }
    };
}

name!(
    /// A group of TaskTrackers (a queue) or of JobClients (a feedback address).
    NodeGroup, "node_group"
);
name!(
    /// The submitter's own name of a job, unique in its node group while the job lives.
    TaskId, "task_id"
);
name!(
    /// The wire name of a payload type, chosen by the user.
    Kind, "kind"
);
name!(
    /// The stable name of one TaskTracker or JobClient, the same after a restart.
    Identity, "identity"
);
name!(
    /// Chosen by the caller of a mutating request; a retry with the same one gets the first answer.
    RequestId, "request_id"
);
name!(
    /// The media type of a payload or a result, such as `application/json`.
    ContentType, "content_type"
);
name!(
    /// What an alarm is about: a node group, `node_group/identity`, or the name of a JobTracker.
    AlarmSubject, "subject", SUBJECT_CHARS_MAX
);
name!(
    /// By what a token is known, its part that is no secret.
    TokenId, "token_id"
);
name!(
    /// Who is told of alarms, by the name that the configuration gives.
    AlarmTarget, "target"
);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_1_to_64_printable_characters() {
        assert!(NodeGroup::new("订单 trackers-1").is_ok());
        assert!(TaskId::new("x".repeat(64)).is_ok());
        let problem = |text: &str| TaskId::new(text).expect_err("must be refused").to_string();
        assert_eq!(problem(""), "task_id: is empty; give 1 to 64 printable characters");
        assert_eq!(problem("a\nb"), "task_id: contains '\\n'; only printable characters are allowed");
        assert_eq!(problem("a\x7f"), "task_id: contains '\\u{7f}'; only printable characters are allowed");
        assert_eq!(problem(&"x".repeat(65)), "task_id: has 65 characters; at most 64 are allowed");
    }
}
