//! Finds the groups that a retry resumes although they have nothing left to run, because an edit has removed their failed steps.
//!
//! Such a group only changes its state, so the steps after it follow no new work, and cleanup steps among them do not run again.

use raftsman_domain::{Step, StepName, Workflow};

use super::gaps::Gaps;
use super::{Carry, own_carry};
use crate::rules::work::step_edits::step_of;
use crate::schema::level::Rule;
use crate::schema::workflow::{RetryScope, StepChoices, StepState, WorkflowId};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// The children that one search reads. Beyond them, a group counts as having work.
const CHILDREN_MAX: u32 = 256;

/// Returns for each step whether the retry gives its successors new work to follow. `skipped` names the steps that it skips.
pub(super) fn working_steps(
    change: &Change<'_>,
    (id, scope): (WorkflowId, RetryScope),
    (definition, carries): (&Workflow, &[Carry]),
    skipped: &[StepName],
) -> Result<Vec<bool>, BaseError> {
    let applies = Rule::EditedStepsAreRetried.applies_at(change.feature_level());
    let mut search = Search { gaps: Gaps::new(scope), children_left: CHILDREN_MAX };
    let mut working = Vec::with_capacity(carries.len());
    for (step, carry) in definition.steps.iter().zip(carries) {
        let is_idle = applies
            && *carry == Carry::Resume
            && !skipped.contains(&step.name)
            && search.is_idle(change, (id, definition), step)?;
        working.push(*carry != Carry::Keep && !is_idle);
    }
    Ok(working)
}

struct Search {
    gaps: Gaps,
    children_left: u32,
}

impl Search {
    /// Whether resuming a step of `definition` executes nothing. The recursion is bounded by the depth limit of workflows.
    fn is_idle(
        &mut self,
        change: &Change<'_>,
        (id, definition): (WorkflowId, &Workflow),
        step: &Step,
    ) -> Result<bool, BaseError> {
        let Some(nested) = step.workflow.as_deref() else { return Ok(false) };
        let progress = change.required_workflow(id)?;
        let Some(row) = progress.step(&step.name) else { return Ok(false) };
        // A step that reads the group's result gets other input once the group has succeeded.
        let is_read = definition.steps.iter().flat_map(Step::data_sources).any(|name| *name == step.name);
        if is_read
            || row.total != Some(row.created)
            || row.created > self.children_left
            || progress.extension.cleanup_slots.contains(&row.slot)
        {
            return Ok(false);
        }
        self.children_left -= row.created;
        for index in 0..row.created {
            let child = change.required_child(id, row.slot, index)?;
            let is_idle = match child.steps_in(id) {
                _ if child.has_succeeded() => !self.gaps.in_child(change, id, step, &child)?,
                Some(steps) => self.has_nothing_left(change, steps, nested)?,
                None => false,
            };
            if !is_idle {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn has_nothing_left(
        &mut self,
        change: &Change<'_>,
        id: WorkflowId,
        definition: &Workflow,
    ) -> Result<bool, BaseError> {
        let (old, progress) = (change.required_definition(id)?, change.required_workflow(id)?);
        if progress.returned.is_some() {
            return Ok(false);
        }
        for step in &definition.steps {
            let Some((before, row)) = step_of(&old, &step.name).zip(progress.step(&step.name)) else {
                return Ok(false);
            };
            let is_done = match own_carry(step, (&old, &progress), &StepChoices::default()) {
                // The condition of a skipped step is evaluated again when the group resumes.
                Carry::Keep => {
                    row.state != StepState::ConditionUnmet
                        && !self.gaps.in_step(change, id, (before, row), step)?
                }
                Carry::Resume => self.is_idle(change, (id, definition), step)?,
                Carry::Reset => false,
            };
            if !is_done {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
