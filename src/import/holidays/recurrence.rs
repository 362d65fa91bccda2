//! Parses the dates and times of events, and expands their recurrence rules into dates.

use std::collections::BTreeSet;

use jiff::civil::{Date, DateTime, Time};
use jiff::tz::TimeZone;
use rrule::RRuleSet;

/// A local midnight at or after this hour in UTC belongs to the next date. This is right for offsets from -10 to +13.
const NEXT_DATE_HOUR_MIN: i8 = 11;

/// A DATE or DATE-TIME value.
#[derive(Clone, Copy, Debug)]
pub(super) struct Moment {
    pub(super) at: DateTime,
    pub(super) has_time: bool,
    pub(super) is_utc: bool,
}

impl Moment {
    /// Parses `20261001`, `20261001T090000` or `20261001T090000Z`, also with the separators of RFC 3339.
    pub(super) fn parse(text: &str) -> Option<Moment> {
        let text = text.trim().to_ascii_uppercase();
        let local = text.trim_end_matches('Z');
        let has_time = local.contains('T');
        let at = local.parse().ok().filter(|at: &DateTime| at.year() > 0)?;
        Some(Moment { at, has_time, is_utc: has_time && local.len() < text.len() })
    }

    /// Returns the local time. A time in UTC is converted to `zone`, if there is one.
    pub(super) fn local(self, zone: Option<&TimeZone>) -> DateTime {
        let converted = || Some(zone?.to_datetime(TimeZone::UTC.to_timestamp(self.at).ok()?));
        self.is_utc.then(converted).flatten().unwrap_or(self.at)
    }

    /// Returns the date that starts at this moment. Outlook writes a local midnight in UTC without naming the zone.
    pub(super) fn starting_date(self, zone: Option<&TimeZone>) -> Date {
        let local = self.local(zone);
        match self.at.date() {
            _ if !self.is_utc || local.time() == Time::midnight() => local.date(),
            date if self.at.hour() >= NEXT_DATE_HOUR_MIN => date.tomorrow().unwrap_or(date),
            date => date,
        }
    }

    /// Returns the last date that an UNTIL value allows if its zone is unknown. Programs write either the last minute of
    /// that date or the start of its occurrence, which is at the local time `start`.
    pub(super) fn guess_last_date(self, start: Time) -> Date {
        if !self.is_utc {
            return self.at.date();
        }
        if self.at.second() != 59 && !matches!(self.at.minute(), 29 | 59) {
            let midnight = self.at.saturating_sub(start.duration_since(Time::midnight()));
            return Moment { at: midnight, ..self }.starting_date(None);
        }
        let next = Moment { at: self.at.saturating_add(jiff::SignedDuration::from_mins(1)), ..self };
        next.starting_date(None).yesterday().unwrap_or(self.at.date())
    }
}

/// A recurrence rule whose occurrences are dates.
#[derive(Debug)]
pub(super) struct Rule {
    set: RRuleSet,
    until: Option<Date>,
    count: Option<usize>,
    start: Date,
    /// The first date that matches the pattern, regardless of UNTIL.
    first_match: Option<Date>,
}

impl Rule {
    /// Parses the value of RRULE for an event that starts on `start`. `last_date` interprets UNTIL.
    ///
    /// # Errors
    /// Returns why the rule is not supported.
    pub(super) fn parse(text: &str, start: Date, last_date: impl Fn(Moment) -> Date) -> Result<Rule, String> {
        let text = text.to_ascii_uppercase().replace(' ', "");
        if !text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"=;,+-:".contains(&byte)) {
            return Err("it contains an invalid character".into());
        }
        let (mut parts, mut until, mut count) = (Vec::new(), None, None);
        for part in text.split(';').filter(|part| !part.is_empty()) {
            match part.split_once('=').unwrap_or((part, "")) {
                ("FREQ", "HOURLY" | "MINUTELY" | "SECONDLY") => return Err("it repeats within a day".into()),
                ("RSCALE", "GREGORIAN") | ("BYHOUR" | "BYMINUTE" | "BYSECOND", _) => {}
                ("RSCALE", _) => return Err("it does not use the Gregorian calendar".into()),
                ("UNTIL", value) => {
                    until = Some(last_date(Moment::parse(value).ok_or("UNTIL is not a date")?))
                }
                ("BYDAY", days) => parts.push(format!("BYDAY={}", uniform_weekdays(days, &text))),
                ("COUNT", value) => {
                    count = value.parse().ok();
                    parts.push(part.to_owned());
                }
                _ => parts.push(part.to_owned()),
            }
        }
        // Only dates matter, so the rule is evaluated at midnight in UTC, where no clock change can interfere.
        let source = format!("DTSTART:{}T000000Z\nRRULE:{}", start.strftime("%Y%m%d"), parts.join(";"));
        let set: RRuleSet = source.parse().map_err(|error: rrule::RRuleError| error.to_string())?;
        let set = set.limit();
        let first_match = matching_dates(&set).next();
        Ok(Rule { set, until, count, start, first_match })
    }

    /// Returns whether the event starts on a date that does not match the pattern. That date is still the first
    /// occurrence (RFC 5545, 3.3.10), unless the pattern never matches.
    pub(super) fn has_extra_start(&self) -> bool {
        self.first_match.is_some_and(|first| first != self.start)
    }

    /// Starts the rule at its first match, so that a start which belongs to another rule does not count towards COUNT.
    pub(super) fn skip_extra_start(&mut self) {
        self.start = self.first_match.unwrap_or(self.start);
    }

    /// Returns whether the rule has no end of its own before `horizon`. A distant UNTIL stands for no end.
    pub(super) fn outlasts(&self, horizon: Date) -> bool {
        self.until.map_or(self.count.is_none(), |until| until > horizon)
    }

    /// Returns the occurrences up to and including `last`, in order.
    pub(super) fn dates(&self, last: Date) -> impl Iterator<Item = Date> {
        let last = self.until.map_or(last, |until| until.min(last));
        let count = self.first_match.map_or(0, |_| self.count.unwrap_or(usize::MAX));
        let start = self.has_extra_start().then_some(self.start);
        start.into_iter().chain(matching_dates(&self.set)).take(count).take_while(move |date| *date <= last)
    }
}

fn matching_dates(set: &RRuleSet) -> impl Iterator<Item = Date> {
    let times = set.into_iter().map_while(|at| jiff::Timestamp::from_second(at.timestamp()).ok());
    times.map(|at| TimeZone::UTC.to_datetime(at).date())
}

/// Rewrites `SU,2SA` as `1SU,2SU,3SU,4SU,5SU,2SA`. The `rrule` crate intersects plain and numbered weekdays, although
/// they are alternatives. One rule, unlike the union of two, keeps the meaning of COUNT and BYSETPOS.
fn uniform_weekdays(days: &str, rule: &str) -> String {
    let (plain, numbered): (BTreeSet<&str>, BTreeSet<&str>) =
        days.split(',').partition(|day| ["MO", "TU", "WE", "TH", "FR", "SA", "SU"].contains(day));
    let is_yearly = rule.contains("FREQ=YEARLY");
    if numbered.is_empty() || !(is_yearly || rule.contains("FREQ=MONTHLY")) {
        return days.to_owned();
    }
    let weeks = if is_yearly && !rule.contains("BYMONTH=") { 53 } else { 5 };
    let every = plain.into_iter().flat_map(|day| (1..=weeks).map(move |week| format!("{week}{day}")));
    every.chain(numbered.into_iter().map(str::to_owned)).collect::<Vec<_>>().join(",")
}
