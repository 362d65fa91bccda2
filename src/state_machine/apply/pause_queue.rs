//! Pauses a node group. Running jobs continue. Runs still become ready when they are due, but none is
//! dispatched.
//!
//! A pause does not cause misfires: an occurrence that became ready on time runs after the pause, however
//! long the pause lasts. Start deadlines still apply, and a job that relies on its previous cycle skips an
//! occurrence while an earlier run waits. An unknown group can be paused before its first job is submitted.

use crate::ReadRows;
use crate::schema::command::PauseQueue;
use crate::schema::key::Key;
use crate::schema::reply::Reply;
use crate::schema::row::Hold;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// A second pause changes the first only if it ends later.
pub(super) fn apply(change: &mut Change<'_>, pause: &PauseQueue) -> Result<Reply, BaseError> {
    let request = Hold::new(change.now(), &pause.by, &pause.reason, pause.until);
    let hold = match change.own_pause(&pause.node_group)? {
        Some(old) => old.lengthened_by(request),
        None => Some(request),
    };
    let Some(hold) = hold else { return Ok(Reply::Changed(false)) };
    change.put_pause(Key::Paused(pause.node_group.clone()), hold)?;
    Ok(Reply::Changed(true))
}
