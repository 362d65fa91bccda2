//! Business calendars: which dates are working days. A calendar has no time zone; each job applies it in its own.
//!
//! These types are stored by position, so never change their fields.

use std::collections::BTreeMap;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::str::FromStr;

use jiff::civil::Date;
use serde::{Deserialize, Serialize};

use crate::FieldError;

/// The limits of calendars, and of the other options of periodic jobs.
pub mod limits {
    /// The maximum number of calendars in a cluster.
    pub const CALENDARS_MAX: usize = 256;
    /// The maximum number of listed dates of a calendar.
    pub const DAYS_MAX: usize = 10_000;
    /// The longest name of a listed date, in bytes.
    pub const DAY_NAME_BYTES_MAX: usize = 128;
    /// The largest shift in working days, in either direction.
    pub const SHIFT_MAX: i32 = 31;
    /// The longest spread, in milliseconds: 24 hours.
    pub const SPREAD_MS_MAX: u64 = 24 * 3600 * 1000;
}

/// A date from 1970 to 9999. It is stored as the number `yyyymmdd`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "u32", into = "u32")]
pub struct Day(Date);

/// A holiday or a make-up working day.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct CalendarDay {
    pub working: bool,
    /// May be empty.
    pub name: String,
}

/// A weekend rule and its exceptions.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct WorkCalendar {
    /// The non-working days of the week. Bit 0 is Monday and bit 6 is Sunday.
    pub weekend: u8,
    pub days: BTreeMap<Day, CalendarDay>,
    /// The last date for which the holidays are known. `None` means that the calendar never runs out.
    pub covered_until: Option<Day>,
}

impl Day {
    /// Returns `None` for a date before 1970.
    pub fn new(date: Date) -> Option<Day> {
        (date.year() >= 1970).then_some(Day(date))
    }

    pub fn date(self) -> Date {
        self.0
    }
}

impl WorkCalendar {
    /// Saturday and Sunday.
    pub const WEEKEND_DEFAULT: u8 = 0b110_0000;

    pub fn is_weekend(&self, date: Date) -> bool {
        self.weekend & (1 << date.weekday().to_monday_zero_offset()) != 0
    }

    /// Returns the holiday or make-up working day on this date.
    pub fn listed(&self, date: Date) -> Option<&CalendarDay> {
        self.days.get(&Day(date))
    }

    pub fn is_working_day(&self, date: Date) -> bool {
        self.listed(date).map_or_else(|| !self.is_weekend(date), |day| day.working)
    }

    /// # Errors
    /// Fails if the calendar has too many dates, an invalid name of a date, or an invalid weekend.
    pub fn check(&self) -> Result<(), Vec<FieldError>> {
        let (mut errors, days_max, bytes_max) = (Vec::new(), limits::DAYS_MAX, limits::DAY_NAME_BYTES_MAX);
        if self.weekend >= 1 << 7 {
            errors.push(FieldError::new("weekend", "has an unknown day; give 1 (Monday) to 7 (Sunday)"));
        }
        if self.days.len() > days_max {
            let problem = format!("has {} entries; at most {days_max} are allowed", self.days.len());
            errors.push(FieldError::new("days", problem));
        }
        let is_invalid =
            |day: &CalendarDay| day.name.len() > bytes_max || day.name.contains(char::is_control);
        if let Some((date, _)) = self.days.iter().find(|(_, day)| is_invalid(day)) {
            let problem = format!("has an invalid name for {date}; give at most {bytes_max} printable bytes");
            errors.push(FieldError::new("days", problem));
        }
        if errors.is_empty() { Ok(()) } else { Err(errors) }
    }
}

impl Default for WorkCalendar {
    fn default() -> WorkCalendar {
        WorkCalendar { weekend: WorkCalendar::WEEKEND_DEFAULT, days: BTreeMap::new(), covered_until: None }
    }
}

/// Hashes the stored number, because the replica digest must not depend on how a library represents dates.
impl Hash for Day {
    fn hash<H: Hasher>(&self, state: &mut H) {
        u32::from(*self).hash(state);
    }
}

impl From<Day> for u32 {
    fn from(Day(date): Day) -> u32 {
        let part = |part: i16| u32::from(part.unsigned_abs());
        part(date.year()) * 10_000 + part(date.month().into()) * 100 + part(date.day().into())
    }
}

impl TryFrom<u32> for Day {
    type Error = FieldError;

    fn try_from(number: u32) -> Result<Day, FieldError> {
        let day = || {
            let (year, month, day) = (number / 10_000, number / 100 % 100, number % 100);
            Day::new(Date::new(year.try_into().ok()?, month.try_into().ok()?, day.try_into().ok()?).ok()?)
        };
        day().ok_or_else(|| FieldError::new("date", format!("is {number}, which is not a valid date")))
    }
}

impl FromStr for Day {
    type Err = FieldError;

    fn from_str(text: &str) -> Result<Day, FieldError> {
        let is_date_only = text.len() == "2026-10-01".len();
        text.parse().ok().filter(|_| is_date_only).and_then(Day::new).ok_or_else(|| {
            let start: String = text.chars().take(40).collect();
            FieldError::new("date", format!("is {start:?}; give a date from 1970 on, such as 2026-10-01"))
        })
    }
}

impl fmt::Display for Day {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

impl fmt::Debug for Day {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

/// How far a job with a shift has got. A change of the calendar moves its runs, so their times alone do not say which of
/// the expression's dates have had their turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ShiftProgress {
    pub since: crate::Timestamp,
    /// The first date of the expression whose runs have not begun by then.
    pub first_pending: Day,
}
