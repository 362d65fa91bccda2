//! A cron expression as a bitmask pattern of local (wall-clock) times, which is searched without regard to
//! time zones.
//!
//! A local time is a number of seconds since 1970-01-01T00:00:00 on the local clock. Whether a day matches
//! depends only on the length of its month and the weekday of the 1st, even for `L`, `W` and `#`. There are
//! 28 such month shapes, so any day rule is precomputed as 28 masks. A search then tests a whole month with
//! one mask, and a range can be counted without listing it.
//!
//! Parsing is in `field` and `cron_crates`. Time zones are in `zone` and `prepared`.

use jiff::civil::Date;
use jiff::tz::Offset;

pub(super) const DAY_SECONDS: i64 = 24 * 3600;

/// The search limit: all months of the years that an expression may list (1970 to 5000). A search that finds
/// nothing in that many months never will, because the calendar repeats every 400 years.
const MONTHS_SEARCHED_MAX: usize = 3031 * 12;

/// The length of a month and the weekday of its first day. A day rule depends on nothing else.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct MonthShape {
    /// The number of days, from 28 to 31.
    pub(super) length: u8,
    /// The weekday of the 1st, where 0 is Sunday.
    pub(super) first_weekday: u8,
}

impl MonthShape {
    const COUNT: usize = 4 * 7;

    fn all() -> impl Iterator<Item = MonthShape> {
        (28..=31).flat_map(|length| (0..7).map(move |first_weekday| MonthShape { length, first_weekday }))
    }

    fn index(self) -> usize {
        usize::from(self.length - 28) * 7 + usize::from(self.first_weekday)
    }

    /// Returns the weekday of `day`, where 0 is Sunday.
    pub(super) fn weekday(self, day: u8) -> u8 {
        (self.first_weekday + day - 1) % 7
    }
}

/// The matching days for each month shape. Bit `d` stands for day `d`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct DayTable([u32; MonthShape::COUNT]);

impl DayTable {
    pub(super) fn new(mut matches: impl FnMut(MonthShape, u8) -> bool) -> DayTable {
        let mut masks = [0; MonthShape::COUNT];
        for shape in MonthShape::all() {
            masks[shape.index()] =
                (1..=shape.length).filter(|day| matches(shape, *day)).fold(0, |mask, day| mask | 1 << day);
        }
        DayTable(masks)
    }

    /// Returns the union of two tables.
    pub(super) fn or(&self, other: &DayTable) -> DayTable {
        DayTable(std::array::from_fn(|shape| self.0[shape] | other.0[shape]))
    }
}

/// The years that match.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Years {
    All,
    /// The years in ascending order.
    Listed(Box<[i16]>),
}

impl Years {
    /// Returns the first matching year at or after `year`.
    fn next_from(&self, year: i16) -> Option<i16> {
        match self {
            Years::All => Some(year),
            Years::Listed(years) => years.get(years.partition_point(|listed| *listed < year)).copied(),
        }
    }
}

/// The local times that an expression matches. No field is empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct LocalPattern {
    /// Bit `s` stands for second `s`. Minutes and hours use the same encoding.
    pub(super) seconds: u64,
    pub(super) minutes: u64,
    pub(super) hours: u32,
    /// Bit `m` stands for month `m`, where January is 1.
    pub(super) months: u16,
    pub(super) years: Years,
    pub(super) days: DayTable,
}

impl LocalPattern {
    /// Returns whether the pattern matches all 24 hours.
    pub(super) fn matches_every_hour(&self) -> bool {
        self.hours == (1 << 24) - 1
    }

    /// Returns the first match at or after `local_pattern`, or `None` if there is none up to the year 9999.
    pub(super) fn next_from(&self, wall: i64) -> Option<i64> {
        let (date, second_of_day) = split(wall)?;
        if self.matches_date(date)
            && let Some(time) = self.next_time(second_of_day)
        {
            return Some(wall - second_of_day + time);
        }
        let day = self.next_day(date.tomorrow().ok()?)?;
        Some(midnight(day)? + self.next_time(0)?)
    }

    /// Counts the matches in `from..until`.
    pub(super) fn count(&self, from: i64, until: i64) -> u64 {
        let (Some((first, from_second)), Some((last, until_second))) = (split(from), split(until)) else {
            return 0;
        };
        if from >= until {
            return 0;
        }
        let before_last = if self.matches_date(last) { self.times_before(until_second) } else { 0 };
        let before_first = if self.matches_date(first) { self.times_before(from_second) } else { 0 };
        self.days_between(first, last) * self.times_before(DAY_SECONDS) + before_last - before_first
    }

    pub(super) fn matches_date(&self, date: Date) -> bool {
        self.days_of(date.year(), date.month()) & (1 << date.day()) != 0
    }

    /// Returns the matching days of a month as a mask.
    fn days_of(&self, year: i16, month: i8) -> u32 {
        if self.months & (1 << month) == 0 || self.years.next_from(year) != Some(year) {
            return 0;
        }
        let Ok(first) = Date::new(year, month, 1) else { return 0 };
        self.days.0[shape_of(first).index()]
    }

    pub(super) fn next_day(&self, from: Date) -> Option<Date> {
        let (mut year, mut month) = (from.year(), from.month());
        let mut days = self.days_of(year, month) & (u32::MAX << from.day());
        for _ in 0..MONTHS_SEARCHED_MAX {
            if days != 0 {
                let day = i8::try_from(days.trailing_zeros()).expect("a day is at most 31");
                return Date::new(year, month, day).ok();
            }
            (year, month) = self.next_month(year, month)?;
            days = self.days_of(year, month);
        }
        None
    }

    /// Returns the next month, or January of the next matching year if that month's year does not match.
    fn next_month(&self, year: i16, month: i8) -> Option<(i16, i8)> {
        let (next_year, next_month) = if month < 12 { (year, month + 1) } else { (year + 1, 1) };
        match self.years.next_from(next_year)? {
            same if same == next_year => Some((next_year, next_month)),
            later if later <= Date::MAX.year() => Some((later, 1)),
            _ => None,
        }
    }

    /// Counts the matching days in `first..last`.
    fn days_between(&self, first: Date, last: Date) -> u64 {
        let before = |date: Date| u32::MAX.checked_shl(date.day() as u32).map_or(0, |from| !from);
        let (mut year, mut month) = (first.year(), first.month());
        let mut days = 0;
        while (year, month) < (last.year(), last.month()) {
            days += u64::from(self.days_of(year, month).count_ones());
            match self.next_month(year, month) {
                Some(next) => (year, month) = next,
                None => break,
            }
        }
        let of_last = self.days_of(last.year(), last.month()) & before(last);
        let before_first = self.days_of(first.year(), first.month()) & before(first);
        days + u64::from(of_last.count_ones()) - u64::from(before_first.count_ones())
    }

    /// Returns the first matching time of day at or after `second_of_day`.
    pub(super) fn next_time(&self, second_of_day: i64) -> Option<i64> {
        let (hour, minute, second) = time_of(second_of_day);
        let (first_minute, first_second) = (self.minutes.trailing_zeros(), self.seconds.trailing_zeros());
        if self.hours & (1 << hour) != 0 {
            if self.minutes & (1 << minute) != 0
                && let Some(second) = bit_from(self.seconds, second)
            {
                return Some(second_of(hour, minute, second));
            }
            if let Some(minute) = bit_from(self.minutes, minute + 1) {
                return Some(second_of(hour, minute, first_second));
            }
        }
        bit_from(u64::from(self.hours), hour + 1).map(|hour| second_of(hour, first_minute, first_second))
    }

    /// Counts the matching times of day before `second_of_day`.
    pub(super) fn times_before(&self, second_of_day: i64) -> u64 {
        let (hour, minute, second) = time_of(second_of_day);
        let a_minute = u64::from(self.seconds.count_ones());
        let an_hour = a_minute * u64::from(self.minutes.count_ones());
        let mut times = an_hour * bits_below(u64::from(self.hours), hour);
        if self.hours & (1 << hour) != 0 {
            times += a_minute * bits_below(self.minutes, minute);
            if self.minutes & (1 << minute) != 0 {
                times += bits_below(self.seconds, second);
            }
        }
        times
    }
}

/// Splits a local time into its date and its second of the day.
pub(super) fn split(wall: i64) -> Option<(Date, i64)> {
    let second = wall.rem_euclid(DAY_SECONDS);
    let midnight = jiff::Timestamp::from_second(wall - second).ok()?;
    Some((Offset::UTC.to_datetime(midnight).date(), second))
}

pub(super) fn midnight(day: Date) -> Option<i64> {
    Offset::UTC
        .to_timestamp(day.to_datetime(jiff::civil::Time::midnight()))
        .ok()
        .map(jiff::Timestamp::as_second)
}

fn shape_of(first: Date) -> MonthShape {
    let length = u8::try_from(first.days_in_month()).expect("at most 31");
    let first_weekday = u8::try_from(first.weekday().to_sunday_zero_offset()).expect("at most 6");
    MonthShape { length, first_weekday }
}

fn time_of(second_of_day: i64) -> (u32, u32, u32) {
    let second = u32::try_from(second_of_day).expect("a day has 86,400 seconds");
    (second / 3600, second / 60 % 60, second % 60)
}

fn second_of(hour: u32, minute: u32, second: u32) -> i64 {
    i64::from(hour * 3600 + minute * 60 + second)
}

/// Returns the lowest set bit at or above `from`.
fn bit_from(bits: u64, from: u32) -> Option<u32> {
    let rest = bits & u64::MAX.checked_shl(from).unwrap_or(0);
    (rest != 0).then(|| rest.trailing_zeros())
}

fn bits_below(bits: u64, limit: u32) -> u64 {
    u64::from((bits & !u64::MAX.checked_shl(limit).unwrap_or(0)).count_ones())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wall_time(text: &str) -> i64 {
        let civil: jiff::civil::DateTime = text.parse().unwrap();
        Offset::UTC.to_timestamp(civil).unwrap().as_second()
    }

    fn every_day_at(hours: u32) -> LocalPattern {
        let days = DayTable::new(|_, _| true);
        LocalPattern { seconds: 1, minutes: 1, hours, months: 0x1ffe, years: Years::All, days }
    }

    #[test]
    fn search_crosses_day_month_and_year_boundaries() {
        let noon = every_day_at(1 << 12);
        let next = |from| noon.next_from(wall_time(from));
        assert_eq!(next("2026-12-31T11:59:59"), Some(wall_time("2026-12-31T12:00:00")));
        assert_eq!(next("2026-12-31T12:00:00"), Some(wall_time("2026-12-31T12:00:00")));
        assert_eq!(next("2026-12-31T12:00:01"), Some(wall_time("2027-01-01T12:00:00")));
    }

    #[test]
    fn search_ends_at_the_last_supported_date() {
        assert_eq!(every_day_at(1 << 12).next_from(wall_time("9999-12-30T12:00:01")), None);
        assert_eq!(every_day_at(1 << 12).next_from(i64::MAX / 4), None);
    }

    #[test]
    fn search_ends_if_no_day_matches() {
        let never = LocalPattern { days: DayTable::new(|_, _| false), ..every_day_at(1) };
        assert_eq!(never.next_from(0), None);
        assert_eq!(never.count(0, wall_time("2100-01-01T00:00:00")), 0);
    }

    #[test]
    fn count_equals_the_number_of_listed_matches() {
        let pattern = LocalPattern {
            minutes: 1 << 3 | 1 << 59,
            days: DayTable::new(|shape, day| shape.weekday(day) == 5 || day == 1),
            years: Years::Listed([2026, 2028].into()),
            ..every_day_at(1 | 1 << 23)
        };
        let bounds = [
            "2025-12-30T10:00:00",
            "2026-01-01T00:02:59",
            "2026-01-01T00:03:00",
            "2026-01-01T00:03:01",
            "2026-01-31T23:59:59",
            "2026-05-01T23:59:00",
            "2027-06-01T00:00:00",
            "2028-03-01T12:00:00",
            "2029-01-01T00:00:00",
        ]
        .map(wall_time);
        for from in bounds {
            for until in bounds {
                let mut listed = 0;
                let mut at = from;
                while let Some(next) = pattern.next_from(at).filter(|next| *next < until) {
                    (listed, at) = (listed + 1, next + 1);
                }
                assert_eq!(pattern.count(from, until), listed, "from {from} until {until}");
            }
        }
    }
}
