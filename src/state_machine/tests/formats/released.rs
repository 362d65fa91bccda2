//! Replays logs that earlier releases recorded. Until the feature level is raised, every later release must
//! produce the same digests, because nodes of both releases run side by side and compare them.
//!
//! `testdata/released_*.log` are logs of tests, recorded by a release. Each record has the entry's index, its encoded
//! bytes, and the digest after applying it. From level 12 on, a hash of its replies follows. An index that does not
//! increase begins another log. These files must never be regenerated.
//!
//! Release 0.2.0 recorded the levels 12 to 20. To record a new level, check out its release and change only tests:
//!
//! 1. Run all unit tests of this crate, including the slow ones, and save `Fixture::log` whenever a fixture is dropped.
//! 2. Make each log start at the level, or raise it to the level midway. Drop the commands that no leader proposes at
//!    that point, and the entries that the codec changes.
//! 3. In copies of the logs, wrap the requests as a JobTracker does, and add denied and repeated requests.
//! 4. Choose the logs that reach the most branches of `apply` for their size, and concatenate their [`record`]s.
//!
//! Only the unit tests of this crate can record or replay the logs, because the digests depend on the small thresholds.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::schema::codec;
use crate::{EmptyBaseStore, Envelope, LogEntry, Reply, StateMachine};

/// The first level whose records have a hash of the replies.
const REPLIES_FROM: u32 = 12;

/// The tags of all commands that exist at level 20.
const TAGS_OF_LEVEL_20: [u8; 73] = [
    1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 20, 21, 22, 23, 26, 27, 28, 29, 30, 32, 34, 35,
    36, 37, 38, 39, 40, 41, 42, 43, 44, 45, 46, 47, 48, 49, 55, 60, 61, 62, 63, 64, 65, 66, 67, 68, 69, 70,
    75, 80, 81, 82, 83, 84, 90, 91, 130, 150, 151, 152, 153, 180, 181, 200, 201, 210, 211,
];

struct Record {
    index: u64,
    entry: Bytes,
    digest: u64,
    replies: Option<u64>,
}

/// Applies a log with this release and returns it in the recorded format.
pub(crate) fn record(log: &[(u64, LogEntry)]) -> Bytes {
    let mut machine = empty_machine();
    let mut out = BytesMut::new();
    for (index, entry) in log {
        let applied = machine.apply(*index, entry).unwrap();
        let bytes = codec::encode_entry(entry);
        out.put_u64_le(*index);
        out.put_u32_le(bytes.len() as u32);
        out.put_slice(&bytes);
        out.put_u64_le(machine.digest());
        out.put_u64_le(hash_of(&applied.replies));
    }
    out.freeze()
}

fn empty_machine() -> StateMachine {
    StateMachine::open(Arc::new(EmptyBaseStore)).unwrap()
}

fn hash_of(replies: &[Reply]) -> u64 {
    replies.iter().fold(0, |hash, reply| xxh3_64_with_seed(&codec::encode_reply(reply), hash))
}

fn records(level: u32, file: &'static [u8]) -> impl Iterator<Item = Record> {
    let mut rest = Bytes::from_static(file);
    std::iter::from_fn(move || {
        rest.has_remaining().then(|| {
            let (index, length) = (rest.get_u64_le(), rest.get_u32_le() as usize);
            let (entry, digest) = (rest.split_to(length), rest.get_u64_le());
            Record { index, entry, digest, replies: (level >= REPLIES_FROM).then(|| rest.get_u64_le()) }
        })
    })
}

fn replay(level: u32, file: &'static [u8]) {
    let (mut machine, mut log) = (empty_machine(), 1);
    for Record { index, entry: bytes, digest, replies } in records(level, file) {
        if index <= machine.applied_index() {
            (machine, log) = (empty_machine(), log + 1);
        }
        let place = format!("level {level}, log {log}, index {index}");
        let entry = codec::decode_entry(bytes.clone()).unwrap_or_else(|error| panic!("{place}: {error}"));
        assert_eq!(
            codec::encode_entry(&entry),
            bytes,
            "{place}: {entry:?} must encode to its released bytes"
        );
        let actual = machine.apply(index, &entry).unwrap_or_else(|error| panic!("{place}: {error}")).replies;
        assert_eq!(machine.digest(), digest, "{place}: the digest differs after {entry:#?}");
        assert!(
            replies.is_none_or(|hash| hash == hash_of(&actual)),
            "{place}: {actual:#?} are not the released replies to {entry:#?}"
        );
    }
}

macro_rules! released_file {
    ($level:literal) => {
        include_bytes!(concat!("../../testdata/released_", $level, ".log"))
    };
}

macro_rules! replay_tests {
    ($($name:ident: $level:literal,)*) => {$(
        #[test]
        fn $name() {
            replay($level, released_file!($level));
        }
    )*};
}

replay_tests! {
    level_1_replays_as_released: 1,
    level_11_replays_as_released: 11,
    level_12_replays_as_released: 12,
    level_13_replays_as_released: 13,
    level_14_replays_as_released: 14,
    level_15_replays_as_released: 15,
    level_16_replays_as_released: 16,
    level_17_replays_as_released: 17,
    level_18_replays_as_released: 18,
    level_19_replays_as_released: 19,
    level_20_replays_as_released: 20,
}

/// Returns the stored tag of the outermost frame of a command.
fn tag_of(envelope: &Envelope) -> u8 {
    let bytes = codec::encode_command(envelope);
    // An extension block has the tag 255 and a length of four bytes.
    if bytes[0] == u8::MAX { bytes[5 + bytes.slice(1..).get_u32_le() as usize] } else { bytes[0] }
}

#[test]
fn log_of_level_20_contains_every_command() {
    let entries = records(20, released_file!(20)).map(|record| codec::decode_entry(record.entry).unwrap());
    let mut tags = BTreeSet::new();
    for mut envelope in entries.flat_map(|entry| entry.commands) {
        let removals: [fn(&mut Envelope); 5] = [
            |it| it.actor = None,
            |it| it.request_id = None,
            |it| it.guard = None,
            |it| it.bulk_request = None,
            |it| it.precondition = None,
        ];
        for remove in removals {
            tags.insert(tag_of(&envelope));
            remove(&mut envelope);
        }
        tags.insert(tag_of(&envelope));
    }
    assert_eq!(tags, BTreeSet::from(TAGS_OF_LEVEL_20));
}
