//! Retries a finished run manually. The retry is a new run of the same job that is due now and uses the
//! newest revision.
//!
//! From feature level 7 on, the new run keeps the original's scheduled time, and only `RetryTarget::Run` repeats
//! a run that was already retried or dismissed.

use crate::domain::{JobId, RunId};
use crate::machine::Resolution;
use crate::machine::apply::{on_job, request};
use crate::machine::base::BaseError;
use crate::machine::change::Change;
use crate::machine::command::{Retry, RetryTarget};
use crate::machine::extension::ActiveRunExtension;
use crate::machine::level::EXTENSIONS;
use crate::machine::queue::alive::is_active;
use crate::machine::queue::{by_hand, rerun};
use crate::machine::reply::{Rejection, Reply};
use crate::machine::row::{LoggedOperation, Requester, StoredReply};

type RetryResult = Result<Result<RunId, Rejection>, BaseError>;

pub(super) fn apply(change: &mut Change<'_>, retry: &Retry) -> Result<Reply, BaseError> {
    request::deduplicate(change, &retry.request, |change| {
        let retried = match &retry.target {
            RetryTarget::Run(run) => retry_run(change, *run, retry)?,
            RetryTarget::Unresolved(run) => retry_unless_resolved(change, *run, retry)?,
            RetryTarget::LastDead(job) => match on_job::last_dead_run(change, job)? {
                Ok(run) if change.feature_level() >= EXTENSIONS => retry_unless_resolved(change, run, retry)?,
                Ok(run) => retry_run(change, run, retry)?,
                Err(rejection) => Err(rejection),
            },
        };
        Ok(retried.map_or_else(StoredReply::Rejected, StoredReply::Retried))
    })
}

fn retry_unless_resolved(change: &mut Change<'_>, run: RunId, retry: &Retry) -> RetryResult {
    if change.job(run.job)?.is_none() {
        return Ok(Err(Rejection::UnknownRun(run)));
    }
    match change.rows_before().resolution(run)? {
        Some(Resolution::Retried) => Ok(Err(Rejection::AlreadyRetried(run))),
        Some(Resolution::Dismissed) => Ok(Err(Rejection::AlreadyDismissed(run))),
        None => retry_run(change, run, retry),
    }
}

fn retry_run(change: &mut Change<'_>, run: RunId, retry: &Retry) -> RetryResult {
    if change.active_run(run)?.is_some() {
        return Ok(Err(Rejection::StillActive(run)));
    }
    let (Some(original), Some(job)) = (change.history_row(run)?, change.job(run.job)?) else {
        return Ok(Err(Rejection::UnknownRun(run)));
    };
    let is_extended = change.feature_level() >= EXTENSIONS;
    if !can_add_run(change, run.job)? {
        // A periodic job cannot hold a suspended run.
        if !(is_extended && job.spec.is_periodic() && job.suspended.is_none()) {
            return Ok(Err(Rejection::StillActive(run)));
        }
        rerun::allow_several_runs(change, run.job, &job)?;
    }
    let created = if is_extended {
        let planned = original.planned();
        rerun::create(change, &job, (run, original), Some(planned))?
    } else {
        by_hand::create(change, run.job, &job, ActiveRunExtension::default())?
    };
    if let Ok(new) = created {
        change.log_operation(
            run,
            LoggedOperation::Retried(new),
            Requester::of(&retry.request, &retry.reason),
        )?;
    }
    Ok(created)
}

/// Whether the job can take another run. A one-shot job has at most one active run, whereas a periodic job
/// can have manual runs in addition to its scheduled ones.
fn can_add_run(change: &Change<'_>, id: JobId) -> Result<bool, BaseError> {
    Ok(change.periodic(id)?.is_some() || !is_active(change, id)?)
}
