//! The workflows of the state machine simulation: it generates them, and checks their final states.
//!
//! They have a range of seeds of their own, in which clients submit nothing else. The faults and the operations on jobs
//! are those of all other seeds.

use std::sync::Arc;

use super::coverage::RareEvent;
use super::history::{CheckFailure, History};
use super::rng::Rng;
use super::world::World;
use super::{guarantees, jobs};
use crate::domain::{
    Children, JobSpec, Millis, NodeGroup, OnFailure, RetryPolicy, Schedule, Step, StepName, TaskId,
    Timestamp, When, Workflow,
};
use crate::state_machine::schema::command::{RaiseLevel, RequestKey, Submit};
use crate::state_machine::schema::level::WORKFLOWS;
use crate::state_machine::schema::row::FinalState;
use crate::state_machine::{Command, StateMachine};

/// This seed and all greater ones simulate workflows.
pub(super) const FIRST_SEED: u64 = 1 << 32;

impl World {
    /// Raises the feature level, or submits a workflow. A workflow is several jobs, so most calls submit nothing.
    pub(super) fn submit_workflow(&mut self) {
        if self.cluster.replicas.iter().all(|replica| replica.machine.feature_level() < WORKFLOWS) {
            self.schedule_call(1, Command::RaiseLevel(RaiseLevel { to: WORKFLOWS }), false);
        } else if self.rng.percent(30) {
            let now = self.true_time();
            let jobs = vec![Arc::new(spec(&mut self.rng, now))];
            let request = self.request_key();
            let has_key = request != RequestKey::None;
            self.schedule_call(2, Command::Submit(Submit { request, jobs, rejected: Vec::new() }), has_key);
        }
    }
}

fn spec(rng: &mut Rng, now: Timestamp) -> JobSpec {
    let mut spec = jobs::spec(rng, now);
    spec.task_id = TaskId::new(format!("w{}", rng.next())).expect("a short name");
    spec.retry = RetryPolicy::default();
    if spec.is_periodic() {
        spec.schedule = Schedule::RealTime;
    }
    let on_failure = if rng.percent(25) { OnFailure::Stop } else { OnFailure::Continue };
    spec.extension.workflow = Some(Arc::new(Workflow { steps: steps(rng, true), on_failure }));
    spec
}

fn steps(rng: &mut Rng, may_nest: bool) -> Vec<Step> {
    let count = rng.between(1, if may_nest { 4 } else { 2 });
    let mut steps: Vec<Step> = Vec::new();
    for number in 1..=count {
        let mut step = Step::new(StepName::new(format!("s{number}")).expect("a short name"));
        step.after = steps.iter().filter(|_| rng.percent(60)).map(|before| before.name.clone()).collect();
        if number == count && !step.after.is_empty() {
            step.when = *rng.pick(&[When::Success, When::Failure, When::Always]);
        }
        if rng.percent(25) {
            (step.fan_out.children, step.fan_out.parallel) = (Children::Shards(3), 2);
        }
        step.delay = rng.percent(10).then(|| Millis::new(rng.between(1, 2_000)));
        if may_nest && rng.percent(15) {
            let steps = self::steps(rng, false);
            step.workflow = Some(Arc::new(Workflow { steps, on_failure: OnFailure::Continue }));
        } else {
            step.kind = Some(jobs::kind(jobs::KINDS[rng.below(2)]));
            step.node_group = Some(NodeGroup::new(rng.pick(&jobs::GROUPS)).expect("a short name"));
            step.retry = jobs::retry(rng);
        }
        steps.push(step);
    }
    steps
}

/// Checks that every workflow and child has ended, and that the executions in the log explain how.
///
/// # Errors
/// Returns the first violated guarantee.
pub(super) fn check(history: &mut History, machine: &StateMachine) -> Result<(), CheckFailure> {
    let mut rare = Vec::new();
    for child in history.children.keys() {
        let runs = guarantees::ended_runs(machine, child.job)?;
        let row = runs.get(&0).ok_or_else(|| format!("child {child} has no final state"))?;
        guarantees::check_run(history, *child, row, &mut rare)
            .map_err(|failure| format!("child {child}: {failure}"))?;
    }
    for (job, revisions) in history.jobs.iter().filter(|(job, _)| !history.deleted.contains(*job)) {
        let workflow = revisions[0].spec.definition().expect("all jobs of these seeds are workflows");
        let runs = guarantees::ended_runs(machine, *job)?;
        if runs.is_empty() {
            return Err(format!("workflow {job} was accepted but has no run"));
        }
        let mut required = workflow.steps.iter().filter(|step| step.when != When::Failure);
        let missing = required.find(|step| !history.has_succeeded(*job, step));
        for row in runs.values() {
            match (row.final_state, missing) {
                (FinalState::Succeeded, Some(step)) => {
                    return Err(format!("workflow {job} succeeded although step {} did not", step.name));
                }
                (FinalState::Succeeded, None) => rare.push((RareEvent::WorkflowsSucceeded, 1)),
                (FinalState::Dead, _) => rare.push((RareEvent::WorkflowsDead, 1)),
                (FinalState::Cancelled, _) => rare.push((RareEvent::WorkflowsCancelled, 1)),
                (FinalState::Failed | FinalState::Skipped { .. }, _) => {}
            }
        }
    }
    rare.into_iter().for_each(|(event, count)| history.counts.add(event, count));
    Ok(())
}
