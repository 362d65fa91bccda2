//! Handlers for manual operations on jobs and runs: cancel, terminate, retry, dismiss, suspend, resume, trigger and
//! delete.

use std::sync::Arc;

use bytes::Bytes;
use raftsman_calendar::PreparedCron;
use raftsman_domain::http_request::HttpRequest;
use raftsman_domain::shell_command::RecoveredScript;
use raftsman_domain::{FieldError, JobId, RunId, RunOverrides, Schedule, Timestamp};
use raftsman_jobtracker::{CallerContext, Committed};
use raftsman_protocol::{parse_id, pb, timestamp};
use raftsman_state_machine::schema::command::{
    Cancel, Dismiss, JobOperation, JobRef, Retry, RetryFrom, RetryTarget, RunRef, Suspend, Terminate, Trigger,
};
use raftsman_state_machine::schema::reply::{CancelReply, OperationReply, Rejection};
use raftsman_state_machine::schema::row::Recurrence;
use raftsman_state_machine::schema::workflow::StepChoices;
use raftsman_state_machine::{BaseError, Command, ReadRows, Reply, Rows, RunState, RunView, StateMachine};
use tonic::Status;

use super::precondition::Precondition;
use super::service::{parse_reason, reply_error};
use super::update_mask::partial_work::{complete_payload, complete_script};
use super::{views, workflow_retry};
use crate::auth::author::author;
use crate::common::backend::{Backend, read_snapshot};
use crate::common::handler_support::{
    commit_info, invalid_argument, mismatch_status, parse_job_ref, propose_command, read_after_entry,
    rejection_status, request_key,
};
use crate::common::planning::{Planning, Repeats, plan_field};
use crate::services::{dispatch_controls, pauses};

pub(crate) async fn cancel(
    tracker: &Planning<'_>,
    mut request: pb::CancelRequest,
) -> Result<pb::CancelResponse, Status> {
    let reason = parse_reason(&request.reason)?;
    let key = request_key(request.idempotency.take(), "cancel", &request)?;
    let (id, task) = match request.target {
        Some(pb::cancel_request::Target::JobId(id)) => (Some(id), None),
        Some(pb::cancel_request::Target::Task(task)) => (None, Some(task)),
        None => (None, None),
    };
    let job = parse_job_ref(id, task)?;
    let done = propose_command(
        tracker,
        Command::Cancel(Cancel { request: key, job, reason, rejects_approval: false }),
    )
    .await?;
    let Reply::Cancelled(reply) = &done.reply else { return Err(reply_error(&done)) };
    let (outcome, job, final_state) = match reply {
        CancelReply::Cancelled(job) => (pb::CancelOutcome::Cancelled, Some(job), None),
        CancelReply::CancelRequested(job) => (pb::CancelOutcome::CancelRequested, Some(job), None),
        CancelReply::AlreadyFinished(job, final_state) => {
            (pb::CancelOutcome::AlreadyFinished, Some(job), Some(*final_state))
        }
        CancelReply::NotFound => (pb::CancelOutcome::NotFound, None, None),
    };
    Ok(pb::CancelResponse {
        plan: tracker.field(),
        outcome: outcome.into(),
        job_id: job.map(ToString::to_string).unwrap_or_default(),
        finished_as: final_state.map_or(0, |final_state| views::final_job_state(final_state).into()),
        committed: commit_info(&done),
    })
}

pub(crate) async fn terminate(
    tracker: &dyn Backend,
    mut request: pb::TerminateRequest,
) -> Result<pb::TerminateResponse, Status> {
    let run: RunId = parse_id("run_id", &request.run_id).map_err(|e| invalid_argument(vec![e]))?;
    let reason = parse_reason(&request.reason)?;
    let key = request_key(request.idempotency.take(), "terminate", &request)?;
    let command = Command::Terminate(Terminate { request: key, run, reason, cleanup: request.cleanup });
    let done = propose_command(tracker, command).await?;
    let (outcome, execution) = match &done.reply {
        Reply::Terminating(execution) => {
            // A workflow has no execution, and the reply holds the id of its steps instead.
            let has_steps = |machine: &StateMachine| {
                Ok(machine.tables().run(run)?.is_some_and(|run| run.workflow().is_some()))
            };
            let is_workflow = read_after_entry(tracker, done.index, has_steps).await?;
            (pb::TerminateOutcome::Requested, if is_workflow { 0 } else { execution.as_u64() })
        }
        Reply::Rejected(Rejection::UnknownRun(_)) => (pb::TerminateOutcome::NotFound, 0),
        Reply::Rejected(Rejection::NotExecuting(_)) => {
            let ended = read_after_entry(tracker, done.index, |machine| is_ended(machine, run)).await?;
            let finished = pb::TerminateOutcome::AlreadyFinished;
            (if ended { finished } else { pb::TerminateOutcome::NotExecuting }, 0)
        }
        _ => return Err(reply_error(&done)),
    };
    Ok(pb::TerminateResponse { outcome: outcome.into(), execution, committed: commit_info(&done) })
}

fn is_ended(machine: &StateMachine, run: RunId) -> Result<bool, BaseError> {
    Ok(matches!(machine.tables().run(run)?, Some(RunView { state: RunState::Ended(_), .. })))
}

pub(crate) async fn retry(
    tracker: &dyn Backend,
    request: pb::RetryRequest,
) -> Result<pb::RetryResponse, Status> {
    let repeats = Repeats::RefusedForRun.unless_allowed(request.allow_repeat);
    let planning = &Planning::new(tracker, request.dry_run).with_repeats(repeats);
    let steps = workflow_retry::parse_choices(&request)?;
    let names_steps = steps != StepChoices::default();
    let from_start = request.from_start();
    if from_start && names_steps {
        let problem = "repeats all steps, so it cannot be combined with steps to rerun or skip";
        return Err(invalid_argument(vec![FieldError::new("from_start", problem)]));
    }
    let precondition = Precondition::parse(request.if_safe, &request.planned_run_id)?;
    let include_failed = request.include_failed;
    let mut retry = retry_command(request)?;
    let choice;
    if include_failed
        && let RetryTarget::LastDead(job) = &retry.target
        && let Some((run, warning)) = workflow_retry::resolve_failed(tracker, job).await?
        // Steps belong to the newest run, which may have succeeded since.
        && !names_steps
    {
        (retry.target, choice) = (RetryTarget::Unresolved(run), warning);
    } else {
        (retry.target, choice) = workflow_retry::resolve_target(tracker, retry.target, names_steps).await?;
    }
    retry.from = if from_start { RetryFrom::Start } else { steps.into() };
    let command = Command::Retry(retry);
    let done = precondition.propose(planning, command).await?;
    let (outcome, committed) = (retry_outcome(&done)?.into(), commit_info(&done));
    let Reply::Retried(run) = done.reply else {
        return Ok(pb::RetryResponse {
            outcome,
            committed,
            plan: planning.field(),
            ..pb::RetryResponse::default()
        });
    };
    let live = read_after_entry(tracker, done.index, |machine| machine.tables().active_run(run)).await?;
    let state = match live {
        Some(live) if live.awaits_another_run() => pb::RunState::Waiting,
        Some(live) if live.parent_state().is_some() => pb::RunState::Executing,
        Some(live) if views::active_run_state(&live) == pb::RunState::Suspended => pb::RunState::Suspended,
        Some(_) | None => pb::RunState::Ready,
    };
    let mut plan = planning.plan_at(0).unwrap_or_default();
    plan.warnings.extend(choice.filter(|_| !done.replayed));
    let plan = plan_field(plan, planning.is_dry_run, 1);
    Ok(pb::RetryResponse { outcome, state: state.into(), committed, plan, run_id: run.to_string() })
}

pub(crate) fn retry_command(mut request: pb::RetryRequest) -> Result<Retry, Status> {
    let target = parse_retry_target(&request)?;
    let reason = parse_reason(&request.reason)?;
    let key = request_key(request.idempotency.take(), "retry", &request)?;
    Ok(Retry { request: key, target, reason, from: RetryFrom::Failure })
}

pub(crate) fn retry_outcome(done: &Committed) -> Result<pb::RetryOutcome, Status> {
    match &done.reply {
        Reply::Retried(_) => Ok(pb::RetryOutcome::Accepted),
        Reply::Rejected(Rejection::UnknownRun(_) | Rejection::UnknownJob) => Ok(pb::RetryOutcome::NotFound),
        Reply::Rejected(
            Rejection::StillActive(_)
            | Rejection::NoDeadRun(_)
            | Rejection::AlreadyRetried(_)
            | Rejection::AlreadyDismissed(_),
        ) => Ok(pb::RetryOutcome::NotDead),
        _ => Err(reply_error(done)),
    }
}

/// Parses the target of a retry: a run, or the last dead run of a job.
pub(crate) fn parse_retry_target(request: &pb::RetryRequest) -> Result<RetryTarget, Status> {
    use pb::retry_request::LastDeadOf;
    let (id, task) = match request.last_dead_of.clone() {
        Some(LastDeadOf::JobId(id)) => (Some(id), None),
        Some(LastDeadOf::Task(task)) => (None, Some(task)),
        None => (None, None),
    };
    Ok(match parse_run_ref(&request.run_id, id, task)? {
        RunRef::Id(run) => RetryTarget::Run(run),
        RunRef::LastDead(job) => RetryTarget::LastDead(job),
    })
}

fn parse_run_ref(run_id: &str, job_id: Option<String>, task: Option<pb::TaskKey>) -> Result<RunRef, Status> {
    if job_id.is_none() && task.is_none() {
        return parse_id("run_id", run_id).map(RunRef::Id).map_err(|e| invalid_argument(vec![e]));
    }
    if !run_id.is_empty() {
        let problem = "cannot be combined with a job id or task; give only one of them";
        return Err(invalid_argument(vec![FieldError::new("run_id", problem)]));
    }
    parse_job_ref(job_id, task).map(RunRef::LastDead)
}

pub(crate) async fn dismiss(
    tracker: &dyn Backend,
    mut request: pb::DismissRunRequest,
) -> Result<pb::DismissRunResponse, Status> {
    use pb::DismissOutcome as Outcome;
    use pb::dismiss_run_request::LastDeadOf;
    let (id, task) = match request.last_dead_of.clone() {
        Some(LastDeadOf::JobId(id)) => (Some(id), None),
        Some(LastDeadOf::Task(task)) => (None, Some(task)),
        None => (None, None),
    };
    let (mut run, reason) = (parse_run_ref(&request.run_id, id, task)?, parse_reason(&request.reason)?);
    let key = request_key(request.idempotency.take(), "dismiss_run", &request)?;
    if request.include_failed
        && let RunRef::LastDead(job) = &run
        && let Some((failed, _)) = workflow_retry::resolve_failed(tracker, job).await?
    {
        run = RunRef::Id(failed);
    }
    let done = propose_command(tracker, Command::Dismiss(Dismiss { request: key, run, reason })).await?;
    let (outcome, run) = match &done.reply {
        Reply::Operation(OperationReply::Dismissed(run)) => (Outcome::Dismissed, Some(run)),
        Reply::Rejected(Rejection::AlreadyDismissed(run)) => {
            let job = read_after_entry(tracker, done.index, |machine| machine.tables().job(run.job)).await?;
            if let Some(root) =
                job.and_then(|job| job.spec.extension.parent.as_ref().map(|parent| parent.root))
            {
                let problem = format!(
                    "run {run} belongs to a workflow and is not in the dead queue; dismiss run {root} instead"
                );
                return Err(rejection_status(&done, &Rejection::Workflow(problem)));
            }
            (Outcome::AlreadyDismissed, Some(run))
        }
        Reply::Rejected(Rejection::AlreadyRetried(run)) => (Outcome::AlreadyRetried, Some(run)),
        Reply::Rejected(Rejection::NotDead(_) | Rejection::NoDeadRun(_)) => (Outcome::NotDead, None),
        Reply::Rejected(Rejection::UnknownRun(_) | Rejection::UnknownJob) => (Outcome::NotFound, None),
        _ => return Err(reply_error(&done)),
    };
    Ok(pb::DismissRunResponse {
        outcome: outcome.into(),
        run_id: run.map(ToString::to_string).unwrap_or_default(),
        committed: commit_info(&done),
    })
}

/// Defines the request parser for Suspend, Resume, Trigger or Delete, which have the same fields.
macro_rules! on_job {
    ($parse:ident, $request:ident, $target:ident, $call:literal) => {
        /// Validates the request and converts it into the command's arguments.
        pub(crate) fn $parse(mut request: pb::$request) -> Result<JobOperation, Status> {
            let (id, task) = match request.target.clone() {
                Some(pb::$target::Target::JobId(id)) => (Some(id), None),
                Some(pb::$target::Target::Task(task)) => (None, Some(task)),
                None => (None, None),
            };
            let job: JobRef = parse_job_ref(id, task)?;
            let Ok(expected_revision) = u32::try_from(request.expected_revision) else {
                let problem = format!(
                    "is {}, which is out of range; give the job's current revision",
                    request.expected_revision
                );
                return Err(invalid_argument(vec![FieldError::new("expected_revision", problem)]));
            };
            let reason = parse_reason(&request.reason)?;
            let key = request_key(request.idempotency.take(), $call, &request)?;
            Ok(JobOperation { request: key, job, expected_revision, reason })
        }
    };
}

on_job!(suspend_of, SuspendRequest, suspend_request, "suspend");
on_job!(resume_of, ResumeRequest, resume_request, "resume");
on_job!(trigger_of, TriggerRequest, trigger_request, "trigger");
on_job!(delete_of, DeleteRequest, delete_request, "delete");

/// Extracts the result of a job operation from the reply, or converts any other reply into an error.
fn operation_result(done: &Committed) -> Result<&OperationReply, Status> {
    match &done.reply {
        Reply::Operation(result) => Ok(result),
        Reply::Rejected(rejection) => Err(rejection_status(done, rejection)),
        _ => Err(mismatch_status(done)),
    }
}

fn suspend_command(tracker: &dyn Backend, request: pb::SuspendRequest) -> Result<Command, Status> {
    let until = pauses::parse_end(tracker, request.end)?;
    let (by, _) = dispatch_controls::check_text_lengths(author(request.by.clone()), String::new())?;
    let operation = suspend_of(request)?;
    Ok(Command::Suspend(Suspend { operation, by, until }))
}

pub(crate) async fn suspend(
    planning: &Planning<'_>,
    request: pb::SuspendRequest,
) -> Result<pb::SuspendResponse, Status> {
    let tracker: &dyn Backend = planning;
    use pb::SuspendOutcome as Outcome;
    let done = propose_command(tracker, suspend_command(tracker, request)?).await?;
    let (outcome, job, final_state) = match operation_result(&done)? {
        OperationReply::Suspended(job) => (Outcome::Suspended, Some(job), None),
        OperationReply::AlreadySuspended(job) => (Outcome::AlreadySuspended, Some(job), None),
        OperationReply::Ended(job) => (Outcome::Ended, Some(job), None),
        OperationReply::CancelRequested(job) => (Outcome::CancelRequested, Some(job), None),
        OperationReply::AlreadyFinished(job, final_state) => {
            (Outcome::AlreadyFinished, Some(job), Some(*final_state))
        }
        OperationReply::NotFound => (Outcome::NotFound, None, None),
        _ => return Err(mismatch_status(&done)),
    };
    Ok(pb::SuspendResponse {
        plan: planning.field(),
        outcome: outcome.into(),
        job_id: job.map(ToString::to_string).unwrap_or_default(),
        committed: commit_info(&done),
        finished_as: final_state.map_or(0, |final_state| views::final_job_state(final_state).into()),
    })
}

pub(crate) async fn resume(
    tracker: &dyn Backend,
    request: pb::ResumeRequest,
) -> Result<pb::ResumeResponse, Status> {
    use pb::ResumeOutcome as Outcome;
    let done = propose_command(tracker, Command::Resume(resume_of(request)?)).await?;
    let mut next = NextDue::Unknown;
    let (outcome, job, final_state) = match operation_result(&done)? {
        OperationReply::Resumed(job) => {
            next = read_after_entry(tracker, done.index, |machine| next_due(machine, *job)).await?;
            let goes_on = if matches!(next, NextDue::Never) { Outcome::Ended } else { Outcome::Resumed };
            (goes_on, Some(job), None)
        }
        OperationReply::NotSuspended(job) => (Outcome::NotSuspended, Some(job), None),
        OperationReply::Ended(job) => (Outcome::Ended, Some(job), None),
        OperationReply::CancelRequested(job) => (Outcome::CancelRequested, Some(job), None),
        OperationReply::AlreadyFinished(job, final_state) => {
            (Outcome::AlreadyFinished, Some(job), Some(*final_state))
        }
        OperationReply::NotFound => (Outcome::NotFound, None, None),
        _ => return Err(mismatch_status(&done)),
    };
    Ok(pb::ResumeResponse {
        outcome: outcome.into(),
        job_id: job.map(ToString::to_string).unwrap_or_default(),
        committed: commit_info(&done),
        finished_as: final_state.map_or(0, |final_state| views::final_job_state(final_state).into()),
        next_time: if let NextDue::At(at) = next { Some(timestamp(at)) } else { None },
    })
}

/// When a resumed job is next due.
enum NextDue {
    At(Timestamp),
    /// The job is already due, or an earlier call has reported the time.
    Unknown,
    /// The job has no active run and its schedule has no further occurrence, so the next plan ends it.
    Never,
}

/// Computes the next due time here, because the state machine has no calendar and a cron job is planned only
/// a moment later.
fn next_due(machine: &StateMachine, id: JobId) -> Result<NextDue, BaseError> {
    let Some(view) = machine.tables().job_view(id)? else { return Ok(NextDue::Unknown) };
    if let Some(at) = views::next_time(&view) {
        return Ok(NextDue::At(at));
    }
    let unplanned = view.periodic.as_ref().filter(|row| matches!(row.recurrence, Recurrence::Planned { .. }));
    let (Some(row), Schedule::Cron(cron)) = (unplanned, &view.row.spec.schedule) else {
        return Ok(NextDue::Unknown);
    };
    let days = super::schedule_check::calendar_of(machine.tables(), &view.row.spec)?;
    let Ok(calendar) = PreparedCron::of_job(cron, &view.row.spec, days) else { return Ok(NextDue::Unknown) };
    let calendar = calendar.anchored_at(view.row.schedule_since);
    let after = row.resumed.unwrap_or(row.settled);
    Ok(match calendar.next_after(after, 1).first() {
        Some(at) => NextDue::At(*at),
        None if row.active_runs == 0 && !calendar.waits_for_working_day(after) => NextDue::Never,
        None => NextDue::Unknown,
    })
}

pub(crate) async fn trigger(
    planning: &Planning<'_>,
    request: pb::TriggerRequest,
) -> Result<pb::TriggerResponse, Status> {
    let precondition = Precondition::parse(request.if_safe, &request.planned_run_id)?;
    trigger_if(planning, request, precondition).await
}

pub(super) async fn trigger_if(
    planning: &Planning<'_>,
    request: pb::TriggerRequest,
    precondition: Precondition,
) -> Result<pb::TriggerResponse, Status> {
    use pb::TriggerOutcome as Outcome;
    let overrides = request.overrides.clone().filter(|overrides| *overrides != pb::RunOverrides::default());
    let operation = trigger_of(request)?;
    let overrides = match overrides {
        Some(overrides) if !overrides.kind.is_empty() || overrides.payload.is_some() => {
            Some(fit_to_job(planning, &operation.job, overrides).await?)
        }
        other => other,
    };
    let overrides = overrides.map(RunOverrides::try_from).transpose().map_err(invalid_argument)?;
    let command = Command::Trigger(Trigger { operation, overrides: overrides.map(Arc::new) });
    let done = precondition.propose(planning, command).await?;
    let (outcome, run) = match operation_result(&done)? {
        OperationReply::Triggered(run) => (Outcome::Triggered, Some(run)),
        OperationReply::AlreadyReady(run) => (Outcome::AlreadyReady, Some(run)),
        OperationReply::AlreadyRunning(run) => (Outcome::AlreadyRunning, Some(run)),
        OperationReply::NotFound => (Outcome::NotFound, None),
        _ => return Err(mismatch_status(&done)),
    };
    Ok(pb::TriggerResponse {
        plan: planning.field(),
        outcome: outcome.into(),
        job_id: run.map(|run| run.job.to_string()).unwrap_or_default(),
        committed: commit_info(&done),
        run_id: run.map(ToString::to_string).unwrap_or_default(),
    })
}

/// Checks the kind and the request of the overrides, and completes their command. A job that is unknown or outside the scope is left to the trigger.
async fn fit_to_job(
    tracker: &dyn Backend,
    job: &JobRef,
    mut overrides: pb::RunOverrides,
) -> Result<pb::RunOverrides, Status> {
    let read = |rows: &Rows<'_>| rows.resolve_job(job)?.map_or(Ok(None), |id| rows.job(id));
    let row = read_snapshot(tracker, read).await?.filter(|row| CallerContext::scope().has_job(&row.spec));
    let Some(spec) = row.as_ref().map(|row| &*row.spec) else { return Ok(overrides) };
    if !overrides.kind.is_empty() && spec.kind.as_str() != overrides.kind {
        let problem = format!(
            "are for the kind {:.64}, but the job has the kind {}; give a payload for that kind",
            overrides.kind, spec.kind
        );
        return Err(invalid_argument(vec![FieldError::new("overrides", problem)]));
    }
    let has_own = |name: &str, script: &RecoveredScript| match name {
        "shell" => script.shell.is_some(),
        "env" => !script.source.env.is_empty(),
        _ => script.source.dir.is_some(),
    };
    let complete = |payload: Bytes| {
        if spec.kind.is_http() {
            HttpRequest::parse(&payload).map_err(|error| error.under("payload"))?;
        }
        if overrides.kind.is_empty() {
            complete_payload(spec, &payload)
        } else {
            complete_script(spec, &payload, has_own)
        }
    };
    let completed = overrides.payload.take().map(complete).transpose();
    overrides.payload = completed.map_err(|error| invalid_argument(vec![error.under("overrides")]))?;
    Ok(overrides)
}

pub(crate) async fn delete(
    tracker: &dyn Backend,
    request: pb::DeleteRequest,
) -> Result<pb::DeleteResponse, Status> {
    use pb::DeleteOutcome as Outcome;
    let done = propose_command(tracker, Command::Delete(delete_of(request)?)).await?;
    let (outcome, job, run) = match operation_result(&done)? {
        OperationReply::Deleted(job) => (Outcome::Deleted, Some(*job), None),
        OperationReply::StillExecuting(run) => (Outcome::Executing, Some(run.job), Some(run)),
        OperationReply::NotFound => (Outcome::NotFound, None, None),
        _ => return Err(mismatch_status(&done)),
    };
    Ok(pb::DeleteResponse {
        outcome: outcome.into(),
        job_id: job.map(|job| job.to_string()).unwrap_or_default(),
        committed: commit_info(&done),
        run_id: run.map(ToString::to_string).unwrap_or_default(),
    })
}
