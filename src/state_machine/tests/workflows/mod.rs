//! Tests of workflows, and the helpers that they share.

mod alarms;
mod approvers;
mod bounds;
mod checkpoints;
mod conditions;
mod control;
mod corrections;
mod corruption;
mod data_flow;
mod dismissed_results;
mod durations;
mod fan_out;
mod graph_edits;
mod graphs;
mod operations;
mod random;
mod retention;
mod retries;
mod scopes;
mod secret_payloads;
mod unstarted;

use std::sync::Arc;

use bytes::Bytes;
use raftsman_domain::{
    Action, Children, FanOut, Item, JobId, JobPatch, JobSpec, Kind, Millis, OnFailure, Parent, RunId, Step,
    StepName, When, Workflow,
};

use crate::fixture::Fixture;
use crate::schema::command::{Complete, RequestKey, Retry, RetryFrom, RetryTarget, SetLimits};
use crate::schema::limits::Limits;
use crate::schema::reply::Push;
use crate::schema::workflow::{Emit, StepChoices, StepState, WorkflowId, WorkflowRow};
use crate::tests::helpers::{completion, plain_job};
use crate::{Command, Key, ReadRows, Reply};

/// A test that needs more entries than this for one run is stuck.
const ROUNDS_MAX: usize = 3000;

impl Fixture {
    /// Keeps finished runs for one second, and lets a run survive many lost TaskTrackers.
    fn with_short_retention(level: u32) -> Fixture {
        let mut it = Fixture::with_tracker_at(level);
        let limits = Limits {
            finished_kept: Millis::from_secs(1),
            reclaims_max: 50,
            ..it.machine.tables().meta().limits
        };
        it.run(Command::SetLimits(SetLimits { limits, expected: None }));
        assert_eq!(it.machine.tables().meta().limits, limits);
        it
    }

    fn replace_steps(&mut self, job: JobId, workflow: Arc<Workflow>) {
        let mut patch = JobPatch::default();
        patch.extension.workflow = Some(Some(workflow));
        self.update(job, patch);
    }

    /// Starts the only run that is ready, which must belong to this step.
    fn start(&mut self, step: &str) -> Push {
        let mut pushes = self.dispatch();
        assert_eq!(steps_of(&pushes), [step]);
        pushes.remove(0)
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
        let retry = Retry {
            request: RequestKey::None,
            target: RetryTarget::Run(run),
            reason: String::new(),
            from: RetryFrom::Failure,
        };
        self.run(Command::Retry(Retry { from: RetryFrom::Steps(steps), ..retry }))
    }

    pub(super) fn retry(&mut self, run: RunId, steps: StepChoices) -> RunId {
        let reply = self.try_retry(run, steps);
        let Reply::Retried(retry) = reply else { panic!("{reply:?}") };
        retry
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
    pub(super) fn first_child(&self, run: RunId, position: usize) -> JobId {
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
        let all = self.rows().into_iter();
        all.filter(|(key, _)| matches!(key, Key::Tree(..) | Key::TreeOwner(_) | Key::UnusedTree(_))).count()
    }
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

fn fails_if(condition: bool) -> Action {
    if condition { Action::ExecuteFailed } else { Action::ExecuteSuccess }
}
