//! Validated, user-chosen names: node groups, task ids, kinds, identities and request ids.
//!
//! A name has 1 to 64 printable characters (LTS's limit), and a task id or request id up to 256. It therefore fits in one
//! log line and never contains a key terminator. Names are cheap to clone and most are stored inline, which matters
//! because each job has four and they are compared dozens of times.

use std::fmt;

use serde::de::{Error, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use smol_str::SmolStr;

use super::{FieldError, level};

/// The longest name in characters (LTS's column width).
const NAME_CHARS_MAX: usize = 64;

/// The longest task id or request id in characters. Applications join several keys of their own into one.
const ID_CHARS_MAX: usize = 256;

/// The maximum length of an alarm subject: a node group, a separator and a task id.
const SUBJECT_CHARS_MAX: usize = NAME_CHARS_MAX + 1 + ID_CHARS_MAX;

fn check(field: &'static str, text: &str, chars_max: usize) -> Result<(), FieldError> {
    // Fast path for ASCII. Most names are ASCII, and every key that is read from disk is validated here.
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

/// The default content type. Most jobs use it and it is slightly too long to be stored inline, so it is kept
/// as a static string.
pub(super) const DEFAULT_CONTENT_TYPE: &str = "application/octet-stream";

fn to_smol_str(text: &str) -> SmolStr {
    if text == DEFAULT_CONTENT_TYPE { SmolStr::new_static(DEFAULT_CONTENT_TYPE) } else { SmolStr::new(text) }
}

/// Deserializes a stored name without validation, because the name was validated before it was stored.
pub(super) struct NameVisitor;

impl Visitor<'_> for NameVisitor {
    type Value = SmolStr;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a name")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<SmolStr, E> {
        Ok(to_smol_str(text))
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
            /// Fails if `text` is empty, too long or contains a control character. The error names the field.
            pub fn new(text: impl AsRef<str>) -> Result<$name, FieldError> {
                check($field, text.as_ref(), $chars_max).map(|()| $name(to_smol_str(text.as_ref())))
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
                deserializer.deserialize_str(NameVisitor).map($name)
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
    NodeGroup,
    "node_group"
);
name!(
    /// The submitter's name for a job. It is unique among the active jobs of a node group.
    TaskId,
    "task_id",
    ID_CHARS_MAX
);
name!(
    /// The user-chosen name of a payload type. It selects the runner for a job.
    Kind,
    "kind"
);
name!(
    /// The name of one TaskTracker or JobClient, which stays the same across restarts.
    Identity,
    "identity"
);
name!(
    /// The idempotency key of a mutating request, chosen by the caller. A retry with the same id gets the
    /// original response.
    RequestId,
    "request_id",
    ID_CHARS_MAX
);
name!(
    /// The media type of a payload or a result, such as `application/json`.
    ContentType,
    "content_type"
);
name!(
    /// The subject of an alarm: a node group, `node_group/identity`, or the name of a JobTracker.
    AlarmSubject,
    "subject",
    SUBJECT_CHARS_MAX
);
name!(
    /// The public part of an API token, which identifies it.
    TokenId,
    "token_id"
);

/// Adds the limit that a name had in earlier releases, which cannot read a stored key with a longer one.
macro_rules! raised_limit {
    ($name:ident, $chars_max:expr) => {
        #[doc(hidden)]
        impl $name {
            /// The feature level that the length needs; 0 if every release accepts it.
            #[inline]
            pub fn level(&self) -> u32 {
                let is_long = self.0.len() > $chars_max && self.0.chars().count() > $chars_max;
                if is_long { level::LONG_IDS } else { 0 }
            }
        }
    };
}

raised_limit!(TaskId, NAME_CHARS_MAX);
raised_limit!(RequestId, NAME_CHARS_MAX);
raised_limit!(AlarmSubject, 2 * NAME_CHARS_MAX + 1);

impl TokenId {
    /// The id of a login session is this prefix and 8 random characters. The id of an API token has only 8.
    pub const LOGIN_SESSION_PREFIX: &str = "sso";

    /// Whether the token is the session of a person who logged in through single sign-on.
    pub fn is_login_session(&self) -> bool {
        self.0.strip_prefix(TokenId::LOGIN_SESSION_PREFIX).is_some_and(|random| random.len() == 8)
    }
}

name!(
    /// The configured name of a recipient of alarm notifications.
    AlarmTarget,
    "target"
);
name!(
    /// The person or team that is responsible for a job.
    Owner,
    "owner"
);
name!(
    /// A label by which jobs are searched and their alarms are routed.
    Tag,
    "tags"
);
name!(
    /// The name of a set of jobs that are defined in files and applied together.
    JobSet,
    "set"
);
name!(
    /// The configured name of an outbox table.
    OutboxName,
    "outbox"
);
name!(
    /// The name of a step, which is unique within its workflow.
    StepName,
    "name"
);
name!(
    /// The name of a gate, which is unique within its node group.
    GateName,
    "name"
);
name!(
    /// The name of a business calendar, which is unique in the cluster.
    CalendarName,
    "name"
);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_1_to_64_printable_characters() {
        assert!(NodeGroup::new("订单 trackers-1").is_ok());
        assert!(Kind::new("x".repeat(64)).is_ok());
        let problem = |text: &str| Kind::new(text).expect_err("the name must be rejected").to_string();
        assert_eq!(problem(""), "kind: is empty; give 1 to 64 printable characters");
        assert_eq!(problem("a\nb"), "kind: contains '\\n'; only printable characters are allowed");
        assert_eq!(problem("a\x7f"), "kind: contains '\\u{7f}'; only printable characters are allowed");
        assert_eq!(problem(&"x".repeat(65)), "kind: has 65 characters; at most 64 are allowed");
    }

    #[test]
    fn an_id_of_65_to_256_characters_needs_its_feature_level() {
        for (chars, needed) in
            [(64, Some(0)), (65, Some(level::LONG_IDS)), (256, Some(level::LONG_IDS)), (257, None)]
        {
            let text = "单".repeat(chars);
            assert_eq!(TaskId::new(&text).ok().map(|id| id.level()), needed, "{chars}");
            assert_eq!(RequestId::new(&text).ok().map(|id| id.level()), needed, "{chars}");
        }
    }
}
