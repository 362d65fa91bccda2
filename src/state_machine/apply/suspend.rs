//! Suspends a job. Executing runs finish, but neither retries nor new occurrences are dispatched until the
//! job is resumed.
//!
//! The run of a one-shot job is suspended and later returns to its previous state. For a periodic job, the
//! occurrences that are already due are settled first, and no further ones become due. Its runs that are not
//! executing end, because their scheduled times will have passed when the job is resumed.
//!
//! The job's active backfills are suspended with it. They have the same time of suspension, by which a resume finds them.

use raftsman_domain::JobId;

use crate::ReadRows;
use crate::apply::common::{idempotency, job_lookup};
use crate::lifecycle::active::is_active;
use crate::lifecycle::workflow::control;
use crate::lifecycle::{backfill, occurrences, suspension};
use crate::schema::command::{JobOperation, Suspend};
use crate::schema::level::{COMPOSITION, Rule};
use crate::schema::reply::{OperationReply, Reply};
use crate::schema::row::{ActiveRun, Hold, JobRow, LoggedOperation, PeriodicRow, Requester, StoredReply};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

pub(super) fn apply(
    change: &mut Change<'_>,
    Suspend { operation: command, by, until }: &Suspend,
) -> Result<Reply, BaseError> {
    idempotency::deduplicate(change, &command.request, |change| {
        let by = if by.is_empty() { change.caller() } else { by };
        let request = Hold::new(change.now(), by, &command.reason, *until);
        match job_lookup::find_with_revision(change, command)? {
            Ok((id, _)) => suspend(change, id, command, request).map(StoredReply::Operation),
            Err(result) => Ok(result),
        }
    })
}

fn suspend(
    change: &mut Change<'_>,
    id: JobId,
    command: &JobOperation,
    request: Hold,
) -> Result<OperationReply, BaseError> {
    occurrences::settle_all_due(change, id)?;
    let Some(job) = change.job(id)? else { return Ok(OperationReply::NotFound) };
    if !is_active(change, id)? {
        return Ok(OperationReply::AlreadyFinished(id, job_lookup::last_final_state(change, id)?));
    }
    if job_lookup::is_being_cancelled(change, id)? {
        return Ok(OperationReply::CancelRequested(id));
    }
    if job.suspended.is_some() {
        // An approval and the hold of a restore have no details, so they never get an end.
        let Some(longer) = change.suspension(id)?.and_then(|old| old.lengthened_by(request.clone())) else {
            return Ok(OperationReply::AlreadySuspended(id));
        };
        for backfill in backfill::suspended_with(change, id, job.suspended)? {
            suspend(change, backfill, command, request.clone())?;
        }
        suspension::record_details(change, id, longer)?;
        change.log_job(id, LoggedOperation::Suspended, Requester::of(&command.request, &command.reason))?;
        return Ok(OperationReply::Suspended(id));
    }
    for backfill in backfill::suspended_with(change, id, None)? {
        suspend(change, backfill, command, request.clone())?;
    }
    suspension::record_details(change, id, request)?;
    let suspended = Some(change.now());
    change.put_job(id, JobRow { suspended, ..JobRow::clone(&job) })?;
    change.log_job(id, LoggedOperation::Suspended, Requester::of(&command.request, &command.reason))?;
    forget_declared_suspension(change, id, &job)?;
    stop_planning(change, id)?;
    for (run, live) in change.active_runs(id)? {
        let live = ActiveRun { despite_suspend: false, ..ActiveRun::clone(&live) };
        if live.is_in_flight() {
            control::store(change, run, live)?;
        } else {
            suspension::suspend_run(change, run, live)?;
        }
    }
    Ok(if is_active(change, id)? { OperationReply::Suspended(id) } else { OperationReply::Ended(id) })
}

/// A suspension that the job's file declared earlier has ended, so the file may not undo this one. An apply that suspends the
/// job records its declaration afterwards.
fn forget_declared_suspension(change: &mut Change<'_>, id: JobId, job: &JobRow) -> Result<(), BaseError> {
    let (group, task) = (&job.spec.node_group, &job.spec.task_id);
    if Rule::ManualSuspensionOutlastsFile.applies_at(change.feature_level())
        && let Some(mut member) = change.set_member(group, task)?
        && member.job == id
        && member.extension.declared_suspended
    {
        member.extension.declared_suspended = false;
        change.put_set_member(group, task, *member)?;
    }
    Ok(())
}

/// Discards the look-ahead of a cron job. The leader plans it again when the job is resumed.
fn stop_planning(change: &mut Change<'_>, id: JobId) -> Result<(), BaseError> {
    let Some(row) = change.periodic(id)? else { return Ok(()) };
    let mut row = PeriodicRow { suspended: true, resumed: None, ..PeriodicRow::clone(&row) };
    if change.feature_level() >= COMPOSITION
        && let Some(calendar) = change.indexes().calendars().of(&row)
    {
        // A later change of the calendar must not add occurrences before the suspension.
        row.follow(calendar);
        if row.is_planned_beyond(change.now()) {
            row.extension.complete_until = change.now();
        }
    }
    row.discard_look_ahead();
    change.put_periodic(id, row)
}
