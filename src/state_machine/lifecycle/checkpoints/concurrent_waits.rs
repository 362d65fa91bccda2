//! Lets a run wait for the first of several waits. The caller stores the run afterwards.
//!
//! The waits end one at a time. Each end is recorded in the others, so that every execution can return them in one order.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;

use raftsman_domain::{RunId, Timestamp};

use super::{Checked, store, waits};
use crate::schema::checkpoint::{CheckpointRow, RunWait, WaitName, WaitState};
use crate::schema::row::{ActiveRun, Row};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// Sorts the waits into the order in which they take signals, and drops the order of a race that a retry has reopened.
pub(crate) fn prepare(
    change: &mut Change<'_>,
    live: &ActiveRun,
    rows: &mut [Arc<CheckpointRow>],
) -> Result<(), BaseError> {
    // In a loop of races, the losers of earlier passes may still be open, and must not take the signal.
    rows.sort_by_key(|row| Reverse(row.updated));
    let pending: BTreeSet<_> =
        rows.iter().filter(|row| is_pending(row)).map(|row| row.name.clone()).collect();
    for row in rows {
        if row.extension.preceded_by.as_ref().is_some_and(|name| pending.contains(name)) {
            *row = set_predecessor(change, live, row, None)?;
        }
    }
    Ok(())
}

/// Ends and returns the wait that was over first, if any is over.
pub(crate) fn end_first(
    change: &mut Change<'_>,
    (run, live): (RunId, &mut ActiveRun),
    rows: &[Arc<CheckpointRow>],
) -> Checked<Option<Arc<CheckpointRow>>> {
    let mut over = Vec::new();
    for row in rows {
        let Some(deadline) = row.deadline() else { continue };
        let unread = row.signal().map(|name| waits::oldest_signal(change, live, name)).transpose()?.flatten();
        let arrived = unread.map(|unread| unread.signal.at).filter(|at| *at <= deadline);
        if !is_pending(row) || arrived.is_some() || deadline <= change.now() {
            // A retried request finds the wait that it has ended. A signal wins a tie with a deadline.
            over.push(((is_pending(row), arrived.unwrap_or(deadline), arrived.is_none()), row));
        }
    }
    let Some((_, first)) = over.into_iter().min_by_key(|(order, _)| *order) else { return Ok(Ok(None)) };
    let ended = waits::evaluate(change, (run, live), CheckpointRow::clone(first))?;
    if ended.is_ok() {
        record_end(change, live, rows, &first.name)?;
    }
    Ok(ended.map(Some))
}

/// Makes these pending waits the run's wait, until their earliest deadline or the end of a concurrent snooze.
pub(crate) fn begin(
    change: &mut Change<'_>,
    (run, live): (RunId, &mut ActiveRun),
    rows: &[Arc<CheckpointRow>],
    until: Timestamp,
) -> Result<(), BaseError> {
    let name_of = |row: &Arc<CheckpointRow>| WaitName {
        name: row.name.clone(),
        signal: row.signal().map(str::to_owned),
    };
    let receive = rows.iter().find(|row| row.signal().is_some());
    let shown = receive.or_else(|| rows.iter().find(|row| row.deadline() == Some(until)));
    let WaitName { name, signal } = shown.map(name_of).unwrap_or_default();
    let since = shown.map_or(change.now(), |row| row.updated);
    live.extension.concurrent_waits = rows.iter().map(name_of).collect();
    waits::begin(change, (run, live), RunWait { name, signal, since, until })
}

/// Returns the checkpoints of the concurrent waits that the run has begun.
pub(super) fn rows(change: &Change<'_>, live: &ActiveRun) -> Result<Vec<Arc<CheckpointRow>>, BaseError> {
    let waits = live.extension.concurrent_waits.iter();
    waits.filter_map(|wait| store::checkpoint(change, live, &wait.name).transpose()).collect()
}

/// Records in the other pending waits that this one has ended.
pub(super) fn record_end(
    change: &mut Change<'_>,
    live: &ActiveRun,
    rows: &[Arc<CheckpointRow>],
    ended: &str,
) -> Result<(), BaseError> {
    for row in rows.iter().filter(|row| is_pending(row) && row.name != ended) {
        set_predecessor(change, live, row, Some(ended.to_owned()))?;
    }
    Ok(())
}

/// The name does not count towards the size limits, so this cannot be rejected.
fn set_predecessor(
    change: &mut Change<'_>,
    live: &ActiveRun,
    row: &CheckpointRow,
    name: Option<String>,
) -> Result<Arc<CheckpointRow>, BaseError> {
    let mut row = row.clone();
    row.extension.preceded_by = name;
    let row = Arc::new(row);
    if let Some(id) = live.extension.store {
        change.put_untyped(id.checkpoint_key(&row.name), Row::Checkpoint(Arc::clone(&row)))?;
    }
    Ok(row)
}

fn is_pending(row: &CheckpointRow) -> bool {
    row.wait_state() == Some(WaitState::Pending)
}
