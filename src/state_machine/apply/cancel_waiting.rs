//! Cancels a batch of one-shot jobs that have never started.
//!
//! The API has selected the runs from a snapshot, so each one is checked again here. A run that was dispatched in between
//! is left alone. Each job ends as after a `Cancel`, with its line in the job log.

use crate::ReadRows;
use crate::lifecycle::stop::cancel_run;
use crate::rules::unstarted::{is_unchanged_one_shot, is_unstarted};
use crate::schema::command::CancelWaiting;
use crate::schema::limits::CANCEL_WAITING_MAX;
use crate::schema::reply::{Reply, SweepReply};
use crate::schema::row::{LoggedOperation, Requester};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

pub(super) fn apply(change: &mut Change<'_>, command: &CancelWaiting) -> Result<Reply, BaseError> {
    let runs = command.runs.iter().copied().take(CANCEL_WAITING_MAX);
    change.prefetch_runs(runs.clone())?;
    let mut cancelled = 0;
    for run in runs {
        let (Some(live), Some(job)) = (change.active_run(run)?, change.job(run.job)?) else { continue };
        if is_unstarted(&live, &command.node_group) && is_unchanged_one_shot(&job, command.began) {
            let requester = Requester { by: None, reason: command.reason.clone() };
            change.log_job(run.job, LoggedOperation::Cancelled, requester)?;
            cancel_run(change, run, &live)?;
            cancelled += 1;
        }
    }
    Ok(Reply::Swept(SweepReply { cancelled, next: command.next }))
}
