//! The items and steps that an execution sends. They are staged under its id, take effect if it succeeds, and are
//! discarded otherwise.

use raftsman_domain::workflow::limits::CHILDREN_MAX;
use raftsman_domain::{Action, ExecutionId, Item, RunId, Workflow};

use super::{begin, tree_full_error};
use crate::lifecycle::end::{self, RunEnd};
use crate::schema::key::Key;
use crate::schema::limits::RANGE_DELETE_ROWS_MIN;
use crate::schema::row::{ActiveRun, FinalState, StopReason};
use crate::schema::workflow::{Emit, ItemBatch, StagedOutput, TreeId, TreePart, WorkflowId};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// What an item counts towards the size limit of its tree, in addition to its payload and key.
pub(crate) const ITEM_BYTES: u64 = 16;

/// Stages the output of the run's current execution. Returns the number of its items so far, or the reason why the
/// output was rejected.
pub(crate) fn stage(
    change: &mut Change<'_>,
    (run, mut live): (RunId, ActiveRun),
    emit: &Emit,
) -> Result<Result<u32, String>, BaseError> {
    discard_unless_of(change, &mut live, emit.execution)?;
    let tree = live.tree().unwrap_or(TreeId(emit.execution.0));
    let mut staged = live.extension.output.take().unwrap_or_else(|| {
        Box::new(StagedOutput {
            execution: emit.execution,
            tree,
            items: 0,
            bytes: 0,
            has_steps: false,
            error: None,
        })
    });
    if staged.error.is_none() {
        staged.error = stage_items(change, &mut staged, emit)?;
    }
    if let Some(steps) = emit.steps.as_ref().filter(|_| staged.error.is_none()) {
        staged.error = steps_error(change, (run, &live), steps)?;
        if staged.error.is_none() {
            change.put_definition(WorkflowId { tree, node: emit.execution.0 }, steps.clone())?;
            staged.has_steps = true;
        }
    }
    let reply = staged.error.clone().map_or(Ok(staged.items), Err);
    live.extension.output = Some(staged);
    change.put_active(run, live)?;
    Ok(reply)
}

/// Stores the items that are new. Returns the reason if they cannot be stored.
fn stage_items(
    change: &mut Change<'_>,
    staged: &mut StagedOutput,
    emit: &Emit,
) -> Result<Option<String>, BaseError> {
    let Some(resent) = staged.items.checked_sub(emit.first) else {
        let (first, stored) = (emit.first, staged.items);
        return Ok(Some(format!(
            "the items start at number {first}, but only {stored} were emitted before them"
        )));
    };
    let new: &[Item] = emit.items.get(resent as usize..).unwrap_or_default();
    if staged.items as usize + new.len() > CHILDREN_MAX as usize {
        return Ok(Some(format!(
            "an execution may emit at most {CHILDREN_MAX} items; put more work into each item"
        )));
    }
    let bytes = new.iter().map(|item| item.bytes() as u64 + ITEM_BYTES).sum();
    if !change.reserve_tree_bytes(staged.tree, bytes)? {
        return Ok(Some(tree_full_error()));
    }
    staged.bytes += bytes;
    for item in new {
        change.put_new_item(staged.tree, (staged.execution.0, staged.items), item.clone());
        staged.items += 1;
    }
    Ok(None)
}

fn steps_error(
    change: &Change<'_>,
    (run, live): (RunId, &ActiveRun),
    steps: &Workflow,
) -> Result<Option<String>, BaseError> {
    let mut spec = change.spec_of(run.job, live.revision)?;
    if let Some(kept) = live.extension.input_revision {
        spec = spec.with_input_of(&*change.spec_of(run.job, kept)?).into();
    }
    Ok(match steps.check_returned(&spec) {
        Ok(()) => begin::depth_error(live, steps),
        Err(errors) => Some(errors.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ")),
    })
}

/// Handles the success of an execution: the run ends, or continues with the steps that the execution returned.
pub(crate) fn on_success(
    change: &mut Change<'_>,
    (run, mut live): (RunId, ActiveRun),
    execution: ExecutionId,
    success: RunEnd,
) -> Result<(), BaseError> {
    discard_unless_of(change, &mut live, execution)?;
    let Some(staged) = live.extension.output.clone() else { return end::end_run(change, run, live, success) };
    let (final_state, error) = match (staged.error, staged.has_steps, live.stop) {
        (None, false, _) => return end::end_run(change, run, live, success),
        (None, true, None) => {
            live.extension.output = None;
            live.reset_log();
            change.count(&live.node_group, |group| group.count_execution(Action::ExecuteSuccess))?;
            let id = WorkflowId { tree: staged.tree, node: execution.0 };
            let items = ItemBatch { id: execution.0, count: staged.items };
            return begin::from_returned_steps(change, (run, live), id, items);
        }
        (_, _, Some(StopReason::Cancel)) => (FinalState::Cancelled, "cancelled".to_owned()),
        (_, _, Some(StopReason::Terminate)) => (FinalState::Failed, "terminated".to_owned()),
        (Some(error), _, None) => (FinalState::Dead, format!("its items or steps were rejected: {error}")),
    };
    end::end_run(change, run, live, RunEnd { final_state, error, ..success })
}

/// Discards what an earlier execution of the run has left behind.
fn discard_unless_of(
    change: &mut Change<'_>,
    live: &mut ActiveRun,
    execution: ExecutionId,
) -> Result<(), BaseError> {
    let Some(fields) = live.extension.allocated_mut() else { return Ok(()) };
    discard(change, fields.output.take_if(|staged| staged.execution != execution).as_deref())
}

pub(super) fn discard(change: &mut Change<'_>, staged: Option<&StagedOutput>) -> Result<(), BaseError> {
    let Some(staged) = staged else { return Ok(()) };
    let item = |number| Key::Tree(staged.tree, TreePart::Item(staged.execution.0, number));
    if staged.items as usize >= RANGE_DELETE_ROWS_MIN.get() {
        change.delete_range(item(0), item(staged.items));
    } else {
        (0..staged.items).try_for_each(|number| change.delete(item(number)))?;
    }
    if staged.has_steps {
        change.delete(Key::Tree(staged.tree, TreePart::Definition(staged.execution.0)))?;
    }
    change.release_tree_bytes(staged.tree, staged.bytes)
}
