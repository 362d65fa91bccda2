//! Cancels a job, like LTS's cancel, and reports exactly how far the job had progressed.
//!
//! CANCELLED guarantees that no active run of the job was dispatched and that none will be. If a run is
//! executing or waits for a retry, the result is CANCEL_REQUESTED: the execution is asked to stop and the run
//! gets no further attempt. Occurrences that are due but not yet settled are settled first, so that each of
//! them appears in the run history. The job's backfills are cancelled with it.

mod approval;

use raftsman_domain::JobId;

use crate::ReadRows;
use crate::apply::common::{idempotency, job_lookup};
use crate::lifecycle::active::is_active;
use crate::lifecycle::stop::cancel_run;
use crate::lifecycle::{backfill, end, occurrences};
use crate::schema::command::Cancel;
use crate::schema::reply::{CancelReply, Reply};
use crate::schema::row::{LoggedOperation, PeriodicRow, Recurrence, Requester, StoredReply};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

pub(super) fn apply(change: &mut Change<'_>, cancel: &Cancel) -> Result<Reply, BaseError> {
    if cancel.rejects_approval {
        return approval::apply(change, cancel);
    }
    idempotency::deduplicate(change, &cancel.request, |change| {
        let result = match job_lookup::find(change, &cancel.job)? {
            Some(job) => cancel_job(change, job, &Requester::of(&cancel.request, &cancel.reason))?,
            None => CancelReply::NotFound,
        };
        Ok(StoredReply::Cancelled(result))
    })
}

pub(super) fn cancel_job(
    change: &mut Change<'_>,
    job: JobId,
    requester: &Requester,
) -> Result<CancelReply, BaseError> {
    occurrences::settle_all_due(change, job)?;
    if change.job(job)?.is_none() {
        return Ok(CancelReply::NotFound);
    }
    let mut was_dispatched = cancel_backfills(change, job, requester)?;
    if !is_active(change, job)? {
        return Ok(if was_dispatched {
            CancelReply::CancelRequested(job)
        } else {
            CancelReply::AlreadyFinished(job, job_lookup::last_final_state(change, job)?)
        });
    }
    change.log_job(job, LoggedOperation::Cancelled, requester.clone())?;
    stop_recurrence(change, job)?;
    for (run, live) in change.active_runs(job)? {
        was_dispatched |= live.executions > 0;
        cancel_run(change, run, &live)?;
    }
    end_if_idle(change, job)?;
    Ok(if was_dispatched { CancelReply::CancelRequested(job) } else { CancelReply::Cancelled(job) })
}

/// Returns whether the job had an active backfill.
pub(super) fn cancel_backfills(
    change: &mut Change<'_>,
    job: JobId,
    requester: &Requester,
) -> Result<bool, BaseError> {
    let backfills = backfill::followers(change, job)?;
    for run in &backfills {
        cancel_job(change, run.job, requester)?;
    }
    Ok(!backfills.is_empty())
}

/// Cancels the schedule and all active runs of a job. None of its runs may be executing.
pub(super) fn stop(change: &mut Change<'_>, job: JobId) -> Result<(), BaseError> {
    stop_recurrence(change, job)?;
    for (run, live) in change.active_runs(job)? {
        cancel_run(change, run, &live)?;
    }
    end_if_idle(change, job)
}

/// Stops the job's recurrence, so that it has no further occurrences.
fn stop_recurrence(change: &mut Change<'_>, job: JobId) -> Result<(), BaseError> {
    let Some(row) = change.periodic(job)? else { return Ok(()) };
    change.put_periodic(
        job,
        PeriodicRow { recurrence: Recurrence::Stopped { restart: false }, ..PeriodicRow::clone(&row) },
    )
}

/// Ends a periodic job that has no active run. Normally the end of the last run does this.
fn end_if_idle(change: &mut Change<'_>, job: JobId) -> Result<(), BaseError> {
    match change.periodic(job)? {
        Some(row) if row.active_runs == 0 => {
            end::store_or_end_recurrence(change, job, PeriodicRow::clone(&row))
        }
        Some(_) | None => Ok(()),
    }
}
