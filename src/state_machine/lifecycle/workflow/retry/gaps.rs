//! Finds the work without a success inside steps that count as successful: tolerated failures, and what an edit has added.
//!
//! A retry resumes such a step. Each of its successful children that has a gap gets a new job, which continues the nested steps.

use raftsman_domain::{Children, Step, Workflow};

use crate::lifecycle::workflow::graph_edits::cleanup;
use crate::rules::work::step_edits::step_of;
use crate::schema::level::Rule;
use crate::schema::workflow::{ChildRow, RetryScope, StepRow, StepState, WorkflowId, WorkflowRow};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// The children that one search reads. Beyond them, a group counts as having a gap if it can have one.
const CHILDREN_MAX: u32 = 4096;

/// One search. Its recursion is bounded by the depth limit of workflows.
pub(crate) struct Gaps {
    scope: RetryScope,
    /// The number of children that it has read.
    pub(crate) examined: u32,
}

impl Gaps {
    pub(crate) fn new(scope: RetryScope) -> Gaps {
        Gaps { scope, examined: 0 }
    }

    /// Whether a retry with the progress `parent` gives a successful child a new job, for a gap or for its cleanup.
    pub(crate) fn reopens(
        &mut self,
        change: &Change<'_>,
        (id, parent): (WorkflowId, &WorkflowRow),
        (step, slot): (&Step, u32),
        child: &ChildRow,
    ) -> Result<bool, BaseError> {
        Ok(parent.extension.cleanup_slots.contains(&slot) && cleanup::can_continue(change, id, step, child)?
            || self.in_child(change, id, step, child)?)
    }

    /// Whether a step that ran as `old` has a gap, now that its definition is `new`.
    pub(super) fn in_step(
        &mut self,
        change: &Change<'_>,
        id: WorkflowId,
        (old, row): (&Step, &StepRow),
        new: &Step,
    ) -> Result<bool, BaseError> {
        let is_edit = self.scope == RetryScope::Edit;
        Ok(match row.state {
            StepState::FailureIgnored => true,
            StepState::Succeeded if Some(row.succeeded) < row.total => true,
            StepState::Succeeded => !row.skip && self.in_children(change, id, row, new)?,
            StepState::ConditionUnmet => is_edit && (old.params != new.params || !old.has_sources_of(new)),
            StepState::NotNeeded => is_edit && old.when != new.when,
            StepState::Pending
            | StepState::Running
            | StepState::Failed
            | StepState::Blocked
            | StepState::Skipped
            | StepState::Cancelled => false,
        })
    }

    /// Whether a successful child has steps with a gap.
    pub(super) fn in_child(
        &mut self,
        change: &Change<'_>,
        id: WorkflowId,
        step: &Step,
        child: &ChildRow,
    ) -> Result<bool, BaseError> {
        let has_items = child.end.as_ref().is_some_and(|end| end.items.is_some());
        let Some(id) = child.steps_in(id) else { return Ok(false) };
        if has_items || !self.reaches_into(change, step) {
            return Ok(false);
        }
        let (old, progress) = (change.required_definition(id)?, change.required_workflow(id)?);
        let new = match (&step.workflow, progress.returned) {
            (Some(nested), None) => nested,
            (None, Some(_)) if step.kind.is_some() => &old,
            _ => return Ok(false),
        };
        // Only the retry of an edit has checked that a new step has not run elsewhere.
        if new.steps.iter().any(|step| old.position(&step.name).is_none()) {
            return Ok(self.scope == RetryScope::Edit);
        }
        for (before, row) in old.steps.iter().zip(&progress.steps) {
            if let Some(step) = step_of(new, &before.name)
                && self.in_step(change, id, (before, row), step)?
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn in_children(
        &mut self,
        change: &Change<'_>,
        id: WorkflowId,
        row: &StepRow,
        step: &Step,
    ) -> Result<bool, BaseError> {
        if !self.reaches_into(change, step) {
            return Ok(false);
        }
        for index in 0..row.created {
            if self.examined >= CHILDREN_MAX {
                let tolerates = |step: &&Step| step.optional || step.fan_out.tolerate > 0;
                let is_edit = self.scope == RetryScope::Edit;
                return Ok(step
                    .workflow
                    .as_ref()
                    .is_some_and(|nested| is_edit || nested.all_steps().iter().any(tolerates)));
            }
            self.examined += 1;
            let child = change.required_child(id, row.slot, index)?;
            if self.in_child(change, id, step, &child)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn reaches_into(&self, change: &Change<'_>, step: &Step) -> bool {
        match self.scope {
            RetryScope::Failures => false,
            RetryScope::ToleratedFailures => {
                !is_backfill(step) || Rule::RetriesReachBackfilledTimes.applies_at(change.feature_level())
            }
            RetryScope::Edit => !is_backfill(step),
        }
    }
}

/// Whether a group of `old` has gained a step in `new`, at any depth.
pub(super) fn has_grown_group(old: &Workflow, new: &Workflow) -> bool {
    new.steps.iter().filter(|step| !is_backfill(step)).any(|step| {
        let before = step_of(old, &step.name).and_then(|step| step.workflow.as_deref());
        before.zip(step.workflow.as_deref()).is_some_and(|(old, new)| {
            new.steps.iter().any(|step| old.position(&step.name).is_none()) || has_grown_group(old, new)
        })
    })
}

/// A successful time of a backfill is recorded as done, so an edit does not reopen it.
fn is_backfill(step: &Step) -> bool {
    matches!(step.fan_out.children, Children::PlannedTimes(_))
}
