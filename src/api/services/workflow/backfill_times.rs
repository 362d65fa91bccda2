//! Computes the scheduled times of a periodic job in a range of the past.

use std::ops::Range;
use std::sync::Arc;

use raftsman_calendar::PreparedCron;
use raftsman_domain::{FieldError, JobSpec, Millis, RepeatSchedule, Schedule, Timestamp, WorkCalendar};

/// The facts besides its specification that decide where a job's intervals fall.
#[derive(Clone, Copy, Debug)]
pub(super) struct Origin {
    pub(super) created: Timestamp,
    /// When the job got this schedule.
    pub(super) since: Timestamp,
    /// For a repeat job that was changed: one of its scheduled times and, if it has a count, how many remain including that
    /// one. An update continues from the last occurrence, so `since` is not on the grid.
    pub(super) position: Option<(Timestamp, u64)>,
}

/// Returns the first `limit` scheduled times in `range`. An interval continues backwards, as a cron expression does. The
/// job's current calendar, shift, start and end apply.
pub(super) fn scheduled_times(
    (spec, working_days): (&JobSpec, Option<Arc<WorkCalendar>>),
    origin: Origin,
    range: &Range<Timestamp>,
    limit: usize,
) -> Result<Vec<Timestamp>, Vec<FieldError>> {
    let (start_time, end_time) = (spec.extension.start, spec.extension.end);
    let range = &(start_time.map_or(range.start, |start| start.max(range.start))
        ..end_time.map_or(range.end, |end| end.min(range.end)));
    let since = origin.since;
    match &spec.schedule {
        _ if spec.is_on_demand() => Err(vec![FieldError::new(
            "target",
            "is an on-demand job, which has no scheduled times; trigger it instead",
        )]),
        _ if spec.extension.fixed_delay => Err(vec![FieldError::new(
            "target",
            "has a fixed delay, so it has no scheduled times to fill; trigger it instead",
        )]),
        Schedule::Cron(cron) => {
            if cron.expression.trim_start().to_ascii_lowercase().starts_with("@every") {
                let next = PreparedCron::new(cron)?.anchored_at(since).occurrences(since).next();
                return Ok(next.map(|next| grid(since, next.since(since), range, limit)).unwrap_or_default());
            }
            let calendar = PreparedCron::of_job(cron, spec, working_days)?;
            let after = Timestamp::from_millis(range.start.as_millis().saturating_sub(1));
            Ok(calendar.occurrences(after).take_while(|time| *time < range.end).take(limit).collect())
        }
        Schedule::Repeat(repeat) => {
            let (anchor, bounds) = repeat_bounds(repeat, start_time, origin);
            Ok(grid(
                anchor,
                repeat.interval,
                &(range.start.max(bounds.start)..range.end.min(bounds.end)),
                limit,
            ))
        }
        Schedule::RealTime | Schedule::TriggerTime(_) => Err(vec![FieldError::new(
            "target",
            "is a one-shot job, which has no scheduled times; name a cron or repeat job",
        )]),
    }
}

/// Returns one scheduled time of a repeat job, and the range to which its first time and its count limit the others.
fn repeat_bounds(
    repeat: &RepeatSchedule,
    start: Option<Timestamp>,
    origin: Origin,
) -> (Timestamp, Range<Timestamp>) {
    let (first, earliest) = (repeat.first_time(start, origin.since), repeat.first.unwrap_or(Timestamp::ZERO));
    let (anchor, remaining) = origin.position.unwrap_or((first, repeat.count.unwrap_or(0)));
    let Some(count) = repeat.count else { return (anchor, earliest..Timestamp::MAX) };
    let after = |time: Timestamp, count: u64| time + Millis::new(count.saturating_mul(repeat.interval.get()));
    let end = after(anchor, remaining);
    // A job with a count has no times before its first one, which precedes the update that set the count.
    let has_counted_from_first = end == after(first, count);
    // An occurrence just before the job's creation has run if the first time had only just passed.
    let created = if repeat.first.is_some() {
        origin.created.min(end - Millis::new(count.saturating_mul(repeat.interval.get())))
    } else {
        origin.created
    };
    (anchor, if has_counted_from_first { first } else { earliest.max(created) }..end)
}

/// Returns the times in `range` that are a whole number of intervals before or after `anchor`.
fn grid(anchor: Timestamp, interval: Millis, range: &Range<Timestamp>, limit: usize) -> Vec<Timestamp> {
    let (interval, start) = (interval.get().max(1), range.start.as_millis());
    let first = start + (anchor.as_millis() % interval + interval - start % interval) % interval;
    let times = std::iter::successors(Some(first), |time| time.checked_add(interval));
    times.take_while(|time| *time < range.end.as_millis()).take(limit).map(Timestamp::from_millis).collect()
}

#[cfg(test)]
mod tests {
    use raftsman_domain::{CronSchedule, DstRule, Kind, NodeGroup, TaskId};

    use super::*;

    fn at(secs: u64) -> Timestamp {
        Timestamp::from_millis(secs * 1000)
    }

    fn submitted(at: Timestamp) -> Origin {
        Origin { created: at, since: at, position: None }
    }

    /// The times, in seconds, of a job that got its schedule at second 250.
    fn seconds(schedule: &Schedule, range: Range<u64>) -> Vec<u64> {
        let times =
            scheduled_times((&job(schedule), None), submitted(at(250)), &(at(range.start)..at(range.end)), 5)
                .unwrap();
        times.iter().map(|time| time.as_millis() / 1000).collect()
    }

    fn job(schedule: &Schedule) -> JobSpec {
        let spec =
            JobSpec::new(NodeGroup::new("a").unwrap(), TaskId::new("a").unwrap(), Kind::new("a").unwrap());
        JobSpec { schedule: schedule.clone(), ..spec }
    }

    fn cron(expression: &str) -> Schedule {
        Schedule::Cron(CronSchedule {
            expression: expression.into(),
            time_zone: "UTC".into(),
            dst: DstRule::default(),
        })
    }

    fn repeat(count: Option<u64>, first: Option<u64>) -> Schedule {
        Schedule::Repeat(RepeatSchedule { interval: Millis::from_secs(100), count, first: first.map(at) })
    }

    #[test]
    fn range_includes_its_start_and_excludes_its_end() {
        assert_eq!(seconds(&cron("* * * * *"), 60..240), [60, 120, 180]);
        assert_eq!(seconds(&repeat(None, None), 150..350), [150, 250]);
        assert_eq!(seconds(&cron("* * * * *"), 60..9000).len(), 5);
    }

    #[test]
    fn intervals_continue_backwards_unless_the_job_has_a_first_time_or_a_count() {
        assert_eq!(seconds(&cron("@every 100s"), 0..400), [50, 150, 250, 350]);
        assert_eq!(seconds(&repeat(None, None), 0..400), [50, 150, 250, 350]);
        assert_eq!(seconds(&repeat(None, Some(310)), 0..500), [310, 410]);
        assert_eq!(seconds(&repeat(Some(2), None), 0..900), [250, 350]);
    }

    #[test]
    fn updated_job_keeps_its_real_grid_and_count() {
        let origin = Origin { created: at(110), since: at(250), position: Some((at(310), 2)) };
        let times = |count| {
            scheduled_times((&job(&repeat(count, None)), None), origin, &(at(0)..at(600)), 9).unwrap()
        };
        assert_eq!(times(None), [10, 110, 210, 310, 410, 510].map(at));
        assert_eq!(times(Some(4)), [110, 210, 310, 410].map(at));
    }

    #[test]
    fn calendar_shift_start_and_end_apply() {
        // Day 0 is a Thursday.
        let day = |day: u64| at(day * 86_400);
        let days = |spec: &JobSpec, calendar: Option<WorkCalendar>| -> Vec<u64> {
            let times =
                scheduled_times((spec, calendar.map(Arc::new)), submitted(day(20)), &(day(0)..day(20)), 99)
                    .unwrap();
            times.iter().map(|time| time.as_millis() / 86_400_000).collect()
        };
        let mut daily = job(&cron("0 0 * * *"));
        (daily.extension.start, daily.extension.end) = (Some(day(1)), Some(day(6)));
        assert_eq!(days(&daily, Some(WorkCalendar::default())), [1, 4, 5]);
        let mut saturdays = job(&cron("0 0 * * SAT"));
        saturdays.extension.shift = 1;
        assert_eq!(days(&saturdays, Some(WorkCalendar::default())), [4, 11, 18]);
        daily.schedule =
            Schedule::Repeat(RepeatSchedule { interval: day(2).since(day(0)), count: None, first: None });
        assert_eq!(days(&daily, None), [1, 3, 5]);
    }

    #[test]
    fn job_with_a_fixed_delay_is_rejected() {
        let mut spec = job(&repeat(None, None));
        spec.extension.fixed_delay = true;
        assert!(scheduled_times((&spec, None), submitted(at(0)), &(at(0)..at(9)), 5).is_err());
    }

    #[test]
    fn one_shot_job_is_rejected() {
        assert!(
            scheduled_times((&job(&Schedule::RealTime), None), submitted(at(0)), &(at(0)..at(9)), 5).is_err()
        );
    }
}
