//! The workflows of both simulations: it generates them, their items, returned steps and retries, and
//! checks their final states.
//!
//! They have seeds of their own, in which clients submit nothing else. The faults and the operations on jobs
//! are those of all other seeds.

use std::sync::Arc;

use raftsman_domain::{
    Action, Children, FanOut, Item, JobId, JobSpec, Millis, NodeGroup, OnFailure, RetryPolicy, RunId,
    Schedule, SpawnTarget, Step, StepName, TaskId, Timestamp, When, Workflow,
};
use raftsman_state_machine::schema::command::{JobRef, RequestKey, Retry, RetryFrom, RetryTarget, Submit};
use raftsman_state_machine::schema::reply::Push;
use raftsman_state_machine::schema::row::FinalState;
use raftsman_state_machine::schema::workflow::{Emit, StepChoices};
use raftsman_state_machine::{Command, StateMachine};

use super::coverage::RareEvent;
use super::history::{CheckFailure, ExecutionEnd, History};
use super::rng::Rng;
use super::workload::Environment;
use super::{guarantees, jobs};

/// In the state machine simulation, the seeds from this one on run workflows.
#[cfg(test)]
pub(super) const FIRST_SEED: u64 = 1 << 32;

impl dyn Environment + '_ {
    /// Submits or retries a workflow. A workflow is several jobs, so most calls do nothing.
    pub(super) fn submit_workflow(&mut self) {
        if self.rng().percent(30) {
            let now = self.true_time();
            let jobs = vec![Arc::new(spec(self.rng(), now))];
            let request = self.request_key();
            let has_key = request != RequestKey::None;
            self.schedule_call(2, Command::Submit(Submit::new(request, jobs)), has_key);
        } else if self.rng().percent(10) {
            self.retry_failed_workflow();
        }
    }

    /// Retries a workflow in which a child has failed, and sometimes reruns its first step.
    fn retry_failed_workflow(&mut self) {
        let failure = Some(ExecutionEnd::Completed(Action::ExecuteFailed));
        let failed: Vec<JobId> = (self.history().children.iter())
            .filter(|(run, _)| self.history().ends_of(**run).any(|end| end == failure))
            .map(|(_, place)| place.root.job)
            .collect();
        if failed.is_empty() {
            return;
        }
        let target = RetryTarget::LastDead(JobRef::Id(*self.rng().pick(&failed)));
        let rerun = if self.rng().percent(20) { vec![name("s1")] } else { Vec::new() };
        let request = self.request_key();
        let has_key = request != RequestKey::None;
        let retry = Retry { request, target, reason: String::new(), from: RetryFrom::Failure };
        let steps = StepChoices { rerun, skip: Vec::new() };
        self.schedule_call(2, Command::Retry(Retry { from: RetryFrom::Steps(steps), ..retry }), has_key);
    }

    /// Lets an execution that has just begun emit items and return steps. It does not wait for the replies, so an emit
    /// can be lost or arrive after the execution has ended.
    pub(super) fn emit(&mut self, push: &Push) {
        if self.rng().percent(40) {
            return;
        }
        let execution = push.execution;
        let item = |number: u64| Item { payload: format!("{execution}/{number}").into(), key: String::new() };
        let items: Vec<Item> = (0..self.rng().between(1, 2)).map(item).collect();
        // Only top-level children return steps, so that every tree stays small.
        let is_top_level = push.spec.extension.parent.as_ref().is_some_and(|place| place.run == place.root);
        let steps = (is_top_level && self.rng().percent(15)).then(returned_steps);
        if self.rng().percent(30) {
            // The two requests overlap in their first item, and arrive in either order.
            let (delay, items) = (self.rng().between(1, 3), items[..1].to_vec());
            self.schedule_call(delay, Command::Emit(Emit { execution, first: 0, items, steps: None }), false);
        }
        self.schedule_call(2, Command::Emit(Emit { execution, first: 0, items, steps }), false);
    }
}

fn name(text: &str) -> StepName {
    StepName::new(text).expect("a short name")
}

/// Returns one step that has a child for each item, and one that follows it.
fn returned_steps() -> Arc<Workflow> {
    let step = |text: &str| Step { kind: Some(jobs::kind(jobs::KINDS[0])), ..Step::new(name(text)) };
    let each = Step { fan_out: FanOut::of(Children::EachItem), ..step("each") };
    let last = Step { after: vec![name("each")], ..step("last") };
    Arc::new(Workflow { steps: vec![each, last], on_failure: OnFailure::Continue })
}

fn spec(rng: &mut Rng, now: Timestamp) -> JobSpec {
    let mut spec = jobs::spec(rng, now);
    spec.task_id = TaskId::new(format!("w{}", rng.next())).expect("a short name");
    spec.retry = RetryPolicy::default();
    if spec.is_periodic() {
        spec.schedule = Schedule::RealTime;
    }
    let target = |group: &str| SpawnTarget {
        kind: jobs::kind(jobs::KINDS[0]),
        node_group: Some(NodeGroup::new(group).expect("a short name")),
    };
    spec.extension.may_spawn = jobs::GROUPS.into_iter().map(target).collect();
    let on_failure = if rng.percent(25) { OnFailure::Stop } else { OnFailure::Continue };
    spec.extension.workflow = Some(Arc::new(Workflow { steps: steps(rng, true), on_failure }));
    spec
}

fn steps(rng: &mut Rng, may_nest: bool) -> Vec<Step> {
    let count = rng.between(1, if may_nest { 4 } else { 2 });
    let mut steps: Vec<Step> = Vec::new();
    for number in 1..=count {
        let mut step = Step::new(name(&format!("s{number}")));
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
            let source =
                steps.iter().find(|before| before.kind.is_some() && step.after.contains(&before.name));
            if let Some(source) = source.filter(|_| step.when == When::Success && rng.percent(50)) {
                (step.fan_out.children, step.fan_out.parallel) =
                    (Children::ItemsFrom(source.name.clone()), 2);
            }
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
    for (child, place) in &history.children {
        let runs = guarantees::ended_runs(machine, child.job)?;
        if runs.is_empty() && history.deleted.contains(&place.root.job) {
            continue;
        }
        let row = runs.get(&0).ok_or_else(|| format!("child {child} has no final state"))?;
        let output = history.published(*child);
        if output.has_steps {
            // The returned steps decide the final state, and not the execution.
            if row.final_state != FinalState::Succeeded {
                continue;
            }
            let children = history.children.values().filter(|place| place.run == *child).count();
            if children != output.items + 1 {
                return Err(format!(
                    "child {child} returned {output:?} and succeeded with {children} children"
                ));
            }
        }
        guarantees::check_run(history, *child, row, &mut rare)
            .map_err(|failure| format!("child {child}: {failure}"))?;
    }
    for (job, revisions) in history.jobs.iter().filter(|(job, _)| !history.deleted.contains(*job)) {
        let workflow = revisions[0].spec.definition().expect("all jobs of these seeds are workflows");
        let runs = guarantees::ended_runs(machine, *job)?;
        if runs.is_empty() {
            return Err(format!("workflow {job} was accepted but has no run"));
        }
        if runs.get(&0).is_some_and(|row| row.final_state == FinalState::Succeeded) {
            check_items(history, RunId { job: *job, number: 0 }, &workflow)?;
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

/// Checks that a successful first run has executed one child for each published item.
fn check_items(history: &History, run: RunId, workflow: &Workflow) -> Result<(), CheckFailure> {
    for step in &workflow.steps {
        let Children::ItemsFrom(source) = &step.fan_out.children else { continue };
        let items = history.items_of(run, source);
        let children =
            history.children.values().filter(|place| place.run == run && place.step == step.name).count();
        if children != items as usize {
            return Err(format!("step {} of run {run} had {children} children for {items} items", step.name));
        }
    }
    Ok(())
}
