//! `CalendarService`: previews the occurrences of a cron expression, using the same code as the scheduler, and manages
//! business calendars.

mod preview;
pub(super) mod views;

use std::sync::Arc;

use raftsman_calendar::{PreparedCron, normalize_schedule};
use raftsman_domain::work_calendar::limits::SHIFT_MAX;
use raftsman_domain::{CalendarName, CronSchedule, FieldError, JobId, WorkCalendar};
use raftsman_jobtracker::{CallerContext, JobTracker};
use raftsman_protocol::calendar::parse_calendar;
use raftsman_protocol::pb::calendar_service_server::CalendarService;
use raftsman_protocol::{Reason, RpcError, pb, read_timestamp};
use raftsman_state_machine::schema::calendar::{SetCalendar, SetCalendarExtension};
use raftsman_state_machine::{Command, ReadRows, Rows, StateMachine};
use tonic::{Request, Response, Status};

use super::dispatch_controls::propose_switch;
use super::schedule::parse_owner;
use crate::common::handler_support::{commit_info, invalid_argument, read, read_rows};
use crate::common::idempotency::IdempotencyKey;

/// The number of jobs whose runs a month shows.
const MONTH_JOBS_MAX: usize = 100;
/// The number of jobs that are read to find those within the caller's scope.
const MONTH_JOBS_READ_MAX: usize = 10_000;
/// The maximum number of occurrences in one preview.
const OCCURRENCES_MAX: usize = 1000;
const EXCLUSIONS_MAX: usize = 1000;
const OCCURRENCES_DEFAULT: usize = 10;

pub(crate) struct CalendarHandler(pub(crate) JobTracker);

impl CalendarService for CalendarHandler {
    async fn preview_cron(
        &self,
        request: Request<pb::PreviewCronRequest>,
    ) -> Result<Response<pb::PreviewCronResponse>, Status> {
        let request = request.into_inner();
        let cron = request.cron.ok_or_else(|| {
            invalid_argument(vec![FieldError::new("cron", "is missing; give a cron expression")])
        })?;
        let shift = cron.shift.unwrap_or(0);
        let working_days = named_calendar(&self.0, &cron.calendar, shift).await?;
        let cron = normalize_schedule(&schedule(cron)).map_err(invalid_argument)?;
        let time = |field: &'static str, time: Option<_>| {
            let time = time.map(read_timestamp).transpose();
            time.map_err(|problem| invalid_argument(vec![FieldError::new(field, problem)]))
        };
        let after = time("after_time", request.after_time)?.unwrap_or_else(|| self.0.clock().wall());
        let (start, end) = (time("start_time", request.start_time)?, time("end_time", request.end_time)?);
        let count = usize::try_from(request.count).unwrap_or(0).min(OCCURRENCES_MAX);
        let count = if count == 0 { OCCURRENCES_DEFAULT } else { count };
        let calendar = PreparedCron::new(&cron).map_err(invalid_argument)?.anchored_at(after);
        let mut calendar = calendar.within(start, end);
        if let Some(days) = working_days {
            calendar = calendar.with_calendar(days, shift).map_err(|error| invalid_argument(vec![error]))?;
        }
        let occurrences = calendar.next_after(after, count);
        let until = occurrences.last().copied().unwrap_or(after);
        let exclusions =
            calendar.exclusions(after, until, EXCLUSIONS_MAX).into_iter().map(|it| pb::CronExclusion {
                date: it.date.to_string(),
                reason: it.reason,
                shifted_to: it.shifted_to.map(|date| date.to_string()).unwrap_or_default(),
            });
        let occurrences = occurrences.into_iter().map(|at| views::instant(&calendar, at));
        Ok(Response::new(pb::PreviewCronResponse {
            instants: occurrences.collect(),
            description: calendar.description_in(&request.language),
            dialect: String::new(),
            exclusions: exclusions.collect(),
            warnings: calendar.warnings(after, until),
        }))
    }

    async fn list_calendars(
        &self,
        request: Request<pb::ListCalendarsRequest>,
    ) -> Result<Response<pb::ListCalendarsResponse>, Status> {
        let list = |machine: &StateMachine| {
            let calendars = machine.tables().indexes().calendars();
            let all =
                calendars.all().map(|(name, row)| (name.clone(), Arc::clone(row), calendars.job_count(name)));
            Ok(all.collect::<Vec<_>>())
        };
        let (all, read) = read(&self.0, request.get_ref().consistency, list).await?;
        let calendars = all.iter().map(|(name, row, jobs)| views::summary(name, row, *jobs)).collect();
        Ok(Response::new(pb::ListCalendarsResponse { calendars, read }))
    }

    async fn get_calendar(
        &self,
        request: Request<pb::GetCalendarRequest>,
    ) -> Result<Response<pb::GetCalendarResponse>, Status> {
        let name = parse_name("name", &request.get_ref().name)?;
        let find = |machine: &StateMachine| {
            let calendars = machine.tables().indexes().calendars();
            Ok(calendars.get(&name).map(|row| (Arc::clone(row), calendars.job_count(&name))))
        };
        let (found, read) = read(&self.0, request.get_ref().consistency, find).await?;
        let (row, jobs) = found.ok_or_else(|| not_found(&name))?;
        let calendar = Some(views::with_days(&name, &row, jobs));
        Ok(Response::new(pb::GetCalendarResponse { calendar, read }))
    }

    async fn get_calendar_month(
        &self,
        request: Request<pb::GetCalendarMonthRequest>,
    ) -> Result<Response<pb::GetCalendarMonthResponse>, Status> {
        let request = request.into_inner();
        let name = parse_name("name", &request.name)?;
        let first = views::parse_month(&request.month, self.0.now())
            .map_err(|error| invalid_argument(vec![error]))?;
        let scope = CallerContext::scope();
        let users = |machine: &StateMachine| -> Vec<JobId> {
            machine.tables().indexes().calendars().jobs(&name).take(MONTH_JOBS_READ_MAX + 1).collect()
        };
        let find = |rows: &Rows<'_>, users: Vec<JobId>| {
            let mut jobs = Vec::new();
            for id in users.iter().take(MONTH_JOBS_READ_MAX) {
                jobs.extend(rows.job(*id)?.filter(|job| scope.has_job(&job.spec)).map(|job| (*id, job)));
                if jobs.len() > MONTH_JOBS_MAX {
                    break;
                }
            }
            let truncated = jobs.len() > MONTH_JOBS_MAX || users.len() > MONTH_JOBS_READ_MAX;
            jobs.truncate(MONTH_JOBS_MAX);
            Ok((rows.calendar(&name)?, jobs, truncated))
        };
        let ((row, jobs, truncated), read) = read_rows(&self.0, request.consistency, users, find).await?;
        let row = row.ok_or_else(|| not_found(&name))?;
        let days = tokio::task::spawn_blocking(move || views::month(&row.calendar, first, &jobs)).await;
        let days = days.map_err(|error| RpcError::not_applied(Reason::Internal, error.to_string()))?;
        let month = first.strftime("%Y-%m").to_string();
        Ok(Response::new(pb::GetCalendarMonthResponse { month, days, truncated, read }))
    }

    async fn set_calendar(
        &self,
        request: Request<pb::SetCalendarRequest>,
    ) -> Result<Response<pb::SetCalendarResponse>, Status> {
        let mut request = request.into_inner();
        let retry = IdempotencyKey::of(request.idempotency.take(), "set_calendar", &request)?;
        let set = set_command(&request)?;
        if request.dry_run {
            return preview::affected_jobs(&self.0, set).await.map(Response::new);
        }
        let (done, changed) = propose_switch(&self.0, &retry, Command::SetCalendar(set)).await?;
        Ok(Response::new(pb::SetCalendarResponse {
            changed,
            committed: commit_info(&done),
            ..Default::default()
        }))
    }

    async fn delete_calendar(
        &self,
        request: Request<pb::DeleteCalendarRequest>,
    ) -> Result<Response<pb::DeleteCalendarResponse>, Status> {
        let mut request = request.into_inner();
        let retry = IdempotencyKey::of(request.idempotency.take(), "delete_calendar", &request)?;
        let delete = delete_command(&request)?;
        let (done, _) = propose_switch(&self.0, &retry, Command::SetCalendar(delete)).await?;
        Ok(Response::new(pb::DeleteCalendarResponse { committed: commit_info(&done) }))
    }
}

pub(super) fn set_command(request: &pb::SetCalendarRequest) -> Result<SetCalendar, Status> {
    let name = parse_name("name", &request.name)?;
    let calendar = Some(Arc::new(parse_calendar(request).map_err(invalid_argument)?));
    let set = parse_owner(&request.job_set)?;
    let extension = SetCalendarExtension { take_over: request.take_over && set.is_some(), set };
    Ok(SetCalendar { name, calendar, expected_revision: request.expected_revision, extension })
}

pub(super) fn delete_command(request: &pb::DeleteCalendarRequest) -> Result<SetCalendar, Status> {
    let extension = SetCalendarExtension { set: parse_owner(&request.job_set)?, take_over: false };
    Ok(SetCalendar {
        name: parse_name("name", &request.name)?,
        calendar: None,
        expected_revision: None,
        extension,
    })
}

fn parse_name(field: &'static str, name: &str) -> Result<CalendarName, Status> {
    CalendarName::new(name).map_err(|error| invalid_argument(vec![FieldError::new(field, error.problem)]))
}

fn not_found(name: &CalendarName) -> Status {
    let text = format!("calendar {name} does not exist; list the calendars with `raftsman calendar list`");
    RpcError::not_applied(Reason::CalendarNotFound, text).into()
}

/// Validates the calendar and shift of a preview, and reads the calendar if there is one.
async fn named_calendar(
    tracker: &JobTracker,
    name: &str,
    shift: i32,
) -> Result<Option<Arc<WorkCalendar>>, Status> {
    let invalid_shift = |problem: String| invalid_argument(vec![FieldError::new("cron.shift", problem)]);
    if !(-SHIFT_MAX..=SHIFT_MAX).contains(&shift) {
        return Err(invalid_shift(format!("is {shift}; must be between -{SHIFT_MAX} and {SHIFT_MAX}")));
    }
    match (name, shift) {
        ("", 0) => return Ok(None),
        ("", _) => return Err(invalid_shift("counts working days, so it needs a calendar; name one".into())),
        _ => {}
    }
    let name = parse_name("cron.calendar", name)?;
    let find = |machine: &StateMachine| Ok(machine.tables().indexes().calendars().get(&name).cloned());
    let (row, _) = read(tracker, pb::Consistency::Linearizable.into(), find).await?;
    let row = row.ok_or_else(|| not_found(&name))?;
    Ok(Some(Arc::clone(&row.calendar)))
}

/// Applies the same defaults as for a submitted job. The calendar validates the expression and the time zone.
pub(crate) fn schedule(cron: pb::CronSchedule) -> CronSchedule {
    let dst = cron.dst().to_domain().unwrap_or_default();
    let time_zone = if cron.time_zone.is_empty() { "UTC".to_owned() } else { cron.time_zone };
    CronSchedule { expression: cron.expression, time_zone, dst }
}
