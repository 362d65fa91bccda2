//! Takes a dead run out of the dead queue without running it. The run stays in the history and its job is not changed.

use crate::domain::RunId;
use crate::machine::Resolution;
use crate::machine::apply::{on_job, request};
use crate::machine::base::BaseError;
use crate::machine::change::Change;
use crate::machine::command::{Dismiss, RunRef};
use crate::machine::queue::dead;
use crate::machine::reply::{ActAnswer, Refusal, Reply};
use crate::machine::row::{Answer, Fate, JobAct, LedgerRow, Why};

pub(super) fn apply(change: &mut Change<'_>, dismiss: &Dismiss) -> Result<Reply, BaseError> {
    request::once(change, &dismiss.request, |change| {
        let run = match &dismiss.run {
            RunRef::Id(run) => Ok(*run),
            RunRef::LastDead(job) => on_job::last_dead_run(change, job)?,
        };
        match run {
            Ok(run) => one(change, run, dismiss),
            Err(refusal) => Ok(Answer::Refused(refusal)),
        }
    })
}

fn one(change: &mut Change<'_>, run: RunId, dismiss: &Dismiss) -> Result<Answer, BaseError> {
    if change.live(run)?.is_some() {
        return Ok(Answer::Refused(Refusal::NotDead(run)));
    }
    let (Some(old), Some(_)) = (change.ledger(run)?, change.job(run.job)?) else {
        return Ok(Answer::Refused(Refusal::UnknownRun(run)));
    };
    // A run that was retried before feature level 7 is still listed, so it can be dismissed.
    let refusal = match old.resolution() {
        _ if old.fate != Fate::Dead => Some(Refusal::NotDead(run)),
        Some(Resolution::Retried) => Some(Refusal::AlreadyRetried(run)),
        Some(Resolution::Dismissed) => Some(Refusal::AlreadyDismissed(run)),
        None => None,
    };
    if let Some(refusal) = refusal {
        return Ok(Answer::Refused(refusal));
    }
    let mut row = LedgerRow::clone(&old);
    row.extension.dismissed = true;
    dead::release(change, run, old, row)?;
    change.log_act(run, JobAct::Dismissed, Why::of(&dismiss.request, &dismiss.reason))?;
    Ok(ActAnswer::Dismissed(run).into())
}
