//! Computes the scheduled times of a periodic job in a range of the past.

use std::ops::Range;

use crate::calendar::PreparedCron;
use crate::domain::{FieldError, Millis, Schedule, Timestamp};

/// Returns the first `limit` scheduled times in `range`. `since` is the time at which the job got this schedule. An
/// interval continues backwards from there, as a cron expression does.
pub(super) fn scheduled_times(
    schedule: &Schedule,
    since: Timestamp,
    range: &Range<Timestamp>,
    limit: usize,
) -> Result<Vec<Timestamp>, Vec<FieldError>> {
    match schedule {
        Schedule::Cron(cron) => {
            let calendar = PreparedCron::new(cron)?.anchored_at(since);
            if cron.expression.trim_start().to_ascii_lowercase().starts_with("@every") {
                let next = calendar.occurrences(since).next();
                return Ok(next.map(|next| grid(since, next.since(since), range, limit)).unwrap_or_default());
            }
            let after = Timestamp::from_millis(range.start.as_millis().saturating_sub(1));
            Ok(calendar.occurrences(after).take_while(|time| *time < range.end).take(limit).collect())
        }
        Schedule::Repeat(repeat) => {
            let anchor = repeat.first.unwrap_or(since).max(since);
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
    use super::*;
    use crate::domain::{CronSchedule, DstRule, RepeatSchedule};

    fn at(secs: u64) -> Timestamp {
        Timestamp::from_millis(secs * 1000)
    }

    /// The times, in seconds, of a job that got its schedule at second 250.
    fn seconds(schedule: &Schedule, range: Range<u64>) -> Vec<u64> {
        let times = scheduled_times(schedule, at(250), &(at(range.start)..at(range.end)), 5).unwrap();
        times.iter().map(|time| time.as_millis() / 1000).collect()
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
    fn one_shot_job_is_rejected() {
        assert!(scheduled_times(&Schedule::RealTime, at(0), &(at(0)..at(9)), 5).is_err());
    }
}
