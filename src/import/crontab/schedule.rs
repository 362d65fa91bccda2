//! Translates cron's time fields into an expression that fires at the same times.
//!
//! A field keeps its spelling if the calendar reads it as cron does. Otherwise its values are listed.

use std::collections::BTreeSet;

use crate::{Note, Reason};

const ALIASES: [&str; 7] = ["@yearly", "@annually", "@monthly", "@weekly", "@daily", "@midnight", "@hourly"];
#[rustfmt::skip]
const MONTHS: [&str; 12] = [
    "january", "february", "march", "april", "may", "june", "july", "august", "september", "october", "november",
    "december",
];
const WEEKDAYS: [&str; 7] = ["sunday", "monday", "tuesday", "wednesday", "thursday", "friday", "saturday"];

/// The values that one of the five fields may have.
struct Unit {
    name: &'static str,
    low: usize,
    high: usize,
    /// The number of distinct values. Sunday is both 0 and 7.
    count: usize,
    names: &'static [&'static str],
}

const UNITS: [Unit; 5] = [
    Unit { name: "minute", low: 0, high: 59, count: 60, names: &[] },
    Unit { name: "hour", low: 0, high: 23, count: 24, names: &[] },
    Unit { name: "day of month", low: 1, high: 31, count: 31, names: &[] },
    Unit { name: "month", low: 1, high: 12, count: 12, names: &MONTHS },
    Unit { name: "day of week", low: 0, high: 7, count: 7, names: &WEEKDAYS },
];

/// A translated field.
struct Field {
    text: String,
    values: BTreeSet<usize>,
    is_full: bool,
    /// Whether the original starts with `*`, which decides how cron combines the two day fields.
    is_starred: bool,
}

/// Returns the expression for five fields or one alias. `seed` chooses the values of `~` ranges.
pub(super) fn expression(written: &[&str], seed: u64, notes: &mut Vec<Note>) -> Result<String, Note> {
    if let [word] = written {
        return alias(&word.to_ascii_lowercase());
    }
    let mut fields = Vec::new();
    for ((unit, text), seed) in UNITS.iter().zip(written).zip(seed.to_le_bytes()) {
        fields
            .push(unit.field(text, seed.into()).map_err(|problem| Note::new(Reason::CronInvalid, problem))?);
    }
    let (day, weekday) = (&fields[2], &fields[4]);
    let needs_both = day.is_starred || weekday.is_starred;
    let (day, weekday) = match (needs_both, day.is_full, weekday.is_full) {
        (true, false, false) => {
            let message = "a day field starts with *, so cron required both the day of month and the day of week to \
                           match; keep one of them and test the other in the command";
            return Err(Note::new(Reason::NoCounterpart, message));
        }
        (true, false, true) => (day.text.as_str(), "*"),
        (true, true, false) => ("*", weekday.text.as_str()),
        (false, false, false) => {
            let message = "the job runs when either the day of month or the day of week matches, as in cron";
            notes.push(Note::new(Reason::CronAsItRan, message));
            (day.text.as_str(), weekday.text.as_str())
        }
        _ => ("*", "*"),
    };
    let expression = format!("{} {} {day} {} {weekday}", fields[0].text, fields[1].text, fields[3].text);
    let written = written.join(" ");
    if expression != written {
        notes.push(Note::new(Reason::CronAsItRan, format!("{written:?} is imported as {expression:?}")));
    }
    Ok(expression)
}

/// Returns the minutes between consecutive times of a translated expression, if it fires in every hour of the year.
pub(super) fn hourly_intervals(expression: &str) -> Option<Vec<usize>> {
    let fields = UNITS.iter().zip(expression.split(' ')).map(|(unit, text)| unit.field(text, 0).ok());
    let fields: Vec<Field> = fields.collect::<Option<_>>()?;
    let (minute, others) = fields.split_first()?;
    let next_hour = minute.values.first()? + UNITS[0].count;
    let later = minute.values.iter().copied().skip(1).chain([next_hour]);
    let intervals = later.zip(&minute.values).map(|(next, time)| next - time);
    others.iter().all(|field| field.is_full).then(|| intervals.collect())
}

fn alias(word: &str) -> Result<String, Note> {
    if word == "@reboot" {
        let message =
            "@reboot runs when one host starts, and a cluster has no such moment; use a service of that host";
        return Err(Note::new(Reason::NoCounterpart, message));
    }
    if !ALIASES.contains(&word) {
        let message = format!("cron does not know the word after @; use one of {}", ALIASES.join(", "));
        return Err(Note::new(Reason::CronInvalid, message));
    }
    Ok(word.to_owned())
}

impl Unit {
    fn field(&self, text: &str, seed: usize) -> Result<Field, String> {
        // If a field is missing, this is the first word of the command, which a message must not quote.
        if !text.chars().all(|c| c.is_ascii_alphanumeric() || "*,/~-".contains(c)) || text.starts_with('/') {
            return Err(format!("the {} is missing or has a character that cron does not allow", self.name));
        }
        let mut values = BTreeSet::new();
        let mut keeps_spelling = !text.contains('~') && (!text.contains('*') || !text.contains(','));
        for item in text.split(',') {
            let (from, to, step) =
                self.item(item, seed).map_err(|problem| format!("the {} {text:?} {problem}", self.name))?;
            values.extend((from..=to).step_by(step).map(|value| (value - self.low) % self.count + self.low));
            // The calendar knows only short names, and only `0-7` without leading zeros as the whole week.
            let has_long_word = item.split(['-', '/']).any(|word| word.len() > 3);
            let is_padded_week = self.names == WEEKDAYS && (item.contains("00") || item.contains("07"));
            keeps_spelling &= step <= self.count && !has_long_word && !is_padded_week;
        }
        let is_full = values.len() == self.count;
        let translated = match (keeps_spelling, is_full) {
            (true, _) => text.to_owned(),
            (false, true) => "*".to_owned(),
            (false, false) => values.iter().map(usize::to_string).collect::<Vec<_>>().join(","),
        };
        Ok(Field { text: translated, values, is_full, is_starred: text.starts_with('*') })
    }

    /// Returns the first value, the last value and the step of one list item.
    fn item(&self, item: &str, seed: usize) -> Result<(usize, usize, usize), String> {
        let (range, step) = match item.split_once('/') {
            Some((range, step)) => {
                let step = step.parse::<usize>().ok().filter(|step| *step > 0);
                (range, Some(step.ok_or("has an invalid step; use a number from 1")?))
            }
            None => (item, None),
        };
        let is_random = range.contains('~');
        let bound =
            |text: &str, open: usize| if is_random && text.is_empty() { Ok(open) } else { self.value(text) };
        let (from, to) = match range.split_once(['-', '~']) {
            Some((from, to)) => (bound(from, self.low)?, bound(to, self.high)?),
            None if range == "*" => (self.low, self.high),
            None if step.is_some() => {
                return Err(format!(
                    "has a step without a range; write a range such as {range}-{}",
                    self.high
                ));
            }
            None => (self.value(range)?, self.value(range)?),
        };
        let to = if self.names == WEEKDAYS && to == 0 && from > 0 { self.high } else { to };
        if from > to {
            return Err("has a range that ends before it starts; write two ranges".into());
        }
        let length = to - from + 1;
        Ok(match (is_random, step) {
            (true, None) => (from + seed % length, from + seed % length, 1),
            (true, Some(step)) => (from + seed % length.min(step), to, step),
            (false, _) => (from, to, step.unwrap_or(1)),
        })
    }

    fn value(&self, text: &str) -> Result<usize, String> {
        let is_named = |name: &&str| name.eq_ignore_ascii_case(text) || name[..3].eq_ignore_ascii_case(text);
        let named = self.names.iter().position(is_named).map(|index| index + self.low);
        let value =
            named.or_else(|| text.parse().ok()).filter(|value| (self.low..=self.high).contains(value));
        value.ok_or_else(|| format!("is invalid; use values from {} to {}", self.low, self.high))
    }
}
