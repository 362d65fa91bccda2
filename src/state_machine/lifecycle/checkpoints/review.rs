//! Holds or ends the work that an earlier cluster may have continued. A restore does so, and later the timeout of a signal
//! that the restore may have lost.

use raftsman_domain::{JobId, RunId};

use super::store;
use crate::ReadRows;
use crate::lifecycle::end::{self, Initiator, RunEnd};
use crate::lifecycle::workflow::{advance, control};
use crate::lifecycle::{stop, suspension};
use crate::schema::row::{
    ActiveRun, ActiveState, FinalState, JobRow, LoggedOperation, PeriodicRow, Requester, SKIPPED_BY_RESTORE,
    SkipReason,
};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// The stored reason in the job log of a held job.
pub(crate) const HELD_BY_RESTORE: &str = "held for review by a restore";

/// Handles a run whose deadline is in doubt and has passed. A hold would stop a whole schedule, so a scheduled run becomes dead.
pub(crate) fn on_timeout(change: &mut Change<'_>, run: RunId, live: &ActiveRun) -> Result<(), BaseError> {
    let root = live.extension.child.as_ref().map_or(run, |link| link.root);
    hold(change, root)?;
    let Some(live) = change.active_run(run)?.filter(|live| matches!(live.state, ActiveState::Waiting { .. }))
    else {
        return Ok(());
    };
    if !control::admit(change, run, &live)? {
        return Ok(());
    }
    stop_workflow(change, root)?;
    if run == root { Ok(()) } else { stop::cancel_run(change, run, &live) }
}

pub(crate) fn hold(change: &mut Change<'_>, run: RunId) -> Result<(), BaseError> {
    let (Some(active), Some(job)) = (change.active_run(run)?, change.job(run.job)?) else { return Ok(()) };
    // A periodic job cannot have suspended runs, and releasing the held jobs must not undo an operator's suspension.
    let is_scheduled = active.periodic && !job.spec.is_on_demand();
    if is_scheduled || active.stop.is_some() || suspension::is_suspended(change, run.job, &active)? {
        return Ok(());
    }
    suspend_job(change, run.job, &job)
}

pub(crate) fn suspend_job(change: &mut Change<'_>, id: JobId, job: &JobRow) -> Result<(), BaseError> {
    change.put_job(id, JobRow { suspended: JobRow::HELD, ..job.clone() })?;
    suspension::delete_details(change, id)?;
    if let Some(row) = change.periodic(id)? {
        change.put_periodic(id, PeriodicRow { suspended: true, ..PeriodicRow::clone(&row) })?;
    }
    let requester = Requester { by: None, reason: HELD_BY_RESTORE.into() };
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

/// Skips a workflow that has not started, and stops one that has.
pub(crate) fn stop_workflow(change: &mut Change<'_>, run: RunId) -> Result<(), BaseError> {
    match change.active_run(run)? {
        Some(live) if live.parent_state().is_some() => advance::stop_for_restore(change, run),
        Some(_) | None => finish_missed_run(change, run),
    }
}

/// Finishes a missed run. The error texts are stored in the run's row, so they must not change.
pub(crate) fn finish_missed_run(change: &mut Change<'_>, run: RunId) -> Result<(), BaseError> {
    let Some(active) = change.active_run(run)? else { return Ok(()) };
    if control::follow_suspension(change, run, &active)? {
        return Ok(());
    }
    discard_wait(change, &active)?;
    let (final_state, error) = if active.executions == 0 {
        let skipped = FinalState::Skipped { reason: SkipReason::Suspended, last: active.due, count: 1 };
        (skipped, SKIPPED_BY_RESTORE)
    } else {
        (FinalState::Dead, "it was under way when the snapshot was made from which its cluster was restored")
    };
    let run_end = RunEnd { initiator: Initiator::Restore, ..RunEnd::without_result(final_state, error) };
    end::end_run(change, run, ActiveRun::clone(&active), run_end)
}

/// Removes the pending waits of a run that a restore ends, so that a retry waits again instead of timing out at once.
fn discard_wait(change: &mut Change<'_>, live: &ActiveRun) -> Result<(), BaseError> {
    match (live.extension.store, &live.extension.wait) {
        (Some(id), Some(wait)) if wait.signal.is_some() => {
            live.waits().try_for_each(|(name, _)| store::remove_checkpoint(change, id, name))
        }
        _ => Ok(()),
    }
}
