//! Suggests a valid expression for commonly pasted input: crontab lines, other schedulers' syntax and plain
//! English.
//!
//! Computed suggestions are parsed before they are offered. Errors within a single field are reported by
//! `field`.

use raftsman_domain::Millis;

use super::super::description::format_interval;
use super::super::expression::ALIASES;
use super::super::field::Dialect;
use super::{crontab, is_valid, systemd, weekdays};

/// Alias-like words that are not supported, with their equivalent expressions.
const OTHER_ALIASES: [(&str, &str); 4] = [
    ("MINUTELY", "* * * * *"),
    ("EVERY_MINUTE", "* * * * *"),
    ("SECONDLY", "* * * * * ?"),
    ("EVERY_SECOND", "* * * * * ?"),
];

/// The spellings of each time unit and its length in seconds.
const UNITS: [(&[&str], f64); 5] = [
    (&["S", "SEC", "SECS", "SECOND", "SECONDS"], 1.0),
    (&["M", "MIN", "MINS", "MINUTE", "MINUTES"], 60.0),
    (&["H", "HR", "HRS", "HOUR", "HOURS"], 3600.0),
    (&["D", "DAY", "DAYS"], 86_400.0),
    (&["W", "WEEK", "WEEKS"], 604_800.0),
];

/// The longest run of letters that is expected in a field. A longer one indicates other text.
const LETTERS_MAX: usize = 3;

/// Returns an error message with a suggestion for `plain`, which failed to parse, or `None` if no pattern
/// applies.
pub(super) fn suggest(plain: &str) -> Option<String> {
    let advice = [
        multiple_expressions,
        crontab::file,
        alias,
        interval,
        time_of_day,
        systemd::advice,
        eventbridge,
        crontab::line,
        trailing_text,
        weekday_zero,
    ];
    advice.into_iter().find_map(|advise| advise(plain))
}

fn multiple_expressions(plain: &str) -> Option<String> {
    let texts: Vec<&str> =
        plain.split(['\n', ';', '|']).map(str::trim).filter(|text| !text.is_empty()).collect();
    let several = texts.len() > 1 && texts.iter().all(|text| is_valid(text));
    several.then(|| format!("has {} expressions; submit a job for each", texts.len()))
}

fn alias(plain: &str) -> Option<String> {
    let name = plain.trim_start_matches('@').to_ascii_uppercase();
    if ALIASES.iter().any(|(alias, _)| alias[1..] == name) {
        let systemd =
            if name == "WEEKLY" { " for Sunday, or \"0 0 * * MON\" for systemd's weekly" } else { "" };
        return Some(format!("is missing the @; write \"@{}\"{systemd}", name.to_ascii_lowercase()));
    }
    let (_, fields) = OTHER_ALIASES.iter().find(|(alias, _)| *alias == name)?;
    Some(format!("is not a supported alias; write \"{fields}\""))
}

/// Handles intervals such as `every 5 minutes`, `@every 1.5h` and AWS's `rate(5 minutes)`.
fn interval(plain: &str) -> Option<String> {
    let upper = plain.to_ascii_uppercase();
    let rate = upper.strip_prefix("RATE(").and_then(|rate| rate.strip_suffix(')'));
    let every = || upper.trim_start_matches('@').strip_prefix("EVERY");
    let seconds = seconds_of(rate.or_else(every)?)?;
    let suggestion = format!("@every {}", format_interval(Millis::from_secs(seconds)).replace(' ', ""));
    is_valid(&suggestion).then(|| format!("is an interval in an unsupported format; write \"{suggestion}\""))
}

/// Parses a sequence of numbers with units. Returns `None` unless the total is a whole number of seconds.
fn seconds_of(text: &str) -> Option<u64> {
    let mut rest = text.trim();
    let mut seconds = 0.0;
    while !rest.is_empty() {
        let (number, remainder) = rest.split_at(rest.find(|c: char| !c.is_ascii_digit() && c != '.')?);
        let remainder = remainder.trim_start();
        let (unit, remainder) =
            remainder.split_at(remainder.find(|c: char| !c.is_alphabetic()).unwrap_or(remainder.len()));
        let (_, each) = UNITS.iter().find(|(names, _)| names.contains(&unit))?;
        seconds += number.parse::<f64>().ok()? * each;
        rest = remainder.trim_start();
    }
    let whole = seconds.fract() == 0.0 && (1.0..1e10).contains(&seconds);
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "the value is a whole number within range"
    )]
    whole.then_some(seconds as u64)
}

fn time_of_day(plain: &str) -> Option<String> {
    let (hour, minute) = plain.split_once(':')?;
    let (hour, minute) = (hour.parse::<u8>().ok()?, minute.parse::<u8>().ok()?);
    let daily = format!("{minute} {hour} * * *");
    is_valid(&daily).then(|| format!("is a time of day; write \"{daily}\""))
}

/// Handles AWS EventBridge's six fields from minute to year, with or without the surrounding `cron(...)`.
fn eventbridge(plain: &str) -> Option<String> {
    let bare = plain.strip_prefix("cron(").and_then(|fields| fields.strip_suffix(')')).unwrap_or(plain);
    let with_seconds = format!("0 {bare}");
    let is_eventbridge = bare.split_whitespace().count() == 6 && is_valid(&with_seconds);
    is_eventbridge.then(|| format!("is in AWS EventBridge's dialect, which begins with the minute and ends with the year; write \"{with_seconds}\""))
}

/// Handles a comment or other text after a valid expression.
fn trailing_text(plain: &str) -> Option<String> {
    let fields: Vec<&str> = plain.split_whitespace().collect();
    let text_begins = fields.iter().position(|field| is_text(field))?;
    let expression = fields[..text_begins].join(" ");
    let remainder = fields[text_begins];
    is_valid(&expression).then(|| format!("has extra text starting at {remainder:?}; write \"{expression}\""))
}

fn is_text(field: &str) -> bool {
    let letters = field.split(|c: char| !c.is_alphabetic()).map(|run| run.chars().count()).max();
    let invalid = |c: char| !c.is_ascii_alphanumeric() && !"*/,-?#".contains(c);
    let path = field.strip_prefix('/').is_some_and(|rest| rest.starts_with(|c: char| c.is_alphabetic()));
    letters > Some(LETTERS_MAX) || field.contains(invalid) || path || field == "#"
}

/// Handles weekday 0 in an expression with seconds. It always means Sunday, but Quartz does not accept it.
fn weekday_zero(plain: &str) -> Option<String> {
    let mut fields: Vec<&str> = plain.split_whitespace().collect();
    let weekdays = *fields.get(5)?;
    let names = weekdays::named(weekdays, Dialect::Vixie);
    fields[5] = &names;
    let has_zero = weekdays.contains('0') && is_valid(&fields.join(" "));
    has_zero.then(|| format!("has the weekday {weekdays:?}, counted from 0 as in Spring; with seconds, weekdays count as in Quartz, where 1 is Sunday; write {names}"))
}
