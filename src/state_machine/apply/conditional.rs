//! Applies a retry or a trigger only if no other run may have taken on its work since its dry run.
//!
//! A rejection changes nothing and is not stored for deduplication.

use std::sync::Arc;

use raftsman_domain::{RunId, RunOverrides};

use super::common::{job_lookup, planned_run};
use super::trigger;
use crate::schema::command::{Command, Conditional, JobOperation, Retry, RetryTarget};
use crate::schema::reply::{Rejection, Reply};
use crate::schema::workflow::RetrySteps;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

pub(super) fn apply(change: &mut Change<'_>, conditional: &Conditional) -> Result<Reply, BaseError> {
    let (planned, inner) = (conditional.planned_run, &*conditional.inner);
    let problem = match inner {
        Command::Retry(retry)
        | Command::RetryFromStart(retry)
        | Command::RetrySteps(RetrySteps { retry, .. }) => retry_problem(change, planned, retry)?,
        Command::Trigger(operation) => trigger_problem(change, planned, operation, None)?,
        Command::TriggerWith(it) => trigger_problem(change, planned, &it.operation, Some(&it.overrides))?,
        _ => None,
    };
    let Some(problem) = problem else { return super::apply(change, inner) };
    // A request that is sent again finds its own run, and must get its first reply.
    let first_reply = inner.request_key().map(|key| change.rows_before().first_reply(&key));
    Ok(first_reply.transpose()?.flatten().unwrap_or(Reply::Rejected(Rejection::Precondition(problem))))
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
    operation: &JobOperation,
    overrides: Option<&Arc<RunOverrides>>,
) -> Result<Option<String>, BaseError> {
    let Ok((id, job)) = job_lookup::find_with_revision(change, operation)? else { return Ok(None) };
    if !trigger::adds_run(change, id)? {
        return Ok(None);
    }
    planned_run::problem(change, planned, (id, &job.spec), (overrides, None))
}
