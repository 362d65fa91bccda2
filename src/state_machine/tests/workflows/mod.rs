//! Tests of workflows, and the fixture that they share. It checks the invariants after every entry.

mod alarms;
mod approvers;
mod bounds;
mod checkpoints;
mod conditions;
mod control;
mod corrections;
mod corruption;
mod data_flow;
mod durations;
mod fan_out;
mod graphs;
mod operations;
mod random;
mod retention;
mod retries;

use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use raftsman_domain::{
    Action, Children, FanOut, Identity, Item, JobId, JobPatch, JobSpec, Kind, Millis, NodeGroup, OnFailure,
    Outcome, Parent, RunId, SessionId, Step, StepName, TaskId, Timestamp, When, Workflow,
};

use super::memory_base::MemoryBase;
use crate::schema::command::{
    Cancel, Complete, Completion, Dispatch, JobOperation, JobRef, OfflineReason, RaiseLevel, RequestKey,
    Retry, RetryTarget, SetLimits, Submit, Terminate, TrackerOffline, TrackerOnline, Update,
};
use crate::schema::level::WORKFLOWS;
use crate::schema::limits::Limits;
use crate::schema::reply::{Push, SubmitReply, UpdateReply};
use crate::schema::row::{ActiveRun, FinalState, HistoryRow, Row};
use crate::schema::workflow::{Emit, RetrySteps, StepChoices, StepState, WorkflowId, WorkflowRow};
use crate::{Command, Key, LogEntry, Reply, StateMachine};

const SLOTS: u32 = 64;
/// A test that needs more entries than this for one run is stuck.
const ROUNDS_MAX: usize = 3000;

/// A state machine with one TaskTracker in the node group `trade`.
pub(super) struct Fixture {
    pub(super) machine: StateMachine,
    base: Arc<MemoryBase>,
    pub(super) now: Timestamp,
    pub(super) session: SessionId,
    pub(super) log: Vec<LogEntry>,
}

impl Fixture {
    pub(super) fn new() -> Fixture {
        let base = Arc::new(MemoryBase::default());
        let machine = StateMachine::open(Arc::clone(&base) as _).unwrap();
        let now = Timestamp::from_millis(1_000_000);
        let mut it = Fixture { machine, base, now, session: SessionId::default(), log: Vec::new() };
        it.run(Command::RaiseLevel(RaiseLevel { to: WORKFLOWS }));
        it.session = it.connect("w");
        it
    }

    /// Keeps finished runs for one second, and lets a run survive many lost TaskTrackers.
    fn with_short_retention() -> Fixture {
        let mut it = Fixture::new();
        let limits = Limits {
            finished_kept: Millis::from_secs(1),
            reclaims_max: 50,
            ..it.machine.tables().meta().limits
        };
        it.run(Command::SetLimits(SetLimits { limits, expected: None }));
        assert_eq!(it.machine.tables().meta().limits, limits);
        it
    }

    pub(super) fn entry(&mut self, commands: Vec<Command>) -> Vec<Reply> {
        let entry = LogEntry { at: self.now, commands };
        let applied = self.machine.apply(self.machine.applied_index() + 1, &entry).unwrap();
        let violations = self.machine.check().unwrap();
        assert!(violations.is_empty(), "after {entry:?}: {violations:#?}");
        self.log.push(entry);
        applied.replies
    }

    pub(super) fn run(&mut self, command: Command) -> Reply {
        self.entry(vec![command]).remove(0)
    }

    pub(super) fn wait(&mut self, seconds: u64) {
        self.now = self.now + Millis::from_secs(seconds);
        self.entry(vec![Command::Tick, Command::Expire]);
    }

    /// Flushes the tables and opens them again. Returns the number of rows and bytes that were written.
    pub(super) fn reopen(&mut self) -> (usize, usize) {
        let Some(buffer) = self.machine.seal() else { return (0, 0) };
        self.base.write(&buffer);
        self.machine = StateMachine::open(Arc::clone(&self.base) as _).unwrap();
        (buffer.len(), buffer.encoded().filter_map(|(_, row)| row).map(|row| row.len()).sum())
    }

    fn connect(&mut self, identity: &str) -> SessionId {
        let reply = self.run(Command::TrackerOnline(TrackerOnline {
            node_group: group(),
            identity: Identity::new(identity).unwrap(),
            incarnation: self.machine.applied_index(),
            capacity: SLOTS,
            kinds: Vec::new(),
            held_executions: Vec::new(),
        }));
        let Reply::Online(session) = reply else { panic!("{reply:?}") };
        session
    }

    /// Replaces the TaskTracker, so that its executions are reclaimed.
    pub(super) fn lose_tracker(&mut self) {
        self.run(Command::TrackerOffline(TrackerOffline {
            session: self.session,
            reason: OfflineReason::Silent,
        }));
        self.session = self.connect("w");
    }

    pub(super) fn submit(&mut self, spec: JobSpec) -> RunId {
        let jobs = vec![Arc::new(spec)];
        let reply =
            self.run(Command::Submit(Submit { request: RequestKey::None, jobs, rejected: Vec::new() }));
        let Reply::Submitted(results) = &reply else { panic!("{reply:?}") };
        let (SubmitReply::Accepted(job) | SubmitReply::Replaced(job, _)) = results[0] else {
            panic!("{reply:?}")
        };
        RunId { job, number: 0 }
    }

    fn replace_steps(&mut self, job: JobId, workflow: Arc<Workflow>) {
        let mut patch = JobPatch::default();
        patch.extension.workflow = Some(Some(workflow));
        let reply = self.run(Command::Update(Update {
            request: RequestKey::None,
            job: JobRef::Id(job),
            expected_revision: 0,
            patch: Some(Box::new(patch)),
            reason: String::new(),
        }));
        assert!(matches!(reply, Reply::Updated(UpdateReply::Updated(..))), "{reply:?}");
    }

    fn dispatch_on(&mut self, session: SessionId) -> Vec<Push> {
        pushes(self.entry(vec![Command::Tick, dispatch(session)]).remove(1))
    }

    pub(super) fn dispatch(&mut self) -> Vec<Push> {
        self.dispatch_on(self.session)
    }

    /// Starts the only run that is ready, which must belong to this step.
    fn start(&mut self, step: &str) -> Push {
        let mut pushes = self.dispatch();
        assert_eq!(steps_of(&pushes), [step]);
        pushes.remove(0)
    }

    pub(super) fn complete(&mut self, push: &Push, action: Action) {
        self.run(Command::Complete(Complete { results: vec![completion(push, action)] }));
    }

    pub(super) fn emit(
        &mut self,
        push: &Push,
        numbers: std::ops::Range<u32>,
        steps: Option<Arc<Workflow>>,
    ) -> Reply {
        let first = numbers.start;
        let item = |number| Item { payload: format!("{}-{number}", push.attempt).into(), key: String::new() };
        let items = numbers.map(item).collect();
        self.run(Command::Emit(Emit { execution: push.execution, first, items, steps }))
    }

    /// Executes children until the run has ended, and returns their pushes.
    fn finish_with(&mut self, run: RunId, action: impl Fn(&Push) -> Action) -> Vec<Push> {
        let mut all = Vec::new();
        for _ in 0..ROUNDS_MAX {
            if self.active(run).is_none() {
                return all;
            }
            let pushes = self.dispatch();
            let results = pushes.iter().map(|push| completion(push, action(push))).collect();
            self.run(Command::Complete(Complete { results }));
            all.extend(pushes);
        }
        panic!("run {run} does not end: {:#?}", self.progress(run));
    }

    pub(super) fn finish(&mut self, run: RunId) -> Vec<Push> {
        self.finish_with(run, |_| Action::ExecuteSuccess)
    }

    /// Like [`Fixture::finish`], but the children of this step fail.
    fn finish_failing(&mut self, run: RunId, step: &str) -> Vec<Push> {
        self.finish_with(run, |push| fails_if(place(push).step.as_str() == step))
    }

    fn try_retry(&mut self, run: RunId, steps: StepChoices) -> Reply {
        let retry = Retry { request: RequestKey::None, target: RetryTarget::Run(run), reason: String::new() };
        self.run(Command::RetrySteps(RetrySteps { retry, steps }))
    }

    pub(super) fn retry(&mut self, run: RunId, steps: StepChoices) -> RunId {
        let reply = self.try_retry(run, steps);
        let Reply::Retried(retry) = reply else { panic!("{reply:?}") };
        retry
    }

    fn get(&self, key: &Key) -> Option<Row> {
        self.machine.tables().get(key).unwrap()
    }

    pub(super) fn active(&self, run: RunId) -> Option<Arc<ActiveRun>> {
        if let Some(Row::Active(active)) = self.get(&Key::Active(run)) { Some(active) } else { None }
    }

    pub(super) fn ended(&self, run: RunId) -> Arc<HistoryRow> {
        let Some(Row::History(row)) = self.get(&Key::History(run)) else { panic!("run {run} has not ended") };
        row
    }

    pub(super) fn final_state(&self, run: RunId) -> FinalState {
        self.ended(run).final_state
    }

    fn workflow_id(&self, run: RunId) -> WorkflowId {
        let id = match self.active(run) {
            Some(active) => active.extension.workflow,
            None => self.ended(run).extension.workflow,
        };
        id.unwrap()
    }

    fn progress(&self, run: RunId) -> Arc<WorkflowRow> {
        self.machine.tables().workflow(self.workflow_id(run)).unwrap().unwrap()
    }

    fn states(&self, run: RunId) -> Vec<StepState> {
        self.progress(run).steps.iter().map(|step| step.state).collect()
    }

    /// The job of the first child of the step at this position.
    fn first_child(&self, run: RunId, position: usize) -> JobId {
        let slot = self.progress(run).steps[position].slot;
        self.machine.tables().child(self.workflow_id(run), slot, 0).unwrap().unwrap().job
    }

    /// The results that the workflow has stored for the step at this position.
    fn results(&self, run: RunId, position: usize) -> Vec<Bytes> {
        let (id, progress) = (self.workflow_id(run), self.progress(run));
        let step = &progress.steps[position];
        let child = |index| self.machine.tables().child(id, step.slot, index).unwrap().unwrap();
        (0..step.created).map(|index| child(index).end.clone().unwrap().result).collect()
    }

    fn tree_rows(&self) -> usize {
        let all = self.machine.tables().scan(Bound::Included(&Key::Meta), &Key::end()).map(Result::unwrap);
        all.filter(|(key, _)| matches!(key, Key::Tree(..) | Key::TreeOwner(_) | Key::UnusedTree(_))).count()
    }
}

pub(super) fn group() -> NodeGroup {
    NodeGroup::new("trade").unwrap()
}

fn name(text: &str) -> StepName {
    StepName::new(text).unwrap()
}

/// A step whose kind is its name.
pub(super) fn step(text: &str, after: &[&str]) -> Step {
    let after = after.iter().map(|text| name(text)).collect();
    Step { kind: Some(Kind::new(text).unwrap()), after, ..Step::new(name(text)) }
}

fn step_when(when: When, text: &str, after: &[&str]) -> Step {
    Step { when, ..step(text, after) }
}

pub(super) fn fan_out(text: &str, children: Children) -> Step {
    Step { fan_out: FanOut::of(children), ..step(text, &[]) }
}

pub(super) fn workflow(steps: Vec<Step>) -> Arc<Workflow> {
    Arc::new(Workflow { steps, on_failure: OnFailure::Continue })
}

fn nested(text: &str, children: Children, steps: Vec<Step>) -> Step {
    Step { kind: None, workflow: Some(workflow(steps)), ..fan_out(text, children) }
}

pub(super) fn plain_job(task: &str) -> JobSpec {
    JobSpec::new(group(), TaskId::new(task).unwrap(), Kind::new("plain").unwrap())
}

fn job_of(workflow: Arc<Workflow>) -> JobSpec {
    let mut spec = plain_job("flow");
    spec.extension.workflow = Some(workflow);
    spec
}

pub(super) fn job(steps: Vec<Step>) -> JobSpec {
    job_of(workflow(steps))
}

fn place(push: &Push) -> &Parent {
    push.spec.extension.parent.as_deref().unwrap()
}

fn steps_of(pushes: &[Push]) -> Vec<&str> {
    pushes.iter().map(|push| place(push).step.as_str()).collect()
}

fn pushes(reply: Reply) -> Vec<Push> {
    let Reply::Dispatched(dispatched) = reply else { panic!("{reply:?}") };
    dispatched.pushes
}

fn fails_if(condition: bool) -> Action {
    if condition { Action::ExecuteFailed } else { Action::ExecuteSuccess }
}

/// The result is the job's kind.
fn completion(push: &Push, action: Action) -> Completion {
    let error = if action == Action::ExecuteSuccess { "" } else { "disk full" };
    let result = Bytes::from(push.spec.kind.to_string());
    let outcome = Outcome { action, result, error: error.into(), retry_after: None };
    Completion { execution: push.execution, run: push.run, outcome, resent: false }
}

fn dispatch(session: SessionId) -> Command {
    Command::Dispatch(Dispatch { session, runs_max: SLOTS })
}

pub(super) fn cancel(job: JobId) -> Command {
    Command::Cancel(Cancel { request: RequestKey::None, job: JobRef::Id(job), reason: String::new() })
}

pub(super) fn terminate(run: RunId) -> Command {
    Command::Terminate(Terminate { request: RequestKey::None, run, reason: String::new() })
}

pub(super) fn operation(job: JobId) -> JobOperation {
    JobOperation {
        request: RequestKey::None,
        job: JobRef::Id(job),
        expected_revision: 0,
        reason: String::new(),
    }
}
