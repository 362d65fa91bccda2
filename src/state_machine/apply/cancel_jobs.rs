//! Cancels the plain waiting jobs of a bulk request in one transaction, which costs a fraction of one `Cancel` for each.
//!
//! Such a job has one run and no recurrence, parent or execution, so a `Cancel` would only log the operation and end that run.

use raftsman_domain::{JobId, RunId};

use crate::ReadRows;
use crate::apply::common::idempotency;
use crate::lifecycle::active::had_only_run;
use crate::lifecycle::stop::cancel_run;
use crate::schema::command::CancelJobs;
use crate::schema::limits::CANCEL_WAITING_MAX;
use crate::schema::reply::Reply;
use crate::schema::row::{LoggedOperation, Requester, StoredReply};
use crate::tables::base_store::BaseError;
use crate::tables::job_log;
use crate::tables::transaction::Change;

pub(super) fn apply(change: &mut Change<'_>, command: &CancelJobs) -> Result<Reply, BaseError> {
    idempotency::deduplicate(change, &command.request, |change| {
        let first_run = |job: &JobId| RunId { job: *job, number: 0 };
        let runs = Vec::from_iter(command.jobs.iter().take(CANCEL_WAITING_MAX).map(first_run));
        change.prefetch_runs(runs.iter().copied())?;
        // Counting the earlier lines of each job would take longer than cancelling it.
        let have_lines = job_log::has_lines_in_range(change, &runs)?;
        let mut cancelled = vec![false; command.jobs.len()];
        for (run, is_cancelled) in runs.into_iter().zip(&mut cancelled) {
            let (Some(job), Some(live)) = (change.job(run.job)?, change.active_run(run)?) else { continue };
            let is_plain = had_only_run(&job.head(), run.number) && job.spec.extension.parent.is_none();
            if !is_plain || live.executions > 0 || live.is_in_flight() || !command.scope.has_job(&job.spec) {
                continue;
            }
            let requester = Requester::of(&command.request, &command.reason);
            if have_lines {
                change.log_job(run.job, LoggedOperation::Cancelled, requester)?;
            } else {
                change.log_operation(RunId::of_whole(run.job), LoggedOperation::Cancelled, requester)?;
            }
            cancel_run(change, run, &live)?;
            *is_cancelled = true;
        }
        Ok(StoredReply::JobsCancelled(cancelled))
    })
}
