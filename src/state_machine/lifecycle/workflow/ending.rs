//! Records the end of a run in its tree. It is part of the command that ends the run, so no ending can miss the parent.

use bytes::Bytes;
use raftsman_domain::RunId;

use super::{output, tree_full_error};
use crate::ReadRows;
use crate::schema::checkpoint::StoreId;
use crate::schema::extension::ActiveRunExtension;
use crate::schema::level::{HEALTH, Rule};
use crate::schema::row::{ActiveRun, ActiveState, FinalState, HistoryRow};
use crate::schema::workflow::{ChildEnd, ChildLink, ChildRow, ItemBatch, WorkflowRow};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// The part of a child's error message that its parent keeps.
const ERROR_CHARS_MAX: usize = 400;

/// Does nothing for a run that has no tree.
pub(crate) fn on_run_ended(
    change: &mut Change<'_>,
    run: RunId,
    links: &ActiveRunExtension,
    history: &HistoryRow,
) -> Result<(), BaseError> {
    if let Some(link) = &links.child {
        return on_child_ended(change, link, links, history);
    }
    output::discard(change, links.output.as_deref())?;
    let owned = links.workflow.or(links.store.map(StoreId::as_owned_tree));
    owned.map_or(Ok(()), |id| change.put_tree_owner(run, id))
}

/// Whether the run is a failed child whose step tolerates the failure. Its end must already be recorded in its tree.
#[inline]
pub(crate) fn is_tolerated_failure(
    change: &Change<'_>,
    links: &ActiveRunExtension,
    final_state: FinalState,
) -> Result<bool, BaseError> {
    let (Some(link), FinalState::Failed | FinalState::Dead) = (&links.child, final_state) else {
        return Ok(false);
    };
    if change.feature_level() < HEALTH {
        return Ok(false);
    }
    let (definition, workflow) =
        (change.required_definition(link.workflow)?, change.required_workflow(link.workflow)?);
    let step = definition.steps.iter().zip(&workflow.steps).find(|(_, row)| row.slot == link.slot);
    Ok(step.is_some_and(|(step, row)| step.optional || row.failed <= step.fan_out.tolerate))
}

fn on_child_ended(
    change: &mut Change<'_>,
    link: &ChildLink,
    links: &ActiveRunExtension,
    history: &HistoryRow,
) -> Result<(), BaseError> {
    let mut workflow = WorkflowRow::clone(&*change.required_workflow(link.workflow)?);
    let Some(step) = workflow.steps.iter_mut().find(|step| step.slot == link.slot) else { return Ok(()) };
    let child = change.required_child(link.workflow, link.slot, link.index)?;
    let mut end = ChildEnd {
        at: history.ended,
        final_state: history.final_state,
        result: if step.keeps_results { history.result.clone() } else { Bytes::new() },
        error: history.error.chars().take(ERROR_CHARS_MAX).collect(),
        items: None,
        node: links.workflow.map(|id| id.node),
    };
    // The record of an unsuccessful child is replaced by a retry, so only a successful result is counted.
    if end.final_state != FinalState::Succeeded {
        end.result = if step.total == Some(1) { end.result } else { Bytes::new() };
    } else if change.reserve_tree_bytes(link.workflow.tree, end.result.len() as u64)? {
        step.bytes += end.result.len() as u64;
    } else {
        (end.final_state, end.result, end.error) = (FinalState::Failed, Bytes::new(), tree_full_error());
    }
    step.active -= 1;
    let is_unknown = links.outcome_unknown && Rule::UnknownOutcomesAreKept.applies_at(change.feature_level());
    if end.final_state == FinalState::Succeeded {
        step.succeeded += 1;
        if let Some(staged) = &links.output {
            end.items = Some(ItemBatch { id: staged.execution.0, count: staged.items });
            (step.items, step.bytes) = (step.items.saturating_add(staged.items), step.bytes + staged.bytes);
        }
    } else {
        output::discard(change, links.output.as_deref())?;
        if is_unknown && end.final_state == FinalState::Cancelled {
            step.error = format!("job {} was cancelled: {}", child.job, end.error);
        } else if step.failed == 0 || is_unknown {
            // A child that waits for an approval has been suspended since its creation.
            let is_unapproved = history.executions == 0
                && change.job(child.job)?.is_some_and(|job| job.suspended == Some(job.created));
            step.error = describe_failure(&child, &end, link.index, step.total == Some(1), is_unapproved);
        }
        step.failed += 1;
    }
    let mut ended = ChildRow { end: Some(end), ..ChildRow::clone(&child) };
    ended.extension.store = links.store.map(|id| id.node);
    change.put_child(link.workflow, (link.slot, link.index), ended)?;
    change.put_workflow(link.workflow, workflow)?;
    if is_unknown && let Some(parent) = change.active_run(link.parent)? {
        let mut parent = ActiveRun::clone(&parent);
        parent.extension.outcome_unknown = true;
        change.put_active(link.parent, parent)?;
    }
    queue_parent(change, link.parent)
}

fn describe_failure(
    child: &ChildRow,
    end: &ChildEnd,
    index: u32,
    is_only_child: bool,
    is_unapproved: bool,
) -> String {
    let name = match (is_only_child, child.key.as_str()) {
        (true, "") => format!("job {}", child.job),
        (false, "") => format!("child {index} (job {})", child.job),
        (_, key) => format!("child {key:?} (job {})", child.job),
    };
    let outcome = match end.final_state {
        FinalState::Cancelled if is_unapproved => return format!("{name} was not approved"),
        FinalState::Cancelled => return format!("{name} was cancelled or deleted"),
        FinalState::Succeeded | FinalState::Failed => "failed",
        FinalState::Dead => "is dead",
        FinalState::Skipped { .. } => "was skipped",
    };
    if end.error.is_empty() {
        format!("{name} {outcome}")
    } else {
        format!("{name} {outcome}: {}", end.error)
    }
}

/// Marks the parent as having work for the advance pass.
fn queue_parent(change: &mut Change<'_>, parent: RunId) -> Result<(), BaseError> {
    let Some(live) = change.active_run(parent)? else { return Ok(()) };
    if live.parent_state().is_none_or(|state| state.queued.is_some()) {
        return Ok(());
    }
    let mut live = ActiveRun::clone(&live);
    if let ActiveState::Parent(state) = &mut live.state {
        state.queued = Some(change.new_id());
    }
    change.put_active(parent, live)
}
