//! Keeps a change of the calendar from repeating or losing a shifted occurrence.
//!
//! A change can move an occurrence across the present. The planner therefore records which of the expression's dates have
//! had their turn. Those dates never run again, and a pending date that has moved into the past is reported as overdue.

use jiff::civil::Date;
use raftsman_domain::{Day, ShiftProgress, Timestamp};

use super::PreparedCron;
use super::working_days::Completed;

impl PreparedCron {
    /// Leaves out the dates that have already run.
    #[must_use]
    pub fn continuing(mut self, progress: Option<ShiftProgress>) -> PreparedCron {
        let completed = progress.and_then(|ShiftProgress { since, first_pending }| {
            Some(Completed { last_run: self.last_begun_date(since)?, first_pending: first_pending.date() })
        });
        if let Some(days) = &mut self.working_days {
            days.completed = completed;
        }
        self
    }

    /// Returns the progress of a job whose dates ran without a calendar until `since`.
    pub fn unshifted_progress(&self, since: Timestamp) -> Option<ShiftProgress> {
        Some(ShiftProgress { since, first_pending: Day::new(self.last_begun_date(since)?.tomorrow().ok()?)? })
    }

    /// Returns the time of a pending occurrence that now lies at or before `after`, unless it has merged with one that ran.
    pub fn moved_into_past(&self, after: Timestamp) -> Option<Timestamp> {
        let (pattern, days) = self.calendar_rule()?;
        let pending = pattern.next_day(days.completed?.first_pending)?;
        let date = days.destination(pending)?;
        let is_merged = pattern.next_day(days.first_source(date)?)? < pending;
        let (time, _) = self.occurrences_on(date)?;
        (time <= after && !is_merged).then_some(time)
    }

    /// Whether the first pending date has had no occurrence by `time`. It is false if the progress is unknown.
    pub fn is_still_pending(&self, time: Timestamp) -> bool {
        let date = self
            .calendar_rule()
            .and_then(|(pattern, days)| days.destination(pattern.next_day(days.completed?.first_pending)?));
        date.is_some_and(|date| self.occurrences_on(date).is_none_or(|(first, _)| first > time))
    }

    /// Returns each step by which the job progresses as it passes these ascending times. It has none without a shift.
    pub fn shift_progress(&self, times: impl IntoIterator<Item = Timestamp>) -> Vec<ShiftProgress> {
        let Some(days) = self.working_days.as_ref().filter(|days| days.shift != 0) else { return Vec::new() };
        let mut reached = days.completed.map(|done| done.first_pending);
        let step = |since| {
            let first_pending = days.first_source(self.last_begun_date(since)?.tomorrow().ok()?);
            reached = Some(first_pending.filter(|_| first_pending > reached)?);
            Some(ShiftProgress { since, first_pending: Day::new(first_pending?)? })
        };
        times.into_iter().filter_map(step).collect()
    }

    /// Returns the last local date whose first time of day has been reached at `time`.
    fn last_begun_date(&self, time: Timestamp) -> Option<Date> {
        let (pattern, _) = self.calendar_rule()?;
        let instant = jiff::Timestamp::from_millisecond(i64::try_from(time.as_millis()).ok()?).ok()?;
        let local = self.zone().to_datetime(instant);
        let second = local.time().duration_since(jiff::civil::Time::midnight()).as_secs();
        if second >= pattern.next_time(0)? { Some(local.date()) } else { local.date().yesterday().ok() }
    }
}
