//! Sends a signal to an active run. Signals are as frequent as submits, so they are not audited.

use std::sync::Arc;

use raftsman_domain::{JobId, RunId};

use crate::ReadRows;
use crate::apply::common::{idempotency, job_lookup};
use crate::lifecycle::checkpoints::{signal_reports, signals};
use crate::lifecycle::workflow::signal_step;
use crate::schema::checkpoint::{Signal, SignalRow};
use crate::schema::level::Rule;
use crate::schema::reply::{Rejection, Reply};
use crate::schema::row::{ActiveRun, StoredReply};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

type Found = Result<Result<(RunId, Arc<ActiveRun>), Rejection>, BaseError>;

pub(super) fn apply(change: &mut Change<'_>, command: &Signal) -> Result<Reply, BaseError> {
    if Rule::RejectedSignalsCanBeRedelivered.applies_at(change.feature_level()) {
        idempotency::deduplicate_unless_rejected(change, &command.request, |change| send(change, command))
    } else {
        idempotency::deduplicate(change, &command.request, |change| send(change, command))
    }
}

fn send(change: &mut Change<'_>, command: &Signal) -> Result<StoredReply, BaseError> {
    let (run, live) = match find(change, command)? {
        Ok(found) => found,
        Err(rejection) => return Ok(StoredReply::Rejected(rejection)),
    };
    let signal = SignalRow { name: command.name.clone(), at: change.now(), payload: command.payload.clone() };
    let sent = match problem(change, &live, &command.name)? {
        Some(problem) => Err(problem),
        None => signals::send(change, (run, ActiveRun::clone(&live)), signal)?,
    };
    if let Err(problem) = sent {
        return Ok(StoredReply::Rejected(Rejection::Signal(format!(
            "run {run} cannot take the signal: {problem}"
        ))));
    }
    signal_reports::on_accepted(change, run, &command.name);
    Ok(StoredReply::Signalled(run))
}

fn find(change: &Change<'_>, command: &Signal) -> Found {
    let Some(job) = job_lookup::find(change, &command.job)? else { return Ok(Err(Rejection::UnknownJob)) };
    let exists = change.job(job)?.is_some();
    let Some(run) = command.number.map(|number| RunId { job, number }) else {
        return if exists { only_active_run(change, job) } else { Ok(Err(Rejection::UnknownJob)) };
    };
    Ok(match change.active_run(run)? {
        Some(live) => Ok((run, live)),
        None if exists && change.history_row(run)?.is_some() => {
            Err(Rejection::Signal(format!("run {run} has ended; only an active run can take a signal")))
        }
        None => Err(Rejection::UnknownRun(run)),
    })
}

fn only_active_run(change: &Change<'_>, job: JobId) -> Found {
    let mut runs = change.active_runs(job)?;
    Ok(match runs.len() {
        1 => Ok(runs.remove(0)),
        0 => Err(Rejection::Signal(format!(
            "job {job} has no active run; only an active run can take a signal"
        ))),
        count => Err(Rejection::Signal(format!(
            "job {job} has {count} active runs; name one, such as {}",
            runs[0].0
        ))),
    })
}

/// Returns the reason why the run would never receive this signal.
fn problem(change: &Change<'_>, live: &ActiveRun, name: &str) -> Result<Option<String>, BaseError> {
    if live.stop.is_some() {
        return Ok(Some("it is being stopped".to_owned()));
    }
    let Some(link) = live.extension.child.as_ref().filter(|_| live.extension.is_workflow) else {
        return Ok(None);
    };
    Ok(match signal_step::signal_of(change, live)? {
        Some(signal) => (signal != name).then(|| format!("its step waits for signal {signal:?}")),
        None => {
            Some(format!("it executes nothing itself; send the signal to its workflow's run {}", link.root))
        }
    })
}
