//! Golden bytes and levels of the formats of circuit breakers, which feature level 19 added.

use std::fmt::Write as _;
use std::sync::Arc;

use expect_test::expect_file;
use raftsman_domain::{
    Breaker, GateLimits, JobGate, JobId, JobPatch, JobSpec, Millis, RunId, Step, Timestamp, Workflow,
};

use crate::Command;
use crate::lifecycle::start;
use crate::schema::breaker::{Failure, KeyBreaker};
use crate::schema::codec::{decode_row, encode_row};
use crate::schema::command::{RequestKey, Submit};
use crate::schema::gate::{ChangeGate, GateChange, GateKeyRow, GateRow};
use crate::schema::level::V0_1_3;
use crate::schema::row::{ActiveState, Row};
use crate::tests::helpers::{group, plain_job, round_trip, update};

const BREAKER: Breaker = Breaker::new(1);

fn limits() -> GateLimits {
    GateLimits { ordered: true, halt_on_failure: true, breaker: Some(BREAKER), ..GateLimits::default() }
}

fn commands() -> Vec<Command> {
    let gate = JobGate::new("g".parse().unwrap(), "acme".parse().unwrap());
    let gate = Some(Box::new(JobGate { limits: Some(limits()), ..gate }));
    let (mut own, mut of_step, mut patch) = (plain_job("t1"), plain_job("t2"), JobPatch::default());
    own.extension.gate.clone_from(&gate);
    patch.extension.gate = Some(gate.clone());
    let only = |step| Some(Arc::new(Workflow { steps: vec![step], ..Workflow::default() }));
    let inner = only(Step { gate, ..Step::new("inner".parse().unwrap()) });
    of_step.extension.workflow = only(Step { workflow: inner, ..Step::new("outer".parse().unwrap()) });
    let submit = |spec: JobSpec| Command::Submit(Submit::new(RequestKey::None, vec![Arc::new(spec)]));
    let changes = [
        GateChange::Set { limits: limits(), expected_revision: None },
        GateChange::Apply { set: "files".parse().unwrap(), limits: limits(), take_over: false },
        GateChange::ResetBreaker { key: "acme".parse().unwrap() },
    ];
    let change = |change| {
        Command::ChangeGate(Box::new(ChangeGate { node_group: group(), name: "g".parse().unwrap(), change }))
    };
    [submit(own), submit(of_step), update(JobId::from_u64(1), patch)]
        .into_iter()
        .chain(changes.map(change))
        .collect()
}

fn rows() -> Vec<Row> {
    let (now, run) = (Timestamp::from_millis(1000), RunId::default());
    let mut state = KeyBreaker::after_failure(
        None,
        (&limits(), &BREAKER),
        Failure { run, source: run, error: "refused" },
        now,
    );
    state.on_start((5, now, run), now + Millis::from_secs(10));
    let states = [Some(state.clone()), state.at(Some(&BREAKER), 1, now + BREAKER.give_up_after)];
    let of_key = |state: Option<KeyBreaker>| {
        let mut row = GateKeyRow::default();
        row.extension.breaker = state.map(Box::new);
        Row::GateKey(Arc::new(row))
    };
    let mut live = start::new_run(now, &plain_job("t1"), (1, 1), now, ActiveState::Ready { since: now });
    (live.extension.can_retry, live.extension.free_retries) = (true, 3);
    [Row::Gate(Arc::new(GateRow::new(limits()))), Row::Active(Arc::new(live))]
        .into_iter()
        .chain(states.map(of_key))
        .collect()
}

/// A line that has been released must never change.
#[test]
fn golden_bytes_are_unchanged_and_round_trip() {
    let mut text = String::new();
    for command in commands() {
        let bytes = round_trip(&command);
        writeln!(text, "command {bytes:x}").unwrap();
        assert_eq!(command.level(), V0_1_3, "{command:?}");
    }
    for row in rows() {
        let bytes = encode_row(&row);
        writeln!(text, "row {bytes:x}").unwrap();
        assert_eq!(decode_row(bytes), Ok(row));
    }
    expect_file!["../../../testdata/golden_breakers.txt"].assert_eq(&text);
}
