//! Golden bytes of approvers, decisions and `finish_within`. A line that has been released must never change.

use std::sync::Arc;

use expect_test::expect_file;
use raftsman_domain::{JobId, JobPatch, Millis, RunId, Step, Timestamp, Workflow};

use crate::Command;
use crate::schema::codec::{decode_row, encode_row};
use crate::schema::command::{JobRef, RequestKey, Submit, Update};
use crate::schema::level::HEALTH;
use crate::schema::row::Row;
use crate::schema::workflow::{ChildExtension, ChildRow, Decision, Verdict, WorkflowExtension, WorkflowRow};
use crate::tests::helpers::{plain_job, round_trip};

fn decision(verdict: Verdict) -> Decision {
    Decision { verdict, by: "ann".into(), reason: "why".into(), at: Timestamp::from_millis(7) }
}

fn rows() -> [Row; 3] {
    let step = Step { approval: true, approvers: vec!["ann".into()], ..Step::new("a".parse().unwrap()) };
    let definition = Workflow { steps: vec![step], ..Workflow::default() };
    assert_eq!(definition.level(), HEALTH);
    let child = ChildRow {
        job: JobId::default(),
        key: String::new(),
        created: Timestamp::ZERO,
        end: None,
        extension: ChildExtension { decision: Some(Box::new(decision(Verdict::Rejected))), store: None },
    };
    let progress = WorkflowRow {
        run: RunId::default(),
        started: Timestamp::ZERO,
        steps: Vec::new(),
        next_slot: 0,
        halt: None,
        returned: None,
        extension: WorkflowExtension {
            skip_decisions: [(1, decision(Verdict::Approved))].into(),
            returned_approvers: [(2, vec!["ann".into()])].into(),
            ..WorkflowExtension::default()
        },
    };
    [Row::Definition(Arc::new(definition)), Row::Child(Arc::new(child)), Row::Workflow(Arc::new(progress))]
}

fn commands() -> [Command; 2] {
    let (mut spec, mut patch) = (plain_job("a"), JobPatch::default());
    (spec.extension.finish_within, patch.extension.finish_within) = (Some(Millis::new(9)), Some(None));
    let (job, patch) = (JobRef::Id(JobId::default()), Some(Box::new(patch)));
    [
        Command::Submit(Submit::new(RequestKey::None, vec![Arc::new(spec)])),
        Command::Update(Update {
            request: RequestKey::None,
            job,
            expected_revision: 0,
            patch,
            reason: String::new(),
        }),
    ]
}

#[test]
fn golden_bytes_are_unchanged() {
    let mut text = String::new();
    for row in rows() {
        let bytes = encode_row(&row);
        text += &format!("row {bytes:x}\n    {row:?}\n");
        assert_eq!(decode_row(bytes), Ok(row));
    }
    for command in commands() {
        let bytes = round_trip(&command);
        text += &format!("command {bytes:x}\n    {command:?}\n");
        assert_eq!(command.level(), HEALTH);
    }
    expect_file!["../../testdata/golden_approvals.txt"].assert_eq(&text);
}
