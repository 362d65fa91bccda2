//! Computes the scheduled times of a periodic job in a range of the past.

use std::ops::Range;
use std::sync::Arc;

use raftsman_calendar::PreparedCron;
use raftsman_domain::{FieldError, JobSpec, Millis, Schedule, Timestamp, WorkCalendar};

/// Returns the first `limit` scheduled times in `range`. `since` is the time at which the job got this schedule. An
/// interval continues backwards from there, as a cron expression does. The job's current calendar, shift, start and end
/// apply.
pub(super) fn scheduled_times(
    (spec, working_days): (&JobSpec, Option<Arc<WorkCalendar>>),
    since: Timestamp,
    range: &Range<Timestamp>,
    limit: usize,
) -> Result<Vec<Timestamp>, Vec<FieldError>> {
    let (start_time, end_time) = (spec.extension.start, spec.extension.end);
    let range = &(start_time.map_or(range.start, |start| start.max(range.start))
        ..end_time.map_or(range.end, |end| end.min(range.end)));
    match &spec.schedule {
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
            let anchor = repeat.first_time(start_time, since);
            let span = repeat.count.map_or(u64::MAX, |count| count.saturating_mul(repeat.interval.get()));
            let end = anchor.as_millis().saturating_add(span).min(range.end.as_millis());
            // A job with a count has no times before its first one.
            let earliest = if repeat.count.is_some() { Some(anchor) } else { repeat.first };
            let start = earliest.map_or(range.start, |earliest| earliest.max(range.start));
            Ok(grid(anchor, repeat.interval, &(start..Timestamp::from_millis(end)), limit))
        }
        Schedule::RealTime | Schedule::TriggerTime(_) => Err(vec![FieldError::new(
            "target",
            "is a one-shot job, which has no scheduled times; name a cron or repeat job",
        )]),
    }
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
    use raftsman_domain::{CronSchedule, DstRule, Kind, NodeGroup, RepeatSchedule, TaskId};

    use super::*;

    fn at(secs: u64) -> Timestamp {
        Timestamp::from_millis(secs * 1000)
    }

    /// The times, in seconds, of a job that got its schedule at second 250.
    fn seconds(schedule: &Schedule, range: Range<u64>) -> Vec<u64> {
        let times =
            scheduled_times((&job(schedule), None), at(250), &(at(range.start)..at(range.end)), 5).unwrap();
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
    fn calendar_shift_start_and_end_apply() {
        // Day 0 is a Thursday.
        let day = |day: u64| at(day * 86_400);
        let days = |spec: &JobSpec, calendar: Option<WorkCalendar>| -> Vec<u64> {
            let times =
                scheduled_times((spec, calendar.map(Arc::new)), day(20), &(day(0)..day(20)), 99).unwrap();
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
    fn one_shot_job_is_rejected() {
        assert!(scheduled_times((&job(&Schedule::RealTime), None), at(0), &(at(0)..at(9)), 5).is_err());
    }
}
