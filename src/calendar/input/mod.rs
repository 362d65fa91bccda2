//! Normalises a user's cron input into the text that is stored.
//!
//! Valid input is stored unchanged. Invalid but unambiguous input (full-width characters, `MONDAY`, `GMT+8`)
//! is rewritten into a spelling that every release can parse. Anything else is rejected with a suggestion.
//! One kind of valid input is rejected too: numeric [weekdays] that mean different days in different
//! dialects.
//!
//! Stored jobs are never normalised again, so an accepted expression keeps its meaning. The expression and
//! the time zone are handled separately, because an update may change only one of them.

mod characters;
mod crontab;
mod suggestions;
mod systemd;
mod weekdays;
mod zone;

use raftsman_domain::limits::EXPRESSION_BYTES_MAX;
use raftsman_domain::{CronSchedule, FieldError};

use super::expression::CronExpression;

pub use weekdays::weekday_note;
pub use zone::normalize_zone;

/// The longest input that is normalised. It exceeds the stored limit because a full-width character takes
/// three bytes and becomes one.
const INPUT_BYTES_MAX: usize = 4 * EXPRESSION_BYTES_MAX;

/// Returns the schedule with its expression and time zone in their stored form.
///
/// # Errors
/// Returns the errors for both `cron.expression` and `cron.time_zone`, with suggestions.
pub fn normalize_schedule(cron: &CronSchedule) -> Result<CronSchedule, Vec<FieldError>> {
    match (normalize_expression(&cron.expression), normalize_zone(&cron.time_zone)) {
        (Ok(expression), Ok(time_zone)) => Ok(CronSchedule { expression, time_zone, dst: cron.dst }),
        (expression, time_zone) => Err(expression.err().into_iter().chain(time_zone.err()).collect()),
    }
}

/// Returns an expression in its stored form.
///
/// # Errors
/// Returns a [`FieldError`] for `cron.expression` with a suggestion.
pub fn normalize_expression(text: &str) -> Result<String, FieldError> {
    if text.len() > INPUT_BYTES_MAX {
        return CronExpression::parse(text).map(|_| text.to_owned());
    }
    let plain = characters::to_plain_ascii(text);
    let joined = characters::join_lists(&plain);
    for spelled in [text, &plain, &joined] {
        if let Ok(cron) = CronExpression::parse(spelled) {
            return weekdays::check(&cron).map(|()| spelled.to_owned());
        }
    }
    match (suggestions::suggest(&plain), CronExpression::parse(&plain)) {
        (Some(problem), _) => Err(FieldError::new("cron.expression", problem)),
        (None, Ok(cron)) => Ok(cron.as_str().to_owned()),
        (None, Err(error)) => Err(FieldError { problem: error.problem + &crontab::hint(&plain), ..error }),
    }
}

/// Returns whether `text` can be stored unchanged.
fn is_valid(text: &str) -> bool {
    CronExpression::parse(text).is_ok_and(|cron| weekdays::check(&cron).is_ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error_for(text: &str) -> String {
        normalize_expression(text).expect_err(text).problem
    }

    #[test]
    fn valid_input_is_stored_unchanged() {
        for text in [
            "0 15 10 ? * MON-FRI",
            " 0  9\t* * 1 ",
            "@Daily",
            "@every 90s",
            "0 0 0 L-3 * ?",
            "0 0 0 15w * ? 2030",
            "0 0 9 ? * 2-6",
            "0\u{a0}9 * * 1-5",
        ] {
            assert_eq!(normalize_expression(text).as_deref(), Ok(text));
        }
    }

    #[test]
    fn full_width_and_typographic_input_is_normalised() {
        for (text, stored) in [
            ("０ ０ ９ ？ ＊ ２－６", "0 0 9 ? * 2-6"),
            ("0　0　9，18　＊　＊　？", "0 0 9,18 * * ?"),
            ("0 0 9、18 * * ?", "0 0 9,18 * * ?"),
            ("0 0/5 9–17 * * ？", "0 0/5 9-17 * * ?"),
            ("＠daily", "@daily"),
            ("'0 0 9 * * ?'", "0 0 9 * * ?"),
            ("“0 9 * * *”", "0 9 * * *"),
            ("`*/5 * * * *`", "*/5 * * * *"),
            (r"\*/5 \* \* \* \*", "*/5 * * * *"),
            ("\u{feff}0 9 * * *\u{200b}", "0 9 * * *"),
            ("0 0 9 ? * MONDAY-Friday", "0 0 9 ? * MON-FRI"),
            ("0 0 9 ? * tues,thurs", "0 0 9 ? * TUE,THU"),
            ("0 0 9 1 january,Sept ?", "0 0 9 1 JAN,SEP ?"),
            ("0 0 9 ? * FRIDAYL", "0 0 9 ? * FRIL"),
            ("0 0 9 ? * monday#2", "0 0 9 ? * MON#2"),
            ("0 9 * * MON, WED , FRI", "0 9 * * MON,WED,FRI"),
            ("0 0 9 ? * MON - FRI", "0 0 9 ? * MON-FRI"),
            ("0 0 9 ? * 6 #3", "0 0 9 ? * 6#3"),
        ] {
            assert_eq!(normalize_expression(text).as_deref(), Ok(stored), "{text}");
            assert_eq!(normalize_expression(stored).as_deref(), Ok(stored), "normalisation is idempotent");
            assert!(CronExpression::parse(stored).is_ok());
        }
    }

    #[test]
    fn invalid_input_gets_a_suggestion() {
        for (text, advice) in [
            ("0 0/90 * * * ?", "write @every 90m"),
            ("0/90 * * * * ?", "write @every 90s"),
            ("0 */36 * * *", "write @every 36h"),
            ("0 1, * * * ?", "write 1"),
            ("0 1,,2 * * * ?", "write 1,2"),
            ("0 0 24 * * ?", "midnight is 0"),
            ("H/5 * * * *", "choose a value"),
            ("0 0 9 ? * 0", "write SUN"),
            ("0 0 9 * * 0,6", "write SUN,SAT"),
            ("daily", "write \"@daily\""),
            ("@minutely", "write \"* * * * *\""),
            ("every 5 minutes", "write \"@every 5m\""),
            ("@every 1.5 hours", "write \"@every 1h30m\""),
            ("rate(2 days)", "write \"@every 2d\""),
            ("cron(0 9 ? * MON-FRI *)", "write \"0 0 9 ? * MON-FRI *\""),
            ("0 9 ? * MON-FRI 2030", "write \"0 0 9 ? * MON-FRI 2030\""),
            ("0 9 * * * /usr/bin/backup.sh", "write \"0 9 * * *\""),
            ("0 9 * * * /bin/x", "write \"0 9 * * *\""),
            ("*/5 * * * * root run-parts /etc/x", "write \"*/5 * * * *\""),
            ("0 0 9 * * ? # the morning's report", "write \"0 0 9 * * ?\""),
            ("0 9 * * *\n0 18 * * *", "submit a job for each"),
            ("0 0 9 * * ?; 0 0 18 * * ?", "submit a job for each"),
            ("9:30", "write \"30 9 * * *\""),
        ] {
            assert!(error_for(text).contains(advice), "{text}: {}", error_for(text));
        }
    }

    #[test]
    fn other_invalid_input_reports_its_first_error() {
        for (text, problem) in [
            ("", "is empty"),
            ("hello", "has 1 field"),
            ("0 0 9 1 * MON", "restricts both"),
            ("0 61 * * * ?", "minute \"61\""),
            ("@reboot", "a cluster does not reboot"),
            ("TZ=UTC 0 9 * * *", "starts with a time zone"),
        ] {
            assert!(error_for(text).contains(problem), "{text}: {}", error_for(text));
        }
    }

    #[test]
    fn expression_and_zone_errors_are_both_reported() {
        let cron = CronSchedule {
            expression: "0 0 9 * * 1-5".into(),
            time_zone: "Mars".into(),
            dst: raftsman_domain::DstRule::Auto,
        };
        let fields: Vec<_> =
            normalize_schedule(&cron).unwrap_err().into_iter().map(|error| error.field).collect();
        assert_eq!(fields, ["cron.expression", "cron.time_zone"]);
    }
}
