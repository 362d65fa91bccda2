//! Deletes the children of a deleted workflow in bounded batches. The tree of each run lists them at every depth, and stays
//! intact until the last of them is gone.

use std::sync::Arc;

use raftsman_domain::{JobId, Position, RunId};

use super::remove_job_details;
use crate::schema::effect::Effect;
use crate::schema::key::Key;
use crate::schema::level::COMPOSITION;
use crate::schema::row::{HistoryRow, Row};
use crate::schema::workflow::TreePart;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// What a child takes from the budget: its record, its job and its deletion marker.
const CHILD_ROWS: usize = 3;
/// Reading this much of a payload counts as one more row.
const BYTES_PER_ROW: usize = 16 << 10;

/// Deletes the next children of a deleted job's run. Returns false if the budget is used up first.
pub(super) fn delete(
    change: &mut Change<'_>,
    (run, history): (RunId, &Arc<HistoryRow>),
    budget: &mut usize,
) -> Result<bool, BaseError> {
    if history.extension.workflow.is_none() || change.feature_level() < COMPOSITION {
        return Ok(true);
    }
    let Some(id) = change.tree_owned_by(run)? else { return Ok(true) };
    let (node, slot, index) = history.extension.deletion_cursor.unwrap_or((Position::MIN, 0, 0));
    let from = Key::Tree(id.tree, TreePart::Child(node, slot, index));
    let to = Key::Tree(id.tree, TreePart::Item(Position::MIN, 0));
    for row in change.scan(&from, &to, budget.div_ceil(CHILD_ROWS) + 1)? {
        let (Key::Tree(_, TreePart::Child(node, slot, index)), Row::Child(child)) = row else { continue };
        if *budget == 0 {
            let mut paused = HistoryRow::clone(history);
            paused.extension.deletion_cursor = Some((node, slot, index));
            change.update_history(run, Arc::clone(history), paused)?;
            return Ok(false);
        }
        *budget = budget.saturating_sub(CHILD_ROWS + delete_child(change, child.job)? / BYTES_PER_ROW);
    }
    // The next command purges the runs and logs of these children.
    change.effect(Effect::MoreToExpire);
    Ok(true)
}

/// Returns the size of the child's payload. A child holds no task key, and has ended before its root.
fn delete_child(change: &mut Change<'_>, id: JobId) -> Result<usize, BaseError> {
    let Some(job) = change.job(id)? else { return Ok(0) };
    remove_job_details(change, id, &job)?;
    change.delete(Key::Job(id))?;
    change.put_deleted(id, job.spec.node_group.clone())?;
    Ok(job.spec.payload.len())
}
