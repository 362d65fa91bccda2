//! Serializes a protocol message as JSON.

use prost_reflect::{
    DynamicMessage, FieldDescriptor, Kind, MapKey, MessageDescriptor, ReflectMessage as _, Value,
};

use super::{BASE64, Json, Object, PROTOCOL, bytes, enum_name, is_id};
use crate::{pb, read_duration, read_timestamp};

/// The field for secret params, which is accepted in requests but never written.
#[doc(hidden)]
pub const SECRET_PARAMS_FIELD: &str = "secret_params";

/// Writes the fields in proto order. Numbers, booleans and lists are always written; other fields only when
/// they are set.
pub fn write(message: &DynamicMessage) -> Object {
    write_for(Reader::Client, message)
}

/// Returns the body of `POST /v1/jobs` that submits this job. It contains the job's secrets.
pub fn job_request(job: &pb::Job) -> String {
    let descriptor = PROTOCOL.get_message_by_name("raftsman.v1.Job").expect("Job is in the protos");
    let mut message = DynamicMessage::new(descriptor);
    message.transcode_from(job).expect(DESCRIPTOR_MATCHES);
    Json::from(write_for(Reader::Server, &message)).to_string()
}

/// Who reads the JSON.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Reader {
    /// A person or a program that is shown the message.
    Client,
    /// The server, which needs every field that is set, once.
    Server,
}

fn write_for(reader: Reader, message: &DynamicMessage) -> Object {
    let mut object = Object::default();
    for field in message.descriptor().fields() {
        let is_written = match reader {
            // No response contains secret params, and they are also omitted when a request is printed.
            Reader::Client => {
                field.name() != SECRET_PARAMS_FIELD
                    && (message.has_field(&field) || is_always_written(&field))
            }
            Reader::Server => message.has_field(&field),
        };
        if !is_written {
            continue;
        }
        match &*message.get_field(&field) {
            Value::Bytes(raw) => {
                let (shown, round_trips) = match reader {
                    Reader::Client => bytes::bytes_to_json(raw),
                    Reader::Server => bytes::bytes_to_request(raw),
                };
                if round_trips || reader == Reader::Client {
                    object.add(field.name(), shown);
                }
                if !round_trips {
                    object.add(format!("{}{BASE64}", field.name()), bytes::base64(raw));
                }
            }
            Value::List(values) => {
                let values = values.iter().map(|value| value_for(reader, &field, value)).collect();
                object.add(field.name(), Json::List(values));
            }
            Value::Map(entries) => {
                let value_field = entry_value(&field);
                let mut entries: Vec<_> = entries.iter().collect();
                entries.sort_by_key(|(key, _)| *key);
                let entries = entries
                    .into_iter()
                    .map(|(key, value)| (key_to_string(key), value_for(reader, &value_field, value)));
                object.add(field.name(), Object(entries.collect()));
            }
            value => object.add(field.name(), value_for(reader, &field, value)),
        }
    }
    object
}

pub(super) fn is_always_written(field: &FieldDescriptor) -> bool {
    let is_empty_when_absent =
        matches!(field.kind(), Kind::String | Kind::Bytes | Kind::Enum(_)) || is_id(field);
    !field.supports_presence() && (field.is_list() || !is_empty_when_absent)
}

#[doc(hidden)]
pub fn entry_value(map: &FieldDescriptor) -> FieldDescriptor {
    let Kind::Message(entry) = map.kind() else { unreachable!("a map field has an entry message") };
    entry.map_entry_value_field()
}

fn key_to_string(key: &MapKey) -> String {
    match key {
        MapKey::Bool(key) => key.to_string(),
        MapKey::I32(key) => key.to_string(),
        MapKey::I64(key) => key.to_string(),
        MapKey::U32(key) => key.to_string(),
        MapKey::U64(key) => key.to_string(),
        MapKey::String(key) => key.clone(),
    }
}

/// Converts a value of `field` other than bytes, a list or a map.
#[doc(hidden)]
pub fn value_to_json(field: &FieldDescriptor, value: &Value) -> Json {
    value_for(Reader::Client, field, value)
}

fn value_for(reader: Reader, field: &FieldDescriptor, value: &Value) -> Json {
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
            Kind::Enum(enum_type) => enum_name(&enum_type, *number).into(),
            _ => (*number).into(),
        },
        Value::Message(message) => match well_known_to_string(message) {
            Some(text) => text.into(),
            None => write_for(reader, message).into(),
        },
        Value::Bytes(_) | Value::List(_) | Value::Map(_) => {
            unreachable!("a test ensures that no collection holds bytes, lists or maps")
        }
    }
}

/// The well-known message types that JSON represents as a single string.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub enum WellKnownType {
    Timestamp,
    Duration,
    /// A field mask.
    FieldMask,
}

impl WellKnownType {
    #[doc(hidden)]
    pub fn of(message: &MessageDescriptor) -> Option<WellKnownType> {
        match message.full_name() {
            "google.protobuf.Timestamp" => Some(WellKnownType::Timestamp),
            "google.protobuf.Duration" => Some(WellKnownType::Duration),
            "google.protobuf.FieldMask" => Some(WellKnownType::FieldMask),
            _ => None,
        }
    }
}

const DESCRIPTOR_MATCHES: &str = "the descriptor matches the type";

fn well_known_to_string(message: &DynamicMessage) -> Option<String> {
    Some(match WellKnownType::of(&message.descriptor())? {
        WellKnownType::Timestamp => {
            let at = read_timestamp(message.transcode_to().expect(DESCRIPTOR_MATCHES));
            at.map(|at| at.to_string()).unwrap_or_default()
        }
        WellKnownType::Duration => {
            read_duration(message.transcode_to().expect(DESCRIPTOR_MATCHES)).unwrap_or_default().to_string()
        }
        WellKnownType::FieldMask => {
            message.transcode_to::<prost_types::FieldMask>().expect(DESCRIPTOR_MATCHES).paths.join(",")
        }
    })
}
