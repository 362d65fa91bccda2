//! `CalendarService`: previews the occurrences of a cron expression, using the same code as the scheduler.

use tonic::{Request, Response, Status};

use crate::api::common::handler_support::invalid_argument;
use crate::calendar::{PreparedCron, normalize_schedule};
use crate::domain::{CronSchedule, FieldError};
use crate::jobtracker::JobTracker;
use crate::protocol::pb::calendar_service_server::CalendarService;
use crate::protocol::{pb, read_timestamp, timestamp};

/// The maximum number of occurrences in one preview.
const OCCURRENCES_MAX: usize = 1000;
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
        let cron = normalize_schedule(&schedule(cron)).map_err(invalid_argument)?;
        let after = match request.after_time {
            Some(at) => read_timestamp(at)
                .map_err(|problem| invalid_argument(vec![FieldError::new("after_time", problem)]))?,
            None => self.0.clock().wall(),
        };
        let count = usize::try_from(request.count).unwrap_or(0).min(OCCURRENCES_MAX);
        let count = if count == 0 { OCCURRENCES_DEFAULT } else { count };
        let calendar = PreparedCron::new(&cron).map_err(invalid_argument)?.anchored_at(after);
        let occurrences = calendar.next_after(after, count).into_iter();
        let occurrences = occurrences
            .map(|at| pb::CronInstant { time: Some(timestamp(at)), local_time: calendar.format_local(at) });
        Ok(Response::new(pb::PreviewCronResponse {
            instants: occurrences.collect(),
            description: calendar.description_in(&request.language),
            dialect: String::new(),
        }))
    }
}

/// Applies the same defaults as for a submitted job. The calendar validates the expression and the time zone.
pub(crate) fn schedule(cron: pb::CronSchedule) -> CronSchedule {
    let dst = cron.dst().to_domain().unwrap_or_default();
    let time_zone = if cron.time_zone.is_empty() { "UTC".to_owned() } else { cron.time_zone };
    CronSchedule { expression: cron.expression, time_zone, dst }
}
