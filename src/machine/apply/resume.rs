//! Resumes a suspended job. A suspended run returns to its previous state. The occurrences that fell due
//! during the suspension are skipped and recorded as one range with a count. For a repeat job they are
//! counted here; for a cron job the leader's next plan reports them.

use crate::domain::{JobId, JobSpec};
use crate::machine::apply::{on_job, request};
use crate::machine::base::BaseError;
use crate::machine::change::Change;
use crate::machine::command::JobOperation;
use crate::machine::effect::Effect;
use crate::machine::queue::alive::is_active;
use crate::machine::queue::{end, hold, instant};
use crate::machine::reply::{OperationReply, Reply};
use crate::machine::row::{
    ActiveRun, JobRow, LoggedOperation, PeriodicRow, Recurrence, Requester, StoredReply,
};

pub(super) fn apply(change: &mut Change<'_>, command: &JobOperation) -> Result<Reply, BaseError> {
    request::deduplicate(change, &command.request, |change| {
        match on_job::find_with_revision(change, command)? {
            Ok((id, job)) => resume(change, id, &job, command).map(StoredReply::Operation),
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
        return Ok(OperationReply::AlreadyFinished(id, on_job::last_final_state(change, id)?));
    }
    if on_job::is_being_cancelled(change, id)? {
        return Ok(OperationReply::CancelRequested(id));
    }
    if job.suspended.is_none() {
        return Ok(OperationReply::NotSuspended(id));
    }
    change.put_job(id, JobRow { suspended: None, ..job.clone() })?;
    change.log_job(id, LoggedOperation::Resumed, Requester::of(&command.request, &command.reason))?;
    for (run, live) in change.active_runs(id)? {
        hold::resume_run(change, run, ActiveRun::clone(&live))?;
    }
    if let Some(row) = change.periodic(id)? {
        resume_recurrence(change, id, &job.spec, PeriodicRow::clone(&row))?;
    }
    let lives = is_active(change, id)?;
    Ok(if lives { OperationReply::Resumed(id) } else { OperationReply::Ended(id) })
}

fn resume_recurrence(
    change: &mut Change<'_>,
    id: JobId,
    spec: &JobSpec,
    mut row: PeriodicRow,
) -> Result<(), BaseError> {
    row.suspended = false;
    match row.recurrence {
        Recurrence::Planned { ended: false, .. } => {
            row.resumed = Some(change.now());
            change.effect(Effect::NeedsPlan(id));
        }
        Recurrence::Grid { .. } => instant::skip_suspended(change, id, spec, &mut row)?,
        Recurrence::Planned { ended: true, .. } | Recurrence::Stopped { .. } => {}
    }
    end::store_or_end_recurrence(change, id, row)
}
