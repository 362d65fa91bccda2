//! Applies a business calendar to the dates of a [`LocalPattern`].
//!
//! The calendar decides on which local dates a pattern fires and leaves its times of day alone. Occurrences that a
//! shift moves to the same date therefore merge, and the DST rule is applied to the date on which they run.

use std::sync::Arc;

use jiff::civil::Date;
use raftsman_domain::{Day, WorkCalendar};

use super::local_pattern::{DAY_SECONDS, LocalPattern, midnight, split};

/// How often a search may land on a weekend before it tries only the make-up working days. A date recurs on every day of
/// the week within 40 years, and a search lands on a weekend at most three times a week.
const WEEKENDS_SEARCHED_MAX: usize = 8192;
const EVERY_WEEKDAY: u8 = 0b111_1111;

/// A calendar, and the shift with which a job follows it.
#[derive(Clone, Debug)]
pub(super) struct WorkingDays {
    pub(super) calendar: Arc<WorkCalendar>,
    pub(super) shift: i32,
    /// Keeps a change of the calendar from moving dates that have already run to a later day.
    pub(super) completed: Option<Completed>,
}

/// The pattern's dates before `first_pending` have run by the end of `last_run`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Completed {
    pub(super) last_run: Date,
    pub(super) first_pending: Date,
}

/// The local times at which a schedule fires.
#[derive(Clone, Copy, Debug)]
pub(super) struct FiringTimes<'a> {
    pub(super) pattern: &'a LocalPattern,
    pub(super) working_days: Option<&'a WorkingDays>,
}

impl FiringTimes<'_> {
    /// Returns the first local time at or after `wall`.
    pub(super) fn next_from(self, wall: i64) -> Option<i64> {
        let Some(days) = self.working_days else { return self.pattern.next_from(wall) };
        let (today, second) = split(wall)?;
        let mut date = days.next_date(self.pattern, today, Date::MAX)?;
        if date == today {
            if let Some(time) = self.pattern.next_time(second) {
                return Some(wall - second + time);
            }
            date = days.next_date(self.pattern, today.tomorrow().ok()?, Date::MAX)?;
        }
        Some(midnight(date)? + self.pattern.next_time(0)?)
    }

    /// Counts the local times in `from..until`. With a calendar, it takes one step for each date that has any.
    pub(super) fn count(self, from: i64, until: i64) -> u64 {
        let Some(days) = self.working_days else { return self.pattern.count(from, until) };
        let (Some((first, from_second)), Some((last, until_second))) = (split(from), split(until)) else {
            return 0;
        };
        let next = |from| days.next_date(self.pattern, from, last);
        let times_on = |date: Date| {
            let start = if date == first { from_second } else { 0 };
            let end = if date == last { until_second } else { DAY_SECONDS };
            self.pattern.times_before(end).saturating_sub(self.pattern.times_before(start))
        };
        std::iter::successors(next(first), |date| next(date.tomorrow().ok()?)).map(times_on).sum()
    }
}

impl WorkingDays {
    /// Returns the date on which the occurrences of `date` run, or `None` if they are left out.
    pub(super) fn destination(&self, date: Date) -> Option<Date> {
        match self.shift {
            0 => self.calendar.is_working_day(date).then_some(date),
            1.. => self.nth_on_or_after(date),
            _ => self.nth_on_or_before(date),
        }
    }

    /// Returns the first date in `from..=last` on which the pattern fires.
    fn next_date(&self, pattern: &LocalPattern, from: Date, last: Date) -> Option<Date> {
        if self.shift == 0 {
            return self.next_working_match(pattern, from, last);
        }
        let earliest = self.first_source(from)?;
        let mut date = self.destination(pattern.next_day(earliest)?)?;
        if let Some(done) =
            self.completed.filter(|done| date > done.last_run && earliest < done.first_pending)
        {
            date = self.destination(pattern.next_day(done.first_pending)?)?;
        }
        Some(date).filter(|date| (from..=last).contains(date))
    }

    /// Returns the first date that the shift moves to `date` or later. A shift keeps the order of dates.
    pub(super) fn first_source(&self, date: Date) -> Option<Date> {
        match self.shift {
            0 => Some(date),
            1.. => match self.nth_on_or_before(date.yesterday().ok()?) {
                Some(too_early) => too_early.tomorrow().ok(),
                None => Some(Date::constant(1970, 1, 1).min(date)),
            },
            _ => self.nth_on_or_after(date),
        }
    }

    fn next_working_match(&self, pattern: &LocalPattern, mut from: Date, last: Date) -> Option<Date> {
        let mut weekends = 0;
        while weekends < WEEKENDS_SEARCHED_MAX {
            let date = pattern.next_day(from).filter(|date| *date <= last)?;
            from = self.on_or_after(date)?;
            if from == date {
                return Some(date);
            }
            weekends += usize::from(self.calendar.listed(date).is_none());
        }
        self.make_up_days(from).take_while(|date| *date <= last).find(|date| pattern.matches_date(*date))
    }

    fn nth_on_or_after(&self, date: Date) -> Option<Date> {
        let next = |date: Date, _| self.on_or_after(date.tomorrow().ok()?);
        (1..self.shift.unsigned_abs()).try_fold(self.on_or_after(date)?, next)
    }

    fn nth_on_or_before(&self, date: Date) -> Option<Date> {
        let previous = |date: Date, _| self.on_or_before(date.yesterday().ok()?);
        (1..self.shift.unsigned_abs()).try_fold(self.on_or_before(date)?, previous)
    }

    /// If the week has a working day, the number of holidays bounds the search.
    fn on_or_after(&self, date: Date) -> Option<Date> {
        if self.calendar.weekend == EVERY_WEEKDAY {
            return self.make_up_days(date).next();
        }
        let mut dates = std::iter::successors(Some(date), |date| date.tomorrow().ok());
        dates.find(|date| self.calendar.is_working_day(*date))
    }

    fn on_or_before(&self, date: Date) -> Option<Date> {
        if self.calendar.weekend == EVERY_WEEKDAY {
            let earlier = self.calendar.days.range(..=Day::new(date)?);
            return earlier.rev().find(|(_, day)| day.working).map(|(day, _)| day.date());
        }
        let mut dates = std::iter::successors(Some(date), |date| date.yesterday().ok());
        dates.find(|date| self.calendar.is_working_day(*date))
    }

    /// Returns the listed working days from `from` on.
    pub(super) fn make_up_days(&self, from: Date) -> impl Iterator<Item = Date> {
        let days = &self.calendar.days;
        let later = Day::new(from).map_or_else(|| days.range(..), |day| days.range(day..));
        later.filter(|(_, day)| day.working).map(|(day, _)| day.date())
    }
}
