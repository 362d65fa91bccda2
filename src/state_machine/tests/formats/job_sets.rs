//! Golden bytes, round trips and levels of the formats that feature level 8 added.

use std::sync::Arc;

use expect_test::expect_file;
use proptest::prelude::*;
use raftsman_domain::{AlarmRule, JobId, JobSpec, Position};

use super::codec::{corrupt, key_line, samples};
use crate::schema::codec::{
    decode_command, decode_reply, decode_row, encode_command, encode_reply, encode_row, encoded_len,
};
use crate::schema::command::{RequestKey, SilenceAlarm, Submit};
use crate::schema::level::{FIRST, JOB_SETS};
use crate::tests::arbitrary::job_sets::{command, reply, row};
use crate::{Command, Key};

const GOLDEN_FILE: &str = include_str!("../../testdata/golden_job_sets.txt");

/// A line that has been released must never change.
#[test]
fn golden_bytes_are_unchanged() {
    let job = JobId(Position::new(42, 1));
    let keys = [
        Key::SetMember("trade".parse().unwrap(), "t1".parse().unwrap()),
        Key::Target("ops".parse().unwrap()),
        Key::Revision(job, 2),
        Key::RunSummary(job),
        Key::Alarm(AlarmRule::JobFailed, "trade/t1".parse().unwrap()),
        Key::Silence(AlarmRule::JobStale, None),
    ];
    let mut text = samples(GOLDEN_FILE, command(), reply(), row());
    text.extend(keys.iter().map(key_line));
    expect_file!["../../testdata/golden_job_sets.txt"].assert_eq(&text);
}

#[test]
fn earlier_commands_need_level_8_only_if_they_use_its_fields_or_rules() {
    let submit =
        |spec: &JobSpec| Command::Submit(Submit::new(RequestKey::None, vec![Arc::new(spec.clone())]));
    let mut spec = JobSpec::new("trade".parse().unwrap(), "t1".parse().unwrap(), "shell".parse().unwrap());
    assert_eq!(submit(&spec).level(), FIRST);
    spec.extension.notify.on_failure = false;
    assert_eq!(submit(&spec).level(), JOB_SETS);
    for &rule in AlarmRule::ALL {
        let silence = SilenceAlarm { rule, subject: None, until: None, by: "ann".parse().unwrap() };
        let came_with_job_sets = AlarmRule::ABOUT_JOBS[..4].contains(&rule);
        assert_eq!(Command::SilenceAlarm(silence).level() == JOB_SETS, came_with_job_sets, "{rule}");
    }
}

proptest! {
    #[test]
    fn command_round_trips(command in command()) {
        let bytes = encode_command(&command);
        prop_assert_eq!(encoded_len(&command), bytes.len());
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
