//! Encodes payloads and results. The bytes are those of `serde_json`, which is wrapped to reject the numbers that it would
//! write as `null`, and optionally to sort hash maps and hash sets.

use std::any::type_name;

use serde::ser::{self, Error as _, Serialize, Serializer};
use serde_json::value::to_raw_value;

/// Encodes a value as JSON.
///
/// # Errors
/// If JSON cannot represent the value. The message names the field.
pub fn encode(value: &impl Serialize) -> serde_json::Result<Vec<u8>> {
    serde_json::to_vec(&Checked::<_, false>(value))
}

/// Like [`encode`], but hash maps and hash sets are sorted, so that every process writes the same bytes.
///
/// # Errors
/// See [`encode`].
pub fn encode_sorted(value: &impl Serialize) -> serde_json::Result<Vec<u8>> {
    serde_json::to_vec(&Checked::<_, true>(value))
}

/// Wraps a value or a serializer, and passes the wrapper on to all nested values.
struct Checked<T, const SORT: bool>(T);

impl<T: Serialize + ?Sized, const SORT: bool> Serialize for Checked<&T, SORT> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.0.serialize(Checked::<S, SORT>(serializer))
    }
}

/// Serde's data model has no sets, so only the name of its type shows that a collection is unordered.
fn is_unordered<Collection>() -> bool {
    let path = type_name::<Collection>().split('<').next().unwrap_or_default();
    path.ends_with("::HashSet") || path.ends_with("::HashMap")
}

fn check_finite<E: ser::Error>(number: f64) -> Result<(), E> {
    if number.is_finite() { Ok(()) } else { Err(E::custom(format_args!("{number} is not a JSON number"))) }
}

type Name = &'static str;

macro_rules! forward_scalars {
    ($($method:ident($($argument:ident: $type:ty),*);)*) => {$(
        fn $method(self, $($argument: $type),*) -> Result<S::Ok, S::Error> {
            self.0.$method($($argument),*)
        }
    )*};
}

macro_rules! forward_wrappers {
    ($($method:ident($($argument:ident: $type:ty),*);)*) => {$(
        fn $method<T: Serialize + ?Sized>(self, $($argument: $type,)* value: &T) -> Result<S::Ok, S::Error> {
            self.0.$method($($argument,)* &Checked::<_, SORT>(value))
        }
    )*};
}

macro_rules! forward_compounds {
    ($($method:ident($($argument:ident: $type:ty),*) -> $compound:ident;)*) => {$(
        type $compound = Checked<S::$compound, SORT>;

        fn $method(self, $($argument: $type),*) -> Result<Self::$compound, S::Error> {
            self.0.$method($($argument),*).map(Checked)
        }
    )*};
}

impl<S: Serializer, const SORT: bool> Serializer for Checked<S, SORT> {
    type Ok = S::Ok;
    type Error = S::Error;

    forward_scalars! {
        serialize_i8(value: i8); serialize_i16(value: i16); serialize_i32(value: i32); serialize_i64(value: i64);
        serialize_u8(value: u8); serialize_u16(value: u16); serialize_u32(value: u32); serialize_u64(value: u64);
        serialize_i128(value: i128); serialize_u128(value: u128); serialize_bool(value: bool);
        serialize_char(value: char); serialize_str(value: &str); serialize_bytes(value: &[u8]);
        serialize_none(); serialize_unit(); serialize_unit_struct(name: Name);
        serialize_unit_variant(name: Name, index: u32, variant: Name);
    }

    forward_wrappers! {
        serialize_some();
        serialize_newtype_struct(name: Name);
        serialize_newtype_variant(name: Name, index: u32, variant: Name);
    }

    forward_compounds! {
        serialize_seq(length: Option<usize>) -> SerializeSeq;
        serialize_tuple(length: usize) -> SerializeTuple;
        serialize_tuple_struct(name: Name, length: usize) -> SerializeTupleStruct;
        serialize_tuple_variant(name: Name, index: u32, variant: Name, length: usize) -> SerializeTupleVariant;
        serialize_map(length: Option<usize>) -> SerializeMap;
        serialize_struct(name: Name, length: usize) -> SerializeStruct;
        serialize_struct_variant(name: Name, index: u32, variant: Name, length: usize) -> SerializeStructVariant;
    }

    fn serialize_f32(self, value: f32) -> Result<S::Ok, S::Error> {
        check_finite(value.into()).and_then(|()| self.0.serialize_f32(value))
    }

    fn serialize_f64(self, value: f64) -> Result<S::Ok, S::Error> {
        check_finite(value).and_then(|()| self.0.serialize_f64(value))
    }

    fn collect_str<T: std::fmt::Display + ?Sized>(self, value: &T) -> Result<S::Ok, S::Error> {
        self.0.collect_str(value)
    }

    fn collect_seq<I: IntoIterator<Item: Serialize>>(self, items: I) -> Result<S::Ok, S::Error> {
        if SORT && is_unordered::<I>() {
            let encoded = items.into_iter().map(|item| to_raw_value(&Checked::<_, SORT>(&item)));
            let mut encoded = encoded.collect::<Result<Vec<_>, _>>().map_err(S::Error::custom)?;
            encoded.sort_by(|one, other| one.get().cmp(other.get()));
            return self.0.collect_seq(encoded);
        }
        let mut array = self.serialize_seq(None)?;
        items.into_iter().try_for_each(|item| ser::SerializeSeq::serialize_element(&mut array, &item))?;
        ser::SerializeSeq::end(array)
    }

    fn collect_map<K: Serialize, V: Serialize, I: IntoIterator<Item = (K, V)>>(
        self,
        entries: I,
    ) -> Result<S::Ok, S::Error> {
        let mut object = self.serialize_map(None)?;
        let write = |(key, value): (K, V)| ser::SerializeMap::serialize_entry(&mut object, &key, &value);
        if SORT && is_unordered::<I>() {
            let mut entries: Vec<(K, V)> = entries.into_iter().collect();
            entries.sort_by_cached_key(|(key, _)| serde_json::to_string(key).ok());
            entries.into_iter().try_for_each(write)?;
        } else {
            entries.into_iter().try_for_each(write)?;
        }
        ser::SerializeMap::end(object)
    }
}

macro_rules! compounds {
    ($($compound:ident: $($method:ident($($field:ident)?)),*;)*) => {$(
        impl<S: ser::$compound, const SORT: bool> ser::$compound for Checked<S, SORT> {
            type Ok = S::Ok;
            type Error = S::Error;

            $(fn $method<T: Serialize + ?Sized>(&mut self, $($field: Name,)? value: &T) -> Result<(), S::Error> {
                self.0.$method($($field,)? &Checked::<_, SORT>(value))
                    $(.map_err(|error| S::Error::custom(format_args!("{}: {error}", $field))))?
            })*

            fn end(self) -> Result<S::Ok, S::Error> {
                self.0.end()
            }
        }
    )*};
}

compounds! {
    SerializeSeq: serialize_element();
    SerializeTuple: serialize_element();
    SerializeTupleStruct: serialize_field();
    SerializeTupleVariant: serialize_field();
    SerializeMap: serialize_key(), serialize_value();
    SerializeStruct: serialize_field(field);
    SerializeStructVariant: serialize_field(field);
}
