//! Golden bytes of `signal`, `at_most_once` and `fixed_delay`. A line that has been released must never change.

use std::sync::Arc;

use expect_test::expect_file;
use raftsman_domain::extension::{JobExtension, PatchExtension};
use raftsman_domain::{JobId, JobPatch, JobSpec, Step};

use crate::Command;
use crate::schema::command::{JobRef, RequestKey, Submit, Update};
use crate::schema::level::CHECKPOINTS;
use crate::tests::helpers::{plain_job, round_trip};
use crate::tests::workflows::{job, step};

fn submit(spec: JobSpec) -> Command {
    Command::Submit(Submit::new(RequestKey::None, vec![Arc::new(spec)]))
}

#[test]
fn golden_bytes_are_unchanged() {
    let fields = JobExtension { at_most_once: true, fixed_delay: true, ..JobExtension::default() };
    let extension =
        PatchExtension { at_most_once: Some(true), fixed_delay: Some(false), ..PatchExtension::default() };
    let commands = [
        submit(JobSpec { extension: fields.into(), ..plain_job("a") }),
        submit(job(vec![Step { kind: None, signal: Some("packed".into()), ..step("a", &[]) }])),
        submit(job(vec![Step { at_most_once: true, approvers: vec!["ann".into()], ..step("a", &[]) }])),
        Command::Update(Update {
            request: RequestKey::None,
            job: JobRef::Id(JobId::default()),
            expected_revision: 0,
            patch: Some(Box::new(JobPatch { extension, ..JobPatch::default() })),
            reason: String::new(),
        }),
    ];
    let mut text = String::new();
    for command in commands {
        let bytes = round_trip(&command);
        text += &format!("command {bytes:x}\n    {command:?}\n");
        assert_eq!(command.level(), CHECKPOINTS);
    }
    expect_file!["../../testdata/golden_step_signals.txt"].assert_eq(&text);
}
