//! Begins, continues and ends the named waits of a run. The caller stores the run afterwards.

use std::sync::Arc;

use bytes::Bytes;
use raftsman_domain::{RunId, Timestamp};

use super::Checked;
use super::store::{self, Unread};
use crate::schema::checkpoint::{CheckpointKind, CheckpointRow, RunWait, StoreId, WaitState};
use crate::schema::level::Rule;
use crate::schema::row::{ActiveRun, FinalState, Row};
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;
use crate::tables::transaction::Change;

/// Returns the checkpoint of a wait that begins now.
pub(crate) fn pending(
    now: Timestamp,
    name: &str,
    signal: Option<String>,
    deadline: Timestamp,
) -> CheckpointRow {
    let kind = CheckpointKind::Wait { signal, deadline, state: WaitState::Pending };
    CheckpointRow { name: name.to_owned(), number: 0, updated: now, kind, value: Bytes::new() }
}

/// Ends a pending wait if its signal has arrived or its deadline has passed. Otherwise it becomes the run's wait.
pub(crate) fn evaluate(
    change: &mut Change<'_>,
    (run, live): (RunId, &mut ActiveRun),
    row: CheckpointRow,
) -> Checked<Arc<CheckpointRow>> {
    let CheckpointKind::Wait { signal, deadline, state: WaitState::Pending } = row.kind.clone() else {
        return Ok(Ok(Arc::new(row)));
    };
    let now = change.now();
    let oldest = signal.as_deref().map(|name| oldest_signal(change, live, name)).transpose()?.flatten();
    // The time of the signal decides, so the outcome does not depend on when a TaskTracker is free.
    if let Some(unread) = oldest.filter(|unread| unread.signal.at <= deadline) {
        let row = ended(row, now, WaitState::Done, unread.signal.payload.clone());
        return store::put_checkpoint(change, (run, live), row, Some(unread));
    }
    if deadline <= now {
        let state = if signal.is_some() { WaitState::TimedOut } else { WaitState::Done };
        return store::put_checkpoint(change, (run, live), ended(row, now, state, Bytes::new()), None);
    }
    let stored = store::put_checkpoint(change, (run, live), row, None)?;
    if let Ok(row) = &stored {
        if let Some((link, signal)) = live.extension.child.as_ref().zip(signal.as_ref()) {
            change.put_untyped(link.workflow.tree.receiver_key(signal, run.job), Row::Receiver)?;
        }
        let wait = RunWait { name: row.name.clone(), signal, since: row.updated, until: deadline };
        live.extension.wait = Some(Box::new(wait));
    }
    Ok(stored)
}

/// Ends the run's wait before its deadline, with this value.
pub(crate) fn end_early(
    change: &mut Change<'_>,
    (run, live): (RunId, &mut ActiveRun),
    value: Bytes,
) -> Checked<()> {
    let Some(wait) = live.extension.wait.clone() else { return Ok(Ok(())) };
    let now = change.now();
    if let Some(row) = store::checkpoint(change, live, &wait.name)?
        && row.wait_state() == Some(WaitState::Pending)
    {
        let row = ended(Arc::unwrap_or_clone(row), now, WaitState::Done, value);
        if let Err(problem) = store::put_checkpoint(change, (run, live), row, None)? {
            return Ok(Err(problem));
        }
    }
    clear(change, run, live)?;
    live.extension.wait = Some(Box::new(RunWait { signal: None, until: now, ..*wait }));
    set_waking_time(change, live, now);
    Ok(Ok(()))
}

/// Removes the wait for a signal at which the child of a step ended, so that its successor in a retry waits again.
pub(crate) fn reopen_for_retry(
    change: &mut Change<'_>,
    id: StoreId,
    ended: FinalState,
) -> Result<(), BaseError> {
    if !Rule::RetriedStepsWaitAgain.applies_at(change.feature_level()) {
        return Ok(());
    }
    let expired = change.rows_before().expired_wait(id, ended, change.now())?;
    expired.map_or(Ok(()), |name| store::remove_checkpoint(change, id, &name))
}

impl Rows<'_> {
    /// Returns the name of the wait for a signal that would make a retry fail at once. A timeout stays final if the run acted
    /// on it: it stored a later checkpoint, or did not end as an uncaught timeout does.
    ///
    /// # Errors
    /// Fails if the disk fails.
    pub fn expired_wait(
        &self,
        id: StoreId,
        ended: FinalState,
        now: Timestamp,
    ) -> Result<Option<String>, BaseError> {
        let last = self.checkpoints(id)?.into_iter().max_by_key(|row| row.updated);
        let has_expired = |row: &Arc<CheckpointRow>| match row.kind {
            CheckpointKind::Wait { state: WaitState::TimedOut, .. } => ended == FinalState::Failed,
            CheckpointKind::Wait { signal: Some(_), state: WaitState::Pending, deadline } => deadline <= now,
            CheckpointKind::Result | CheckpointKind::Cursor { .. } | CheckpointKind::Wait { .. } => false,
        };
        Ok(last.filter(has_expired).map(|row| row.name.clone()))
    }
}

/// Makes the run queue behind the runs that become due before `at`.
pub(super) fn set_waking_time(change: &Change<'_>, live: &mut ActiveRun, at: Timestamp) {
    if Rule::WokenRunsTakeTheirTurn.applies_at(change.feature_level()) {
        live.extension.wakes = Some(at);
    }
}

/// Removes the wait of a run that starts or ends.
#[inline]
pub(crate) fn clear(change: &mut Change<'_>, run: RunId, live: &mut ActiveRun) -> Result<(), BaseError> {
    let Some(fields) = live.extension.allocated_mut() else { return Ok(()) };
    fields.wait_left = None;
    match (fields.wait.take().and_then(|wait| wait.signal), &fields.child) {
        (Some(signal), Some(link)) => change.delete(link.workflow.tree.receiver_key(&signal, run.job)),
        _ => Ok(()),
    }
}

/// A child receives the signals that were sent to its root as well as its own.
fn oldest_signal(change: &Change<'_>, live: &ActiveRun, name: &str) -> Result<Option<Unread>, BaseError> {
    let of_root = live.extension.child.as_ref().map(|link| StoreId::of_root(link.workflow.tree));
    let mut found = Vec::new();
    for id in live.extension.store.into_iter().chain(of_root) {
        found.extend(store::oldest_signal(change, id, name)?);
    }
    Ok(found.into_iter().min_by_key(|unread| unread.signal.at))
}

fn ended(mut row: CheckpointRow, now: Timestamp, outcome: WaitState, value: Bytes) -> CheckpointRow {
    if let CheckpointKind::Wait { state, .. } = &mut row.kind {
        *state = outcome;
    }
    CheckpointRow { updated: now, value, ..row }
}
