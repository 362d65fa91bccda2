//! Splits a JSON object or array into its parts without parsing them. Memory is bounded by the caller's count limit.

use std::collections::BTreeMap;
use std::fmt;

use serde::de::{Deserializer as _, Error, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;

/// How much of a name or value an error message repeats.
const EXCERPT_BYTES_MAX: usize = 256;

/// The members of an object, each as it was sent.
pub(crate) type Members<'a> = BTreeMap<String, &'a RawValue>;

/// The members of an object. Keeps at most `max + 1`, so that the caller can tell that there are too many.
pub(super) fn members(json: &RawValue, max: usize) -> Result<Members<'_>, String> {
    if what(json) != "an object" {
        return Err(format!("is {}; an object is wanted", what(json)));
    }
    let mut parser = serde_json::Deserializer::from_str(json.get());
    parser.deserialize_map(FirstMembers(max)).map_err(|error| error.to_string())
}

/// The items of an array. Keeps at most `max + 1`, so that the caller can tell that there are too many.
pub(super) fn items(json: &RawValue, max: usize) -> Result<Vec<&RawValue>, String> {
    if what(json) != "a list" {
        return Err(format!("is {}; a list is wanted", what(json)));
    }
    let mut parser = serde_json::Deserializer::from_str(json.get());
    parser.deserialize_seq(FirstItems(max)).map_err(|error| error.to_string())
}

/// The JSON type of a value, for error messages.
pub(super) fn what(json: &RawValue) -> &'static str {
    match json.get().as_bytes()[0] {
        b'{' => "an object",
        b'[' => "a list",
        b'"' => "a text",
        b't' | b'f' => "true or false",
        b'n' => "null",
        _ => "a number",
    }
}

/// The start of an untrusted name. An error must not repeat megabytes of its request.
pub(super) fn excerpt(text: &str) -> &str {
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
                return Err(A::Error::custom(format_args!("has {:?} twice", excerpt(&name))));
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
