//! Deletes the children of a deleted workflow in bounded batches. The tree of each run lists them at every depth, and stays
//! intact until the last of them is gone.

use std::sync::Arc;

use raftsman_domain::{JobId, Position, RequestId, RunId};

use super::remove_job_details;
use crate::ReadRows;
use crate::schema::command::Fingerprint;
use crate::schema::effect::Effect;
use crate::schema::key::Key;
use crate::schema::level::{COMPOSITION, Rule};
use crate::schema::reply::OperationReply;
use crate::schema::row::{HistoryRow, RequestRow, Row};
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
    remember_deletion(change, id)?;
    Ok(job.spec.payload.len())
}

/// A script that deletes a list of jobs reaches the children after their workflow, and its requests then repeat a deletion.
/// The deletion is therefore stored like the response to a request, and expires like one.
fn remember_deletion(change: &mut Change<'_>, id: JobId) -> Result<(), BaseError> {
    if !Rule::DeletedChildrenAreRemembered.applies_at(change.feature_level()) {
        return Ok(());
    }
    let (request, reply) = (deletion_request(id), OperationReply::Deleted(id).into());
    // A caller can choose any request id, and keeps its response.
    if change.request(&request)?.is_some() {
        return Ok(());
    }
    change.put_request(&request, RequestRow { at: change.now(), fingerprint: Fingerprint::default(), reply })
}

/// Whether this job was recently deleted with its workflow.
pub(crate) fn is_deleted_child(change: &Change<'_>, id: JobId) -> Result<bool, BaseError> {
    Ok(Rule::DeletedChildrenAreRemembered.applies_at(change.feature_level())
        && change
            .request(&deletion_request(id))?
            .is_some_and(|row| row.reply == OperationReply::Deleted(id).into()))
}

fn deletion_request(id: JobId) -> RequestId {
    RequestId::new(format!("raftsman/deleted-child/{id}")).expect("a job id is short and printable")
}
