//! Closes the failure or the pending edit of a run without running it, and takes it out of the dead queue.
//! The run stays in the history and its job is not changed.

use raftsman_domain::RunId;

use crate::apply::common::{idempotency, job_lookup};
use crate::lifecycle::{dead_queue, job_alarms};
use crate::schema::command::{Dismiss, RunRef};
use crate::schema::level::Rule;
use crate::schema::reply::{OperationReply, Rejection, Reply};
use crate::schema::row::{FinalState, HistoryRow, LoggedOperation, Requester, StoredReply};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;
use crate::{ReadRows, Resolution};

pub(super) fn apply(change: &mut Change<'_>, dismiss: &Dismiss) -> Result<Reply, BaseError> {
    idempotency::deduplicate(change, &dismiss.request, |change| {
        let run = match &dismiss.run {
            RunRef::Id(run) => Ok(*run),
            RunRef::LastDead(job) => match job_lookup::last_dead_run(change, job)? {
                Err(Rejection::NoDeadRun(job))
                    if Rule::FailuresStayOpen.applies_at(change.feature_level()) =>
                {
                    change.rows_before().last_failed_run(job)?.ok_or(Rejection::NoDeadRun(job))
                }
                // A retry that failed or was cancelled stands for its original.
                Ok(dead)
                    if Rule::FailuresStayOpen.applies_at(change.feature_level())
                        && change
                            .history_row(dead)?
                            .is_some_and(|row| row.extension.retried_by.is_some()) =>
                {
                    Ok(change.rows_before().last_failed_run(dead.job)?.unwrap_or(dead))
                }
                found => found,
            },
        };
        match run {
            Ok(run) => dismiss_run(change, run, Requester::of(&dismiss.request, &dismiss.reason)),
            Err(rejection) => Ok(StoredReply::Rejected(rejection)),
        }
    })
}

pub(super) fn dismiss_run(
    change: &mut Change<'_>,
    run: RunId,
    requester: Requester,
) -> Result<StoredReply, BaseError> {
    if change.active_run(run)?.is_some() {
        return Ok(StoredReply::Rejected(Rejection::NotDead(run)));
    }
    let (Some(old), Some(job)) = (change.history_row(run)?, change.job(run.job)?) else {
        return dismiss_expired_run(change, run);
    };
    let is_dismissible = old.final_state == FinalState::Dead
        || old.extension.pending_edit.is_some()
        || Rule::FailuresStayOpen.applies_at(change.feature_level())
            && job.spec.extension.parent.is_none()
            && (old.has_failed() || matches!(old.final_state, FinalState::Skipped { .. }));
    // A run that was retried before feature level 7 is still listed, so it can be dismissed.
    let rejection = match old.resolution() {
        _ if !is_dismissible => Some(Rejection::NotDead(run)),
        Some(Resolution::Retried) => Some(Rejection::AlreadyRetried(run)),
        Some(Resolution::Dismissed) => Some(Rejection::AlreadyDismissed(run)),
        None => None,
    };
    if let Some(rejection) = rejection {
        return Ok(StoredReply::Rejected(rejection));
    }
    let mut row = HistoryRow::clone(&old);
    // A later edit can still continue a successful run.
    if old.final_state == FinalState::Succeeded {
        row.extension.edit_dismissed = true;
    } else {
        row.extension.dismissed = true;
    }
    dead_queue::release(change, run, old, row)?;
    job_alarms::on_failure_closed(change, (run.job, &job.spec))?;
    change.log_operation(run, LoggedOperation::Dismissed, requester)?;
    Ok(OperationReply::Dismissed(run).into())
}

/// A periodic job stays failing after retention has removed its failed run. The run's job log is gone, so no line is added.
fn dismiss_expired_run(change: &mut Change<'_>, run: RunId) -> Result<StoredReply, BaseError> {
    if !Rule::FailuresStayOpen.applies_at(change.feature_level())
        || change.periodic(run.job)?.is_none_or(|row| run.number >= row.next_number)
    {
        return Ok(StoredReply::Rejected(Rejection::UnknownRun(run)));
    }
    job_alarms::on_expired_run_dismissed(change, run)?;
    Ok(OperationReply::Dismissed(run).into())
}
