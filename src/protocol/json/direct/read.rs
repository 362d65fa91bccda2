//! Encodes JSON text as protobuf in one pass.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt;

use prost::encoding::{self, WireType, encode_key, encode_varint};
use serde::Deserialize as _;
use serde::de::{DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;

use super::layout::{Field, Layout, Shape, ValueType};
use crate::json::read::SCALAR_BYTES_MAX;
use crate::json::write::WellKnownType;
use crate::json::{BASE64, bytes};
use crate::limits::DEPTH_MAX;
use crate::{duration, timestamp};

impl Layout {
    /// Appends the message that a JSON object describes, and returns the numbers of the fields that the object names. After
    /// `None`, `out` may hold a part of the message.
    #[doc(hidden)]
    pub fn encode(&'static self, json: &[u8], out: &mut Vec<u8>) -> Option<Vec<u32>> {
        let mut parser = serde_json::Deserializer::from_str(std::str::from_utf8(json).ok()?);
        let named = Object { layout: self, out, depth: 1 }.deserialize(&mut parser).ok()?;
        parser.end().ok()?;
        let fields = self.fields.iter().zip(0..u128::BITS).filter(|(_, at)| named >> at & 1 == 1);
        Some(fields.map(|(field, _)| field.number).collect())
    }

    /// Returns the position of the field with this member name, and whether the name is its base64 companion.
    fn find(&self, name: &str) -> Option<(usize, bool)> {
        let position = |name: &str| self.fields.iter().position(|field| field.name == name);
        if let Some(at) = position(name) {
            return Some((at, false));
        }
        let at = position(name.strip_suffix(BASE64)?)?;
        (self.fields[at].value == ValueType::Bytes).then_some((at, true))
    }
}

/// Appends a length-delimited field whose content `put` appends.
#[doc(hidden)]
pub fn put_delimited<T>(number: u32, out: &mut Vec<u8>, put: impl FnOnce(&mut Vec<u8>) -> T) -> T {
    encode_key(number, WireType::LengthDelimited, out);
    out.push(0);
    let start = out.len();
    let result = put(out);
    let (length, mut prefix) = (out.len() - start, [0; 10]);
    encode_varint(length as u64, &mut &mut prefix[..]);
    match &prefix[..encoding::encoded_len_varint(length as u64)] {
        [byte] => out[start - 1] = *byte,
        longer => drop(out.splice(start - 1..start, longer.iter().copied())),
    }
    result
}

/// The error that ends the conversion. It is never shown.
fn unusual<E: Error>() -> E {
    E::custom("unusual input")
}

/// Reads the members of an object as the fields of a message. Its result is a bitmap of their positions in the layout.
struct Object<'a> {
    layout: &'static Layout,
    out: &'a mut Vec<u8>,
    depth: usize,
}

impl<'de> DeserializeSeed<'de> for Object<'_> {
    type Value = u128;

    fn deserialize<D: Deserializer<'de>>(self, parser: D) -> Result<u128, D::Error> {
        if self.depth >= DEPTH_MAX { Err(unusual()) } else { parser.deserialize_map(self) }
    }
}

impl<'de> Visitor<'de> for Object<'_> {
    type Value = u128;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<u128, A::Error> {
        let (mut named, mut oneofs) = (0_u128, 0_u128);
        let add = |bitmap: &mut u128, at: usize| {
            let bit = (at < u128::BITS as usize).then(|| 1 << at).filter(|bit| *bitmap & bit == 0);
            bit.map(|bit| *bitmap |= bit).ok_or_else(unusual::<A::Error>)
        };
        while let Some(name) = members.next_key::<&str>()? {
            let (at, is_base64) = self.layout.find(name).ok_or_else(unusual)?;
            add(&mut named, at)?;
            let field = &self.layout.fields[at];
            let is_set = if is_base64 {
                let content = bytes::from_base64(members.next_value()?).map_err(|_| unusual())?;
                put_bytes(field.number, &content, self.out);
                true
            } else {
                members.next_value_seed(Member { field, out: &mut *self.out, depth: self.depth })?
            };
            if let Some(oneof) = field.oneof.filter(|_| is_set) {
                add(&mut oneofs, oneof as usize)?;
            }
        }
        Ok(named)
    }
}

/// Reads the value of a member. Its result is false for `null`, which leaves the field unset.
struct Member<'a> {
    field: &'static Field,
    out: &'a mut Vec<u8>,
    depth: usize,
}

impl Member<'_> {
    fn item(&mut self, number: u32) -> Item<'_> {
        Item { number, value: &self.field.value, out: &mut *self.out, depth: self.depth }
    }
}

impl<'de> DeserializeSeed<'de> for Member<'_> {
    type Value = bool;

    fn deserialize<D: Deserializer<'de>>(self, parser: D) -> Result<bool, D::Error> {
        // For bytes, `null` is JSON text like any other.
        if self.field.value == ValueType::Bytes {
            self.visit_some(parser)
        } else {
            parser.deserialize_option(self)
        }
    }
}

impl<'de> Visitor<'de> for Member<'_> {
    type Value = bool;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value of the field")
    }

    fn visit_none<E: Error>(self) -> Result<bool, E> {
        Ok(false)
    }

    fn visit_some<D: Deserializer<'de>>(mut self, parser: D) -> Result<bool, D::Error> {
        match self.field.shape {
            Shape::Single => self.item(self.field.number).deserialize(parser).map(|()| true),
            Shape::List => parser.deserialize_seq(self),
            Shape::Map => parser.deserialize_map(self),
        }
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut items: A) -> Result<bool, A::Error> {
        let field = self.field;
        for _ in 0..=field.items_max {
            if items.next_element_seed(self.item(field.number))?.is_none() {
                return Ok(true);
            }
        }
        Err(unusual())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<bool, A::Error> {
        let (Member { field, out, depth }, mut keys) = (self, BTreeSet::new());
        while let Some(key) = entries.next_key::<&RawValue>()? {
            let key = text(key.get()).ok_or_else(unusual)?;
            put_delimited(field.number, out, |out| {
                put_bytes(1, key.as_bytes(), out);
                entries.next_value_seed(Item { number: 2, value: &field.value, out, depth })
            })?;
            if !keys.insert(key) || keys.len() > field.items_max {
                return Err(unusual());
            }
        }
        Ok(true)
    }
}

/// Reads one value that is not a list or a map.
struct Item<'a> {
    number: u32,
    value: &'static ValueType,
    out: &'a mut Vec<u8>,
    depth: usize,
}

impl<'de> DeserializeSeed<'de> for Item<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, parser: D) -> Result<(), D::Error> {
        let Item { number, value, out, depth } = self;
        if let ValueType::Message(message) = value {
            let (layout, depth) = (message.layout(), depth + 1);
            return put_delimited(number, out, |out| {
                Object { layout, out, depth }.deserialize(parser).map(drop)
            });
        }
        put_scalar(number, value, <&RawValue>::deserialize(parser)?.get(), out).ok_or_else(unusual)
    }
}

fn put_scalar(number: u32, value: &ValueType, json: &str, out: &mut Vec<u8>) -> Option<()> {
    // A number may also be sent as a string.
    let digits = || unescaped(json).unwrap_or(json);
    match value {
        ValueType::Bytes if !json.starts_with('"') => put_bytes(number, json.as_bytes(), out),
        ValueType::Bytes | ValueType::String => put_bytes(number, text(json)?.as_bytes(), out),
        _ if json.len() > SCALAR_BYTES_MAX => return None,
        ValueType::Bool => encoding::bool::encode(number, &json.parse().ok()?, out),
        ValueType::I32 => encoding::int32::encode(number, &digits().parse().ok()?, out),
        ValueType::I64 => encoding::int64::encode(number, &digits().parse().ok()?, out),
        ValueType::U32 => encoding::uint32::encode(number, &digits().parse().ok()?, out),
        ValueType::U64 | ValueType::Id => encoding::uint64::encode(number, &digits().parse().ok()?, out),
        ValueType::F32 => encoding::float::encode(number, &digits().parse().ok()?, out),
        ValueType::F64 => encoding::double::encode(number, &digits().parse().ok()?, out),
        ValueType::Enum(values) => {
            let name = unescaped(json)?;
            encoding::int32::encode(number, &values.iter().find(|(known, _)| known == name)?.1, out);
        }
        ValueType::WellKnown(WellKnownType::Timestamp) => {
            encoding::message::encode(number, &timestamp(unescaped(json)?.parse().ok()?), out);
        }
        ValueType::WellKnown(WellKnownType::Duration) => {
            encoding::message::encode(number, &duration(unescaped(json)?.parse().ok()?), out);
        }
        ValueType::WellKnown(WellKnownType::FieldMask) | ValueType::Message(_) | ValueType::Other => {
            return None;
        }
    }
    Some(())
}

fn put_bytes(number: u32, content: &[u8], out: &mut Vec<u8>) {
    encode_key(number, WireType::LengthDelimited, out);
    encode_varint(content.len() as u64, out);
    out.extend_from_slice(content);
}

/// Returns the content of a JSON string that has no escape sequences.
fn unescaped(json: &str) -> Option<&str> {
    json.strip_prefix('"')?.strip_suffix('"').filter(|content| !content.as_bytes().contains(&b'\\'))
}

fn text(json: &str) -> Option<Cow<'_, str>> {
    unescaped(json).map(Cow::Borrowed).or_else(|| serde_json::from_str::<String>(json).ok().map(Cow::Owned))
}
