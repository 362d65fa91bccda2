//! `WorkflowService.Backfill`: submits an ordinary workflow whose one step runs a copy of a periodic job for each of
//! its scheduled times.

use std::ops::Range;
use std::sync::Arc;

use raftsman_domain::workflow::limits::{BACKFILL_TIMES_MAX, PARALLEL_MAX};
use raftsman_domain::{
    BackfillOrigin, Children, FanOut, FieldError, JobId, JobType, Millis, RepeatSchedule, RunId, Schedule,
    Timestamp, Warning, WarningCode, WorkCalendar,
};
use raftsman_jobtracker::CallerContext;
use raftsman_protocol::{Reason, RpcError, pb, read_timestamp};
use raftsman_state_machine::planner::{BackfillPlan, BackfillSource, Plan};
use raftsman_state_machine::rules::backfills::{self, CoveredTimes, backfill_job};
use raftsman_state_machine::rules::work::counting::Counting;
use raftsman_state_machine::schema::command::Submit;
use raftsman_state_machine::schema::reply::{Rejection, SubmitReply};
use raftsman_state_machine::schema::row::{JobRow, PeriodicRow, Recurrence};
use raftsman_state_machine::views::backfills::unsettled_from;
use raftsman_state_machine::{BaseError, Command, ReadRows, Reply, Rows};
use tonic::Status;

use super::backfill_doubts::{self, Doubt};
use super::backfill_times::{Origin, scheduled_times};
use crate::common::backend::{Backend, read_snapshot};
use crate::common::handler_support::{
    commit_info, invalid_argument, mismatch_status, parse_job_ref, propose_command, rejection_error,
    rejection_status, request_key,
};
use crate::common::planning::{Repeats, plan_field, unconfirmed};
use crate::services::job::not_found;
use crate::services::job::service::{reply_error, submitter};

/// What a backfill needs to know about its periodic job.
struct Source {
    id: JobId,
    job: Arc<JobRow>,
    periodic: Option<Arc<PeriodicRow>>,
    calendar: Option<Arc<WorkCalendar>>,
    origin: Origin,
}

impl Source {
    fn read(rows: &Rows<'_>, id: JobId, job: Arc<JobRow>) -> Result<Source, BaseError> {
        let periodic = rows.periodic(id)?;
        let calendar =
            job.spec.extension.calendar.as_ref().map(|name| rows.calendar(name)).transpose()?.flatten();
        // The time of the submit determines the grid of a job that was never changed, unless its first time had passed.
        let late_start = match &job.spec.schedule {
            Schedule::Repeat(repeat @ RepeatSchedule { first: Some(first), .. })
                if *first < job.schedule_since =>
            {
                Some((repeat.advance_to(*first, job.schedule_since), repeat.count.unwrap_or(0)))
            }
            _ => None,
        };
        // Skipped occurrences can move the end of a job that counts its runs.
        let has_open_count = rows.counting(&job.spec) == Counting::Runs
            && matches!(&job.spec.schedule, Schedule::Repeat(repeat) if repeat.count.is_some());
        let has_position = periodic.as_ref().is_some_and(|row| row.extension.position.is_some());
        let position = match periodic.as_ref().map(|row| &row.recurrence) {
            _ if job.spec.job_type() != JobType::Repeat => None,
            // A job that continues an earlier one did not start its grid when it was created.
            Some(Recurrence::Grid { next, remaining, .. }) if has_position => {
                Some((*next, remaining.unwrap_or(0)))
            }
            _ if job.revision == 1 && late_start.is_none() && !has_open_count => None,
            Some(Recurrence::Grid { next, remaining, .. }) => Some((*next, remaining.unwrap_or(0))),
            Some(_) | None => rows.last_scheduled_time(id)?.map(|last| (last, 1)).or(late_start),
        };
        let origin = Origin { created: job.created, since: job.schedule_since, position };
        Ok(Source { id, job, periodic, calendar: calendar.map(|row| Arc::clone(&row.calendar)), origin })
    }
}

pub(crate) async fn backfill(
    tracker: &dyn Backend,
    mut request: pb::BackfillRequest,
) -> Result<pb::BackfillResponse, Status> {
    let key = request_key(request.idempotency.take(), "backfill", &request)?;
    let target = match request.target.take() {
        Some(pb::backfill_request::Target::JobId(id)) => parse_job_ref(Some(id), None),
        Some(pb::backfill_request::Target::Task(task)) => parse_job_ref(None, Some(task)),
        None => parse_job_ref(None, None),
    }?;
    let (range, parallel) = parse(&request).map_err(invalid_argument)?;
    let (scope, missing) = (CallerContext::scope(), request.missing || !request.allow_repeat);
    let read = |rows: &Rows<'_>| {
        let Some(id) = rows.resolve_job(&target)? else { return Ok(None) };
        let Some(job) = rows.job(id)?.filter(|job| scope.has_job(&job.spec)) else { return Ok(None) };
        let covered = match rows.covered_times((id, &*job.spec), &range)? {
            None if !missing => {
                Some(CoveredTimes { record: rows.successful_times(id)?, ..CoveredTimes::default() })
            }
            covered => covered,
        };
        let task_id = rows.backfill_task_id((id, &*job.spec), &range)?;
        let active = rows.find_job(&job.spec.node_group, &task_id)?;
        Ok(Some((
            Source::read(rows, id, job)?,
            covered,
            (task_id, active),
            rows.first_reply(&key)?.is_some(),
        )))
    };
    let found = read_snapshot(tracker, read).await?;
    let (Source { id, job, periodic, calendar, origin }, covered, (task_id, active), is_retry) =
        found.ok_or_else(|| not_found::job(tracker, &target))?;
    let covered = covered.ok_or_else(|| {
        let problem =
            "is followed by too many runs or backfills to tell which times are missing; start later, or run all times \
             with --allow-repeat (`allow_repeat`)";
        invalid_argument(vec![FieldError::new("from_time", problem)])
    })?;
    // The calendar of a job that has ended can be deleted.
    if let (Some(name), None) = (&job.spec.extension.calendar, &calendar) {
        return Err(rejection_error(&Rejection::UnknownCalendar(name.clone())).into());
    }
    // A time that the job's spread is still delaying will get a run of its own.
    let delay =
        periodic.as_ref().filter(|row| !row.suspended).map(|row| row.extension.delay).unwrap_or_default();
    let past = range.start..range.end.min(tracker.now() - delay + Millis::new(1));
    let schedule = past_times(Arc::clone(&job), calendar, origin, past.clone()).await?;
    let unsettled = periodic.and_then(|row| unsettled_from(&row, tracker.now()));
    let source = BackfillSource { job: &job, covered: &covered, unsettled };
    let mut planned = source.plan(&schedule, missing);
    let zone = backfill_doubts::zone_of(&job.spec);
    let moved = |&time: &Timestamp| {
        let window = backfill_doubts::window(time, (&schedule, &past), &zone);
        Some(Doubt { time, success: covered.moved_success(&job, time, window)? })
    };
    let doubtful = if missing { Vec::from_iter(planned.times.iter().filter_map(moved)) } else { Vec::new() };
    let doubtful_times = Vec::from_iter(doubtful.iter().map(|doubt| doubt.time));
    if !doubtful.is_empty() {
        let description = backfill_doubts::describe(id, &doubtful, &schedule);
        // A backfill that leaves out every missing time must not look like a success.
        if doubtful.len() == planned.times.len() && !is_retry && active.is_none() {
            let problem = format!("finds no time that is certainly missing, because {description}");
            return Err(invalid_argument(vec![FieldError::new("missing", problem)]));
        }
        let certain = schedule.iter().copied().filter(|time| doubtful_times.binary_search(time).is_err());
        planned = source.plan(&Vec::from_iter(certain), missing);
        let message = format!("some scheduled times are left out, because {description}");
        let warning = Warning::new(WarningCode::HistoryIncomplete, message);
        planned.plan.warnings.push(Warning { needs_confirmation: false, ..warning });
    }
    let BackfillPlan { times, already_succeeded, in_progress, mut plan } = planned;
    if let Some(job) = active {
        // A backfill of the same range is active, so nothing is submitted.
        plan = Plan::keeping(RunId { job, number: 0 });
    }
    Repeats::Refused.unless_allowed(request.allow_repeat).confirm(&mut plan);
    if !request.dry_run
        && !is_retry
        && let Some(error) = unconfirmed(&plan)
    {
        return Err(error.into());
    }
    let mut response = pb::BackfillResponse {
        task_id: task_id.to_string(),
        planned_times: Some(pb::PlannedTimes::from(times.as_slice())),
        doubtful_times: (!doubtful_times.is_empty())
            .then(|| pb::PlannedTimes::from(doubtful_times.as_slice())),
        already_succeeded,
        in_progress,
        plan: plan_field(plan, request.dry_run, 1).filter(|_| !is_retry),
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
        spec.submitted_by = submitter();
        let origin = BackfillOrigin { job: id, missing_only: missing };
        spec.extension.description = backfills::description(origin, &range);
        spec.extension.backfill = Some(origin);
        spec.check().map_err(invalid_argument)?;
        jobs.push(Arc::new(spec));
    }
    let done = propose_command(tracker, Command::Submit(Submit::new(key, jobs))).await?;
    let Reply::Submitted(replies) = &done.reply else { return Err(reply_error(&done)) };
    let (job, exists) = match replies.as_slice() {
        [SubmitReply::Accepted(job)] => (job, false),
        [SubmitReply::Exists(job)] => (job, true),
        [SubmitReply::Refused(rejection)] => return Err(rejection_status(&done, rejection)),
        _ => return Err(mismatch_status(&done)),
    };
    response.plan.take_if(|_| exists);
    // The original job may have ended since, in which case the next task id was computed above.
    if is_retry && let Ok(Some(original)) = tracker.with_state(|machine| machine.tables().job(*job)) {
        response.task_id = original.spec.task_id.to_string();
    }
    Ok(pb::BackfillResponse { job_id: job.to_string(), exists, committed: commit_info(&done), ..response })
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
    origin: Origin,
    range: Range<Timestamp>,
) -> Result<Vec<Timestamp>, Status> {
    let compute = move || scheduled_times((&job.spec, calendar), origin, &range, BACKFILL_TIMES_MAX + 1);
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
