//! Converts the events of an iCalendar file into holidays and make-up working days.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Span;
use jiff::civil::{Date, DateTime, Time};
use jiff::tz::{TimeZone, TimeZoneDatabase};

use super::ics::{Calendar, Event, Property};
use super::merge::covered_years;
use super::recurrence::{Moment, Rule};
use super::{
    CATEGORY_WORDS_MAX, DayFile, DayType, ListedDay, Options, SPAN_DAYS_MAX, YEAR_MIN, clean_name,
    dates_from, days_between, end_of_year,
};

/// The most rules in a file. A rule that never matches is searched up to the year 9999, which takes milliseconds.
const RULES_MAX: usize = 1_000;
/// The most occurrences and dates to visit, including duplicates and those before 1970.
const STEPS_MAX: usize = 500_000;
/// The first line of the description by which Google marks a day that is not a day off, in English and German.
const OBSERVANCE_MARKS: [&str; 2] = ["Observance", "Gedenktag"];
/// The start of the description by which Google marks a holiday of only some regions.
const REGIONAL_MARKS: [&str; 4] =
    ["Public holiday in ", "Public holiday in:", "Feiertag in ", "Feiertag in:"];
const ALL_DAY_FLAGS: [&str; 3] =
    ["X-MICROSOFT-CDO-ALLDAYEVENT", "X-MICROSOFT-MSNCALENDAR-ALLDAYEVENT", "X-FUNAMBOL-ALLDAY"];

/// Adds the dates of all events to `file`.
pub(super) fn convert(calendar: &Calendar, options: &Options, file: &mut DayFile) -> Result<(), String> {
    let rules = calendar.events.iter().flat_map(|event| event.all("RRULE")).count();
    if rules > RULES_MAX {
        return Err(format!(
            "has {rules} recurrence rules, and the limit is {RULES_MAX}; export only the holidays"
        ));
    }
    let events = current_events(calendar, file);
    let mut changes = BTreeMap::<&str, Vec<&Property>>::new();
    for event in &events {
        changes.entry(event.text("UID")).or_default().extend(event.get("RECURRENCE-ID"));
    }
    changes.remove("");
    let mut converter = Converter {
        options,
        file,
        changes,
        zone: calendar.time_zone.as_deref().and_then(time_zone),
        has_apple_marks: calendar.events.iter().any(|event| event.get("X-APPLE-SPECIAL-DAY").is_some()),
        fixed_holidays: BTreeSet::new(),
        endless_rules: 0,
        regional: None,
        steps: 0,
    };
    for event in &events {
        match converter.event(event) {
            Ok(()) => {}
            Err(Problem::LeftOut(reason)) => converter.file.leave_out(reason, &label(event)),
            Err(Problem::Invalid(message)) => return Err(message),
        }
    }
    converter.finish();
    Ok(())
}

/// Returns the events for which the file has no later revision, and reports the others.
fn current_events<'a>(calendar: &'a Calendar, file: &mut DayFile) -> Vec<&'a Event> {
    let key = |event: &'a Event| (event.text("UID"), event.text("RECURRENCE-ID"));
    let sequence = |event: &Event| event.text("SEQUENCE").parse::<u64>().unwrap_or(0);
    let mut newest = BTreeMap::new();
    for event in calendar.events.iter().filter(|event| event.get("UID").is_some()) {
        let known = newest.entry(key(event)).or_insert(0);
        *known = sequence(event).max(*known);
    }
    let (current, superseded): (Vec<&Event>, Vec<&Event>) = calendar
        .events
        .iter()
        .partition(|event| newest.get(&key(event)).is_none_or(|known| *known == sequence(event)));
    for event in superseded {
        file.leave_out("superseded by an event with the same UID and a higher SEQUENCE", &label(event));
    }
    current
}

/// Why an event adds no dates.
enum Problem {
    /// The event is reported with this reason, and the import continues.
    LeftOut(String),
    /// The file is rejected with this message.
    Invalid(String),
}

fn left_out<T>(reason: &str) -> Result<T, Problem> {
    Err(Problem::LeftOut(reason.into()))
}

struct Converter<'a> {
    options: &'a Options,
    file: &'a mut DayFile,
    /// For each UID, the occurrences that other events replace or cancel.
    changes: BTreeMap<&'a str, Vec<&'a Property>>,
    zone: Option<TimeZone>,
    /// Whether Apple's marks say which events are days off.
    has_apple_marks: bool,
    /// The holidays that do not come from an endless rule.
    fixed_holidays: BTreeSet<Date>,
    endless_rules: usize,
    /// The name of the first holiday that applies only to some regions.
    regional: Option<String>,
    steps: usize,
}

impl Converter<'_> {
    fn event(&mut self, event: &Event) -> Result<(), Problem> {
        let day =
            ListedDay { day_type: self.day_type(event)?, name: clean_name(event.text("SUMMARY")).into() };
        let texts: Vec<&str> = categories(event).chain([event.text("SUMMARY")]).collect();
        self.file.filter(&texts.join("\n"), day.day_type, self.options).or_else(left_out)?;
        let extent = Extent::of(event, self.zone.as_ref())?;
        if !extent.is_all_day && day.day_type == DayType::Holiday {
            return left_out("not all-day events");
        }
        if extent.days > SPAN_DAYS_MAX {
            return left_out("longer than a year");
        }
        let is_change = event.get("RECURRENCE-ID").is_some();
        let changes = self.changes.get(event.text("UID")).filter(|_| !is_change).cloned().unwrap_or_default();
        self.spend(changes.len())?;
        if event.get("EXRULE").is_some() || changes.iter().any(|change| change.has_range) {
            return left_out("series with EXRULE or RANGE=THISANDFUTURE, which are not supported");
        }
        let excluded = extent.dates_of(event.all("EXDATE").chain(changes))?;
        let mut single = extent.dates_of(event.all("RDATE"))?;
        // Some programs repeat the rule of the series in the event that changes one occurrence.
        let rules = event
            .all("RRULE")
            .filter(|_| !is_change)
            .map(|rule| Rule::parse(&rule.value, extent.first, |until| extent.last_date(until)));
        let mut rules: Vec<Rule> = rules
            .collect::<Result<_, _>>()
            .map_err(|problem| Problem::LeftOut(format!("unsupported RRULE ({})", clean_name(&problem))))?;
        if !rules.iter().all(Rule::has_extra_start) {
            rules.iter_mut().for_each(Rule::skip_extra_start);
        }
        if rules.is_empty() {
            single.insert(extent.first);
        }
        let mut added = 0;
        for first in single.difference(&excluded) {
            added += self.occurrence(*first, &extent, &day, Source::Fixed)?;
        }
        for rule in &rules {
            let horizon = self.options.horizon();
            let (source, last) = match rule.outlasts(horizon) {
                true => (Source::EndlessRule, horizon),
                false => (Source::Fixed, self.options.until.unwrap_or(Date::MAX)),
            };
            self.endless_rules += usize::from(source == Source::EndlessRule);
            for first in rule.dates(last).filter(|first| !excluded.contains(first)) {
                added += self.occurrence(first, &extent, &day, source)?;
            }
        }
        if added == 0 {
            return left_out("no occurrence in the imported period");
        }
        let name = format!("{:?}", label(event));
        if rules.iter().any(Rule::has_extra_start)
            && !excluded.contains(&extent.first)
            && extent.first.year() >= self.options.today.year()
        {
            self.file.doubt("DTSTART does not match RRULE, and is imported as the first occurrence; correct it if it is none", &name);
        }
        if day.day_type == DayType::Holiday {
            categories(event).for_each(|category| self.file.check_category(category, &name, self.options));
        }
        if REGIONAL_MARKS.iter().any(|mark| event.text("DESCRIPTION").starts_with(mark)) {
            self.regional.get_or_insert_with(|| day.name.to_string());
        }
        Ok(())
    }

    fn day_type(&mut self, event: &Event) -> Result<DayType, Problem> {
        if event.component != "VEVENT" {
            return left_out("tasks and other entries that are not events");
        }
        if event.text("STATUS").eq_ignore_ascii_case("CANCELLED") {
            return left_out("cancelled");
        }
        if self.options.is_workday(event.text("SUMMARY")) {
            self.file.has_match = true;
            return Ok(DayType::Workday);
        }
        match event.text("X-APPLE-SPECIAL-DAY").to_ascii_uppercase().as_str() {
            "ALTERNATE-WORKDAY" => return Ok(DayType::Workday),
            "WORK-HOLIDAY" => return Ok(DayType::Holiday),
            _ => self.file.check_name(event.text("SUMMARY")),
        }
        let description = event.text("DESCRIPTION").lines().next().unwrap_or_default().trim();
        if self.has_apple_marks || OBSERVANCE_MARKS.iter().any(|mark| mark.eq_ignore_ascii_case(description))
        {
            return left_out("observances, which are not days off");
        }
        Ok(DayType::Holiday)
    }

    /// Adds the dates of the occurrence that starts on `first`, and returns their number.
    fn occurrence(
        &mut self,
        first: Date,
        extent: &Extent,
        day: &ListedDay,
        source: Source,
    ) -> Result<usize, Problem> {
        let days = usize::try_from(extent.days).unwrap_or(1);
        self.spend(days)?;
        let mut added = 0;
        for date in dates_from(first).take(days).filter(|date| date.year() >= YEAR_MIN) {
            self.file.add(date, day).map_err(Problem::Invalid)?;
            if source == Source::Fixed && day.day_type == DayType::Holiday {
                self.fixed_holidays.insert(date);
            }
            added += 1;
        }
        Ok(added)
    }

    fn spend(&mut self, steps: usize) -> Result<(), Problem> {
        self.steps += steps;
        if self.steps > STEPS_MAX {
            let message = format!(
                "has more than {STEPS_MAX} occurrences, which is the limit; export only the holidays"
            );
            return Err(Problem::Invalid(message));
        }
        Ok(())
    }

    fn finish(self) {
        if let Some(name) = self.regional {
            self.file.warnings.push(format!(
                "holidays of only some regions, such as {name:?}, are imported as days off; remove those that do not apply"
            ));
        }
        if self.endless_rules == 0 {
            return;
        }
        let horizon = self.options.horizon();
        let hint = if self.options.until.is_some() { "" } else { "; --until sets another date" };
        self.file.notes.push(format!("rules without an end were expanded to {horizon}{hint}"));
        // Movable holidays such as Easter are listed year by year, so the file is incomplete after the last of them,
        // even though its rules continue.
        let last_listed = covered_years(self.fixed_holidays.into_iter()).last().copied();
        let last_listed = last_listed.filter(|year| *year >= self.options.today.year()).map(end_of_year);
        if self.file.count(DayType::Holiday) > 0 {
            self.file.covered_until = Some(last_listed.unwrap_or(horizon));
        }
    }
}

/// Where an occurrence comes from.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Source {
    Fixed,
    EndlessRule,
}

/// The dates of an event's first occurrence.
struct Extent {
    start: Moment,
    first: Date,
    /// The number of dates, at least 1.
    days: i32,
    is_all_day: bool,
    /// The zone in which times in UTC are read.
    zone: Option<TimeZone>,
}

impl Extent {
    fn of(event: &Event, calendar_zone: Option<&TimeZone>) -> Result<Extent, Problem> {
        let Some(property) = event.get("DTSTART") else { return left_out("no DTSTART") };
        let zone = match &property.time_zone {
            Some(name) => time_zone(name),
            None => calendar_zone.cloned(),
        };
        let start = moment(property, &property.value)?;
        let end = match (event.get("DTEND"), event.get("DURATION")) {
            (Some(end), _) => moment(end, &end.value)?,
            (None, Some(duration)) => {
                let span = duration.value.to_ascii_uppercase().parse::<Span>().ok();
                let at = span.and_then(|span| start.at.checked_add(span).ok());
                let mut end = start;
                end.at = at.ok_or_else(|| invalid(duration, "a duration such as P1D"))?;
                end
            }
            (None, None) => start,
        };
        let (from, to) = (start.local(zone.as_ref()), end.local(zone.as_ref()));
        if to < from {
            return Err(Problem::Invalid(format!("line {}: the event ends before it starts", event.line)));
        }
        let is_flagged =
            ALL_DAY_FLAGS.into_iter().any(|flag| ["TRUE", "1"].contains(&&*event.text(flag).to_uppercase()));
        let is_midnight = |at: DateTime| at.time() == Time::midnight();
        let ends_with_day = is_midnight(to) || (to.hour(), to.minute()) == (23, 59);
        let fills_days = is_midnight(from) && ends_with_day && to > from;
        let is_all_day = !start.has_time || is_flagged || fills_days;
        let first = if is_all_day { start.starting_date(zone.as_ref()) } else { from.date() };
        // The end is exclusive.
        let days = days_between(from.date(), to.date()) + i32::from(!is_midnight(to));
        let days = if first == from.date() && (is_midnight(from) || !is_all_day) {
            days
        } else {
            // Neither end is at midnight here, so the length is rounded to whole days.
            i32::try_from((to.duration_since(from).as_hours() + 12) / 24).unwrap_or(i32::MAX)
        };
        Ok(Extent { start, first, days: days.max(1), is_all_day, zone })
    }

    /// Returns the last date on which an occurrence starts no later than `until`.
    fn last_date(&self, until: Moment) -> Date {
        let zone = self.zone.as_ref();
        let (start, end) = (self.start.local(zone).time(), until.local(zone));
        let is_comparable = if self.start.has_time {
            // An all-day event that does not start at midnight was written for another, unknown zone.
            (zone.is_some() || self.start.is_utc == until.is_utc)
                && (!self.is_all_day || start == Time::midnight())
        } else {
            // For an event without a time, programs also write the limits of the day in UTC, whatever the zone is.
            end != until.at && !matches!((until.at.hour(), until.at.minute()), (0, 0) | (23, 59))
        };
        if !until.has_time || !is_comparable {
            return until.guess_last_date(if self.is_all_day { Time::midnight() } else { start });
        }
        if end.time() < start { end.date().yesterday().unwrap_or(end.date()) } else { end.date() }
    }

    /// Returns the dates of properties such as EXDATE, which list the starts of occurrences.
    fn dates_of<'a>(
        &self,
        properties: impl Iterator<Item = &'a Property>,
    ) -> Result<BTreeSet<Date>, Problem> {
        let (mut dates, zone) = (BTreeSet::new(), self.zone.as_ref());
        for property in properties {
            for value in property.value.split(',').filter(|value| !value.trim().is_empty()) {
                if value.contains('/') {
                    return left_out("series with periods in RDATE, which are not supported");
                }
                let start = moment(property, value)?;
                dates.insert(if self.is_all_day {
                    start.starting_date(zone)
                } else {
                    start.local(zone).date()
                });
            }
        }
        Ok(dates)
    }
}

fn moment(property: &Property, value: &str) -> Result<Moment, Problem> {
    Moment::parse(value).ok_or_else(|| invalid(property, "a date such as 20261001"))
}

fn invalid(property: &Property, expected: &str) -> Problem {
    let Property { line, name, value, .. } = property;
    Problem::Invalid(format!("line {line}: {name} is {:?}; expected {expected}", clean_name(value)))
}

/// Looks up an IANA zone. Outlook's own zone names are unknown, but its times are already local.
fn time_zone(name: &str) -> Option<TimeZone> {
    // Some programs add a prefix, as in /mozilla.org/20050126_1/Europe/Berlin.
    let endings =
        name.rmatch_indices('/').take(3).map(|(index, _)| &name[index + 1..]).filter(|end| end.contains('/'));
    std::iter::once(name).chain(endings).find_map(|name| TimeZoneDatabase::bundled().get(name).ok())
}

/// Returns the categories of an event. Google and Thunderbird write one at the start of the description.
fn categories(event: &Event) -> impl Iterator<Item = &str> {
    let start = event.text("DESCRIPTION").lines().next().and_then(|line| line.split(" - ").next());
    let start = start.filter(|start| {
        start.split_whitespace().count() <= CATEGORY_WORDS_MAX
            || REGIONAL_MARKS.iter().any(|mark| start.starts_with(mark))
    });
    event.all("CATEGORIES").flat_map(|property| property.value.split(',')).chain(start)
}

/// Names an event in the report.
fn label(event: &Event) -> String {
    let name = clean_name(event.text("SUMMARY"));
    if name.is_empty() { format!("line {}", event.line) } else { name }
}
