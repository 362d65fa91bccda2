//! Tests of the scope check for workflows and their children.

use std::sync::Arc;

use raftsman_domain::{
    Children, FanOut, JobPatch, JobSpec, Kind, NodeGroup, OnConflict, Scope, SpawnTarget, Step, StepName,
    TaskId, Timestamp, Workflow,
};

use crate::Command;
use crate::fixture::Fixture;
use crate::rules::backfills;
use crate::schema::command::{RequestKey, Submit, Trigger};
use crate::schema::guard::Guard;
use crate::tests::helpers::{operation, update};

/// The guard of a token for the node group `own` that may not run the script kind `sh`.
fn guard() -> Guard {
    let scope = Scope { groups: vec![NodeGroup::new("own").unwrap()], kinds: Vec::new() };
    Guard { scope, script_kinds: vec![Kind::new("sh").unwrap()] }
}

fn job(group: &str) -> JobSpec {
    JobSpec::new(NodeGroup::new(group).unwrap(), TaskId::new("t").unwrap(), Kind::new("k").unwrap())
}

/// An empty kind or node group stays unset.
fn step(kind: &str, group: &str) -> Step {
    Step {
        kind: Kind::new(kind).ok(),
        node_group: NodeGroup::new(group).ok(),
        ..Step::new(StepName::new("a").unwrap())
    }
}

fn workflow(step: Step) -> JobSpec {
    let mut job = job("own");
    job.extension.workflow = Some(Arc::new(Workflow { steps: vec![step], ..Workflow::default() }));
    job
}

fn submit(job: JobSpec) -> Command {
    Command::Submit(Submit::new(RequestKey::None, vec![Arc::new(job)]))
}

impl Fixture {
    fn denies(&self, command: &Command) -> bool {
        guard().depends_on_state(command)
            && guard().check_state(self.machine.tables(), command).unwrap().is_some()
    }
}

#[test]
fn submit_is_checked_against_every_step_and_spawn_target() {
    let mut spawner = job("own");
    spawner.extension.may_spawn = vec![SpawnTarget { kind: Kind::new("sh").unwrap(), node_group: None }];
    let nested = Step { workflow: workflow(step("sh", "")).extension.workflow.clone(), ..step("", "") };
    let feedback = JobSpec {
        submit_node_group: NodeGroup::new("other").ok(),
        ..workflow(Step { need_feedback: true, ..step("k", "") })
    };
    for job in
        [workflow(step("k", "other")), workflow(step("", "other")), workflow(nested), spawner, feedback]
    {
        assert!(guard().check_request(&submit(job.clone())).is_some(), "{job:?}");
    }
    assert_eq!(guard().check_request(&submit(workflow(step("k", "own")))), None);
}

#[test]
fn input_of_a_script_step_cannot_be_changed() {
    for (kind, expected) in [("k", false), ("sh", true)] {
        let mut fixture = Fixture::new();
        let id = fixture.submit(workflow(step(kind, ""))).job;
        for command in [
            update(id, JobPatch { payload: Some("echo".into()), ..JobPatch::default() }),
            Command::Trigger(Trigger { operation: operation(id), overrides: Some(Arc::default()) }),
            submit(JobSpec { on_conflict: OnConflict::Replace, ..job("own") }),
        ] {
            assert_eq!(fixture.denies(&command), expected, "{command:?}");
        }
    }
}

#[test]
fn update_is_checked_against_the_new_steps() {
    let mut fixture = Fixture::new();
    let id = fixture.submit(job("own")).job;
    for (step, expected) in [(step("k", ""), false), (step("sh", ""), true), (step("k", "other"), true)] {
        assert_eq!(fixture.denies(&update(id, JobPatch::restoring(&workflow(step)))), expected);
    }
}

#[test]
fn acting_on_a_child_requires_access_to_its_root() {
    for (root_group, expected) in [("own", false), ("other", true)] {
        let mut fixture = Fixture::new();
        let root =
            fixture.submit(JobSpec { node_group: root_group.parse().unwrap(), ..workflow(step("k", "own")) });
        let child = fixture.first_child(root, 0);
        assert_eq!(fixture.denies(&Command::Resume(operation(child))), expected);
    }
}

#[test]
fn backfill_cannot_be_pointed_at_a_job_with_a_foreign_approval() {
    for (group, expected) in [("own", false), ("other", true)] {
        let mut fixture = Fixture::new();
        let source = fixture.submit(workflow(Step { approval: true, ..step("", group) })).job;
        let times = FanOut::of(Children::PlannedTimes(Arc::new(vec![Timestamp::ZERO])));
        let mut backfill = backfills::backfill_job(&job("own"), TaskId::new("copy").unwrap(), times);
        backfill.extension.description = backfills::description(
            raftsman_domain::BackfillOrigin { job: source, missing_only: false },
            &(Timestamp::ZERO..Timestamp::ZERO),
        );
        let backfill = fixture.submit(backfill).job;
        assert_eq!(fixture.denies(&Command::trigger(operation(backfill))), expected);
    }
}
