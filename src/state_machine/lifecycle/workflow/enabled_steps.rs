//! Finds the steps that a condition skipped, but that the revision of a retry would run.

use raftsman_domain::workflow::{Condition, ITEM_KEY_PARAM, Operand, SHARD_INDEX_PARAM, SHARD_TOTAL_PARAM};
use raftsman_domain::{Children, JobSpec, Step, StepName, Workflow};

use super::data_flow::NEEDS;
use crate::schema::workflow::{StepRow, StepState, WorkflowId, WorkflowRow};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// Returns the skipped steps whose condition holds for the params of `job`, which a retry may have changed.
pub(crate) fn newly_enabled(definition: &Workflow, earlier: &WorkflowRow, job: &JobSpec) -> Vec<StepName> {
    let is_enabled = |step: &&Step| {
        let Some(condition @ Condition { operand: Operand::Param(name), .. }) = step.only_if.as_deref()
        else {
            return false;
        };
        let value = step.params.get(name).or(job.params.get(name));
        // A step that was skipped together with its source follows that source instead.
        let is_own_skip =
            |row: &StepRow| row.state == StepState::ConditionUnmet && !row.error.starts_with(NEEDS);
        earlier.step(&step.name).is_some_and(is_own_skip)
            && condition.mismatch(value.map(String::as_str)).is_none()
    };
    definition.steps.iter().filter(is_enabled).map(|step| step.name.clone()).collect()
}

/// Whether a successful group within the step would now run a step that it skipped, or has a new approval. A group
/// that failed evaluates its own steps again when it resumes.
///
/// Once `children_left` is used up, any declared condition or approval counts.
pub(super) fn has_enabled_step(
    change: &Change<'_>,
    (id, step, row): (WorkflowId, &Step, &StepRow),
    parent: &JobSpec,
    children_left: &mut usize,
) -> Result<bool, BaseError> {
    let mut job = step.child_spec(parent, change.now());
    let nested = step.workflow.as_deref().map(Workflow::all_steps).unwrap_or_default();
    let is_declared = nested.iter().any(|step| step.only_if.is_some() || step.approval);
    let may_spawn =
        !job.extension.may_spawn.is_empty() || nested.iter().any(|step| !step.may_spawn.is_empty());
    if !(is_declared || may_spawn) {
        return Ok(false);
    }
    for index in 0..row.created {
        let Some(rest) = children_left.checked_sub(1) else { return Ok(is_declared) };
        *children_left = rest;
        let child = change.required_child(id, row.slot, index)?;
        let Some(node) = child.end.as_ref().and_then(|end| end.node) else { continue };
        let id = WorkflowId { node, ..id };
        let (old, progress) = (change.required_definition(id)?, change.required_workflow(id)?);
        let definition = step.workflow.as_ref().unwrap_or(&old);
        if !matches!(step.fan_out.children, Children::One | Children::PlannedTimes(_)) {
            job.params.insert(SHARD_INDEX_PARAM.to_owned(), index.to_string());
            job.params.insert(SHARD_TOTAL_PARAM.to_owned(), row.total.unwrap_or(0).to_string());
        }
        if matches!(step.fan_out.children, Children::ItemsFrom(_) | Children::EachItem) {
            job.params.insert(ITEM_KEY_PARAM.to_owned(), child.key.clone());
        }
        let is_edited = |step: &Step| match old.position(&step.name) {
            Some(at) => {
                progress.steps[at].state == StepState::ConditionUnmet && !old.steps[at].has_sources_of(step)
            }
            None => declares_approval(step),
        };
        // A retry does not resume the failure of an optional step either.
        let is_kept =
            child.has_succeeded() || matches!(row.state, StepState::Succeeded | StepState::FailureIgnored);
        if is_kept
            && (definition.steps.iter().any(is_edited)
                || !newly_enabled(definition, &progress, &job).is_empty())
        {
            return Ok(true);
        }
        for step in &definition.steps {
            if let Some(row) = progress.step(&step.name)
                && has_enabled_step(change, (id, step, row), &job, children_left)?
            {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

/// Whether the step or one of its nested steps needs an approval.
pub(super) fn declares_approval(step: &Step) -> bool {
    step.approval || step.workflow.as_ref().is_some_and(|nested| nested.steps.iter().any(declares_approval))
}
