//! Short scripts for workflows and routes that check the invariants after every entry.
//!
//! Each script detects one of the patches in `jepsen-style-tests/planted/`. Those bugs need no faults or timing,
//! so a few commands find them sooner and more reliably than random seeds.

use std::sync::Arc;

use bytes::Bytes;
use raftsman_domain::{
    Action, Children, FanOut, Identity, Item, JobId, JobSpec, NodeGroup, OnFailure, Outcome, RunId,
    SessionId, Step, StepName, TaskId, Timestamp, Workflow,
};
use raftsman_state_machine::schema::command::{
    Cancel, Complete, Completion, Dispatch, JobRef, OfflineReason, RaiseLevel, RequestKey, Retry, RetryFrom,
    RetryTarget, Submit, TrackerOffline, TrackerOnline,
};
use raftsman_state_machine::schema::level::NEWEST;
use raftsman_state_machine::schema::reply::{Push, SubmitReply};
use raftsman_state_machine::schema::workflow::Emit;
use raftsman_state_machine::{Command, LogEntry, Reply, StateMachine};

use crate::jobs;
use crate::replica::open_machine;

const SLOTS: u32 = 8;

#[test]
fn cancelled_ready_child_is_recorded_as_ended() {
    let mut driver = Driver::new();
    let session = driver.connect("w1");
    let job = driver.submit(workflow(vec![fan_out(Children::Shards(SLOTS + 1))]));
    // One shard finds no free slot, so the cancel ends it at once.
    driver.dispatch(session);
    let cancel = Cancel {
        request: RequestKey::None,
        job: JobRef::Id(job),
        reason: String::new(),
        rejects_approval: false,
    };
    driver.run(Command::Cancel(cancel));
}

#[test]
fn retried_step_still_counts_its_successful_shards() {
    let mut driver = Driver::new();
    let session = driver.connect("w1");
    let job = driver.submit(workflow(vec![fan_out(Children::Shards(2))]));
    let shards = driver.dispatch(session);
    driver.complete(&shards[0], Action::ExecuteSuccess);
    driver.complete(&shards[1], Action::ExecuteFailed);
    let target = RetryTarget::Run(RunId { job, number: 0 });
    driver.run(Command::Retry(Retry {
        request: RequestKey::None,
        target,
        reason: String::new(),
        from: RetryFrom::Failure,
    }));
    driver.dispatch(session);
}

#[test]
fn end_of_the_only_child_wakes_its_parent() {
    finish_the_first_child(vec![step("only")]);
}

#[test]
fn join_keeps_waiting_after_its_first_branch_ends() {
    let (left, right) = (step("left"), step("right"));
    let join = Step { after: vec![left.name.clone(), right.name.clone()], ..step("join") };
    finish_the_first_child(vec![left, right, join]);
}

fn finish_the_first_child(steps: Vec<Step>) {
    let mut driver = Driver::new();
    let session = driver.connect("w1");
    driver.submit(workflow(steps));
    let children = driver.dispatch(session);
    driver.complete(&children[0], Action::ExecuteSuccess);
}

#[test]
fn failed_job_leaves_no_emitted_items_behind() {
    let mut driver = Driver::new();
    let session = driver.connect("w1");
    driver.submit(plain_job());
    let push = driver.dispatch(session).remove(0);
    let items = vec![Item::default()];
    driver.run(Command::Emit(Emit { execution: push.execution, first: 0, items, steps: None }));
    driver.complete(&push, Action::ExecuteFailed);
}

#[test]
fn dispatched_run_leaves_the_queue_of_its_route() {
    let mut driver = Driver::new();
    let session = driver.connect("w1");
    driver.connect("w2");
    driver.submit(workflow(vec![fan_out(Children::Broadcast)]));
    driver.dispatch(session);
}

#[test]
fn reclaimed_broadcast_child_stays_pinned_to_its_tracker() {
    let mut driver = Driver::new();
    let session = driver.connect("w1");
    driver.submit(workflow(vec![fan_out(Children::Broadcast)]));
    driver.dispatch(session);
    driver.run(Command::TrackerOffline(TrackerOffline { session, reason: OfflineReason::Silent }));
    let other = driver.connect("w2");
    driver.dispatch(other);
}

/// Applies commands to a state machine, and panics at the first entry that violates an invariant.
struct Driver {
    machine: StateMachine,
}

impl Driver {
    fn new() -> Driver {
        let mut driver = Driver { machine: open_machine(Arc::default()) };
        driver.run(Command::RaiseLevel(RaiseLevel { to: NEWEST }));
        driver
    }

    fn run(&mut self, command: Command) -> Reply {
        let entry = LogEntry::new(Timestamp::from_millis(1_000_000), [command]);
        let index = self.machine.applied_index() + 1;
        let mut applied = self.machine.apply(index, &entry).expect("memory does not fail");
        let violations = self.machine.check().expect("memory does not fail");
        let messages: Vec<String> = violations.iter().map(ToString::to_string).collect();
        assert!(messages.is_empty(), "entry {index} violates invariants:\n{}", messages.join("\n"));
        applied.replies.remove(0)
    }

    fn connect(&mut self, identity: &str) -> SessionId {
        let reply = self.run(Command::TrackerOnline(TrackerOnline {
            node_group: group(),
            identity: Identity::new(identity).expect("a short name"),
            incarnation: 1,
            capacity: SLOTS,
            kinds: Vec::new(),
            held_executions: Vec::new(),
            extension: Default::default(),
            labels: None,
        }));
        let Reply::Online(session) = reply else { panic!("a hello returned {reply:?}") };
        session
    }

    fn submit(&mut self, spec: JobSpec) -> JobId {
        let jobs = vec![Arc::new(spec)];
        let reply = self.run(Command::Submit(Submit::new(RequestKey::None, jobs)));
        let Reply::Submitted(results) = &reply else { panic!("a submit returned {reply:?}") };
        let SubmitReply::Accepted(job) = results[0] else { panic!("a submit returned {reply:?}") };
        job
    }

    fn dispatch(&mut self, session: SessionId) -> Vec<Push> {
        self.run(Command::Tick);
        let reply = self.run(Command::Dispatch(Dispatch { session, runs_max: SLOTS, only: None }));
        let Reply::Dispatched(dispatched) = reply else { panic!("a dispatch returned {reply:?}") };
        dispatched.pushes
    }

    fn complete(&mut self, push: &Push, action: Action) {
        let outcome = Outcome { action, result: Bytes::new(), error: String::new(), retry_after: None };
        let results = vec![Completion {
            execution: push.execution,
            run: push.run,
            outcome,
            resent: false,
            extension: Default::default(),
        }];
        self.run(Command::Complete(Complete { results }));
    }
}

fn group() -> NodeGroup {
    NodeGroup::new(jobs::GROUPS[0]).expect("a short name")
}

fn plain_job() -> JobSpec {
    JobSpec::new(group(), TaskId::new("scripted").expect("a short name"), jobs::kind(jobs::KINDS[0]))
}

fn workflow(steps: Vec<Step>) -> JobSpec {
    let mut spec = plain_job();
    spec.extension.workflow = Some(Arc::new(Workflow { steps, on_failure: OnFailure::Continue }));
    spec
}

fn step(name: &str) -> Step {
    Step { kind: Some(jobs::kind(jobs::KINDS[0])), ..Step::new(StepName::new(name).expect("a short name")) }
}

fn fan_out(children: Children) -> Step {
    Step { fan_out: FanOut::of(children), ..step("parts") }
}
