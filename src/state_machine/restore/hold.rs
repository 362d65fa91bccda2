//! Suspends the one-shot and on-demand jobs that have overdue work, so that an operator can resume or cancel them after a restore.

use raftsman_domain::{JobId, Position, RunId};

use crate::lifecycle::suspension;
use crate::lifecycle::workflow::control;
use crate::query::overdue::SnapshotState;
use crate::schema::key::Key;
use crate::schema::limits::DUE_PER_ENTRY_MAX;
use crate::schema::row::{ActiveRun, JobRow, LoggedOperation, PeriodicRow, Requester, Row};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// Holds the overdue runs among a batch of active runs that starts at `from`. Returns the start of the next batch.
pub(super) fn next_batch(change: &mut Change<'_>, from: RunId) -> Result<Option<RunId>, BaseError> {
    let end = Key::Active(RunId::of_whole(JobId(Position::MAX)));
    let mut next = None;
    for row in change.scan(&Key::Active(from), &end, DUE_PER_ENTRY_MAX)? {
        let (Key::Active(run), Row::Active(active)) = row else { continue };
        if SnapshotState::of_overdue(&active, change.now()).is_some() {
            hold(change, active.extension.child.as_ref().map_or(run, |link| link.root))?;
        }
        next = Some(RunId { number: run.number + 1, ..run });
    }
    Ok(next)
}

pub(super) fn hold(change: &mut Change<'_>, run: RunId) -> Result<(), BaseError> {
    let (Some(active), Some(job)) = (change.active_run(run)?, change.job(run.job)?) else { return Ok(()) };
    // A periodic job cannot have suspended runs, and releasing the held jobs must not undo an operator's suspension.
    let is_scheduled = active.periodic && !job.spec.is_on_demand();
    if is_scheduled || active.stop.is_some() || suspension::is_suspended(change, run.job, &active)? {
        return Ok(());
    }
    suspend_job(change, run.job, &job)
}

pub(super) fn suspend_job(change: &mut Change<'_>, id: JobId, job: &JobRow) -> Result<(), BaseError> {
    change.put_job(id, JobRow { suspended: JobRow::HELD, ..job.clone() })?;
    if let Some(row) = change.periodic(id)? {
        change.put_periodic(id, PeriodicRow { suspended: true, ..PeriodicRow::clone(&row) })?;
    }
    let requester = Requester { by: None, reason: "held for review by a restore".into() };
    change.log_job(id, LoggedOperation::Suspended, requester)?;
    for (run, active) in change.active_runs(id)? {
        let active = ActiveRun { despite_suspend: false, ..ActiveRun::clone(&active) };
        if active.is_in_flight() {
            control::store(change, run, active)?;
        } else {
            suspension::suspend_run(change, run, active)?;
        }
    }
    Ok(())
}
