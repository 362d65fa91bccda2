//! Parses the text of a cron expression.
//!
//! There are three forms: fields (six or seven for Quartz, five for Vixie), an alias such as `@daily`, and
//! `@every 90s`. The number of fields determines the dialect. Letters cannot, because `JUL` and `WED` contain
//! an `L` and a `W`. Parsing is case-insensitive.

use std::fmt;
use std::str::FromStr;

use raftsman_domain::limits::{EXPRESSION_BYTES_MAX, SPAN_MS_MAX};
use raftsman_domain::{FieldError, Millis};

use super::cron_crates::CronFields;
use super::field::{Dialect, Field, Unit};
use super::local_pattern::LocalPattern;

/// The shortest interval of `@every`.
pub const EVERY_MIN: Millis = Millis::from_secs(1);
/// The longest interval of `@every`: ten years.
pub const EVERY_MAX: Millis = Millis::new(SPAN_MS_MAX);

/// Each alias with its equivalent five-field expression.
pub(super) const ALIASES: [(&str, &str); 7] = [
    ("@YEARLY", "0 0 1 1 *"),
    ("@ANNUALLY", "0 0 1 1 *"),
    ("@MONTHLY", "0 0 1 * *"),
    ("@WEEKLY", "0 0 * * 0"),
    ("@DAILY", "0 0 * * *"),
    ("@MIDNIGHT", "0 0 * * *"),
    ("@HOURLY", "0 * * * *"),
];

/// A syntactically valid cron expression. `PreparedCron::check_fires` checks whether it ever fires.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CronExpression {
    text: String,
    pub(super) form: Form,
}

/// The parsed form of an expression.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Form {
    /// A pattern of local times.
    Wall(Box<(CronFields, LocalPattern)>),
    /// A fixed interval that is independent of local time.
    Every(Millis),
}

impl CronExpression {
    /// Parses a Quartz expression (6 or 7 fields), a Vixie expression (5 fields), an alias such as `@daily`,
    /// or `@every 1h30m`.
    ///
    /// # Errors
    /// Returns a [`FieldError`] for `cron.expression` that describes the problem and the fix.
    pub fn parse(text: &str) -> Result<CronExpression, FieldError> {
        let text = text.trim();
        match parse_form(text) {
            Ok(form) => Ok(CronExpression { text: text.to_owned(), form }),
            Err(problem) => Err(FieldError::new("cron.expression", problem)),
        }
    }

    /// Returns the original text without surrounding whitespace.
    pub fn as_str(&self) -> &str {
        &self.text
    }
}

impl FromStr for CronExpression {
    type Err = FieldError;
    fn from_str(text: &str) -> Result<CronExpression, FieldError> {
        CronExpression::parse(text)
    }
}

impl fmt::Display for CronExpression {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

fn parse_form(text: &str) -> Result<Form, String> {
    if text.len() > EXPRESSION_BYTES_MAX {
        return Err(format!("has {} bytes; at most {EXPRESSION_BYTES_MAX} are allowed", text.len()));
    }
    if let Some(invalid) = text.chars().find(|c| c.is_control() && *c != '\t') {
        return Err(format!("contains the control character {invalid:?}; remove it"));
    }
    let upper = text.to_ascii_uppercase();
    match upper.strip_prefix('@') {
        Some(_) => parse_alias(&upper),
        None if upper.starts_with("TZ=") || upper.starts_with("CRON_TZ=") => {
            Err("starts with a time zone; set the job's time zone instead".into())
        }
        None => parse_fields(&upper),
    }
}

fn parse_alias(upper: &str) -> Result<Form, String> {
    if let Some(duration) = upper.strip_prefix("@EVERY ") {
        return parse_every(duration.trim());
    }
    if let Some((_, fields)) = ALIASES.iter().find(|(alias, _)| *alias == upper) {
        return parse_fields(fields);
    }
    let shown = upper.to_ascii_lowercase();
    match upper {
        "@REBOOT" => Err("is @reboot, but a cluster does not reboot; submit a real time job instead".into()),
        _ => Err(format!(
            "has the unknown alias {shown:?}; the aliases are @yearly, @annually, @monthly, @weekly, @daily, @midnight, \
             @hourly and @every with an interval such as 90s"
        )),
    }
}

/// Parses the interval of `@every`, such as `90s`, `5m`, `1h30m` or `2d`.
fn parse_every(duration: &str) -> Result<Form, String> {
    let seconds = seconds_of(duration).ok_or_else(|| {
        format!(
            "has the invalid interval {:?} after @every; write whole numbers with d, h, m or \
             s, such as 90s or 1h30m",
            duration.to_ascii_lowercase()
        )
    })?;
    let every = Millis::from_secs(seconds);
    if every < EVERY_MIN {
        return Err("has an @every interval under 1s; the minimum is 1s".into());
    }
    if every > EVERY_MAX {
        return Err("has an @every interval over ten years; the maximum is 3660d".into());
    }
    Ok(Form::Every(every))
}

fn seconds_of(duration: &str) -> Option<u64> {
    let mut rest = duration;
    let mut seconds: u64 = 0;
    while !rest.is_empty() {
        let digits = rest.find(|c: char| !c.is_ascii_digit())?;
        let number: u64 = rest[..digits].parse().ok()?;
        let unit = match rest.as_bytes()[digits] {
            b'D' => 24 * 3600,
            b'H' => 3600,
            b'M' => 60,
            b'S' => 1,
            _ => return None,
        };
        seconds = seconds.checked_add(number.checked_mul(unit)?)?;
        rest = &rest[digits + 1..];
    }
    (!duration.is_empty()).then_some(seconds)
}

fn parse_fields(upper: &str) -> Result<Form, String> {
    let texts: Vec<&str> = upper.split_whitespace().collect();
    let fields = match texts[..] {
        [minute, hour, day_of_month, month, weekday] => {
            fields_of(Dialect::Vixie, ["0", minute, hour, day_of_month, month, weekday, "*"])?
        }
        [second, minute, hour, day_of_month, month, weekday] => {
            fields_of(Dialect::Quartz, [second, minute, hour, day_of_month, month, weekday, "*"])?
        }
        [second, minute, hour, day_of_month, month, weekday, year] => {
            fields_of(Dialect::Quartz, [second, minute, hour, day_of_month, month, weekday, year])?
        }
        _ => return Err(field_count_error(texts.len())),
    };
    match fields.dialect {
        Dialect::Quartz => check_quartz_days(&fields)?,
        Dialect::Vixie => check_vixie_days(&fields)?,
    }
    let wall = fields.wall()?;
    Ok(Form::Wall(Box::new((fields, wall))))
}

fn field_count_error(count: usize) -> String {
    match count {
        0 => "is empty; write for example \"0 0/5 * * * ?\"".into(),
        _ => format!(
            "has {count} field{}; write 5 (minute hour day-of-month month weekday), 6 (second \
             first) or 7 (year last)",
            if count == 1 { "" } else { "s" }
        ),
    }
}

fn fields_of(dialect: Dialect, texts: [&str; 7]) -> Result<CronFields, String> {
    let [second, minute, hour, day_of_month, month, weekday, year] = texts;
    Ok(CronFields {
        dialect,
        second: Field::parse(Unit::Second, second)?,
        minute: Field::parse(Unit::Minute, minute)?,
        hour: Field::parse(Unit::Hour, hour)?,
        day_of_month: Field::parse(Unit::DayOfMonth, day_of_month)?,
        month: Field::parse(Unit::Month, month)?,
        weekday: Field::parse(Unit::Weekday(dialect), weekday)?,
        year: Field::parse(Unit::Year, year)?,
    })
}

/// Rejects an expression that restricts both day fields, as Quartz does. The `cron` crate would require both
/// to match and croner either.
fn check_quartz_days(fields: &CronFields) -> Result<(), String> {
    if fields.day_of_month.is_any || fields.weekday.is_any {
        return Ok(());
    }
    Err("restricts both the day of month and the weekday; with 6 or 7 fields one of them must be ? or *"
        .into())
}

/// With five fields, a day matches if either restricted day field matches. Implementations disagree on
/// whether `*/2` counts as a restriction, so that case is rejected.
fn check_vixie_days(fields: &CronFields) -> Result<(), String> {
    let (day_of_month, weekday) = (&fields.day_of_month, &fields.weekday);
    if day_of_month.is_any || weekday.is_any {
        return Ok(());
    }
    if day_of_month.is_starred || weekday.is_starred {
        return Err(
            "restricts both the day of month and the weekday, one of them by */n, which some crons read as \
                    \"and\" and some as \"or\"; write a range such as 1-31/2 for \"or\""
                .into(),
        );
    }
    if day_of_month.specials.iter().any(|day| day.needs_own_evaluation()) {
        return Err("restricts both the day of month by L-n and the weekday; one of them must be *".into());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn problem(text: &str) -> String {
        CronExpression::parse(text).expect_err("the expression must be rejected").problem
    }

    fn wall(text: &str) -> LocalPattern {
        match CronExpression::parse(text).unwrap().form {
            Form::Wall(both) => both.1,
            Form::Every(_) => panic!("{text} is an interval"),
        }
    }

    #[test]
    fn every_dialect_is_parsed() {
        for text in [
            "0 0/1 * * * ?",
            "0 15 10 ? * MON-FRI",
            "0 0 12 1/5 * ?",
            "0 15 10 ? * 6#3",
            "0 0 0 L * ?",
            "0 0 0 LW * ?",
            "0 0 0 L-2W * ?",
            "0 0 0 ? * L",
            "0 0 0 ? * FRI-MON",
            "0 0 22-2 * * ?",
            "0 0 0 1 1 ? 2101",
            "*/5 * * * *",
            "0 9 * * 1",
            "0 0 13 * FRI",
            "0 0 L-2 * *",
            " @Hourly ",
            "@annually",
            "@midnight",
            "@every 1h30m",
            "@EVERY 90s",
            "0 15 10 ? jul wed",
            "59 59 23 31 12 ? 2027-2030",
            "0 0 0 * * *",
        ] {
            assert!(CronExpression::parse(text).is_ok(), "{text}: {:?}", CronExpression::parse(text));
        }
        assert_eq!(CronExpression::parse(" 0 9 * * 1\t").unwrap().to_string(), "0 9 * * 1");
    }

    #[test]
    fn the_weekdays_of_five_fields_and_of_six_are_numbered_differently() {
        assert_eq!(wall("0 9 * * 1"), wall("0 9 * * MON"));
        assert_eq!(wall("0 9 * * 7"), wall("0 9 * * SUN"));
        assert_eq!(wall("0 9 * * 5-7"), wall("0 9 * * FRI-SUN"));
        assert_eq!(wall("0 9 * * 0-7"), wall("0 9 * * *"));
        assert_eq!(wall("0 0 9 ? * 1"), wall("0 9 * * SUN"));
        assert_eq!(wall("0 0 9 ? * 2-6"), wall("0 9 * * MON-FRI"));
        assert_eq!(wall("0 0 9 ? * 6L"), wall("0 9 * * FRIL"));
        assert_eq!(wall("0 0 9 ? * 6#2"), wall("0 9 * * 5#2"));
        assert_eq!(wall("0 0 9 ? * L"), wall("0 9 * * SAT"));
    }

    #[test]
    fn ranges_wrap() {
        assert_eq!(wall("0 0 9 ? * FRI-MON"), wall("0 0 9 ? * FRI,SAT,SUN,MON"));
        assert_eq!(wall("0 0 22-2 * * ?"), wall("0 0 22,23,0,1,2 * * ?"));
        assert_eq!(wall("0 0 0 1 NOV-FEB ?"), wall("0 0 0 1 11,12,1,2 ?"));
    }

    #[test]
    fn an_alias_is_its_five_fields() {
        assert_eq!(wall("@weekly"), wall("0 0 * * SUN"));
        assert_eq!(wall("@yearly"), wall("0 0 0 1 1 ?"));
        assert_eq!(wall("@hourly"), wall("0 0 * * * *"));
    }

    #[test]
    fn both_parsers_agree_on_shared_syntax() {
        // croner parses the first expression because of its `L`.
        assert_eq!(wall("0 0 9 L * ?").days, wall("0 0 9 L-0 * ?").days);
        assert_eq!(wall("0 0/7 9-17 ? 1-6 2-6 2098-2100").days, wall("0 0/7 9-17 ? 1-6 2-6 2098-2101").days);
        assert_eq!(
            wall("0 0/7 9-17 ? 1-6 2-6 2098-2100").minutes,
            wall("0 0/7 9-17 ? 1-6 2-6 2098-2101").minutes
        );
        assert_eq!(wall("0 0 9 1 1 ? */2").years, wall("0 0 9 1 1 ? 1970/2").years);
    }

    #[test]
    fn every_takes_whole_units() {
        for (text, seconds) in [("90s", 90), ("5m", 300), ("1h30m", 5400), ("2d", 172_800), ("1s", 1)] {
            let expression = CronExpression::parse(&format!("@every {text}")).unwrap();
            assert_eq!(expression.form, Form::Every(Millis::from_secs(seconds)));
        }
        for text in ["", "s", "5", "1.5h", "-5s", "90S 3", "500ms", "99999999999999999999s", "5µ"] {
            assert!(problem(&format!("@every {text}")).contains("@every"), "{text}");
        }
        assert_eq!(problem("@every 0s"), "has an @every interval under 1s; the minimum is 1s");
        assert_eq!(problem("@every 4000d"), "has an @every interval over ten years; the maximum is 3660d");
    }

    #[test]
    fn errors_suggest_a_fix() {
        let fields = "write 5 (minute hour day-of-month month weekday), 6 (second first) or 7 (year last)";
        assert_eq!(problem(""), "is empty; write for example \"0 0/5 * * * ?\"");
        assert_eq!(problem("* * * *"), format!("has 4 fields; {fields}"));
        assert_eq!(problem("hello"), format!("has 1 field; {fields}"));
        assert_eq!(problem(&"* ".repeat(8)), format!("has 8 fields; {fields}"));
        assert_eq!(
            problem("0 0 0 15 * MON"),
            "restricts both the day of month and the weekday; with 6 or 7 fields one of them must be ? or *"
        );
        assert!(problem("0 0 */2 * MON").contains("write a range such as 1-31/2"));
        assert!(problem("0 0 L-2 * MON").contains("one of them must be *"));
        assert!(problem("@reboot").contains("submit a real time job instead"));
        assert!(problem("@fortnightly").contains("\"@fortnightly\"; the aliases are @yearly"));
        assert!(problem("CRON_TZ=UTC 0 0 * * *").contains("set the job's time zone"));
        assert_eq!(problem(&"x".repeat(257)), "has 257 bytes; at most 256 are allowed");
        assert_eq!(problem("0 0\n* * *"), "contains the control character '\\n'; remove it");
        assert_eq!(problem("0 0 25 * * ?"), "hour \"25\" has \"25\", which is not 0 to 23");
        assert!(problem("0 0 0 ? * ë").contains("weekday"));
    }
}
