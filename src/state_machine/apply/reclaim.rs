//! Reclaims executions that their TaskTrackers have lost or failed to stop.

use crate::lifecycle::requeue;
use crate::schema::command::Reclaim;
use crate::schema::reply::Reply;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

pub(super) fn apply(change: &mut Change<'_>, reclaim: &Reclaim) -> Result<Reply, BaseError> {
    for execution in &reclaim.executions {
        if let Some((run, _)) = change.indexes().execution(*execution) {
            requeue::reclaim(change, run, reclaim.reason)?;
        }
    }
    Ok(Reply::Done)
}
