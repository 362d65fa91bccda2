//! Golden bytes, round trips, levels and size limits of the formats that feature level 9 added.

use std::sync::Arc;

use expect_test::expect_file;
use proptest::prelude::*;
use raftsman_domain::workflow::limits::{BACKFILL_TIMES_MAX, DEFINITION_BYTES_MAX};
use raftsman_domain::{Children, FanOut, JobId, JobSpec, Position, RunId, Step, Timestamp, Workflow};

use super::codec::{corrupt, key_line, samples};
use crate::schema::codec::{
    decode_command, decode_reply, decode_row, encode_command, encode_reply, encode_row, encoded_len,
};
use crate::schema::command::{RequestKey, Submit};
use crate::schema::level::WORKFLOWS;
use crate::schema::workflow::{TreeId, TreePart};
use crate::tests::arbitrary::workflows::{command, reply, row};
use crate::{Command, Envelope, Key};

const GOLDEN_FILE: &str = include_str!("../../testdata/golden_workflows.txt");

/// A line that has been released must never change.
#[test]
fn golden_bytes_are_unchanged() {
    let (tree, node) = (TreeId(Position::new(42, 2)), Position::new(43, 0));
    let keys = [
        Key::TrackerLabels("trade".parse().unwrap(), "w1".parse().unwrap()),
        Key::TreeOwner(RunId { job: JobId(Position::new(42, 1)), number: 3 }),
        Key::UnusedTree(tree),
        Key::Tree(tree, TreePart::Bytes),
        Key::Tree(tree, TreePart::Workflow(node)),
        Key::Tree(tree, TreePart::Definition(node)),
        Key::Tree(tree, TreePart::Child(node, 4, 5)),
        Key::Tree(tree, TreePart::Item(node, 6)),
    ];
    let mut text = samples(GOLDEN_FILE, command(), reply(), row());
    text.extend(keys.iter().map(key_line));
    expect_file!["../../testdata/golden_workflows.txt"].assert_eq(&text);
}

fn step() -> Step {
    Step::new("a".parse().unwrap())
}

fn only(step: Step) -> Arc<Workflow> {
    Arc::new(Workflow { steps: vec![step], ..Workflow::default() })
}

fn submit(step: Step) -> Command {
    let mut spec = JobSpec::new("trade".parse().unwrap(), "t1".parse().unwrap(), "workflow".parse().unwrap());
    spec.extension.workflow = Some(only(step));
    Command::Submit(Submit::new(RequestKey::None, vec![Arc::new(spec)]))
}

#[test]
fn largest_backfill_round_trips() {
    let times = (0..BACKFILL_TIMES_MAX as u64).map(|n| Timestamp::from_millis(1_800_000_000_000 + n));
    let command = submit(Step {
        fan_out: FanOut::of(Children::PlannedTimes(Arc::new(times.collect()))),
        workflow: Some(only(Step { payload: Some(vec![7_u8; DEFINITION_BYTES_MAX].into()), ..step() })),
        ..step()
    });
    assert_eq!(command.level(), WORKFLOWS);
    let command = Envelope::from(command);
    let is_unchanged = decode_command(encode_command(&command)).unwrap() == command;
    assert!(is_unchanged, "the decoded backfill differs");
}

#[test]
fn steps_that_are_nested_too_deeply_are_an_error() {
    let decode = |depth: usize| {
        let outermost = (1..depth).fold(step(), |inner, _| Step { workflow: Some(only(inner)), ..step() });
        decode_command(encode_command(&submit(outermost).into())).map(drop)
    };
    let test = move || {
        let error = decode(129).unwrap_err();
        assert!(error.to_string().contains("nested more than 128 deep"), "{error}");
        assert_eq!(decode(128), Ok(()));
    };
    // Unoptimised code has much larger stack frames.
    std::thread::Builder::new().stack_size(32 << 20).spawn(test).unwrap().join().unwrap();
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(128))]

    #[test]
    fn command_round_trips(command in command()) {
        let bytes = encode_command(&command);
        prop_assert_eq!(encoded_len(&command), bytes.len());
        prop_assert!(matches!(command.command, Command::Submit(_)) || command.level() == WORKFLOWS);
        prop_assert!(command.command.request_key().is_none() || !command.command.is_deduplicated_by_envelope());
        prop_assert_eq!(decode_command(bytes), Ok(command));
    }

    #[test]
    fn reply_round_trips(reply in reply()) {
        prop_assert_eq!(decode_reply(encode_reply(&reply)), Ok(reply));
    }

    #[test]
    fn row_round_trips(row in row()) {
        prop_assert_eq!(decode_row(encode_row(&row)), Ok(row));
    }

    #[test]
    fn corrupted_bytes_are_an_error_or_round_trip(
        command in command(),
        row in row(),
        flips in proptest::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..4),
    ) {
        if let Ok(command) = decode_command(corrupt(&encode_command(&command), &flips)) {
            prop_assert_eq!(decode_command(encode_command(&command)), Ok(command));
        }
        if let Ok(row) = decode_row(corrupt(&encode_row(&row), &flips)) {
            prop_assert_eq!(decode_row(encode_row(&row)), Ok(row));
        }
    }
}
