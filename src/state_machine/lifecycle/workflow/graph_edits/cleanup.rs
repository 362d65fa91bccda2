//! Repeats the cleanup steps inside a group that a retry keeps, if new work runs before the group.
//!
//! The group's step becomes pending again, and its slot is listed in `cleanup_slots`. Each of its children then gets a new job,
//! which continues the nested steps and keeps all successful ones except the cleanup.

use raftsman_domain::{Step, When, Workflow};

use super::{feeds_unfinished_fan_out, spread};
use crate::lifecycle::workflow::retry::{Carry, predecessor_positions};
use crate::schema::row::ActiveRun;
use crate::schema::workflow::{ChildRow, RetryScope, StepState, WorkflowId, WorkflowRow};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// What a retry runs before the first steps of a workflow.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Preceding {
    Nothing,
    /// The workflow is a group that follows new work.
    NewWork,
}

impl Preceding {
    pub(crate) fn of(change: &Change<'_>, live: &ActiveRun) -> Result<Preceding, BaseError> {
        Ok(match &live.extension.child {
            Some(link)
                if change.required_workflow(link.workflow)?.extension.cleanup_slots.contains(&link.slot) =>
            {
                Preceding::NewWork
            }
            Some(_) | None => Preceding::Nothing,
        })
    }
}

/// Makes the cleanup steps of a group start from nothing. If the group has succeeded, it keeps all other steps, unless the
/// retry's scope includes their gaps.
pub(crate) fn repeat_steps(
    definition: &Workflow,
    (old, scope): (&WorkflowRow, RetryScope),
    carries: &mut [Carry],
) {
    let keeps_all = scope == RetryScope::Failures && !old.steps.iter().any(|row| row.state.is_failure());
    for (step, carry) in definition.steps.iter().zip(carries) {
        if keeps_all {
            *carry = Carry::Keep;
        }
        if *carry == Carry::Keep
            && step.when != When::Success
            && !feeds_unfinished_fan_out(definition, old, step)
        {
            *carry = Carry::Reset;
        }
    }
}

/// Returns for each step whether it is a group that keeps its progress, but must repeat its cleanup. `working` marks the steps
/// that do new work.
pub(crate) fn groups_to_clean_up(
    definition: &Workflow,
    old: &WorkflowRow,
    (carries, working): (&[Carry], Vec<bool>),
    preceding: Preceding,
) -> Vec<bool> {
    let predecessors = predecessor_positions(definition);
    let affected = spread(working, &predecessors, |_, _| true);
    let must_clean_up = |(position, step): (usize, &Step)| {
        let (Some(nested), Some(row)) = (&step.workflow, old.step(&step.name)) else { return false };
        let is_outstanding = row.state.is_failure() && old.extension.cleanup_slots.contains(&row.slot);
        let follows_work =
            preceding == Preceding::NewWork || predecessors[position].iter().any(|before| affected[*before]);
        let continues = match carries[position] {
            Carry::Keep => row.state == StepState::Succeeded && Some(row.succeeded) == row.total,
            Carry::Resume => true,
            Carry::Reset => false,
        };
        continues
            && (follows_work || is_outstanding)
            && nested.all_steps().iter().any(|step| step.when == When::Always)
            && !feeds_unfinished_fan_out(definition, old, step)
    };
    definition.steps.iter().enumerate().map(must_clean_up).collect()
}

/// Whether a successful child can be continued for its cleanup. A step that the group has gained since may have run elsewhere.
pub(crate) fn can_continue(
    change: &Change<'_>,
    id: WorkflowId,
    step: &Step,
    child: &ChildRow,
) -> Result<bool, BaseError> {
    let (Some(nested), Some(node)) = (&step.workflow, child.end.as_ref().and_then(|end| end.node)) else {
        return Ok(false);
    };
    let progress = change.required_workflow(WorkflowId { node, ..id })?;
    let is_known = |step: &Step| step.when != When::Success || progress.step(&step.name).is_some();
    Ok(progress.returned.is_none() && nested.steps.iter().all(is_known))
}
