//! Checks that what the proposer of a command has read still holds.

use raftsman_domain::RunId;

use super::{job_lookup, planned_run};
use crate::ReadRows;
use crate::apply::trigger;
use crate::schema::command::{Command, Precondition, Retry, RetryTarget, Trigger};
use crate::schema::reply::{Rejection, Reply};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// Returns the reply to a command that must not be applied.
pub(in crate::apply) fn refusal(
    change: &Change<'_>,
    precondition: &Precondition,
    command: &Command,
) -> Result<Option<Reply>, BaseError> {
    let rejected = |problem| Reply::Rejected(Rejection::Precondition(problem));
    match precondition {
        Precondition::TaskHolder(group, task, holder) => {
            let has_changed = change.rows_before().task_holder(group, task)? != *holder;
            Ok(has_changed
                .then(|| rejected(format!("the job with the task id {task} has changed meanwhile"))))
        }
        Precondition::PlannedRun(planned) => {
            let problem = match command {
                Command::Retry(retry) => retry_problem(change, *planned, retry)?,
                Command::Trigger(trigger) => trigger_problem(change, *planned, trigger)?,
                _ => None,
            };
            let Some(problem) = problem else { return Ok(None) };
            // A request that is sent again finds its own run, and must get its first reply.
            let first_reply = command.request_key().map(|key| change.rows_before().first_reply(key));
            Ok(Some(first_reply.transpose()?.flatten().unwrap_or_else(|| rejected(problem))))
        }
    }
}

/// A missing run is left for the retry to report.
fn retry_problem(change: &Change<'_>, planned: RunId, retry: &Retry) -> Result<Option<String>, BaseError> {
    let run = match &retry.target {
        RetryTarget::Run(run) | RetryTarget::Unresolved(run) => Some(*run),
        RetryTarget::LastDead(job) => job_lookup::last_dead_run(change, job)?.ok(),
    };
    let Some(run) = run else { return Ok(None) };
    let (Some(original), Some(job)) = (change.history_row(run)?, change.job(run.job)?) else {
        return Ok(None);
    };
    let work = (original.extension.overrides.as_ref(), Some(original.planned()));
    planned_run::problem(change, planned, (run.job, &job.spec), work)
}

fn trigger_problem(
    change: &Change<'_>,
    planned: RunId,
    Trigger { operation, overrides }: &Trigger,
) -> Result<Option<String>, BaseError> {
    let Ok((id, job)) = job_lookup::find_with_revision(change, operation)? else { return Ok(None) };
    if !trigger::adds_run(change, id)? {
        return Ok(None);
    }
    planned_run::problem(change, planned, (id, &job.spec), (overrides.as_ref(), None))
}
