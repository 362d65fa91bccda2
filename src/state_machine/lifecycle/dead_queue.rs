//! Moves dead runs into and out of the dead-run table, which protects them from the retention of finished runs. The table
//! also protects the other open failures, failed children, and the runs that have a pending edit.
//!
//! Every finished run is in exactly one of three tables: the dead-run table, the index of finished runs, or the table of kept runs.

use std::sync::Arc;

use raftsman_domain::{NodeGroup, RunId, Timestamp};

use super::history_size;
use crate::ReadRows;
use crate::schema::key::Key;
use crate::schema::row::{HistoryRow, Row};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// Adds a run that has just become dead to the dead-run table.
pub(crate) fn protect(change: &mut Change<'_>, group: &NodeGroup, run: RunId) {
    change.put_new(Key::DeadRun(group.clone(), change.now(), run), Row::DeadRun);
}

/// Replaces the history row of a run and, if the run was protected, moves it to the index of finished runs. That ends its
/// pending edit.
///
/// The secondary index gets a run's final state only from a history row that is written together with the
/// index row.
pub(crate) fn release(
    change: &mut Change<'_>,
    run: RunId,
    old: Arc<HistoryRow>,
    mut new: HistoryRow,
) -> Result<(), BaseError> {
    if let Some(fields) = new.extension.allocated_mut() {
        fields.pending_edit = None;
    }
    let ended = old.ended;
    let bytes = history_size::of_run(change, run, &new, change.job(run.job)?.as_deref())?;
    change.update_history(run, old, new)?;
    let Some(group) = remove(change, run, ended)? else { return Ok(()) };
    super::workflow::failed_children::on_root_released(change, run)?;
    change.retained_runs().include(&group, ended);
    change.put_finished_alone(&group, ended, run, bytes)
}

/// Removes a run from the dead-run table. Returns its node group if it was there.
pub(crate) fn remove(
    change: &mut Change<'_>,
    run: RunId,
    ended: Timestamp,
) -> Result<Option<NodeGroup>, BaseError> {
    let Some(group) = change.indexes().dead_runs().group_of(ended, run) else { return Ok(None) };
    let key = Key::DeadRun(group.clone(), ended, run);
    // The index shows the state before this command.
    if !change.has(&key)? {
        return Ok(None);
    }
    change.delete(key)?;
    Ok(Some(group.clone()))
}
