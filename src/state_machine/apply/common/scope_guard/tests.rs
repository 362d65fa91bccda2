//! Tests of the scope check for workflows and their children.

use std::sync::Arc;

use raftsman_domain::{
    Children, FanOut, JobId, JobPatch, JobSpec, Kind, NodeGroup, OnConflict, Parent, RunId, Scope,
    SpawnTarget, Step, StepName, TaskId, Timestamp, Workflow,
};

use crate::query::backfills;
use crate::schema::command::{JobOperation, JobRef, RaiseLevel, RequestKey, Submit, TriggerWith, Update};
use crate::schema::guard::Guard;
use crate::schema::level::{COMPOSITION, WORKFLOWS};
use crate::schema::reply::SubmitReply;
use crate::{Command, EmptyBaseStore, LogEntry, Reply, StateMachine};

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
    Command::Submit(Submit { request: RequestKey::None, jobs: vec![Arc::new(job)], rejected: Vec::new() })
}

fn update(job: JobId, patch: JobPatch) -> Command {
    let (job, patch) = (JobRef::Id(job), Some(Box::new(patch)));
    Command::Update(Update {
        request: RequestKey::None,
        job,
        expected_revision: 0,
        patch,
        reason: String::new(),
    })
}

fn operation(job: JobId) -> JobOperation {
    JobOperation {
        request: RequestKey::None,
        job: JobRef::Id(job),
        expected_revision: 0,
        reason: String::new(),
    }
}

struct Fixture(StateMachine);

impl Fixture {
    fn new() -> Fixture {
        let mut fixture = Fixture(StateMachine::open(Arc::new(EmptyBaseStore)).unwrap());
        fixture.run(Command::RaiseLevel(RaiseLevel { to: WORKFLOWS }));
        fixture
    }

    fn run(&mut self, command: Command) -> Reply {
        let entry = LogEntry { at: Timestamp::from_millis(1), commands: vec![command] };
        let index = self.0.applied_index() + 1;
        self.0.apply(index, &entry).unwrap().replies.pop().unwrap()
    }

    fn submit(&mut self, job: JobSpec) -> JobId {
        let reply = self.run(submit(job));
        let Reply::Submitted(results) = &reply else { panic!("{reply:?}") };
        let [SubmitReply::Accepted(job)] = results[..] else { panic!("{reply:?}") };
        job
    }

    fn denies(&self, command: &Command) -> bool {
        guard().depends_on_state(command) && guard().check_state(self.0.tables(), command).unwrap().is_some()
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
        let id = fixture.submit(workflow(step(kind, "")));
        for command in [
            update(id, JobPatch { payload: Some("echo".into()), ..JobPatch::default() }),
            Command::TriggerWith(TriggerWith { operation: operation(id), overrides: Arc::default() }),
            submit(JobSpec { on_conflict: OnConflict::Replace, ..job("own") }),
        ] {
            assert_eq!(fixture.denies(&command), expected, "{command:?}");
        }
    }
}

#[test]
fn update_is_checked_against_the_new_steps() {
    let mut fixture = Fixture::new();
    let id = fixture.submit(job("own"));
    for (step, expected) in [(step("k", ""), false), (step("sh", ""), true), (step("k", "other"), true)] {
        assert_eq!(fixture.denies(&update(id, JobPatch::restoring(&workflow(step)))), expected);
    }
}

#[test]
fn acting_on_a_child_requires_access_to_its_root() {
    for (root_group, expected) in [("own", false), ("other", true)] {
        let mut fixture = Fixture::new();
        let root = RunId { job: fixture.submit(job(root_group)), number: 0 };
        let mut child = JobSpec { task_id: TaskId::new("child").unwrap(), ..job("own") };
        child.extension.parent =
            Some(Box::new(Parent { root, run: root, step: StepName::new("a").unwrap(), index: 0 }));
        let child = fixture.submit(child);
        assert_eq!(fixture.denies(&Command::Resume(operation(child))), expected);
    }
}

#[test]
fn backfill_cannot_be_pointed_at_a_job_with_a_foreign_approval() {
    for (group, expected) in [("own", false), ("other", true)] {
        let mut fixture = Fixture::new();
        fixture.run(Command::RaiseLevel(RaiseLevel { to: COMPOSITION }));
        let source = fixture.submit(workflow(Step { approval: true, ..step("", group) }));
        let times = FanOut::of(Children::PlannedTimes(Arc::new(vec![Timestamp::ZERO])));
        let mut backfill = backfills::backfill_job(&job("own"), TaskId::new("copy").unwrap(), times);
        backfill.extension.description = backfills::description(source, &(Timestamp::ZERO..Timestamp::ZERO));
        let backfill = fixture.submit(backfill);
        assert_eq!(fixture.denies(&Command::Trigger(operation(backfill))), expected);
    }
}
