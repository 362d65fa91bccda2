//! Finds the step that produces the result of another one, through any number of nested or returned steps.
//!
//! Payloads, conditions and inputs all use this rule, so a step sees the same data whether or not its predecessor is
//! wrapped in a group.

use std::sync::Arc;

use raftsman_domain::{Step, When, Workflow};

use crate::ReadRows;
use crate::schema::workflow::{ChildRow, StepRow, StepState, WorkflowId, WorkflowRow};
use crate::tables::base_store::BaseError;

/// The innermost step that provides the result of a step. For a step without nested steps, it is the step itself.
pub(crate) struct ResultStep {
    pub(crate) workflow: WorkflowId,
    pub(crate) row: StepRow,
    /// The names of the steps that lead to it, such as `report/total`.
    pub(crate) path: String,
    pub(crate) only_waits: bool,
    /// The only child, unless the step is a fan-out or did not start.
    pub(crate) child: Option<Arc<ChildRow>>,
}

impl ResultStep {
    /// The recursion is bounded by the depth limit of workflows.
    pub(crate) fn of(
        tree: &impl ReadRows,
        workflow: WorkflowId,
        (step, row): (&Step, &StepRow),
    ) -> Result<ResultStep, BaseError> {
        // A retry can keep the children of a step that was a fan-out in an older revision.
        let is_fan_out = !step.has_one_child() || row.total.is_some_and(|total| total != 1);
        let has_child = !is_fan_out && row.created > 0 && row.state != StepState::ConditionUnmet;
        let child = if has_child { tree.child(workflow, row.slot, 0)? } else { None };
        if let Some(child) = &child
            && let Some(inner) = ResultStep::within(tree, workflow, child)?
        {
            return Ok(ResultStep { path: format!("{}/{}", step.name, inner.path), ..inner });
        }
        let (path, only_waits) = (step.name.to_string(), !has_result(step));
        Ok(ResultStep { workflow, row: row.clone(), path, only_waits, child })
    }

    /// Returns the step that provides the result of a finished child, if that child has steps.
    pub(crate) fn within(
        tree: &impl ReadRows,
        workflow: WorkflowId,
        child: &ChildRow,
    ) -> Result<Option<ResultStep>, BaseError> {
        let Some(node) = child.end.as_ref().and_then(|end| end.node) else { return Ok(None) };
        let nested = WorkflowId { node, ..workflow };
        let Some((definition, progress)) = tree.definition(nested)?.zip(tree.workflow(nested)?) else {
            return Ok(None);
        };
        result_position(&definition, &progress)
            .map(|at| ResultStep::of(tree, nested, (&definition.steps[at], &progress.steps[at])))
            .transpose()
    }
}

fn has_result(step: &Step) -> bool {
    !step.only_waits() || step.signal.is_some()
}

/// Returns the last listed `success` step or, if a condition skipped it, the last one of another branch that was taken.
/// The steps that lead to a skipped one only prepare its work, so they never replace it.
pub(crate) fn result_position(definition: &Workflow, progress: &WorkflowRow) -> Option<usize> {
    let last = definition.result_position()?;
    let is_skipped = |at: usize| progress.steps[at].state == StepState::ConditionUnmet;
    if !is_skipped(last) {
        return Some(last);
    }
    let mut is_excluded = vec![false; definition.steps.len()];
    for at in (0..=last).rev().filter(|at| definition.steps[*at].when == When::Success) {
        if is_skipped(at) {
            let mut pending = vec![at];
            while let Some(next) = pending.pop() {
                if !std::mem::replace(&mut is_excluded[next], true) {
                    pending.extend(
                        definition.steps[next].predecessors().filter_map(|name| definition.position(name)),
                    );
                }
            }
        } else if !is_excluded[at] && has_result(&definition.steps[at]) {
            return Some(at);
        }
    }
    Some(last)
}

/// Whether [`result_position`] can select this step, depending on which later steps are skipped.
pub(crate) fn may_provide_result(definition: &Workflow, position: usize) -> bool {
    let has_conditions =
        definition.all_steps().iter().any(|step| step.only_if.is_some() || !step.may_spawn.is_empty());
    let may_be_skipped = |step: &Step| {
        step.only_if.is_some()
            || has_conditions && (step.payload_from.is_some() || step.items_from().is_some())
    };
    definition.steps[position].when == When::Success
        && definition
            .result_position()
            .is_some_and(|last| last == position || may_be_skipped(&definition.steps[last]))
}
