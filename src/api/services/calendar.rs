//! `CalendarService`: previews the occurrences of a cron expression, using the same code as the scheduler.

use std::sync::Arc;

use tonic::{Request, Response, Status};

use crate::api::common::handler_support::{invalid_argument, read_rows, rejection_error};
use crate::calendar::{PreparedCron, normalize_schedule};
use crate::domain::work_calendar::limits::SHIFT_MAX;
use crate::domain::{CalendarName, CronSchedule, FieldError, WorkCalendar};
use crate::jobtracker::JobTracker;
use crate::protocol::pb::calendar_service_server::CalendarService;
use crate::protocol::{pb, read_timestamp, timestamp};
use crate::state_machine::Rows;
use crate::state_machine::schema::reply::Rejection;

/// The maximum number of occurrences in one preview.
const OCCURRENCES_MAX: usize = 1000;
const EXCLUSIONS_MAX: usize = 1000;
const OCCURRENCES_DEFAULT: usize = 10;

pub(crate) struct CalendarHandler(pub(crate) JobTracker);

#[tonic::async_trait]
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
        let occurrences = occurrences
            .into_iter()
            .map(|at| pb::CronInstant { time: Some(timestamp(at)), local_time: calendar.format_local(at) });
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
        _: Request<pb::ListCalendarsRequest>,
    ) -> Result<Response<pb::ListCalendarsResponse>, Status> {
        Err(Status::unimplemented("ListCalendars is not implemented yet"))
    }

    async fn get_calendar(
        &self,
        _: Request<pb::GetCalendarRequest>,
    ) -> Result<Response<pb::GetCalendarResponse>, Status> {
        Err(Status::unimplemented("GetCalendar is not implemented yet"))
    }

    async fn get_calendar_month(
        &self,
        _: Request<pb::GetCalendarMonthRequest>,
    ) -> Result<Response<pb::GetCalendarMonthResponse>, Status> {
        Err(Status::unimplemented("GetCalendarMonth is not implemented yet"))
    }

    async fn set_calendar(
        &self,
        _: Request<pb::SetCalendarRequest>,
    ) -> Result<Response<pb::SetCalendarResponse>, Status> {
        Err(Status::unimplemented("SetCalendar is not implemented yet"))
    }

    async fn delete_calendar(
        &self,
        _: Request<pb::DeleteCalendarRequest>,
    ) -> Result<Response<pb::DeleteCalendarResponse>, Status> {
        Err(Status::unimplemented("DeleteCalendar is not implemented yet"))
    }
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
    let name = CalendarName::new(name).map_err(|error| invalid_argument(vec![error.under("cron")]))?;
    let find = |rows: &Rows<'_>, ()| rows.calendar(&name);
    let (row, _) = read_rows(tracker, pb::Consistency::Linearizable.into(), |_| (), find).await?;
    let row = row.ok_or_else(|| rejection_error(&Rejection::UnknownCalendar(name.clone())))?;
    Ok(Some(Arc::clone(&row.calendar)))
}

/// Applies the same defaults as for a submitted job. The calendar validates the expression and the time zone.
pub(crate) fn schedule(cron: pb::CronSchedule) -> CronSchedule {
    let dst = cron.dst().to_domain().unwrap_or_default();
    let time_zone = if cron.time_zone.is_empty() { "UTC".to_owned() } else { cron.time_zone };
    CronSchedule { expression: cron.expression, time_zone, dst }
}
