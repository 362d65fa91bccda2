//! Codec tests: golden bytes for everything that is stored or sent, round trips of arbitrary values, and
//! errors for invalid input.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::sync::Arc;

use bytes::Bytes;
use expect_test::expect_file;
use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};
use raftsman_domain::{
    AlarmRule, AlarmSubject, ClientId, Identity, JobId, NodeGroup, Position, RequestId, RunId, TaskId,
    Timestamp,
};

use crate::schema::codec;
use crate::schema::codec::{
    CodecError, decode_active_head, decode_command, decode_entry, decode_job_head, decode_reply, decode_row,
    decode_task_holder, encode_command, encode_entry, encode_reply, encode_row,
};
use crate::schema::command::{ResumeQueue, Return};
use crate::schema::row::Row;
use crate::tests::arbitrary;
use crate::tests::helpers::{group, operation};
use crate::{Command, Envelope, Key, Reply};

/// The number of values from which samples are chosen. It is large enough to include every nested variant.
const CANDIDATES: usize = 4000;
/// The golden file has a sample for each multiple of this length, because longer samples fill more fields.
const SIZE_CLASS_BYTES: usize = 60;
const GOLDEN_FILE: &str = include_str!("../../testdata/golden_bytes.txt");

/// One kind of frame in the golden file.
struct Golden<'a, T> {
    name: &'static str,
    /// The current content of the golden file.
    recorded: &'a str,
    encode: fn(&T) -> Bytes,
    decode: fn(Bytes) -> Result<T, CodecError>,
}

/// Bytes that were written once must always decode to the same value. A new variant adds a sample, but an
/// existing line must never change. If `UPDATE_EXPECT=1` changes one, the format is broken.
#[test]
fn golden_bytes_are_unchanged() {
    let text = samples(GOLDEN_FILE, arbitrary::command(), arbitrary::reply(), arbitrary::row()) + &keys();
    expect_file!["../../testdata/golden_bytes.txt"].assert_eq(&text);
}

/// Returns the samples that a golden file has `recorded`, followed by samples of the features that it lacks.
pub(super) fn samples(
    recorded: &str,
    commands: BoxedStrategy<Envelope>,
    replies: BoxedStrategy<Reply>,
    rows: BoxedStrategy<Row>,
) -> String {
    let command =
        Golden { name: "command", recorded, encode: |it| encode_command(it), decode: decode_command };
    let reply = Golden { name: "reply", recorded, encode: |it| encode_reply(it), decode: decode_reply };
    let row = Golden { name: "row", recorded, encode: |it| encode_row(it), decode: decode_row };
    [command.lines(commands), reply.lines(replies), row.lines(rows)].concat()
}

impl<T: Debug + PartialEq> Golden<'_, T> {
    /// Decodes and re-encodes the file's samples, then adds samples for features that the file does not cover
    /// yet.
    fn lines(&self, any: impl Strategy<Value = T>) -> String {
        let mut seen = BTreeSet::new();
        let mut text = String::new();
        for hex in self.recorded.lines().filter_map(|line| line.strip_prefix(self.name)?.strip_prefix(' ')) {
            let value = (self.decode)(from_hex(hex)).unwrap_or_else(|error| panic!("{hex}: {error}"));
            seen.extend(self.features(&value));
            text += &self.line(&value);
        }
        let mut candidates = generate(any);
        candidates.sort_by_cached_key(|value| (self.encode)(value).len());
        for value in candidates {
            let new: Vec<String> =
                self.features(&value).into_iter().filter(|word| !seen.contains(word)).collect();
            if !new.is_empty() {
                seen.extend(new);
                text += &self.line(&value);
            }
        }
        text
    }

    fn line(&self, value: &T) -> String {
        format!("{} {}\n    {value:?}\n", self.name, hex(&(self.encode)(value)))
    }
}

impl<T: Debug> Golden<'_, T> {
    /// Returns the features that a value covers: the names of its variants and its size classes.
    fn features(&self, value: &T) -> BTreeSet<String> {
        let mut features = type_names(value);
        let text = format!("{value:?}");
        let name = text.split('(').next().unwrap_or_default();
        let length = (self.encode)(value).len() / SIZE_CLASS_BYTES;
        features.extend((1..=length.min(3)).map(|length| format!("{name} {length}")));
        features
    }
}

/// Returns the names of the types and variants in a value.
fn type_names(value: &impl Debug) -> BTreeSet<String> {
    let is_name = |word: &&str| {
        let mut chars = word.chars();
        word.len() > 3
            && chars.next().is_some_and(|c| c.is_ascii_uppercase())
            && chars.all(|c| c.is_ascii_lowercase() || c.is_ascii_uppercase())
            && word.chars().nth(1).is_some_and(|c| c.is_ascii_lowercase())
    };
    let text = format!("{value:?}");
    text.split(|c: char| !c.is_alphanumeric()).filter(is_name).map(str::to_owned).collect()
}

/// Generates values from a fixed seed, so that they are the same in every run.
fn generate<T: Debug>(any: impl Strategy<Value = T>) -> Vec<T> {
    let rng = TestRng::from_seed(RngAlgorithm::ChaCha, &[7; 32]);
    let mut runner = TestRunner::new_with_rng(Config::default(), rng);
    (0..CANDIDATES).map(|_| any.new_tree(&mut runner).unwrap().current()).collect()
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn from_hex(text: &str) -> Bytes {
    let byte = |i| u8::from_str_radix(&text[i..i + 2], 16).unwrap();
    (0..text.len()).step_by(2).map(byte).collect()
}

fn keys() -> String {
    let (group, task) = (NodeGroup::new("trade").unwrap(), TaskId::new("t1").unwrap());
    let (identity, request) = (Identity::new("w1").unwrap(), RequestId::new("abc").unwrap());
    let subject = AlarmSubject::new("trade/w1").unwrap();
    let (job, at) = (JobId(Position::new(42, 1)), Timestamp::from_millis(1000));
    let (run, client) = (RunId { job, number: 3 }, ClientId(Position::new(43, 0)));
    let keys = [
        Key::RaftMeta(7),
        Key::Meta,
        Key::Job(job),
        Key::OldSpec(job, 2),
        Key::TaskKey(group.clone(), task),
        Key::Active(run),
        Key::Periodic(job),
        Key::History(run),
        Key::Finished(group.clone(), at, run),
        Key::JobLog(run, Position::new(44, 5)),
        Key::Tracker(group.clone(), identity),
        Key::Group(group.clone()),
        Key::Client(client),
        Key::SessionReply(client, 6),
        Key::Request(request.clone()),
        Key::RequestAge(at, request),
        Key::Feedback(group.clone(), run),
        Key::FeedbackGroup(group),
        Key::Deleted(job),
        Key::NodeEvent(Position::new(45, 0)),
        Key::LogAge(Position::new(44, 5), run),
        Key::GroupStats(at, NodeGroup::new("trade").unwrap()),
        Key::TrackerStats(at, NodeGroup::new("trade").unwrap(), Identity::new("w1").unwrap()),
        Key::JobTrackerStats(at, Identity::new("n1").unwrap()),
        Key::Sampled(NodeGroup::new("trade").unwrap()),
        Key::Alarm(AlarmRule::BacklogAge, subject.clone()),
        Key::Silence(AlarmRule::DeadRun, None),
        Key::Silence(AlarmRule::DeadRun, Some(subject)),
        Key::Audit(46),
    ];
    keys.iter().map(key_line).collect()
}

pub(super) fn key_line(key: &Key) -> String {
    format!("key {}\n    {key:?}\n", hex(&key.to_bytes()))
}

proptest! {
    #[test]
    fn entry_round_trips(entry in arbitrary::entry()) {
        prop_assert_eq!(decode_entry(encode_entry(&entry)), Ok(entry));
    }

    #[test]
    fn command_round_trips(command in arbitrary::command()) {
        prop_assert_eq!(decode_command(encode_command(&command)), Ok(command));
    }

    #[test]
    fn the_encoded_length_of_any_command_is_exact(command in arbitrary::command()) {
        prop_assert_eq!(codec::encoded_len(&command), encode_command(&command).len());
    }

    /// `request_key` asserts that it agrees with the command table.
    #[test]
    fn a_command_whose_envelope_has_the_key_has_no_key_of_its_own(command in arbitrary::command()) {
        prop_assert!(command.command.request_key().is_none() || !command.command.is_deduplicated_by_envelope());
    }

    #[test]
    fn reply_round_trips(reply in arbitrary::reply()) {
        prop_assert_eq!(decode_reply(encode_reply(&reply)), Ok(reply));
    }

    #[test]
    fn row_round_trips(row in arbitrary::row()) {
        prop_assert_eq!(decode_row(encode_row(&row)), Ok(row));
    }

    #[test]
    fn head_of_an_active_run_decodes_on_its_own(run in arbitrary::active_run()) {
        let head = decode_active_head(&encode_row(&Row::Active(Arc::new(run.clone()))));
        prop_assert_eq!(head, Ok((run.node_group, run.priority, run.state)));
    }

    #[test]
    fn partial_decoding_matches_the_full_row(row in arbitrary::row()) {
        let bytes = encode_row(&row);
        match &row {
            Row::Job(job) => prop_assert_eq!(decode_job_head(&bytes), Ok(job.head())),
            Row::TaskKey(job) => prop_assert_eq!(decode_task_holder(&bytes), Ok(*job)),
            _ => prop_assert!(decode_job_head(&bytes).is_err() && decode_task_holder(&bytes).is_err()),
        }
    }

    #[test]
    fn truncated_or_padded_entry_is_an_error(entry in arbitrary::entry()) {
        let bytes = encode_entry(&entry);
        for end in 0..bytes.len() {
            prop_assert!(decode_entry(bytes.slice(..end)).is_err(), "{} of {} bytes", end, bytes.len());
        }
        let longer = [bytes.as_ref(), &[0]].concat();
        prop_assert_eq!(decode_entry(longer.into()), Err(CodecError::Trailing(1)));
    }

    #[test]
    fn truncated_or_padded_row_is_an_error(row in arbitrary::row()) {
        let bytes = encode_row(&row);
        for end in 0..bytes.len() {
            prop_assert!(decode_row(bytes.slice(..end)).is_err(), "{} of {} bytes", end, bytes.len());
        }
        let longer = [bytes.as_ref(), &[0]].concat();
        prop_assert!(decode_row(longer.into()).is_err());
    }

    /// Corrupted bytes must produce either an error or a value that can be formatted and round-trips.
    #[test]
    fn corrupted_bytes_never_panic(
        entry in arbitrary::entry(),
        row in arbitrary::row(),
        flips in proptest::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..4),
    ) {
        if let Ok(entry) = decode_entry(corrupt(&encode_entry(&entry), &flips)) {
            prop_assert_eq!(decode_entry(encode_entry(&entry)), Ok(entry.clone()));
            let _ = format!("{entry:?}");
        }
        if let Ok(row) = decode_row(corrupt(&encode_row(&row), &flips)) {
            prop_assert_eq!(decode_row(encode_row(&row)), Ok(row));
        }
    }

    #[test]
    fn random_bytes_never_panic(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
        let bytes = Bytes::from(bytes);
        let _ = (decode_entry(bytes.clone()), decode_command(bytes.clone()), decode_reply(bytes.clone()));
        let _ = decode_row(bytes);
    }
}

pub(super) fn corrupt(bytes: &Bytes, flips: &[(prop::sample::Index, u8)]) -> Bytes {
    let mut bytes = bytes.to_vec();
    for (at, byte) in flips {
        let at = at.index(bytes.len());
        bytes[at] ^= byte;
    }
    bytes.into()
}

/// Builds a frame with the given lengths in its header, which need not match the body.
fn frame(tag: u8, body_bytes: u32, tail_bytes: u32, body: &[u8]) -> Bytes {
    let (body_bytes, tail_bytes) = (body_bytes.to_le_bytes(), tail_bytes.to_le_bytes());
    [&[tag, 1][..], &body_bytes, &tail_bytes, body].concat().into()
}

/// Builds a wrapper frame from the encoded field of an envelope and the short frame that it surrounds.
fn wrapper((tag, field): (u8, &[u8]), inner: &[u8]) -> Bytes {
    let body = [field, &[u8::try_from(inner.len()).unwrap()], inner].concat();
    frame(tag, u32::try_from(body.len()).unwrap(), 0, &body)
}

const ACTOR: (u8, &[u8]) = (46, &[1, 0]);
const REQUEST_ID: (u8, &[u8]) = (44, &[1, b'r', 0]);
const GUARD: (u8, &[u8]) = (55, &[0, 0, 0]);
const BULK_REQUEST: (u8, &[u8]) = (180, &[1, b'b']);
const PLANNED_RUN: (u8, &[u8]) = (90, &[0, 0]);
const TASK_HOLDER: (u8, &[u8]) = (200, &[1, b'g', 1, b't', 0]);

#[test]
fn wrappers_nest_only_in_their_order() {
    let on_job = operation(JobId::default());
    let resume = Command::ResumeQueue(ResumeQueue { node_group: group() });
    for (command, wrappers) in [
        (Command::trigger(on_job.clone()), &[ACTOR, GUARD, BULK_REQUEST, PLANNED_RUN][..]),
        (Command::Delete(on_job), &[ACTOR, GUARD, BULK_REQUEST, TASK_HOLDER]),
        (resume, &[ACTOR, REQUEST_ID]),
    ] {
        let command = encode_command(&command.into());
        for (outer_position, outer) in wrappers.iter().enumerate() {
            for (inner_position, inner) in wrappers.iter().enumerate() {
                let bytes = wrapper(*outer, &wrapper(*inner, &command));
                let encoded_again = decode_command(bytes.clone()).ok().map(|it| encode_command(&it));
                let expected = (outer_position < inner_position).then_some(bytes);
                assert_eq!(encoded_again, expected, "{outer:?} around {inner:?}");
            }
        }
    }
}

#[test]
fn wrapper_around_a_command_that_cannot_have_it_is_an_error() {
    let tick = encode_command(&Command::Tick.into());
    for outer in [ACTOR, REQUEST_ID, PLANNED_RUN, TASK_HOLDER] {
        assert!(matches!(decode_command(wrapper(outer, &tick)), Err(CodecError::Body { .. })), "{outer:?}");
    }
}

#[test]
fn huge_length_prefix_is_rejected_before_allocation() {
    let all = u32::MAX;
    let entry: Bytes = [&[1][..], &[0; 8], &all.to_le_bytes()].concat().into();
    assert!(matches!(decode_entry(entry), Err(CodecError::TooLarge { field: "the number of commands", .. })));
    assert!(matches!(decode_command(frame(2, all, 0, &[])), Err(CodecError::TooLarge { .. })));
    assert!(matches!(decode_command(frame(2, 0, all, &[])), Err(CodecError::Truncated { have: 0, .. })));
    // Vectors, strings and byte strings whose length prefix is 2^32 - 1 or 2^64 - 1.
    for claim in [[&[252][..], &[255; 4]].concat(), [&[253][..], &[255; 8]].concat()] {
        let after = |before: &[u8]| [before, &claim].concat();
        // The prefix is used for a client's identity, results, executions, plans, log lines, a submit's jobs
        // and a request id.
        for (tag, body) in [1, 9, 10, 11, 12, 14]
            .map(|tag| (tag, after(&[])))
            .into_iter()
            .chain([(2, after(&[0])), (3, after(&[2]))])
        {
            let bytes = frame(tag, u32::try_from(body.len()).unwrap(), 0, &body);
            assert!(matches!(decode_command(bytes), Err(CodecError::Body { .. })), "command {tag}");
        }
        // The prefix is used for the bytes of a mark, the group of an active run and the vector of a stored
        // response.
        for (tag, body) in [(1, after(&[])), (6, after(&[])), (14, after(&[0]))] {
            let bytes = frame(tag, u32::try_from(body.len()).unwrap(), 0, &body);
            assert!(matches!(decode_row(bytes), Err(CodecError::Body { .. })), "row {tag}");
        }
    }
}

#[test]
fn densely_encoded_command_round_trips() {
    let executions = vec![raftsman_domain::ExecutionId::default(); 2_500_000];
    let command = Envelope::from(Command::Return(Return { executions, started: false }));
    assert!(decode_command(encode_command(&command)) == Ok(command));
}

#[test]
fn unknown_versions_and_tags_are_reported() {
    let mut newer = encode_command(&Command::Tick.into()).to_vec();
    newer[1] = 2;
    assert_eq!(decode_command(newer.into()), Err(CodecError::Version(2)));
    assert_eq!(decode_command(frame(99, 0, 0, &[])), Err(CodecError::Tag(99)));
    assert_eq!(decode_row(frame(99, 0, 0, &[])), Err(CodecError::Tag(99)));
    assert_eq!(decode_reply(frame(8, 0, 0, &[])), Err(CodecError::Tag(8)));
    let problem =
        codec::decode_row(frame(3, 1, 0, &[1])).expect_err("the body is not a valid job row").to_string();
    assert!(problem.starts_with("invalid body for tag 3: "), "{problem}");
}
