//! `WorkflowService.Backfill`: submits an ordinary workflow whose one step runs a copy of a periodic job for each of
//! its scheduled times.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use raftsman_domain::workflow::limits::{BACKFILL_TIMES_MAX, PARALLEL_MAX};
use raftsman_domain::{
    Children, FanOut, FieldError, JobGate, JobId, JobSpec, Millis, OnFailure, Step, StepName, TaskId,
    Timestamp, WorkCalendar, Workflow,
};
use raftsman_jobtracker::{CallerContext, JobTracker};
use raftsman_protocol::{Reason, RpcError, pb, read_timestamp};
use raftsman_state_machine::query::backfills;
use raftsman_state_machine::schema::command::Submit;
use raftsman_state_machine::schema::level;
use raftsman_state_machine::schema::reply::{Rejection, SubmitReply};
use raftsman_state_machine::schema::row::JobRow;
use raftsman_state_machine::{BaseError, Command, Reply, Rows};
use tonic::Status;

use super::backfill_times::scheduled_times;
use crate::common::handler_support::{
    commit_info, invalid_argument, mismatch_status, parse_job_ref, propose_command, read_rows,
    rejection_error, rejection_status, request_key, require_level,
};
use crate::services::job::not_found;
use crate::services::job::service::{reply_error, resolve, submitter};

const STEP: &str = "backfill";
/// Added to the job's priority, so that its scheduled runs go first.
const PRIORITY_OFFSET: i32 = 100;

pub(super) async fn backfill(
    tracker: &JobTracker,
    mut request: pb::BackfillRequest,
) -> Result<pb::BackfillResponse, Status> {
    let key = request_key(request.idempotency.take(), "backfill", &request)?;
    let target = match request.target.take() {
        Some(pb::backfill_request::Target::JobId(id)) => parse_job_ref(Some(id), None),
        Some(pb::backfill_request::Target::Task(task)) => parse_job_ref(None, Some(task)),
        None => parse_job_ref(None, None),
    }?;
    let (range, parallel) = parse(&request).map_err(invalid_argument)?;
    require_level(tracker, level::WORKFLOWS, "a backfill")?;
    let (scope, missing) = (CallerContext::scope(), request.missing);
    let read = |rows: &Rows<'_>, ()| {
        let Some(id) = resolve(rows, &target)? else { return Ok(None) };
        let Some(job) = rows.job_row(id)?.filter(|job| scope.has_job(&job.spec)) else { return Ok(None) };
        let succeeded =
            if missing { completed_times(rows, (id, &*job.spec), &range)? } else { Some(BTreeSet::new()) };
        let task_id = rows.backfill_task_id((id, &*job.spec), &range)?;
        let calendar =
            job.spec.extension.calendar.as_ref().map(|name| rows.calendar(name)).transpose()?.flatten();
        // A time that the job's spread is still delaying will get a run of its own.
        let delay = rows.periodic_row(id)?.filter(|row| !row.suspended).map(|row| row.extension.delay);
        Ok(Some((
            id,
            (job, calendar, delay.unwrap_or_default()),
            succeeded,
            task_id,
            rows.first_reply(&key)?.is_some(),
        )))
    };
    let (found, _) = read_rows(tracker, pb::Consistency::Linearizable.into(), |_| (), read).await?;
    let (id, (job, calendar, delay), succeeded, task_id, is_retry) =
        found.ok_or_else(|| not_found::job(tracker, &target))?;
    let succeeded = succeeded.ok_or_else(|| {
        let problem =
            "cannot be used, because the job has too many runs since from_time or too many backfills; \
             omit it, or start later";
        invalid_argument(vec![FieldError::new("missing", problem)])
    })?;
    // The calendar of a job that has ended can be deleted.
    if let (Some(name), None) = (&job.spec.extension.calendar, &calendar) {
        return Err(rejection_error(&Rejection::UnknownCalendar(name.clone())).into());
    }
    let calendar = calendar.map(|row| Arc::clone(&row.calendar));
    let past = range.start..range.end.min(tracker.now() - delay + Millis::new(1));
    let mut times = past_times(Arc::clone(&job), calendar, past).await?;
    let all = times.len();
    times.retain(|time| !succeeded.contains(time));
    let mut response = pb::BackfillResponse {
        task_id: task_id.to_string(),
        planned_times: Some(pb::PlannedTimes::from(times.as_slice())),
        already_succeeded: u32::try_from(all - times.len()).unwrap_or(u32::MAX),
        ..pb::BackfillResponse::default()
    };
    if request.dry_run || times.is_empty() && !is_retry {
        return Ok(response);
    }
    // Without a job, the command only returns the stored reply.
    let mut jobs = Vec::new();
    if !is_retry {
        let fan_out = FanOut { children: Children::PlannedTimes(Arc::new(times)), parallel, tolerate: 0 };
        let mut spec = backfill_job(&job.spec, task_id, fan_out);
        spec.priority = request.priority.unwrap_or(spec.priority);
        spec.submitted_by = submitter(tracker);
        spec.extension.description = backfills::description(id, &range);
        spec.check().map_err(invalid_argument)?;
        jobs.push(Arc::new(spec));
    }
    let done = propose_command(tracker, Command::Submit(Submit { request: key, jobs, rejected: Vec::new() }))
        .await?;
    let Reply::Submitted(replies) = &done.reply else { return Err(reply_error(&done)) };
    let (job, exists) = match replies.as_slice() {
        [SubmitReply::Accepted(job)] => (job, false),
        [SubmitReply::Exists(job)] => (job, true),
        [SubmitReply::Refused(rejection)] => return Err(rejection_status(&done, rejection)),
        _ => return Err(mismatch_status(&done)),
    };
    // The original job may have ended since, in which case the next task id was computed above.
    if is_retry && let Ok(Some(original)) = tracker.with_state(|machine| machine.tables().job_row(*job)) {
        response.task_id = original.spec.task_id.to_string();
    }
    Ok(pb::BackfillResponse { job_id: job.to_string(), exists, committed: commit_info(&done), ..response })
}

/// Returns the times in `range` that succeeded in a retained run or backfill, or `None` if there is too much to search.
fn completed_times(
    rows: &Rows<'_>,
    job: (JobId, &JobSpec),
    range: &Range<Timestamp>,
) -> Result<Option<BTreeSet<Timestamp>>, BaseError> {
    let Some(mut times) = rows.succeeded_times(job.0, range)? else { return Ok(None) };
    let Some(mut backfilled) = rows.backfilled_times(job, range)? else { return Ok(None) };
    times.append(&mut backfilled);
    Ok(Some(times))
}

/// Returns the range and the parallelism. All violations are reported together.
fn parse(request: &pb::BackfillRequest) -> Result<(Range<Timestamp>, u32), Vec<FieldError>> {
    let [from, to] = [("from_time", request.from_time), ("to_time", request.to_time)].map(|(field, time)| {
        let time = time.ok_or_else(|| FieldError::new(field, "is missing; give both ends of the range"))?;
        read_timestamp(time).map_err(|problem| FieldError::new(field, problem))
    });
    let given = request.parallel.unwrap_or(1);
    let parallel = u32::try_from(given).ok().filter(|parallel| (1..=PARALLEL_MAX).contains(parallel));
    let parallel = parallel.ok_or_else(|| {
        FieldError::new("parallel", format!("is {given}; must be between 1 and {PARALLEL_MAX}"))
    });
    match (from, to, parallel) {
        (Ok(from), Ok(to), Ok(parallel)) if from < to => Ok((from..to, parallel)),
        (Ok(from), Ok(to), parallel) if from >= to => {
            let order =
                FieldError::new("to_time", format!("is {to}; must be after from_time, which is {from}"));
            Err(std::iter::once(order).chain(parallel.err()).collect())
        }
        (from, to, parallel) => Err([from.err(), to.err(), parallel.err()].into_iter().flatten().collect()),
    }
}

/// Evaluates the schedule on a blocking thread, because a long range takes a while.
async fn past_times(
    job: Arc<JobRow>,
    calendar: Option<Arc<WorkCalendar>>,
    range: Range<Timestamp>,
) -> Result<Vec<Timestamp>, Status> {
    let compute =
        move || scheduled_times((&job.spec, calendar), job.schedule_since, &range, BACKFILL_TIMES_MAX + 1);
    let computed = tokio::task::spawn_blocking(compute).await;
    let computed =
        computed.map_err(|error| Status::from(RpcError::not_applied(Reason::Internal, error.to_string())))?;
    let times = computed.map_err(invalid_argument)?;
    if let Some(excess) = times.get(BACKFILL_TIMES_MAX) {
        let problem = format!(
            "makes the range hold more than {BACKFILL_TIMES_MAX} scheduled times; end it at {excess}, and backfill \
             the rest separately"
        );
        return Err(invalid_argument(vec![FieldError::new("to_time", problem)]));
    }
    Ok(times)
}

/// Returns the workflow whose children are copies of `job`. They inherit everything that the step does not set.
pub(super) fn backfill_job(job: &JobSpec, task_id: TaskId, fan_out: FanOut) -> JobSpec {
    let mut step = Step {
        fan_out,
        sticky: job.extension.route.as_ref().is_some_and(|route| route.sticky_key.is_some()),
        // The children queue beside the job's own runs. A backfill must not declare old limits again.
        gate: job.extension.gate.as_deref().map(|gate| Box::new(JobGate { limits: None, ..gate.clone() })),
        ..Step::new(StepName::new(STEP).expect("the constant is a valid name"))
    };
    match job.definition() {
        Some(nested) => (step.workflow, step.run_timeout) = (Some(nested), job.workflow_timeout()),
        None => {
            (step.kind, step.retry, step.run_timeout) = (Some(job.kind.clone()), job.retry, job.run_timeout)
        }
    }
    // With the job's own kind, the backfill is within the scope of every token that can reach the job.
    let mut spec = JobSpec {
        content_type: job.content_type.clone(),
        payload: job.payload.clone(),
        params: job.params.clone(),
        secret_params: job.secret_params.clone(),
        priority: job.priority.saturating_add(PRIORITY_OFFSET),
        // Nested steps can produce feedback.
        submit_node_group: job.submit_node_group.clone().filter(|_| job.is_workflow()),
        extension: job.extension.inherited_by_backfill().into(),
        ..JobSpec::new(job.node_group.clone(), task_id, job.kind.clone())
    };
    spec.extension.workflow = Some(Arc::new(Workflow { steps: vec![step], on_failure: OnFailure::Continue }));
    spec
}
