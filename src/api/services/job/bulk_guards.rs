//! Keeps a bulk action from doing more than its caller selected: it does not repeat a retry or a backfill, run a corrected job's old
//! version, grant an approval, or delete an active job through one of its runs. The guards are reads, so `apply` does not change.

use raftsman_domain::{JobId, RunId};
use raftsman_jobtracker::CallerContext;
use raftsman_protocol::pb;
use raftsman_state_machine::rules::failures::FailureState;
use raftsman_state_machine::schema::command::{JobRef, RequestKey, RetryTarget};
use raftsman_state_machine::schema::reply::Rejection;
use raftsman_state_machine::{BaseError, Command, JobState, ReadRows, Reply, Rows, RunState, StateMachine};
use tonic::Status;

use super::operations;
use crate::common::backend::Backend;
use crate::common::handler_support::{propose_command, read};

/// The outcome of a bulk action on one object, if the action was not applied.
pub(crate) type Skipped = Option<&'static str>;

const ALREADY_RETRIED: Skipped = Some("ALREADY_RETRIED");
const ALREADY_DISMISSED: Skipped = Some("ALREADY_DISMISSED");
/// Is reported as `ALREADY_RETRIED` with its own message, because the job's failure is closed.
pub(crate) const CORRECTED: &str = "CORRECTED";
/// Is reported as a failed precondition, because the failure stays open until a person decides.
pub(crate) const BACKFILLED: &str = "BACKFILLED";

/// Retries a run unless it was already retried or dismissed, or other work has taken its place.
pub(crate) async fn retry(tracker: &dyn Backend, request: pb::RetryRequest) -> Result<Skipped, Status> {
    let allow_repeat = request.allow_repeat;
    let mut retry = operations::retry_command(request)?;
    let (job, run) = match retry.target {
        RetryTarget::Run(run) | RetryTarget::Unresolved(run) => (run.job, Some(run)),
        RetryTarget::LastDead(JobRef::Id(job)) => (job, None),
        RetryTarget::LastDead(JobRef::Key(..)) => unreachable!("a bulk action names jobs by their ids"),
    };
    let skip_if_replaced =
        |rows: &Rows<'_>| Ok(skip_if_corrected(rows, job, run)?.or(skip_if_backfilled(rows, job, run)?));
    // Most runs pass, which a local read shows without a round trip to the followers.
    if !allow_repeat
        && !matches!(tracker.with_state(|machine| skip_if_replaced(machine.tables())), Ok(None))
        && let Some(outcome) = check(tracker, job, &retry.request, skip_if_replaced).await?
    {
        return Ok(Some(outcome));
    }
    if let Some(run) = run {
        retry.target = RetryTarget::Unresolved(run);
    }
    let done = propose_command(tracker, Command::Retry(retry)).await?;
    Ok(match (&done.reply, operations::retry_outcome(&done)?) {
        (Reply::Rejected(Rejection::AlreadyRetried(_)), _) => ALREADY_RETRIED,
        (Reply::Rejected(Rejection::AlreadyDismissed(_)), _) => ALREADY_DISMISSED,
        (_, pb::RetryOutcome::Accepted) => None,
        (_, outcome) => Some(outcome.as_str_name().trim_start_matches("RETRY_OUTCOME_")),
    })
}

/// Deletes the job of a run if the job has ended, or if the run is the active run of a one-shot job.
pub(crate) async fn delete_job_of(
    tracker: &dyn Backend,
    run: RunId,
    mut request: pb::DeleteRequest,
) -> Result<Skipped, Status> {
    request.target = Some(pb::delete_request::Target::JobId(run.job.to_string()));
    let key = operations::delete_of(request.clone())?.request;
    if let Some(outcome) = check(tracker, run.job, &key, |rows| skip_if_job_outlives_run(rows, run)).await? {
        return Ok(Some(outcome));
    }
    Ok(match operations::delete(tracker, request).await?.outcome() {
        pb::DeleteOutcome::Deleted => None,
        outcome => Some(outcome.as_str_name().trim_start_matches("DELETE_OUTCOME_")),
    })
}

/// Skips a job that waits for an approval, because resuming or triggering it would grant the approval.
pub(crate) async fn skip_approval(tracker: &dyn Backend, id: &str) -> Result<Skipped, Status> {
    let Ok(job) = id.parse::<JobId>() else { return Ok(None) };
    // A job waits for an approval only from its creation, so a retried request that was applied passes again.
    check(tracker, job, &RequestKey::None, |rows| skip_if_awaiting_approval(rows, job)).await
}

fn skip_if_awaiting_approval(rows: &Rows<'_>, job: JobId) -> Result<Skipped, BaseError> {
    if rows.job(job)?.is_none_or(|row| row.suspended != Some(row.created)) {
        return Ok(None);
    }
    let Some(active) = rows.active_run(RunId { job, number: 0 })? else { return Ok(None) };
    let Some(link) = active.extension.child.as_deref() else { return Ok(None) };
    let Some((steps, position)) = rows.step_of_child(link)? else { return Ok(None) };
    Ok(steps.definition.steps[position].approval.then_some("AWAITING_APPROVAL"))
}

/// Checks whether a job file has replaced the one-shot job, which closes its failure. A job that a program submits with the same
/// task id may be other work, so it does not count.
fn skip_if_corrected(rows: &Rows<'_>, job: JobId, run: Option<RunId>) -> Result<Skipped, BaseError> {
    let Some(row) = rows.job(job)?.filter(|row| !row.spec.is_periodic()) else { return Ok(None) };
    let member = rows.set_member(&row.spec.node_group, &row.spec.task_id)?;
    if !member.is_some_and(|member| member.set.is_some() && member.job > job) {
        return Ok(None);
    }
    let run = if run.is_some() { run } else { rows.last_dead_run(job)? };
    let Some(run) = run else { return Ok(None) };
    let is_failure = rows.history_row(run)?.is_some_and(|row| row.has_failed() && row.resolution().is_none());
    Ok((is_failure && rows.failure_state(run)? != FailureState::Open).then_some(CORRECTED))
}

/// Checks whether a backfill may have done the run's work after the schedule has moved. It does not close the failure then.
fn skip_if_backfilled(rows: &Rows<'_>, job: JobId, run: Option<RunId>) -> Result<Skipped, BaseError> {
    let run = if run.is_some() { run } else { rows.last_dead_run(job)? };
    let Some(run) = run else { return Ok(None) };
    Ok(rows.may_be_backfilled_at_moved_time(run)?.then_some(BACKFILLED))
}

fn skip_if_job_outlives_run(rows: &Rows<'_>, run: RunId) -> Result<Skipped, BaseError> {
    let (Some(run), Some(job)) = (rows.run(run)?, rows.job_view(run.job)?) else {
        return Ok(Some("NOT_FOUND"));
    };
    let is_whole_job = matches!(run.state, RunState::Active(_)) && job.periodic.is_none();
    let has_ended = matches!(job.state, JobState::Ended(_));
    Ok((!is_whole_job && !has_ended).then_some("JOB_IS_LIVE"))
}

/// Evaluates a guard on a job. A retried request passes, so that it gets its original response. A job that is
/// unknown or outside the caller's scope also passes, because the command itself rejects it.
async fn check(
    tracker: &dyn Backend,
    job: JobId,
    request: &RequestKey,
    guard: impl FnOnce(&Rows<'_>) -> Result<Skipped, BaseError>,
) -> Result<Skipped, Status> {
    let scope = CallerContext::scope();
    let evaluate = |machine: &StateMachine| {
        let rows: &Rows<'_> = machine.tables();
        let is_visible = rows.job(job)?.is_some_and(|row| scope.has_job(&row.spec));
        if is_visible && rows.first_reply(request)?.is_none() { guard(rows) } else { Ok(None) }
    };
    Ok(read(tracker, pb::Consistency::Linearizable.into(), evaluate).await?.0)
}
