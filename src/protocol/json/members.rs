//! Splits a JSON object or array into its parts without parsing them. Memory is bounded by the caller's count limit.

use std::collections::BTreeMap;
use std::fmt;

use serde::de::{Deserializer as _, Error, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;

/// The maximum length of a name or value that is quoted in an error message.
const EXCERPT_BYTES_MAX: usize = 256;

/// The members of an object, with their values unparsed.
#[doc(hidden)]
pub type Members<'a> = BTreeMap<String, &'a RawValue>;

/// Returns the members of an object. Keeps at most `max + 1`, so that the caller can detect that there are
/// too many.
pub(super) fn members(json: &RawValue, max: usize) -> Result<Members<'_>, String> {
    if type_name(json) != "an object" {
        return Err(format!("is {}; expected an object", type_name(json)));
    }
    let mut parser = serde_json::Deserializer::from_str(json.get());
    parser.deserialize_map(FirstMembers(max)).map_err(|error| error.to_string())
}

/// Returns the items of an array. Keeps at most `max + 1`, so that the caller can detect that there are too
/// many.
pub(super) fn items(json: &RawValue, max: usize) -> Result<Vec<&RawValue>, String> {
    if type_name(json) != "a list" {
        return Err(format!("is {}; expected a list", type_name(json)));
    }
    let mut parser = serde_json::Deserializer::from_str(json.get());
    parser.deserialize_seq(FirstItems(max)).map_err(|error| error.to_string())
}

/// The JSON type of a value, for error messages.
pub(super) fn type_name(json: &RawValue) -> &'static str {
    match json.get().as_bytes()[0] {
        b'{' => "an object",
        b'[' => "a list",
        b'"' => "a string",
        b't' | b'f' => "a boolean",
        b'n' => "null",
        _ => "a number",
    }
}

/// Returns the start of an untrusted name, so that an error does not echo megabytes of the request.
#[doc(hidden)]
pub fn excerpt(text: &str) -> &str {
    let end = (0..=EXCERPT_BYTES_MAX.min(text.len())).rev().find(|at| text.is_char_boundary(*at));
    &text[..end.unwrap_or(0)]
}

struct FirstMembers(usize);

impl<'de> Visitor<'de> for FirstMembers {
    type Value = Members<'de>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut object: A) -> Result<Members<'de>, A::Error> {
        let mut members = Members::new();
        while let Some((name, value)) = object.next_entry::<String, &RawValue>()? {
            if members.contains_key(&name) {
                return Err(A::Error::custom(format_args!(
                    "has the field {:?} twice; remove one",
                    excerpt(&name)
                )));
            }
            members.insert(name, value);
            if members.len() > self.0 {
                while object.next_entry::<IgnoredAny, IgnoredAny>()?.is_some() {}
                break;
            }
        }
        Ok(members)
    }
}

struct FirstItems(usize);

impl<'de> Visitor<'de> for FirstItems {
    type Value = Vec<&'de RawValue>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut array: A) -> Result<Self::Value, A::Error> {
        let mut items = Vec::new();
        while let Some(item) = array.next_element()? {
            items.push(item);
            if items.len() > self.0 {
                while array.next_element::<IgnoredAny>()?.is_some() {}
                break;
            }
        }
        Ok(items)
    }
}
