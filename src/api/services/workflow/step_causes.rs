//! Explains why a step is waiting, did not run or failed.

use std::collections::BTreeMap;

use raftsman_domain::{Children, RunId, Step, When};
use raftsman_protocol::pb;
use raftsman_state_machine::rules::steps::{ChildOutcome, ChildView};
use raftsman_state_machine::schema::workflow::{Halt, StepRow, StepState, WorkflowRow};
use raftsman_state_machine::views::steps::StepsView;
use raftsman_state_machine::{BaseError, ReadRows, RunState};

use super::explainer::{AWAITING_APPROVAL, Explainer, GROUP_PAUSED, cause, pin_of, related_to, with_detail};
use super::steps::distinct_predecessors;
use super::subject::Subject;

/// The maximum number of steps that one sentence names.
const NAMES_MAX: usize = 5;
/// The maximum number of active children of a broadcast that are examined, and of those that are explained.
const BROADCAST_EXAMINED_MAX: usize = 64;
const BROADCAST_EXPLAINED_MAX: usize = 5;

/// The steps of a run, with what their explanations have in common.
pub(super) struct StepsContext {
    pub(super) steps: StepsView,
    /// The first active child of each step, by slot.
    first_active: BTreeMap<u32, ChildView>,
}

impl Explainer<'_> {
    /// Returns `None` if the subject has no steps.
    pub(super) fn steps_context(&self, subject: &Subject) -> Result<Option<StepsContext>, BaseError> {
        let Some(steps) = subject.steps(self.rows)? else { return Ok(None) };
        let first_active = match &steps.progress {
            Some((id, row)) => self.rows.first_active_children((*id, &**row), &subject.children)?,
            None => BTreeMap::new(),
        };
        Ok(Some(StepsContext { steps, first_active }))
    }

    /// Returns the causes of one step, the most important first.
    pub(super) fn step_causes(
        &self,
        context: &StepsContext,
        position: usize,
    ) -> Result<Vec<pb::Cause>, BaseError> {
        let Some((_, workflow)) = &context.steps.progress else { return Ok(Vec::new()) };
        let (step, row) = (&context.steps.definition.steps[position], &workflow.steps[position]);
        let (run, name) = (workflow.run, &step.name);
        let mut causes = match row.state {
            StepState::Pending => {
                let waiting = predecessors_in(step, workflow, |state| !state.has_ended());
                waiting
                    .map(|names| cause("predecessors", format!("it waits for {names}"), ""))
                    .into_iter()
                    .collect()
            }
            StepState::Running => self.running_causes(context, run, (step, row))?,
            StepState::Succeeded if step.lacks_kind() => vec![cause(
                "step_without_kind",
                "it executed nothing, because it has no kind",
                "set `kind` on the step",
            )],
            StepState::Succeeded => Vec::new(),
            StepState::Failed => {
                vec![cause("step_failed", with_detail("it failed".to_owned(), &row.error), "")]
            }
            StepState::Blocked => {
                let why = match predecessors_in(step, workflow, |state| !state.is_success()) {
                    Some(names) if step.when == When::Success => format!("{names} did not succeed"),
                    Some(_) | None => why_stopped(workflow),
                };
                vec![cause("step_blocked", format!("it did not start, because {why}"), "")]
            }
            StepState::NotNeeded => {
                vec![cause(
                    "step_not_needed",
                    "it runs only after a failure, and none of its predecessors failed",
                    "",
                )]
            }
            StepState::Skipped => vec![cause("step_skipped", "an operator skipped it in a retry", "")],
            StepState::ConditionUnmet => {
                vec![cause("step_condition_unmet", format!("it was skipped, because {}", row.error), "")]
            }
            StepState::FailureIgnored => {
                let description = with_detail("it failed, but it is optional".to_owned(), &row.error);
                vec![cause("step_failure_ignored", description, "")]
            }
            StepState::Cancelled => {
                let total = row.total.unwrap_or(0);
                let not_created = match total.saturating_sub(row.created) {
                    0 => String::new(),
                    count => format!("; {count} of {total} children were never created"),
                };
                let description = format!("it was cancelled, because {}{not_created}", why_stopped(workflow));
                let is_in_doubt = self.rows.run(run)?.is_some_and(|run| match run.state {
                    RunState::Active(live) => live.extension.outcome_unknown,
                    RunState::Ended(row) => row.extension.outcome_unknown,
                });
                let error = if is_in_doubt { row.error.as_str() } else { "" };
                vec![cause("step_cancelled", with_detail(description, error), "")]
            }
        };
        causes.iter_mut().for_each(|cause| cause.step = name.to_string());
        Ok(causes)
    }

    fn running_causes(
        &self,
        context: &StepsContext,
        run: RunId,
        (step, row): (&Step, &StepRow),
    ) -> Result<Vec<pb::Cause>, BaseError> {
        let (name, total, parallel) = (&step.name, row.total.unwrap_or(0), step.fan_out.parallel);
        let mut causes = Vec::new();
        for child in &self.examined_children(context, (step, row))? {
            if causes.len() == BROADCAST_EXPLAINED_MAX {
                break;
            }
            let Some(mut cause) = self.child_cause(run, child)? else { continue };
            if total > 1 {
                cause.description = format!("child {}: {}", child.index, cause.description);
            }
            if cause.code == AWAITING_APPROVAL && !step.approvers.is_empty() {
                cause.description += &format!("; its approvers are {}", step.approvers.join(", "));
            }
            causes.push(related_to(Some(child.run()), cause));
        }
        if row.next < total && row.active >= parallel {
            let left = total - row.next;
            let description = format!(
                "{left} of {total} children wait, because the step runs at most {parallel} at a time"
            );
            causes.push(cause(
                "parallel_limit",
                description,
                "wait; a higher `parallel` applies to later runs",
            ));
        }
        if row.failed > 0 {
            let description =
                with_detail(format!("{} of {total} children did not succeed", row.failed), &row.error);
            let remedy = format!("list them with `raftsman job steps {run} --step {name} --failed`");
            causes.push(cause("children_failed", description, remedy));
        }
        Ok(causes)
    }

    /// The first active child stands for the others, except in a broadcast, where each waits for its own TaskTracker.
    fn examined_children(
        &self,
        context: &StepsContext,
        (step, row): (&Step, &StepRow),
    ) -> Result<Vec<ChildView>, BaseError> {
        let Some(first) = context.first_active.get(&row.slot) else { return Ok(Vec::new()) };
        Ok(match &context.steps.progress {
            Some((id, _)) if step.fan_out.children == Children::Broadcast => {
                let active = Some(ChildOutcome::Active);
                self.rows.step_children((*id, row), active, first.index, BROADCAST_EXAMINED_MAX)?.rows
            }
            Some(_) | None => vec![first.clone()],
        })
    }

    fn child_cause(&self, parent: RunId, child: &ChildView) -> Result<Option<pb::Cause>, BaseError> {
        let (Some(active), Some(job)) = (&child.active, self.rows.job_view(child.row.job)?) else {
            return Ok(None);
        };
        let run = child.run();
        let nested = || {
            let place = pin_of(&job).map(|pin| format!(" on TaskTracker {pin}")).unwrap_or_default();
            cause(
                "nested_steps",
                format!("it waits for its own steps{place}"),
                format!("see `raftsman job explain {run}`"),
            )
        };
        let mut wait = self.wait_cause(&job, (run, &**active))?;
        // The reader of a workflow may have no access to its step's node group, so only the child names who paused it and why.
        if let Some(paused) = wait.as_mut().filter(|cause| cause.code == GROUP_PAUSED)
            && self.rows.active_run(parent)?.is_none_or(|parent| parent.node_group != active.node_group)
        {
            paused.description = format!("node group {} is paused", active.node_group);
        }
        Ok(wait.or_else(|| active.parent_state().map(|_| nested())))
    }
}

/// Names the step's predecessors whose state matches, or returns `None` if there are none.
fn predecessors_in(step: &Step, workflow: &WorkflowRow, matches: fn(StepState) -> bool) -> Option<String> {
    let mut names = distinct_predecessors(step);
    names.retain(|name| workflow.step(name).is_some_and(|row| matches(row.state)));
    let shown = names.iter().take(NAMES_MAX).map(|name| name.as_str()).collect::<Vec<_>>().join(", ");
    match names.len() {
        0 => None,
        1 => Some(format!("step {shown}")),
        2..=NAMES_MAX => Some(format!("steps {shown}")),
        count => Some(format!("steps {shown} and {} more", count - NAMES_MAX)),
    }
}

pub(super) fn why_stopped(workflow: &WorkflowRow) -> String {
    match &workflow.halt {
        Some(Halt::Failure(step)) => format!("step {step} failed and the workflow stops on failure"),
        Some(Halt::Parent) => "the enclosing workflow stopped".to_owned(),
        Some(Halt::Requested) => "the workflow was terminated with cleanup".to_owned(),
        Some(Halt::Timeout) => "the workflow timed out".to_owned(),
        Some(Halt::Restore) => "the cluster was restored from a snapshot".to_owned(),
        None => "the workflow was cancelled or terminated".to_owned(),
    }
}
