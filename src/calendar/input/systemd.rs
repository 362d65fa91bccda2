//! Advice for systemd's OnCalendar syntax: `[WEEKDAYS] [[YEAR-]MONTH-DAY] [HOUR:MINUTE[:SECOND]] [ZONE]`.
//!
//! It is translated for the error message only, so that stored expressions stay readable for every release.

use super::{is_valid, normalize_zone};

/// systemd's shorthands that have no cron alias.
const SHORTHANDS: [(&str, &str); 2] = [("quarterly", "*-01,04,07,10-01"), ("semiannually", "*-01,07-01")];
const PREFIX: &str = "oncalendar=";
const DIALECT: &str = "is in systemd's OnCalendar syntax";

pub(super) fn advice(plain: &str) -> Option<String> {
    let prefixed = plain.split_at_checked(PREFIX.len()).filter(|(key, _)| key.eq_ignore_ascii_case(PREFIX));
    let text = prefixed.map_or(plain, |(_, value)| value.trim());
    let shorthand = SHORTHANDS.iter().find(|(name, _)| name.eq_ignore_ascii_case(text));
    let mut words: Vec<&str> = shorthand.map_or(text, |(_, long)| *long).split_whitespace().collect();
    let is_marked = words.len() <= 4 && words.iter().any(|word| is_time(word) || is_full_date(word));
    if prefixed.is_none() && !is_marked {
        return None;
    }
    let zone = words.pop_if(|last| last.starts_with(char::is_alphabetic) && normalize_zone(last).is_ok());
    let zone = zone.map(|zone| format!(" with the time zone {zone}")).unwrap_or_default();
    match translate(&words).filter(|expression| is_valid(expression)) {
        Some(expression) => Some(format!("{DIALECT}; write \"{expression}\"{zone}")),
        None if prefixed.is_some() || words.iter().any(|word| is_full_date(word) || word.contains("..")) => {
            Some(format!(
                "{DIALECT}; write a cron expression such as \"0 9 * * MON-FRI\", see `raftsman help cron`"
            ))
        }
        None => None,
    }
}

fn is_time(word: &str) -> bool {
    word.contains(':') && is_numeric(word)
}

/// Matches dates such as `*-*-01` or `2031-02~03`. Cron ranges such as `1-5,7-9` do not match, because they
/// do not start with a year.
fn is_full_date(word: &str) -> bool {
    let parts: Vec<&str> = word.split(['-', '~']).collect();
    matches!(parts[..], [year, _, _] if year == "*" || year.len() >= 4) && is_numeric(word)
}

fn is_numeric(word: &str) -> bool {
    word.chars().all(|c| c.is_ascii_digit() || "*,./:-~".contains(c))
}

/// Translates to five fields if the second is 0 and any year matches, and otherwise to Quartz.
fn translate(mut words: &[&str]) -> Option<String> {
    let mut take = |is_it: fn(&str) -> bool, default: &str| match words.split_first() {
        Some((word, rest)) if is_it(word) => {
            words = rest;
            (*word).to_owned()
        }
        _ => default.to_owned(),
    };
    let weekday = take(|word| word.starts_with(char::is_alphabetic), "*");
    let date = take(|word| !word.contains(':'), "*-*");
    let time = take(is_time, "0:0");
    // `~3` is the third day from the end of the month.
    let (date, from_end) = match date.split_once('~') {
        Some((month, days)) => (format!("{month}-*"), Some(days.parse::<u8>().ok()?.checked_sub(1)?)),
        None => (date, None),
    };
    let (mut date, mut time) = (date.rsplit('-').map(field), time.split(':').map(field));
    let (day, month, year) = (date.next()?, date.next()?, date.next().filter(|year| year != "*"));
    let day = from_end.map_or(day, |days| if days == 0 { "L".into() } else { format!("L-{days}") });
    let (hour, minute, second) = (time.next()?, time.next()?, time.next().unwrap_or_else(|| "0".into()));
    let weekday = field(weekday.trim_end_matches(',')).to_ascii_uppercase();
    // systemd requires both the day and the weekday to match, but cron requires only one, so that case cannot
    // be translated.
    if !words.is_empty() || date.next().or(time.next()).is_some() || day != "*" && weekday != "*" {
        return None;
    }
    if second == "0" && year.is_none() && from_end.is_none() {
        return Some(format!("{minute} {hour} {day} {month} {weekday}"));
    }
    let (day, weekday) = if weekday == "*" { (day, "?".into()) } else { ("?".into(), weekday) };
    let year = year.map(|year| format!(" {year}")).unwrap_or_default();
    Some(format!("{second} {minute} {hour} {day} {month} {weekday}{year}"))
}

/// Converts a field to cron syntax: `08..17/02` becomes `8-17/2`.
fn field(text: &str) -> String {
    let without_zeros = |part: &str| {
        let digits = part.trim_end_matches([',', '-', '/']);
        digits
            .parse::<u16>()
            .map_or_else(|_| part.to_owned(), |number| format!("{number}{}", &part[digits.len()..]))
    };
    text.replace("..", "-").split_inclusive([',', '-', '/']).map(without_zeros).collect()
}
