//! Pauses a node group. Running jobs continue. Runs still become ready when they are due, but none is
//! dispatched.
//!
//! A pause does not cause misfires: an occurrence that became ready on time runs after the pause, however
//! long the pause lasts. Start deadlines still apply, and a job that relies on its previous cycle skips an
//! occurrence while an earlier run waits. An unknown group can be paused before its first job is submitted.

use crate::schema::command::PauseQueue;
use crate::schema::reply::Reply;
use crate::schema::row::Hold;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// A second pause changes nothing, so the record keeps the operator who paused the group first.
pub(super) fn apply(change: &mut Change<'_>, pause: &PauseQueue) -> Result<Reply, BaseError> {
    if change.paused(&pause.node_group)?.is_some() {
        return Ok(Reply::Changed(false));
    }
    let hold = Hold { since: change.now(), by: pause.by.clone(), reason: pause.reason.clone() };
    change.put_paused(&pause.node_group, hold)?;
    Ok(Reply::Changed(true))
}
