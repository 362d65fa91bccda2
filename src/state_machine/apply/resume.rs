//! Resumes a suspended job. A suspended run returns to its previous state. The occurrences that fell due
//! during the suspension are skipped and recorded as one range with a count. For a repeat job they are
//! counted here; for a cron job the leader's next plan reports them.

use raftsman_domain::{JobId, JobSpec, Millis, RunId, Timestamp};

use crate::ReadRows;
use crate::apply::common::{idempotency, job_lookup};
use crate::lifecycle::active::is_active;
use crate::lifecycle::workflow::{approval, control};
use crate::lifecycle::{backfill, end, occurrences, suspension};
use crate::schema::command::JobOperation;
use crate::schema::effect::Effect;
use crate::schema::reply::{OperationReply, Reply};
use crate::schema::row::{
    ActiveRun, JobRow, LoggedOperation, PeriodicRow, Recurrence, Requester, StoredReply,
};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

pub(super) fn apply(change: &mut Change<'_>, command: &JobOperation) -> Result<Reply, BaseError> {
    idempotency::deduplicate(change, &command.request, |change| {
        match job_lookup::find_with_revision(change, command)? {
            Ok((id, job)) => match approval::rejection(change, RunId { job: id, number: 0 })? {
                Some(rejection) => Ok(StoredReply::Rejected(rejection)),
                None => resume(change, id, &job, command).map(StoredReply::Operation),
            },
            Err(result) => Ok(result),
        }
    })
}

fn resume(
    change: &mut Change<'_>,
    id: JobId,
    job: &JobRow,
    command: &JobOperation,
) -> Result<OperationReply, BaseError> {
    if !is_active(change, id)? {
        return Ok(OperationReply::AlreadyFinished(id, job_lookup::last_final_state(change, id)?));
    }
    if job_lookup::is_being_cancelled(change, id)? {
        return Ok(OperationReply::CancelRequested(id));
    }
    if job.suspended.is_none() {
        return Ok(OperationReply::NotSuspended(id));
    }
    lift(change, (id, job), Requester::of(&command.request, &command.reason), change.now())?;
    let lives = is_active(change, id)?;
    Ok(if lives { OperationReply::Resumed(id) } else { OperationReply::Ended(id) })
}

/// Resumes a job whose suspension has ended at `until`. The occurrences from that time on are not skipped, however late
/// this is called; they are treated as after any outage.
pub(crate) fn at_end(change: &mut Change<'_>, id: JobId, until: Timestamp) -> Result<(), BaseError> {
    // An earlier part of the same command may have ended the job or held it.
    let (Some(job), Some(_)) = (change.job(id)?, change.suspension(id)?) else { return Ok(()) };
    let requester = Requester { by: None, reason: "its suspension has reached its end".into() };
    lift(change, (id, &job), requester, until - Millis::new(1))
}

/// Ends the suspension, and skips the occurrences up to and including `last_missed`.
fn lift(
    change: &mut Change<'_>,
    (id, job): (JobId, &JobRow),
    requester: Requester,
    last_missed: Timestamp,
) -> Result<(), BaseError> {
    for backfill in backfill::suspended_with(change, id, job.suspended)? {
        if let Some(row) = change.job(backfill)? {
            lift(change, (backfill, &row), requester.clone(), last_missed)?;
        }
    }
    change.put_job(id, JobRow { suspended: None, ..job.clone() })?;
    suspension::delete_details(change, id)?;
    change.log_job(id, LoggedOperation::Resumed, requester)?;
    for (run, live) in change.active_runs(id)? {
        let mut live = ActiveRun::clone(&live);
        if live.extension.approve_by.is_some() {
            live.extension.approve_by = None;
            change.put_active(run, live.clone())?;
        }
        if job.is_held() && live.extension.signals_lost_after.is_some() {
            live.extension.signals_lost_after = None;
            change.put_active(run, live.clone())?;
        }
        if live.parent_state().is_some() {
            control::store(change, run, live)?;
        } else {
            suspension::resume_run(change, run, live)?;
        }
    }
    if let Some(row) = change.periodic(id)? {
        resume_recurrence(change, id, &job.spec, occurrences::current_row(change, &row), last_missed)?;
    }
    Ok(())
}

fn resume_recurrence(
    change: &mut Change<'_>,
    id: JobId,
    spec: &JobSpec,
    mut row: PeriodicRow,
    last_missed: Timestamp,
) -> Result<(), BaseError> {
    row.suspended = false;
    // An occurrence that the spread is still delaying has not been missed.
    let missed_until = last_missed - row.extension.delay;
    match row.recurrence {
        Recurrence::Planned { ended: false, .. } => {
            row.resumed = Some(missed_until);
            change.effect(Effect::NeedsPlan(id));
        }
        Recurrence::Grid { .. } => occurrences::skip_suspended(change, id, spec, &mut row, missed_until)?,
        Recurrence::Planned { ended: true, .. } | Recurrence::Stopped { .. } => {}
    }
    end::store_or_end_recurrence(change, id, row)
}
