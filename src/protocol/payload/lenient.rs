//! The slow JSON decoder. Unlike `serde_json`, it reads `null` as an empty collection, which is how Go writes one, and its
//! errors name the field. It splits arrays and objects itself, and leaves all other values to `serde_json`.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::iter::Enumerate;

use serde::de::value::MapAccessDeserializer;
use serde::de::{DeserializeOwned, DeserializeSeed, Deserializer, Error as _, MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;
use serde_json::{Error, Result};

use super::DEPTH_MAX;

pub(super) fn decode<T: DeserializeOwned>(json: &[u8]) -> Result<T> {
    let path = RefCell::default();
    T::deserialize(Node { json: serde_json::from_slice(json)?, path: &path }).map_err(|error| {
        // The position is relative to the field's own text, so it would mislead.
        let (text, position) =
            (error.to_string(), format!(" at line {} column {}", error.line(), error.column()));
        let problem = text.strip_suffix(&position).unwrap_or(&text);
        match path.borrow().concat().trim_start_matches('.') {
            "" => Error::custom(problem),
            field => Error::custom(format_args!("{field}: {problem}")),
        }
    })
}

/// The way to the value that is being decoded. A failure leaves it in place for the error message.
type Path = RefCell<Vec<String>>;
type Name = &'static str;

#[derive(Clone, Copy)]
struct Node<'de> {
    json: &'de RawValue,
    path: &'de Path,
}

impl<'de> Node<'de> {
    fn is_null(self) -> bool {
        self.json.get() == "null"
    }

    fn decode_child<S: DeserializeSeed<'de>>(self, segment: String, seed: S) -> Result<S::Value> {
        let depth = self.path.borrow().len();
        if depth >= DEPTH_MAX {
            return Err(Error::custom(format_args!("is nested more than {DEPTH_MAX} levels deep")));
        }
        self.path.borrow_mut().push(segment);
        seed.deserialize(self).inspect(|_| self.path.borrow_mut().truncate(depth))
    }

    fn visit_array<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        let items: Option<Vec<&RawValue>> = serde_json::from_str(self.json.get())?;
        let mut array = Array { items: items.unwrap_or_default().into_iter().enumerate(), path: self.path };
        let value = visitor.visit_seq(&mut array)?;
        if array.items.next().is_some() { Err(Error::custom("has too many elements")) } else { Ok(value) }
    }

    fn object(self) -> Result<Object<'de>> {
        let entries: Option<BTreeMap<String, &RawValue>> = serde_json::from_str(self.json.get())?;
        let mut entries: Vec<_> = entries.unwrap_or_default().into_iter().collect();
        // The values point into the text, so their addresses restore the order for maps that keep it.
        entries.sort_by_key(|(_, json)| json.get().as_ptr());
        Ok(Object { entries: entries.into_iter(), current: None, path: self.path })
    }
}

macro_rules! forward_to_serde_json {
    ($($method:ident)*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
            self.json.$method(visitor)
        }
    )*};
}

impl<'de> Deserializer<'de> for Node<'de> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.json.get().as_bytes().first() {
            Some(b'[') => self.visit_array(visitor),
            Some(b'{') => visitor.visit_map(self.object()?),
            _ => self.json.deserialize_any(visitor),
        }
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        self.visit_array(visitor)
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        visitor.visit_map(self.object()?)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        if self.is_null() { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, name: Name, visitor: V) -> Result<V::Value> {
        // `RawValue` identifies itself by such a name.
        if name.starts_with("$serde_json") {
            return self.json.deserialize_newtype_struct(name, visitor);
        }
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: Name,
        variants: &'static [Name],
        visitor: V,
    ) -> Result<V::Value> {
        match self.object() {
            Ok(object) if object.entries.len() == 1 => visitor.visit_enum(MapAccessDeserializer::new(object)),
            _ => self.json.deserialize_enum(name, variants, visitor),
        }
    }

    forward_to_serde_json! {
        deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_i128 deserialize_f32 deserialize_f64
        deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64 deserialize_u128
        deserialize_bytes deserialize_byte_buf deserialize_ignored_any
    }

    serde::forward_to_deserialize_any! { bool char str string unit unit_struct tuple tuple_struct struct identifier }
}

struct Array<'de> {
    items: Enumerate<std::vec::IntoIter<&'de RawValue>>,
    path: &'de Path,
}

impl<'de> SeqAccess<'de> for Array<'de> {
    type Error = Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>> {
        let Some((index, json)) = self.items.next() else { return Ok(None) };
        Node { json, path: self.path }.decode_child(format!("[{index}]"), seed).map(Some)
    }
}

struct Object<'de> {
    entries: std::vec::IntoIter<(String, &'de RawValue)>,
    current: Option<(String, &'de RawValue)>,
    path: &'de Path,
}

impl<'de> MapAccess<'de> for Object<'de> {
    type Error = Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>> {
        self.current = self.entries.next();
        let Some((key, _)) = &self.current else { return Ok(None) };
        // `serde_json` converts keys to numbers and enums, but only as part of an object.
        serde_json::json!({ key: null }).deserialize_map(FirstKey(seed))
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value> {
        let (key, json) =
            self.current.take().ok_or_else(|| Error::custom("a value was read before its key"))?;
        Node { json, path: self.path }.decode_child(format!(".{key}"), seed)
    }
}

struct FirstKey<S>(S);

impl<'de, S: DeserializeSeed<'de>> Visitor<'de> for FirstKey<S> {
    type Value = Option<S::Value>;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut object: A) -> std::result::Result<Self::Value, A::Error> {
        object.next_key_seed(self.0)
    }
}
