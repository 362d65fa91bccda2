//! Serializes a protocol message as JSON.

use prost_reflect::{
    DynamicMessage, FieldDescriptor, Kind, MapKey, MessageDescriptor, ReflectMessage as _, Value,
};

use super::{BASE64, Json, Object, bytes, is_id, word};
use crate::wire::{read_duration, read_timestamp};

/// The field for secret params, which is accepted in requests but never written.
pub(super) const SECRET: &str = "secret_params";

/// Writes the fields in proto order. Numbers, booleans and lists are always written; other fields only when
/// they are set.
pub fn write(message: &DynamicMessage) -> Object {
    let mut object = Object::default();
    for field in message.descriptor().fields() {
        // No response contains secret params, and they are also omitted when a request is printed.
        if field.name() == SECRET || !message.has_field(&field) && !is_always_told(&field) {
            continue;
        }
        match &*message.get_field(&field) {
            Value::Bytes(given) => {
                let (shown, reads_back) = bytes::shown(given);
                object.add(field.name(), shown);
                if !reads_back {
                    object.add(format!("{}{BASE64}", field.name()), bytes::base64(given));
                }
            }
            Value::List(values) => {
                let values = values.iter().map(|value| one(&field, value)).collect();
                object.add(field.name(), Json::List(values));
            }
            Value::Map(entries) => {
                let of = entry_value(&field);
                let mut entries: Vec<_> = entries.iter().collect();
                entries.sort_by_key(|(key, _)| *key);
                let entries = entries.into_iter().map(|(key, value)| (name(key), one(&of, value)));
                object.add(field.name(), Object(entries.collect()));
            }
            value => object.add(field.name(), one(&field, value)),
        }
    }
    object
}

fn is_always_told(field: &FieldDescriptor) -> bool {
    let is_empty_when_absent =
        matches!(field.kind(), Kind::String | Kind::Bytes | Kind::Enum(_)) || is_id(field);
    !field.supports_presence() && (field.is_list() || !is_empty_when_absent)
}

pub(super) fn entry_value(map: &FieldDescriptor) -> FieldDescriptor {
    let Kind::Message(entry) = map.kind() else { unreachable!("a map field has an entry message") };
    entry.map_entry_value_field()
}

fn name(key: &MapKey) -> String {
    match key {
        MapKey::Bool(key) => key.to_string(),
        MapKey::I32(key) => key.to_string(),
        MapKey::I64(key) => key.to_string(),
        MapKey::U32(key) => key.to_string(),
        MapKey::U64(key) => key.to_string(),
        MapKey::String(key) => key.clone(),
    }
}

fn one(field: &FieldDescriptor, value: &Value) -> Json {
    match value {
        Value::Bool(yes) => (*yes).into(),
        Value::I32(number) => (*number).into(),
        Value::I64(number) => (*number).into(),
        Value::U32(number) => (*number).into(),
        Value::U64(number) if is_id(field) => number.to_string().into(),
        Value::U64(number) => (*number).into(),
        Value::F32(number) => (*number).into(),
        Value::F64(number) => (*number).into(),
        Value::String(text) => text.as_str().into(),
        Value::EnumNumber(number) => match field.kind() {
            Kind::Enum(words) => word(&words, *number).into(),
            _ => (*number).into(),
        },
        Value::Message(message) => match text(message) {
            Some(text) => text.into(),
            None => write(message).into(),
        },
        Value::Bytes(_) | Value::List(_) | Value::Map(_) => unreachable!("a test ensures that no collection holds bytes, lists or maps"),
    }
}

/// The well-known message types that JSON represents as a single string.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AsText {
    Time,
    Span,
    /// A field mask.
    Fields,
}

impl AsText {
    pub(super) fn of(message: &MessageDescriptor) -> Option<AsText> {
        match message.full_name() {
            "google.protobuf.Timestamp" => Some(AsText::Time),
            "google.protobuf.Duration" => Some(AsText::Span),
            "google.protobuf.FieldMask" => Some(AsText::Fields),
            _ => None,
        }
    }
}

const KNOWN: &str = "the descriptor matches the type";

fn text(message: &DynamicMessage) -> Option<String> {
    Some(match AsText::of(&message.descriptor())? {
        AsText::Time => {
            let at = read_timestamp(message.transcode_to().expect(KNOWN));
            at.map(|at| at.to_string()).unwrap_or_default()
        }
        AsText::Span => read_duration(message.transcode_to().expect(KNOWN)).unwrap_or_default().to_string(),
        AsText::Fields => message.transcode_to::<prost_types::FieldMask>().expect(KNOWN).paths.join(","),
    })
}
