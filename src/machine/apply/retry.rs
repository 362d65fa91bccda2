//! Retries a finished run manually. The retry is a new run of the same job that is due now and uses the
//! newest revision.
//!
//! From feature level 7 on, the new run keeps the original's scheduled time, and only `RetryOf::Run` repeats
//! a run that was already retried or dismissed.

use crate::domain::{JobId, RunId};
use crate::machine::Resolution;
use crate::machine::apply::{on_job, request};
use crate::machine::base::BaseError;
use crate::machine::change::Change;
use crate::machine::command::{Retry, RetryOf};
use crate::machine::extension::LiveExtension;
use crate::machine::level::EXTENSIONS;
use crate::machine::queue::alive::is_alive;
use crate::machine::queue::{by_hand, rerun};
use crate::machine::reply::{Refusal, Reply};
use crate::machine::row::{Answer, JobAct, Why};

type Retried = Result<Result<RunId, Refusal>, BaseError>;

pub(super) fn apply(change: &mut Change<'_>, retry: &Retry) -> Result<Reply, BaseError> {
    request::once(change, &retry.request, |change| {
        let again = match &retry.of {
            RetryOf::Run(run) => again(change, *run, retry)?,
            RetryOf::Unresolved(run) => unless_resolved(change, *run, retry)?,
            RetryOf::LastDead(job) => match on_job::last_dead_run(change, job)? {
                Ok(run) if change.feature_level() >= EXTENSIONS => unless_resolved(change, run, retry)?,
                Ok(run) => again(change, run, retry)?,
                Err(refusal) => Err(refusal),
            },
        };
        Ok(again.map_or_else(Answer::Refused, Answer::Retried))
    })
}

fn unless_resolved(change: &mut Change<'_>, run: RunId, retry: &Retry) -> Retried {
    if change.job(run.job)?.is_none() {
        return Ok(Err(Refusal::UnknownRun(run)));
    }
    match change.rows_before().resolution(run)? {
        Some(Resolution::Retried) => Ok(Err(Refusal::AlreadyRetried(run))),
        Some(Resolution::Dismissed) => Ok(Err(Refusal::AlreadyDismissed(run))),
        None => again(change, run, retry),
    }
}

fn again(change: &mut Change<'_>, run: RunId, retry: &Retry) -> Retried {
    if change.live(run)?.is_some() {
        return Ok(Err(Refusal::StillLive(run)));
    }
    let (Some(original), Some(job)) = (change.ledger(run)?, change.job(run.job)?) else {
        return Ok(Err(Refusal::UnknownRun(run)));
    };
    let is_extended = change.feature_level() >= EXTENSIONS;
    if !is_between_runs(change, run.job)? {
        // A periodic job cannot hold a suspended run.
        if !(is_extended && job.spec.is_periodic() && job.suspended.is_none()) {
            return Ok(Err(Refusal::StillLive(run)));
        }
        rerun::allow_several(change, run.job, &job)?;
    }
    let made = if is_extended {
        let planned = original.planned();
        rerun::create(change, &job, (run, original), Some(planned))?
    } else {
        by_hand::run(change, run.job, &job, LiveExtension::default())?
    };
    if let Ok(new) = made {
        change.log_act(run, JobAct::Retried(new), Why::of(&retry.request, &retry.reason))?;
    }
    Ok(made)
}

/// Whether the job can take another run. A one-shot job has at most one active run, whereas a periodic job
/// can have manual runs in addition to its scheduled ones.
fn is_between_runs(change: &Change<'_>, id: JobId) -> Result<bool, BaseError> {
    Ok(change.periodic(id)?.is_some() || !is_alive(change, id)?)
}
