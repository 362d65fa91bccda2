//! Evaluates and validates the whole schedule of a job: its expression, calendar, shift, start, end and spread.

use std::sync::Arc;

use raftsman_domain::{CronSchedule, FieldError, JobSpec, Millis, Schedule, Timestamp, WorkCalendar};

use super::PreparedCron;

/// The most occurrences that a spread may span. All of them can be delayed at once, so a plan must hold them.
pub const SPREAD_OCCURRENCES_MAX: usize = 60;
/// How many upcoming occurrences are examined to find the densest stretch of a cron expression.
const OCCURRENCES_EXAMINED: usize = 1000;

impl PreparedCron {
    /// Prepares `cron` with the shift, start and end of `spec`. `calendar` is the one that the job names.
    ///
    /// # Errors
    /// Fails if the expression or time zone is invalid, or if the expression cannot follow a calendar.
    pub fn of_job(
        cron: &CronSchedule,
        spec: &JobSpec,
        calendar: Option<Arc<WorkCalendar>>,
    ) -> Result<PreparedCron, Vec<FieldError>> {
        let prepared = PreparedCron::new(cron)?.within(spec.extension.start, spec.extension.end);
        let Some(calendar) = calendar else { return Ok(prepared) };
        prepared.with_calendar(calendar, spec.extension.shift).map_err(|error| vec![error])
    }
}

/// Checks the calendar, start, end and spread of a job against its schedule. A job without them always passes.
///
/// # Errors
/// Fails if no occurrence after `now` lies between the start and the end, or if the spread spans too many occurrences. A
/// calendar without working days is no error, because the job waits for it to change.
pub fn check_schedule(
    spec: &JobSpec,
    calendar: Option<&WorkCalendar>,
    now: Timestamp,
) -> Result<(), FieldError> {
    let fields = &spec.extension;
    if calendar.is_none() && fields.start.is_none() && fields.end.is_none() && fields.spread.is_none() {
        return Ok(());
    }
    let (has_occurrence, spread_max) = match &spec.schedule {
        Schedule::Cron(cron) => {
            let prepared = match PreparedCron::of_job(cron, spec, calendar.cloned().map(Arc::new)) {
                Ok(prepared) => prepared.anchored_at(now),
                Err(errors) => return errors.into_iter().next().map_or(Ok(()), Err),
            };
            // The calendar is left out, because a change to it may make the occurrences denser.
            let examined = if fields.spread.is_some() { OCCURRENCES_EXAMINED } else { 0 };
            let times = prepared.without_calendar().next_after(now, examined);
            let spans = times.iter().zip(times.iter().skip(SPREAD_OCCURRENCES_MAX));
            // A period without a working day is a mistake, unless the calendar has none at all.
            let is_closed = || prepared.clone().within(fields.start, None).waits_for_working_day(now);
            let fires = prepared.occurrences(now).next().is_some()
                || prepared.waits_for_working_day(now) && is_closed();
            (fires, spans.map(|(first, last)| last.since(*first)).min())
        }
        Schedule::Repeat(repeat) => {
            let interval = repeat.interval.get().max(1);
            let first = repeat.first_time(fields.start, now);
            let spread_max = Millis::new(interval.saturating_mul(SPREAD_OCCURRENCES_MAX as u64));
            (fields.end.is_none_or(|end| first < end), Some(spread_max))
        }
        Schedule::RealTime | Schedule::TriggerTime(_) => return Ok(()),
    };
    if let Some((spread, max)) = fields.spread.zip(spread_max).filter(|(spread, max)| spread > max) {
        let problem = format!(
            "is {spread}, which spans more than {SPREAD_OCCURRENCES_MAX} occurrences; give at most {max}"
        );
        return Err(FieldError::new("spread", problem));
    }
    match (fields.start, fields.end) {
        (_, Some(end)) if !has_occurrence => Err(FieldError::new(
            "end_time",
            format!("is {end}, which {}; give a later time", FieldError::LEAVES_NO_OCCURRENCE),
        )),
        (Some(start), None) if !has_occurrence => {
            let problem =
                format!("is {start}, which {}; give an earlier time", FieldError::LEAVES_NO_OCCURRENCE);
            Err(FieldError::new("start_time", problem))
        }
        _ => Ok(()),
    }
}
