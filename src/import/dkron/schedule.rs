//! Parses Dkron schedules: six cron fields with Sunday as 0, `~` for a value hashed from the job name, and
//! descriptors such as `@daily`.

use raftsman_domain::{Millis, Timestamp};

/// A parsed Dkron schedule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum DkronSchedule {
    Manually,
    At(Timestamp),
    /// Once at this time, or late within the grace period.
    After(Timestamp, Millis),
    Every(Millis),
    Cron {
        expression: String,
        /// The time zone that the schedule itself specifies.
        zone: Option<String>,
        /// A descriptor uses the server's time zone, regardless of the job's.
        is_descriptor: bool,
    },
}

const DESCRIPTORS: [(&str, &str); 8] = [
    ("@yearly", "0 0 1 1 *"),
    ("@annually", "0 0 1 1 *"),
    ("@monthly", "0 0 1 * *"),
    ("@weekly", "0 0 * * 0"),
    ("@daily", "0 0 * * *"),
    ("@midnight", "0 0 * * *"),
    ("@hourly", "0 * * * *"),
    ("@minutely", "* * * * *"),
];

const DAYS: [&str; 7] = ["SUN", "MON", "TUE", "WED", "THU", "FRI", "SAT"];
const DAY: usize = 3;
const WEEKDAY: usize = 5;

/// The first and last value of each field.
const RANGES: [(u64, u64); 6] = [(0, 59), (0, 59), (0, 23), (1, 31), (1, 12), (0, 6)];

/// The values that `~` can take in each field, as (count, first value).
const HASHED: [(u64, u64); 6] = [(60, 0), (60, 0), (24, 0), (28, 1), (12, 1), (7, 0)];

/// Parses the schedule of the job named `job`.
///
/// # Errors
/// Returns a message that describes why the schedule is invalid.
pub(super) fn read(schedule: &str, job: &str) -> Result<DkronSchedule, String> {
    let (zone, schedule) = split_zone(schedule.trim());
    let (word, argument) = schedule.split_once(char::is_whitespace).unwrap_or((schedule, ""));
    let (word, argument) = (word.to_ascii_lowercase(), argument.trim());
    let time =
        |text: &str| text.trim().parse::<Timestamp>().map_err(|invalid| format!("{word} {text}: {invalid}"));
    if let Some((_, expression)) = DESCRIPTORS.iter().find(|(name, _)| *name == word && argument.is_empty()) {
        return Ok(DkronSchedule::Cron { expression: (*expression).into(), zone, is_descriptor: true });
    }
    match word.as_str() {
        "@manually" => Ok(DkronSchedule::Manually),
        "@at" => time(argument).map(DkronSchedule::At),
        "@after" => {
            let (at, grace) = argument
                .split_once('<')
                .ok_or_else(|| format!("{schedule:?} has no grace period such as <PT2H"))?;
            Ok(DkronSchedule::After(time(at)?, grace_period(grace.trim())?))
        }
        "@every" => {
            let duration: Millis = argument.parse()?;
            // Dkron rounds down to whole seconds, with a minimum of one.
            Ok(DkronSchedule::Every(Millis::from_secs((duration.get() / 1000).max(1))))
        }
        _ if word.starts_with('@') => Err(format!(
            "{schedule:?} is not a Dkron schedule; expected six fields, a descriptor such as \
             @daily, @every, @at or @after"
        )),
        _ => Ok(DkronSchedule::Cron {
            expression: translate_fields(schedule, job)?,
            zone,
            is_descriptor: false,
        }),
    }
}

/// Splits a `CRON_TZ=ZONE` or `TZ=ZONE` prefix from the schedule.
fn split_zone(schedule: &str) -> (Option<String>, &str) {
    let zoned = schedule.strip_prefix("CRON_TZ=").or_else(|| schedule.strip_prefix("TZ="));
    match zoned.and_then(|rest| rest.split_once(char::is_whitespace)) {
        Some((zone, schedule)) => (Some(zone.to_owned()), schedule.trim_start()),
        None => (None, schedule),
    }
}

/// An ISO 8601 duration, with a month as 30 days and a year as 365.
fn grace_period(text: &str) -> Result<Millis, String> {
    let invalid = || format!("{text:?} is not an ISO 8601 duration such as PT2H");
    let duration: jiff::Span = text.parse().map_err(|_| invalid())?;
    let days = 365 * i64::from(duration.get_years()) + 30 * i64::from(duration.get_months());
    let rest = duration.years(0).months(0).to_duration(jiff::SpanRelativeTo::days_are_24_hours());
    let ms = i128::from(days) * 86_400_000 + rest.map_err(|_| invalid())?.as_millis();
    u64::try_from(ms).map(Millis::new).map_err(|_| invalid())
}

/// Whether a step is so large that only the first value of its range ever matched, as in `*/90` for the seconds.
pub(super) fn has_oversized_step(schedule: &str) -> bool {
    let (_, expression) = split_zone(schedule.trim());
    expression
        .split_whitespace()
        .zip(RANGES)
        .any(|(field, range)| without_oversized_steps(field, range) != field)
}

fn without_oversized_steps(field: &str, (first, last): (u64, u64)) -> String {
    let item = |item: &str| match item.split_once('/') {
        Some((range, step)) if step.parse::<u64>().is_ok_and(|step| step > last - first) => {
            let start = range.split('-').next().unwrap_or(range);
            if start == "*" || start == "?" { first.to_string() } else { start.to_owned() }
        }
        _ => item.to_owned(),
    };
    field.split(',').map(item).collect::<Vec<_>>().join(",")
}

/// Translates six Dkron fields into a Raftsman expression. If the seconds field is 0, the result uses crontab
/// syntax, so that the day-of-month and day-of-week fields keep their meaning.
fn translate_fields(expression: &str, job: &str) -> Result<String, String> {
    let hash: u64 = job.chars().map(|c| u64::from(u32::from(c))).sum();
    let translate_fields: Vec<String> = expression
        .split_whitespace()
        .zip(HASHED)
        .map(|(field, (values, first))| field.replace('~', &(hash % values + first).to_string()))
        .zip(RANGES)
        .map(|(field, range)| without_oversized_steps(&field.replace("?/", "*/"), range))
        .collect();
    if expression.split_whitespace().count() != HASHED.len() {
        return Err(format!("{expression:?} does not have the 6 fields that Dkron requires"));
    }
    let mut translate_fields: Vec<String> =
        translate_fields.into_iter().map(|field| if field == "?" { "*".into() } else { field }).collect();
    // Dkron treats `*/1` as `*`, so only the other day field restricts the days. A larger step is a
    // restriction of its own.
    for (at, all) in [(DAY, "1-31/"), (WEEKDAY, "0-6/")] {
        translate_fields[at] =
            if translate_fields[at] == "*/1" { "*".into() } else { translate_fields[at].replace("*/", all) };
    }
    if translate_fields[0].parse::<u8>().ok() == Some(0) {
        return Ok(translate_fields[1..].join(" "));
    }
    let weekday = weekdays(&translate_fields[WEEKDAY])?;
    let (day, weekday) = match (translate_fields[DAY].as_str(), weekday.as_str()) {
        (day, "*") => (day, "?"),
        ("*", weekday) => ("?", weekday),
        (day, weekday) => (day, weekday),
    };
    let field = |at: usize| translate_fields[at].as_str();
    Ok([field(0), field(1), field(2), day, field(4), weekday].join(" "))
}

/// Returns whether a translated expression fires in every hour. In both syntaxes, the hour is the fourth
/// field from the end.
pub(super) fn fires_every_hour(expression: &str) -> bool {
    expression.rsplit(' ').nth(3) == Some("*")
}

/// Translates a day-of-week field into day names, because Quartz syntax numbers the days from 1.
fn weekdays(field: &str) -> Result<String, String> {
    if field == "*" {
        return Ok(field.into());
    }
    let mut days = [false; 7];
    for item in field.split(',') {
        let (range, step) = item.split_once('/').unwrap_or((item, "1"));
        let (from, to) = range.split_once('-').unwrap_or((range, range));
        let step = step.parse::<usize>().ok().filter(|step| *step > 0);
        let bounds = match range {
            "*" => Some((0, 6)),
            // A step without a range continues to the end of the week.
            _ if item.contains('/') && !range.contains('-') => day(from).map(|from| (from, 6)),
            _ => day(from).zip(day(to)),
        };
        let (Some((from, to)), Some(step)) = (bounds, step) else {
            return Err(format!("{item:?} is not a valid day of the week"));
        };
        (from..=to).step_by(step).for_each(|day| days[day] = true);
    }
    let named = DAYS.iter().zip(days).filter(|(_, is)| *is).map(|(name, _)| *name);
    Ok(named.collect::<Vec<_>>().join(","))
}

fn day(text: &str) -> Option<usize> {
    let named = DAYS.iter().position(|name| name.eq_ignore_ascii_case(text));
    named.or_else(|| text.parse().ok().filter(|day| *day < 7))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cron(schedule: &str) -> String {
        match read(schedule, "job1") {
            Ok(DkronSchedule::Cron { expression, zone, .. }) => {
                zone.map_or(expression.clone(), |zone| format!("{expression} in {zone}"))
            }
            other => format!("{other:?}"),
        }
    }

    #[test]
    fn fields_translate_to_crontab_or_named_weekdays() {
        for (schedule, expression) in [
            ("0 30 2 * * *", "30 2 * * *"),
            ("0 */10 9-17 * * 1-5", "*/10 9-17 * * 1-5"),
            ("0 0 0 1 * 1", "0 0 1 * 1"),
            ("0 0 0 */2 * 1", "0 0 1-31/2 * 1"),
            ("0 0 0 1 * */1", "0 0 1 * *"),
            ("0 0 0 */1 * */3", "0 0 * * 0-6/3"),
            ("*/10 * * * * ?", "*/10 * * * * ?"),
            ("30 0 8 * * 1-5", "30 0 8 ? * MON,TUE,WED,THU,FRI"),
            ("30 0 8 * * 0,sat", "30 0 8 ? * SUN,SAT"),
            ("30 0 8 * * */3", "30 0 8 ? * SUN,WED,SAT"),
            ("30 0 8 * * 4/2", "30 0 8 ? * THU,SAT"),
            ("CRON_TZ=Asia/Tokyo 0 0 8 * * *", "0 8 * * * in Asia/Tokyo"),
            ("@daily", "0 0 * * *"),
            ("@minutely", "* * * * *"),
        ] {
            assert_eq!(cron(schedule), expression, "{schedule}");
        }
    }

    /// The character codes of `job1` add up to 364.
    #[test]
    fn hashed_values_match_dkron() {
        for (schedule, expression) in [
            ("0 ~ * * * *", "4 * * * *"),
            ("0 ~/15 ~ * * *", "4/15 4 * * *"),
            ("~ 0 0 ~ ~ *", "4 0 0 1 5 ?"),
            ("0 0 0 * * ~", "0 0 * * 0"),
        ] {
            assert_eq!(cron(schedule), expression, "{schedule}");
        }
    }

    #[test]
    fn descriptors_are_parsed_and_invalid_schedules_rejected() {
        assert_eq!(read("@every 1h30m10s", "a"), Ok(DkronSchedule::Every(Millis::from_secs(5410))));
        assert_eq!(read("@every 100ms", "a"), Ok(DkronSchedule::Every(Millis::from_secs(1))));
        assert_eq!(read("@manually", "a"), Ok(DkronSchedule::Manually));
        let at = "2031-01-02T03:04:05+08:00";
        assert_eq!(
            read(&format!("@at {at}"), "a"),
            Ok(DkronSchedule::At("2031-01-01T19:04:05Z".parse().unwrap()))
        );
        for invalid in ["", "* * * * *", "@reboot", "@every soon", "@at noon", "5 0 0 * * 9"] {
            assert!(read(invalid, "a").is_err(), "{invalid}");
        }
    }
}
