//! Handlers for manual operations on jobs and runs: terminate, retry, dismiss, suspend, resume, trigger and
//! delete.

use tonic::Status;

use super::edge::{
    after_entry, at_level, command, committed, job_ref, mismatch, refused, request_key, wrong,
};
use super::job_service::{failed, reason};
use super::views;
use crate::calendar::PreparedCron;
use crate::domain::{FieldError, JobId, RunId, Schedule, Timestamp};
use crate::jobtracker::{Committed, JobTracker};
use crate::machine::command::{Dismiss, JobRef, OnJob, Retry, RetryOf, RunRef, Terminate};
use crate::machine::reply::{ActAnswer, Refusal};
use crate::machine::row::Rhythm;
use crate::machine::{BaseError, Command, Machine, Reply, RunState, RunView, level};
use crate::wire::{parse_id, pb, timestamp};

pub(super) async fn terminate(
    tracker: &JobTracker,
    mut request: pb::TerminateRequest,
) -> Result<pb::TerminateResponse, Status> {
    let run: RunId = parse_id("run_id", &request.run_id).map_err(|e| wrong(vec![e]))?;
    let reason = reason(&request.reason)?;
    let key = request_key(request.idempotency.take(), "terminate", &request)?;
    let done = command(tracker, Command::Terminate(Terminate { request: key, run, reason })).await?;
    let (outcome, execution) = match &done.reply {
        Reply::Terminating(execution) => (pb::TerminateOutcome::Requested, execution.as_u64()),
        Reply::Refused(Refusal::UnknownRun(_)) => (pb::TerminateOutcome::NotFound, 0),
        Reply::Refused(Refusal::NotExecuting(_)) => {
            let ended = after_entry(tracker, done.index, |machine| is_ended(machine, run)).await?;
            let finished = pb::TerminateOutcome::AlreadyFinished;
            (if ended { finished } else { pb::TerminateOutcome::NotExecuting }, 0)
        }
        _ => return Err(failed(&done)),
    };
    Ok(pb::TerminateResponse { outcome: outcome.into(), execution, committed: committed(&done) })
}

fn is_ended(machine: &Machine, run: RunId) -> Result<bool, BaseError> {
    Ok(matches!(machine.tables().run(run)?, Some(RunView { state: RunState::Ended(_), .. })))
}

pub(super) async fn retry(
    tracker: &JobTracker,
    request: pb::RetryRequest,
) -> Result<pb::RetryResponse, Status> {
    let done = command(tracker, Command::Retry(retry_command(request)?)).await?;
    let (outcome, committed) = (retry_outcome(&done)?.into(), committed(&done));
    let Reply::Retried(run) = done.reply else {
        return Ok(pb::RetryResponse { outcome, committed, ..pb::RetryResponse::default() });
    };
    let live = after_entry(tracker, done.index, |machine| machine.tables().live_run(run)).await?;
    let is_queued = live.is_some_and(|live| live.is_queued());
    let state = if is_queued { pb::RunState::Waiting } else { pb::RunState::Ready };
    Ok(pb::RetryResponse { outcome, state: state.into(), committed, run_id: run.to_string() })
}

pub(super) fn retry_command(mut request: pb::RetryRequest) -> Result<Retry, Status> {
    let of = retry_of(&request)?;
    let reason = reason(&request.reason)?;
    let key = request_key(request.idempotency.take(), "retry", &request)?;
    Ok(Retry { request: key, of, reason })
}

pub(super) fn retry_outcome(done: &Committed) -> Result<pb::RetryOutcome, Status> {
    match &done.reply {
        Reply::Retried(_) => Ok(pb::RetryOutcome::Accepted),
        Reply::Refused(Refusal::UnknownRun(_) | Refusal::UnknownJob) => Ok(pb::RetryOutcome::NotFound),
        Reply::Refused(
            Refusal::StillLive(_)
            | Refusal::NoDeadRun(_)
            | Refusal::AlreadyRetried(_)
            | Refusal::AlreadyDismissed(_),
        ) => Ok(pb::RetryOutcome::NotDead),
        _ => Err(failed(done)),
    }
}

/// Parses the target of a retry: a run, or the last dead run of a job.
pub(super) fn retry_of(request: &pb::RetryRequest) -> Result<RetryOf, Status> {
    use pb::retry_request::LastDeadOf;
    let (id, task) = match request.last_dead_of.clone() {
        Some(LastDeadOf::JobId(id)) => (Some(id), None),
        Some(LastDeadOf::Task(task)) => (None, Some(task)),
        None => (None, None),
    };
    Ok(match run_ref(&request.run_id, id, task)? {
        RunRef::Id(run) => RetryOf::Run(run),
        RunRef::LastDead(job) => RetryOf::LastDead(job),
    })
}

fn run_ref(run_id: &str, job_id: Option<String>, task: Option<pb::TaskKey>) -> Result<RunRef, Status> {
    if job_id.is_none() && task.is_none() {
        return parse_id("run_id", run_id).map(RunRef::Id).map_err(|e| wrong(vec![e]));
    }
    if !run_id.is_empty() {
        let problem = "cannot be combined with a job id or task; give only one of them";
        return Err(wrong(vec![FieldError::new("run_id", problem)]));
    }
    job_ref(job_id, task).map(RunRef::LastDead)
}

pub(super) async fn dismiss(
    tracker: &JobTracker,
    mut request: pb::DismissRunRequest,
) -> Result<pb::DismissRunResponse, Status> {
    use pb::DismissOutcome as Outcome;
    use pb::dismiss_run_request::LastDeadOf;
    let (id, task) = match request.last_dead_of.clone() {
        Some(LastDeadOf::JobId(id)) => (Some(id), None),
        Some(LastDeadOf::Task(task)) => (None, Some(task)),
        None => (None, None),
    };
    let (run, reason) = (run_ref(&request.run_id, id, task)?, reason(&request.reason)?);
    let key = request_key(request.idempotency.take(), "dismiss_run", &request)?;
    may_dismiss(tracker)?;
    let done = command(tracker, Command::Dismiss(Dismiss { request: key, run, reason })).await?;
    let (outcome, run) = match &done.reply {
        Reply::Acted(ActAnswer::Dismissed(run)) => (Outcome::Dismissed, Some(run)),
        Reply::Refused(Refusal::AlreadyDismissed(run)) => (Outcome::AlreadyDismissed, Some(run)),
        Reply::Refused(Refusal::AlreadyRetried(run)) => (Outcome::AlreadyRetried, Some(run)),
        Reply::Refused(Refusal::NotDead(_) | Refusal::NoDeadRun(_)) => (Outcome::NotDead, None),
        Reply::Refused(Refusal::UnknownRun(_) | Refusal::UnknownJob) => (Outcome::NotFound, None),
        _ => return Err(failed(&done)),
    };
    Ok(pb::DismissRunResponse {
        outcome: outcome.into(),
        run_id: run.map(ToString::to_string).unwrap_or_default(),
        committed: committed(&done),
    })
}

/// Checks that the cluster supports dismissing runs.
///
/// # Errors
/// If the feature level is below the one that introduced dismissals.
pub(super) fn may_dismiss(tracker: &JobTracker) -> Result<(), Status> {
    at_level(tracker, level::EXTENSIONS, "dismissing a run")
}

/// Defines the request parser for Suspend, Resume, Trigger or Delete, which have the same fields.
macro_rules! on_job {
    ($parse:ident, $request:ident, $target:ident, $call:literal) => {
        /// Validates the request and converts it into the command's arguments.
        pub(super) fn $parse(mut request: pb::$request) -> Result<OnJob, Status> {
            let (id, task) = match request.target.clone() {
                Some(pb::$target::Target::JobId(id)) => (Some(id), None),
                Some(pb::$target::Target::Task(task)) => (None, Some(task)),
                None => (None, None),
            };
            let job: JobRef = job_ref(id, task)?;
            let Ok(expected_revision) = u32::try_from(request.expected_revision) else {
                let problem = format!("is {}, which is out of range; give the job's current revision", request.expected_revision);
                return Err(wrong(vec![FieldError::new("expected_revision", problem)]));
            };
            let reason = reason(&request.reason)?;
            let key = request_key(request.idempotency.take(), $call, &request)?;
            Ok(OnJob { request: key, job, expected_revision, reason })
        }
    };
}

on_job!(suspend_of, SuspendRequest, suspend_request, "suspend");
on_job!(resume_of, ResumeRequest, resume_request, "resume");
on_job!(trigger_of, TriggerRequest, trigger_request, "trigger");
on_job!(delete_of, DeleteRequest, delete_request, "delete");

/// Extracts the result of a job operation from the reply, or converts any other reply into an error.
fn answer(done: &Committed) -> Result<&ActAnswer, Status> {
    match &done.reply {
        Reply::Acted(answer) => Ok(answer),
        Reply::Refused(refusal) => Err(refused(done, refusal)),
        _ => Err(mismatch(done)),
    }
}

pub(super) async fn suspend(
    tracker: &JobTracker,
    request: pb::SuspendRequest,
) -> Result<pb::SuspendResponse, Status> {
    use pb::SuspendOutcome as Outcome;
    let done = command(tracker, Command::Suspend(suspend_of(request)?)).await?;
    let (outcome, job, fate) = match answer(&done)? {
        ActAnswer::Suspended(job) => (Outcome::Suspended, Some(job), None),
        ActAnswer::AlreadySuspended(job) => (Outcome::AlreadySuspended, Some(job), None),
        ActAnswer::Ended(job) => (Outcome::Ended, Some(job), None),
        ActAnswer::CancelRequested(job) => (Outcome::CancelRequested, Some(job), None),
        ActAnswer::AlreadyFinished(job, fate) => (Outcome::AlreadyFinished, Some(job), Some(*fate)),
        ActAnswer::NotFound => (Outcome::NotFound, None, None),
        _ => return Err(mismatch(&done)),
    };
    Ok(pb::SuspendResponse {
        outcome: outcome.into(),
        job_id: job.map(ToString::to_string).unwrap_or_default(),
        committed: committed(&done),
        finished_as: fate.map_or(0, |fate| views::fate_as_job_state(fate).into()),
    })
}

pub(super) async fn resume(
    tracker: &JobTracker,
    request: pb::ResumeRequest,
) -> Result<pb::ResumeResponse, Status> {
    use pb::ResumeOutcome as Outcome;
    let done = command(tracker, Command::Resume(resume_of(request)?)).await?;
    let mut next = Next::Unknown;
    let (outcome, job, fate) = match answer(&done)? {
        ActAnswer::Resumed(job) => {
            next = after_entry(tracker, done.index, |machine| next_of(machine, *job)).await?;
            let goes_on = if matches!(next, Next::Never) { Outcome::Ended } else { Outcome::Resumed };
            (goes_on, Some(job), None)
        }
        ActAnswer::NotSuspended(job) => (Outcome::NotSuspended, Some(job), None),
        ActAnswer::Ended(job) => (Outcome::Ended, Some(job), None),
        ActAnswer::CancelRequested(job) => (Outcome::CancelRequested, Some(job), None),
        ActAnswer::AlreadyFinished(job, fate) => (Outcome::AlreadyFinished, Some(job), Some(*fate)),
        ActAnswer::NotFound => (Outcome::NotFound, None, None),
        _ => return Err(mismatch(&done)),
    };
    Ok(pb::ResumeResponse {
        outcome: outcome.into(),
        job_id: job.map(ToString::to_string).unwrap_or_default(),
        committed: committed(&done),
        finished_as: fate.map_or(0, |fate| views::fate_as_job_state(fate).into()),
        next_time: if let Next::At(at) = next { Some(timestamp(at)) } else { None },
    })
}

/// When a resumed job is next due.
enum Next {
    At(Timestamp),
    /// The job is already due, or an earlier call has reported the time.
    Unknown,
    /// The job has no active run and its schedule has no further occurrence, so the next plan ends it.
    Never,
}

/// Computes the next due time here, because the state machine has no calendar and a cron job is planned only
/// a moment later.
fn next_of(machine: &Machine, id: JobId) -> Result<Next, BaseError> {
    let Some(view) = machine.tables().job_view(id)? else { return Ok(Next::Unknown) };
    if let Some(at) = views::next_time(&view) {
        return Ok(Next::At(at));
    }
    let unplanned = view.periodic.as_ref().filter(|row| matches!(row.rhythm, Rhythm::Planned { .. }));
    let (Some(row), Schedule::Cron(cron)) = (unplanned, &view.row.spec.schedule) else {
        return Ok(Next::Unknown);
    };
    let Ok(calendar) = PreparedCron::new(cron) else { return Ok(Next::Unknown) };
    let after = row.resumed.unwrap_or(row.settled);
    Ok(match calendar.anchored_at(view.row.updated).next_after(after, 1).first() {
        Some(at) => Next::At(*at),
        None if row.live == 0 => Next::Never,
        None => Next::Unknown,
    })
}

pub(super) async fn trigger(
    tracker: &JobTracker,
    request: pb::TriggerRequest,
) -> Result<pb::TriggerResponse, Status> {
    use pb::TriggerOutcome as Outcome;
    let done = command(tracker, Command::Trigger(trigger_of(request)?)).await?;
    let (outcome, run) = match answer(&done)? {
        ActAnswer::Triggered(run) => (Outcome::Triggered, Some(run)),
        ActAnswer::AlreadyReady(run) => (Outcome::AlreadyReady, Some(run)),
        ActAnswer::AlreadyRunning(run) => (Outcome::AlreadyRunning, Some(run)),
        ActAnswer::NotFound => (Outcome::NotFound, None),
        _ => return Err(mismatch(&done)),
    };
    Ok(pb::TriggerResponse {
        outcome: outcome.into(),
        job_id: run.map(|run| run.job.to_string()).unwrap_or_default(),
        committed: committed(&done),
        run_id: run.map(ToString::to_string).unwrap_or_default(),
    })
}

pub(super) async fn delete(
    tracker: &JobTracker,
    request: pb::DeleteRequest,
) -> Result<pb::DeleteResponse, Status> {
    use pb::DeleteOutcome as Outcome;
    let done = command(tracker, Command::Delete(delete_of(request)?)).await?;
    let (outcome, job, run) = match answer(&done)? {
        ActAnswer::Deleted(job) => (Outcome::Deleted, Some(*job), None),
        ActAnswer::StillExecuting(run) => (Outcome::Executing, Some(run.job), Some(run)),
        ActAnswer::NotFound => (Outcome::NotFound, None, None),
        _ => return Err(mismatch(&done)),
    };
    Ok(pb::DeleteResponse {
        outcome: outcome.into(),
        job_id: job.map(|job| job.to_string()).unwrap_or_default(),
        committed: committed(&done),
        run_id: run.map(ToString::to_string).unwrap_or_default(),
    })
}
