//! Sorts and compares the payloads of schedules. The cluster compares bytes, so it would take another order for a change.

use std::collections::BTreeMap;

use serde_json::value::RawValue;

use super::{DEPTH_MAX, Payload, encode_sorted};

/// Knows which parts of a payload type are unordered. It works on encoded payloads, so that other jobs do not pay for it.
#[derive(Clone, Copy, Debug)]
pub struct StableOrder(fn(&[u8]) -> Option<Vec<u8>>);

#[derive(Clone, Copy, PartialEq)]
enum Arrays {
    Ordered,
    Unordered,
}

impl StableOrder {
    pub fn of<P: Payload>() -> StableOrder {
        StableOrder(|json| encode_sorted(&serde_json::from_slice::<P>(json).ok()?).ok())
    }

    /// Sorts the hash maps and hash sets in `json`. It is left alone if decoding and encoding it changes more than the order.
    pub fn sort(self, json: &[u8]) -> Vec<u8> {
        self.0(json)
            .filter(|sorted| is_equal(json, sorted, Arrays::Unordered))
            .unwrap_or_else(|| json.to_vec())
    }

    /// Whether two payloads differ at most in the order of object keys and of the members of hash sets.
    pub fn is_same_value(self, one: &[u8], other: &[u8]) -> bool {
        is_equal(&self.sort(one), &self.sort(other), Arrays::Ordered)
    }
}

fn is_equal(one: &[u8], other: &[u8], arrays: Arrays) -> bool {
    let [one, other] =
        [one, other].map(|json| normalize(serde_json::from_slice(json).ok()?, arrays, DEPTH_MAX));
    one.is_some() && one == other
}

/// Numbers keep their text, because parsing could round two different ones to the same value.
fn normalize(json: &RawValue, arrays: Arrays, depth_left: usize) -> Option<String> {
    let (text, depth_left) = (json.get(), depth_left.checked_sub(1)?);
    Some(match text.as_bytes().first()? {
        b'[' => {
            let items = serde_json::from_str::<Vec<&RawValue>>(text).ok()?.into_iter();
            let mut items =
                items.map(|item| normalize(item, arrays, depth_left)).collect::<Option<Vec<_>>>()?;
            if arrays == Arrays::Unordered {
                items.sort();
            }
            format!("[{}]", items.join(","))
        }
        b'{' => {
            let entries = serde_json::from_str::<BTreeMap<String, &RawValue>>(text).ok()?.into_iter();
            let entries = entries
                .map(|(key, value)| Some(format!("{key:?}:{}", normalize(value, arrays, depth_left)?)));
            format!("{{{}}}", entries.collect::<Option<Vec<_>>>()?.join(","))
        }
        _ => text.to_owned(),
    })
}
