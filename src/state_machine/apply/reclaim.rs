//! Reclaims executions that their TaskTrackers have lost or failed to stop.

use crate::state_machine::lifecycle::requeue;
use crate::state_machine::schema::command::Reclaim;
use crate::state_machine::schema::reply::Reply;
use crate::state_machine::tables::base_store::BaseError;
use crate::state_machine::tables::transaction::Change;

pub(super) fn apply(change: &mut Change<'_>, reclaim: &Reclaim) -> Result<Reply, BaseError> {
    for execution in &reclaim.executions {
        if let Some((run, _)) = change.indexes().execution(*execution) {
            requeue::reclaim(change, run, reclaim.reason)?;
        }
    }
    Ok(Reply::Done)
}
