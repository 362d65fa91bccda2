//! Begins, continues and ends the named waits of a run. The caller stores the run afterwards.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use raftsman_domain::{RunId, Timestamp};

use super::store::{self, Unread};
use super::{Checked, concurrent_waits};
use crate::schema::checkpoint::{CheckpointKind, CheckpointRow, RunWait, StoreId, WaitState};
use crate::schema::extension::CheckpointExtension;
use crate::schema::key::Key;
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
    CheckpointRow {
        name: name.to_owned(),
        number: 0,
        updated: now,
        kind,
        value: Bytes::new(),
        extension: CheckpointExtension::default(),
    }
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
        let wait = RunWait { name: row.name.clone(), signal, since: row.updated, until: deadline };
        begin(change, (run, live), wait)?;
    }
    Ok(stored)
}

/// Makes this the run's wait, and lets the signals of its workflow find it.
pub(super) fn begin(
    change: &mut Change<'_>,
    (run, live): (RunId, &mut ActiveRun),
    wait: RunWait,
) -> Result<(), BaseError> {
    live.extension.wait = Some(Box::new(wait));
    receiver_keys(run, live).into_iter().try_for_each(|key| change.put_untyped(key, Row::Receiver))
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
        let others = concurrent_waits::rows(change, live)?;
        concurrent_waits::record_end(change, live, &others, &wait.name)?;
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
    let Some(name) = change.rows_before().expired_wait(id, ended, change.now())? else { return Ok(()) };
    let rows = change.rows_before().checkpoints(id)?;
    for row in rows.iter().filter(|row| row.extension.preceded_by.as_ref() == Some(&name)) {
        if has_expired(row, ended, change.now()) {
            store::remove_checkpoint(change, id, &row.name)?;
        }
    }
    store::remove_checkpoint(change, id, &name)
}

fn has_expired(row: &CheckpointRow, ended: FinalState, now: Timestamp) -> bool {
    match row.kind {
        CheckpointKind::Wait { state: WaitState::TimedOut, .. } => ended == FinalState::Failed,
        CheckpointKind::Wait { signal: Some(_), state: WaitState::Pending, deadline } => deadline <= now,
        CheckpointKind::Result | CheckpointKind::Cursor { .. } | CheckpointKind::Wait { .. } => false,
    }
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
        Ok(last.filter(|row| has_expired(row, ended, now)).map(|row| row.name.clone()))
    }
}

/// Makes the run queue behind the runs that become due before `at`.
pub(super) fn set_waking_time(change: &Change<'_>, live: &mut ActiveRun, at: Timestamp) {
    if Rule::WokenRunsTakeTheirTurn.applies_at(change.feature_level()) {
        live.extension.wakes = Some(at);
    }
}

/// Removes the wait of a run that is dispatched. If a deadline of concurrent waits has woken it, that wait ends now, so
/// that the winner does not depend on the order of the execution's calls.
#[inline]
pub(crate) fn on_dispatch(
    change: &mut Change<'_>,
    run: RunId,
    live: &mut ActiveRun,
) -> Result<(), BaseError> {
    if !live.extension.concurrent_waits.is_empty() {
        let rows = concurrent_waits::rows(change, live)?;
        // If a limit rejects this, it also rejects the execution's own call, which reports it.
        let _ended = concurrent_waits::end_first(change, (run, live), &rows)?;
    }
    clear(change, run, live)
}

/// Removes the wait of a run that starts or ends.
#[inline]
pub(crate) fn clear(change: &mut Change<'_>, run: RunId, live: &mut ActiveRun) -> Result<(), BaseError> {
    if live.extension.wait.is_some() {
        receiver_keys(run, live).into_iter().try_for_each(|key| change.delete(key))?;
    }
    if let Some(fields) = live.extension.allocated_mut() {
        (fields.wait, fields.wait_left, fields.concurrent_waits) = (None, None, Vec::new());
    }
    Ok(())
}

fn receiver_keys(run: RunId, live: &ActiveRun) -> BTreeSet<Key> {
    let Some(link) = &live.extension.child else { return BTreeSet::new() };
    live.waits().filter_map(|(_, signal)| Some(link.workflow.tree.receiver_key(signal?, run.job))).collect()
}

/// A child receives the signals that were sent to its root as well as its own.
pub(super) fn oldest_signal(
    change: &Change<'_>,
    live: &ActiveRun,
    name: &str,
) -> Result<Option<Unread>, BaseError> {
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
