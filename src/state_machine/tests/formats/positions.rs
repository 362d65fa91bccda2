//! Golden bytes of positions, backfill origins and preconditions. A line that has been released must never change.

use std::sync::Arc;

use expect_test::expect_file;
use raftsman_domain::extension::JobExtension;
use raftsman_domain::{BackfillOrigin, JobSpec, RunId, Timestamp};

use crate::schema::codec::{decode_row, encode_row};
use crate::schema::command::{Overtake, Precondition, RequestKey, Submit};
use crate::schema::gate::{ChangeGate, GateChange};
use crate::schema::level::URL_JOBS;
use crate::schema::position::{FinalPosition, SchedulePosition};
use crate::schema::row::Row;
use crate::schema::run_summary::RunSummaryRow;
use crate::tests::helpers::{group, operation, plain_job, round_trip};
use crate::{Command, Envelope};

fn conditional(inner: Command) -> Envelope {
    Envelope::from(inner).with_precondition(Precondition::PlannedRun("4.0/2".parse().unwrap()))
}

#[test]
fn golden_bytes_are_unchanged() {
    let run: RunId = "4.0/1".parse().unwrap();
    let backfill = Some(BackfillOrigin { job: run.job, missing_only: true });
    let extension = JobExtension { backfill, keeps_position: true, ..JobExtension::default() }.into();
    let jobs = vec![Arc::new(JobSpec { extension, ..plain_job("a") })];
    let change = GateChange::ReleaseHalt { key: "17".parse().unwrap(), halted_by: run };
    let mut text = String::new();
    for command in [
        Command::Submit(Submit::new(RequestKey::None, jobs)).into(),
        conditional(Command::trigger(operation(run.job))),
        Command::ChangeGate(Box::new(ChangeGate {
            node_group: group(),
            name: "orders".parse().unwrap(),
            change,
        }))
        .into(),
        Command::Overtake(Overtake { bursts: [(group(), Timestamp::from_millis(5))].into() }).into(),
    ] {
        let bytes = round_trip(&command);
        text += &format!("command {bytes:x}\n    {command:?}\n");
        assert_eq!(command.level(), URL_JOBS);
    }
    let position = SchedulePosition { used: 3, last: Some(Timestamp::from_millis(5)) };
    let mut summary = RunSummaryRow::default();
    summary.extension.final_position =
        Some(FinalPosition { job: run.job, position, work: 7, count: Some(4), end: None, is_stopped: true });
    let row = Row::RunSummary(Arc::new(summary));
    text += &format!("row {:x}\n    {row:?}\n", encode_row(&row));
    assert_eq!(decode_row(encode_row(&row)).unwrap(), row);
    expect_file!["../../testdata/golden_positions.txt"].assert_eq(&text);
}
