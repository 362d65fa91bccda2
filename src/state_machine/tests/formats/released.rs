//! Replays logs that earlier releases recorded. Until the feature level is raised, every later release must
//! produce the same digests, because nodes of both releases run side by side and compare them.
//!
//! `testdata/released_*.log` are logs of tests, recorded by the release itself. Each record has the entry's index, its
//! encoded bytes, and the digest after applying it. An index that does not increase begins another log. These files must
//! never be regenerated.

use std::sync::Arc;

use bytes::{Buf, BufMut, Bytes, BytesMut};

use crate::schema::codec;
use crate::{EmptyBaseStore, LogEntry, StateMachine};

const RELEASED: &[(&str, &[u8])] = &[
    ("format 1", include_bytes!("../../testdata/released_1.log")),
    // It covers workflows, routes, gates, calendars and job sets.
    ("format 11", include_bytes!("../../testdata/released_11.log")),
];

/// Applies a log with this release and returns it in the recorded format.
pub(crate) fn record(log: &[(u64, LogEntry)]) -> Bytes {
    let mut machine = StateMachine::open(Arc::new(EmptyBaseStore)).unwrap();
    let mut out = BytesMut::new();
    for (index, entry) in log {
        machine.apply(*index, entry).unwrap();
        let bytes = codec::encode_entry(entry);
        out.put_u64_le(*index);
        out.put_u32_le(bytes.len() as u32);
        out.put_slice(&bytes);
        out.put_u64_le(machine.digest());
    }
    out.freeze()
}

#[test]
fn released_log_produces_its_released_digests() {
    for (name, recorded) in RELEASED {
        let mut rest = Bytes::from_static(recorded);
        let mut machine = StateMachine::open(Arc::new(EmptyBaseStore)).unwrap();
        while rest.has_remaining() {
            let index = rest.get_u64_le();
            if index <= machine.applied_index() {
                machine = StateMachine::open(Arc::new(EmptyBaseStore)).unwrap();
            }
            let length = rest.get_u32_le() as usize;
            let bytes = rest.split_to(length);
            let entry = codec::decode_entry(bytes.clone()).unwrap();
            assert_eq!(
                codec::encode_entry(&entry),
                bytes,
                "{name}: {entry:?} must encode to its released bytes"
            );
            machine.apply(index, &entry).unwrap();
            assert_eq!(machine.digest(), rest.get_u64_le(), "{name}: after {index}: {entry:#?}");
        }
    }
}
