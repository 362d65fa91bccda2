//! Fuzz targets for the state machine: stored data, messages between JobTrackers, and whole command
//! sequences.
//!
//! Each target is a function that accepts any bytes and panics only if it finds a bug.
//! `jepsen-style-tests/fuzz/README.md` explains how to run them.

mod bytes;
mod history;

use std::fmt::Debug;

use ::bytes::Bytes;

use super::schema::codec;
use super::schema::key::Key;

pub(crate) use self::bytes::Source;
pub use self::history::{history, log};

/// Fuzzes the decoding of a stored log entry.
pub fn entry(data: &[u8]) {
    check_round_trip(data, codec::decode_entry, codec::encode_entry);
}

/// Fuzzes the decoding of a command that a follower forwards.
pub fn command(data: &[u8]) {
    check_round_trip(data, codec::decode_command, codec::encode_command);
}

/// Fuzzes the decoding of the reply to a forwarded command.
pub fn reply(data: &[u8]) {
    check_round_trip(data, codec::decode_reply, codec::encode_reply);
}

/// Fuzzes the decoding of a stored row.
pub fn row(data: &[u8]) {
    check_round_trip(data, codec::decode_row, codec::encode_row);
}

/// Fuzzes the decoding of a stored key. Keys are ordered by their bytes, so each key must have exactly one
/// encoding.
pub fn key(data: &[u8]) {
    if let Some(key) = Key::from_bytes(data) {
        assert_eq!(key.to_bytes(), data, "{key:?}");
    }
}

/// Checks that a decodable value survives encoding and decoding. The encoded bytes may differ from the input.
fn check_round_trip<T: PartialEq + Debug, E: Debug>(
    data: &[u8],
    decode: impl Fn(Bytes) -> Result<T, E>,
    encode: impl Fn(&T) -> Bytes,
) {
    let Ok(value) = decode(Bytes::copy_from_slice(data)) else { return };
    let again = decode(encode(&value)).expect("a value that was just encoded can be decoded");
    assert!(again == value, "{value:?} was decoded as {again:?} after a round trip");
}
