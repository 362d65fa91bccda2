//! A JSON tree that preserves the order of members and all digits of numbers.

use serde::{Serialize, Serializer};
use serde_json::Value;
use serde_json::value::RawValue;

/// A JSON value.
#[derive(Clone, Debug, Serialize)]
#[serde(untagged)]
pub enum Json {
    /// A value that `serde_json::Value` represents without loss, usually a scalar.
    Plain(Value),
    /// JSON text from a payload or result, which is written verbatim.
    AsItCame(Box<RawValue>),
    List(Vec<Json>),
    Object(Object),
}

/// The members of an object, in insertion order.
#[derive(Clone, Debug, Default)]
pub struct Object(pub Vec<(String, Json)>);

impl Object {
    pub fn add(&mut self, name: impl Into<String>, value: impl Into<Json>) {
        self.0.push((name.into(), value.into()));
    }
}

impl Serialize for Object {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.iter().map(|(name, value)| (name, value)))
    }
}

impl<T: Into<Value>> From<T> for Json {
    fn from(plain: T) -> Json {
        Json::Plain(plain.into())
    }
}

impl From<Object> for Json {
    fn from(object: Object) -> Json {
        Json::Object(object)
    }
}

impl std::fmt::Display for Json {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&serde_json::to_string(self).expect("all keys are strings"))
    }
}
