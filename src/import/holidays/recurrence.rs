//! Parses the dates and times of events, and expands their recurrence rules into dates.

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
    is_utc: bool,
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

    /// Returns the last date that an UNTIL value allows. Programs write either the start of that date or its last
    /// second.
    fn last_date(self) -> Date {
        if !self.is_utc || self.at.second() != 59 {
            return self.starting_date(None);
        }
        let next = Moment { at: self.at.saturating_add(jiff::SignedDuration::from_secs(1)), ..self };
        next.starting_date(None).yesterday().unwrap_or(self.at.date())
    }
}

/// A recurrence rule whose occurrences are dates.
#[derive(Debug)]
pub(super) struct Rule {
    set: RRuleSet,
    until: Option<Date>,
    has_count: bool,
}

impl Rule {
    /// Parses the value of RRULE for an event that starts on `start`.
    ///
    /// # Errors
    /// Returns why the rule is not supported.
    pub(super) fn parse(text: &str, start: Date) -> Result<Rule, String> {
        let text = text.to_ascii_uppercase().replace(' ', "");
        if !text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"=;,+-:".contains(&byte)) {
            return Err("it contains an invalid character".into());
        }
        let (mut parts, mut until, mut has_count) = (Vec::new(), None, false);
        for part in text.split(';').filter(|part| !part.is_empty()) {
            match part.split_once('=').unwrap_or((part, "")) {
                ("FREQ", "HOURLY" | "MINUTELY" | "SECONDLY") => return Err("it repeats within a day".into()),
                ("RSCALE", "GREGORIAN") | ("BYHOUR" | "BYMINUTE" | "BYSECOND", _) => {}
                ("RSCALE", _) => return Err("it does not use the Gregorian calendar".into()),
                ("UNTIL", value) => {
                    until = Some(Moment::parse(value).ok_or("UNTIL is not a date")?.last_date())
                }
                (name, _) => {
                    has_count |= name == "COUNT";
                    parts.push(part);
                }
            }
        }
        // Only dates matter, so the rule is evaluated at midnight in UTC, where no clock change can interfere.
        let source = format!("DTSTART:{}T000000Z\nRRULE:{}", start.strftime("%Y%m%d"), parts.join(";"));
        let set: RRuleSet = source.parse().map_err(|error: rrule::RRuleError| error.to_string())?;
        Ok(Rule { set: set.limit(), until, has_count })
    }

    /// Returns whether the rule has no end of its own before `horizon`. A distant UNTIL stands for no end.
    pub(super) fn outlasts(&self, horizon: Date) -> bool {
        self.until.map_or(!self.has_count, |until| until > horizon)
    }

    /// Returns the occurrences up to and including `last`, in order.
    pub(super) fn dates(&self, last: Date) -> impl Iterator<Item = Date> {
        let last = self.until.map_or(last, |until| until.min(last));
        let times = (&self.set).into_iter().map_while(|at| jiff::Timestamp::from_second(at.timestamp()).ok());
        times.map(|at| TimeZone::UTC.to_datetime(at).date()).take_while(move |date| *date <= last)
    }
}
