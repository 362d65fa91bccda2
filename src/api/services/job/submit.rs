//! `JobService.Submit`: validates a batch of jobs, and proposes the valid ones as one command.

use std::sync::Arc;

use raftsman_domain::workflow::is_same_payload;
use raftsman_domain::{CronSchedule, FieldError, JobId, JobSpec, OnConflict, Timestamp};
use raftsman_jobtracker::{CallerContext, Committed};
use raftsman_protocol::{Reason, RpcError, pb};
use raftsman_state_machine::planner::Plan;
use raftsman_state_machine::rules::references;
use raftsman_state_machine::schema::command::{RequestKey, Submit};
use raftsman_state_machine::schema::limits::SUBMIT_JOBS_MAX;
use raftsman_state_machine::schema::reply::SubmitReply;
use raftsman_state_machine::{Command, ReadRows, Reply};
use tonic::{Request, Status};

use super::service::{parse, reply_error, stored_cron, submit_key, submitter};
use super::{schedule_check, trace_context};
use crate::common::backend::Backend;
use crate::common::handler_support::{
    commit_info, mismatch_status, propose_command, read_after_entry, rejection_error,
};
use crate::common::planning::{Planning, plan_field};

pub(crate) async fn submit(
    planning: &Planning<'_>,
    request: Request<pb::SubmitRequest>,
) -> Result<pb::SubmitResponse, Status> {
    let tracker: &dyn Backend = planning;
    let trace = trace_context::from_metadata(request.metadata());
    let mut request = request.into_inner();
    let key = submit_key(&mut request)?;
    request.jobs.iter_mut().for_each(|job| job.trace = job.trace.take().or_else(|| trace.clone()));
    if request.jobs.len() > SUBMIT_JOBS_MAX {
        let text = format!(
            "the request has {} jobs; at most {SUBMIT_JOBS_MAX} are allowed, so split it into \
             several requests",
            request.jobs.len()
        );
        return Err(RpcError::not_applied(Reason::RequestTooLarge, text).into());
    }
    let (now, by) = (tracker.now(), submitter());
    let delayed = Vec::from_iter(request.jobs.iter().map(has_delay));
    let parsed: Vec<Result<Arc<JobSpec>, Vec<FieldError>>> =
        request.jobs.into_iter().map(|job| validate(tracker, job, now, &by).map(Arc::new)).collect();
    let jobs: Vec<Arc<JobSpec>> = parsed.iter().filter_map(|parsed| parsed.as_ref().ok().cloned()).collect();
    if jobs.is_empty() && key == RequestKey::None {
        let results = parsed.into_iter().filter_map(|parsed| parsed.err().map(rejected_job)).collect();
        return Ok(pb::SubmitResponse { results, committed: None });
    }
    // A job that is invalid now may have been accepted in the first attempt of this request. Only the
    // state machine knows.
    let rejected = (0..).zip(&parsed).filter(|(_, parsed)| parsed.is_err()).map(|(index, _)| index).collect();
    let submit = Submit { request: key, jobs, rejected, outbox: None };
    let done = propose_command(tracker, Command::Submit(submit)).await?;
    let Reply::Submitted(replies) = &done.reply else { return Err(reply_error(&done)) };
    if replies.len() != parsed.len() {
        return Err(mismatch_status(&done));
    }
    let mut results = Vec::with_capacity(replies.len());
    for (position, (reply, parsed)) in replies.iter().zip(parsed).enumerate() {
        let mut result = submitted(reply);
        match (reply, parsed) {
            (SubmitReply::Rejected, Err(violations)) => result = rejected_job(violations),
            (_, Ok(spec)) if result.refusal.is_none() => {
                if let SubmitReply::Exists(job) = reply {
                    describe_existing(tracker, (&done, *job), &spec, delayed[position], &mut result).await?;
                }
                let unplanned = || Plan { items: Vec::new(), warnings: spec.warnings(None) };
                result.plan = plan_field(
                    planning.plan_at(position).unwrap_or_else(unplanned),
                    planning.is_dry_run,
                    replies.len(),
                );
            }
            _ => {}
        }
        match reply {
            SubmitReply::Accepted(_) if planning.is_dry_run && !done.replayed => {
                (result.job_id, result.revision) = (String::new(), 0)
            }
            SubmitReply::Replaced(_, revision) => {
                result.revision = planning.stored_revision(*revision).into()
            }
            _ => {}
        }
        results.push(result);
    }
    Ok(pb::SubmitResponse { results, committed: commit_info(&done) })
}

/// Returns the specification to propose for a submitted job.
pub(crate) fn validate(
    tracker: &dyn Backend,
    job: pb::Job,
    now: Timestamp,
    submitter: &str,
) -> Result<JobSpec, Vec<FieldError>> {
    let continues_cron = continues_cron(&job);
    let mut spec = parse(existing_cron(tracker, &job).as_ref(), job, now)?;
    if continues_cron {
        spec.extension.keeps_position = true;
    }
    schedule_check::check(tracker, &spec, now)?;
    check_mistakes(tracker, &spec)?;
    Ok(with_actor(JobSpec { submitted_by: submitter.to_owned(), ..spec }))
}

/// Takes the state machine's lock only for a job with a mistake. If the disk fails, the proposal reports that.
fn check_mistakes(tracker: &dyn Backend, spec: &JobSpec) -> Result<(), Vec<FieldError>> {
    if spec.warnings(None).is_empty() {
        return Ok(());
    }
    let mistakes =
        tracker.with_state(|machine| machine.tables().mistakes_of_submit(spec)).unwrap_or_default();
    if mistakes.is_empty() { Ok(()) } else { Err(mistakes) }
}

/// Says how the job that has the task id differs from the submitted one, so that the caller does not take its result for theirs.
async fn describe_existing(
    tracker: &dyn Backend,
    (done, job): (&Committed, JobId),
    submitted: &JobSpec,
    has_delay: bool,
    result: &mut pb::SubmitResult,
) -> Result<(), Status> {
    let row = read_after_entry(tracker, done.index, |machine| machine.tables().job(job)).await?;
    if let Some(row) = row {
        result.existing_kind = row.spec.kind.to_string();
        result.has_other_payload = !is_same_payload(&row.spec.payload, &submitted.payload)
            || row.spec.extension.workflow != submitted.extension.workflow;
        result.has_other_schedule = has_other_schedule(&row.spec, submitted, has_delay, tracker.now());
    }
    Ok(())
}

pub(crate) fn has_delay(job: &pb::Job) -> bool {
    matches!(job.schedule, Some(pb::job::Schedule::TriggerDelay(_)))
}

/// A delay gives another time at each submit, so it matches any trigger time.
pub(crate) fn has_other_schedule(
    stored: &JobSpec,
    submitted: &JobSpec,
    has_delay: bool,
    now: Timestamp,
) -> bool {
    !(has_delay && stored.job_type() == submitted.job_type())
        && schedule_check::has_other_times(stored, submitted, now)
}

/// Whether checking the request may take long enough to delay heartbeats on the same thread.
pub(super) fn is_slow(request: &pb::SubmitRequest) -> bool {
    const PLAIN_JOBS_MAX: usize = 1_000;
    // Finding the first occurrence of a cron expression can take milliseconds.
    const COSTLY_JOBS_MAX: usize = 8;
    let is_costly =
        |job: &&pb::Job| matches!(job.schedule, Some(pb::job::Schedule::Cron(_))) || !job.steps.is_empty();
    request.jobs.len() > PLAIN_JOBS_MAX || request.jobs.iter().filter(is_costly).count() > COSTLY_JOBS_MAX
}

/// Takes the state machine's lock only for a cron job, because most submitted jobs have no schedule.
fn existing_cron(tracker: &dyn Backend, job: &pb::Job) -> Option<CronSchedule> {
    let Some(pb::job::Schedule::Cron(_)) = &job.schedule else { return None };
    tracker.with_state(|machine| stored_cron(machine.tables(), job))
}

/// Whether a cron job keeps the runs of the schedule that it replaces.
fn continues_cron(job: &pb::Job) -> bool {
    matches!(job.schedule, Some(pb::job::Schedule::Cron(_))) && job.on_conflict() == pb::OnConflict::Continue
}

/// Adds the caller to a job that may replace another or change a gate, for the audit log.
fn with_actor(mut spec: JobSpec) -> JobSpec {
    if spec.on_conflict == OnConflict::Replace || references::declares_gates(&spec) {
        spec.extension.actor = CallerContext::current().map(|context| Box::new(context.actor()));
    }
    spec
}

pub(crate) fn submitted(reply: &SubmitReply) -> pb::SubmitResult {
    let result = |outcome: pb::SubmitOutcome, job: &JobId, revision: u32| pb::SubmitResult {
        outcome: outcome.into(),
        job_id: job.to_string(),
        revision: revision.into(),
        ..pb::SubmitResult::default()
    };
    match reply {
        SubmitReply::Accepted(job) => result(pb::SubmitOutcome::Accepted, job, 1),
        SubmitReply::Exists(job) => result(pb::SubmitOutcome::Exists, job, 0),
        SubmitReply::Replaced(job, revision) => result(pb::SubmitOutcome::Replaced, job, *revision),
        SubmitReply::Unchanged(job, revision) => {
            pb::SubmitResult { unchanged: true, ..result(pb::SubmitOutcome::Replaced, job, *revision) }
        }
        SubmitReply::Conflict(job) => {
            let rpc_error = RpcError::not_applied(
                Reason::JobExists,
                format!(
                    "active job {job} has the same task id; cancel it, use another task id, or submit \
             with IGNORE or REPLACE"
                ),
            );
            let rejection = Some(rpc_error.into_refusal());
            pb::SubmitResult { refusal: rejection, ..result(pb::SubmitOutcome::Refused, job, 0) }
        }
        SubmitReply::Refused(rejection) => refused_job(rejection_error(rejection)),
        SubmitReply::KnownRow => {
            pb::SubmitResult { outcome: pb::SubmitOutcome::Exists.into(), ..Default::default() }
        }
        SubmitReply::Rejected => {
            let text = "the job was rejected in the first attempt of this request; submit it again in a \
             new request";
            refused_job(RpcError::not_applied(Reason::InvalidArgument, text))
        }
    }
}

fn rejected_job(violations: Vec<FieldError>) -> pb::SubmitResult {
    refused_job(RpcError::invalid_fields(violations))
}

fn refused_job(error: RpcError) -> pb::SubmitResult {
    pb::SubmitResult {
        outcome: pb::SubmitOutcome::Refused.into(),
        refusal: Some(error.into_refusal()),
        ..pb::SubmitResult::default()
    }
}
