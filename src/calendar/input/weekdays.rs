//! Detects numeric weekdays whose dialect is ambiguous.
//!
//! `0 0 9 * * 1-5` has six fields like Quartz, where 1 is Sunday. However, Quartz requires a `?` in one of
//! the day fields. The libraries that accept six fields without it (Spring and the Go and JavaScript crons)
//! count from 0, so there it means Monday to Friday.

use raftsman_domain::FieldError;

use super::super::expression::{CronExpression, Form};
use super::super::field::{Dialect, WEEKDAYS};

/// Rejects weekdays whose meaning depends on the dialect, unless a `?` identifies the expression as Quartz.
pub(super) fn check(cron: &CronExpression) -> Result<(), FieldError> {
    let Form::Wall(fields_and_wall) = &cron.form else { return Ok(()) };
    let is_quartz = fields_and_wall.0.day_of_month.rewritten == "?";
    let Some(weekdays) = dialect_dependent(cron).filter(|_| !is_quartz) else { return Ok(()) };
    let (cron, quartz) = (named(weekdays, Dialect::Vixie), named(weekdays, Dialect::Quartz));
    let problem = format!(
        "has the weekday {weekdays:?} and no ?: write {cron}, or ? as day of month; cron and Spring count from 0 and mean \
         {cron}, Quartz counts from 1 and means {quartz}"
    );
    Err(FieldError::new("cron.expression", problem))
}

/// A note for a valid expression whose weekday digits mean other days in Spring, which also accepts `?`.
pub fn weekday_note(expression: &str) -> Option<String> {
    let cron = CronExpression::parse(expression).ok()?;
    let weekdays = dialect_dependent(&cron)?;
    let (quartz, spring) = (named(weekdays, Dialect::Quartz), named(weekdays, Dialect::Vixie));
    Some(format!(
        "note: the weekday {weekdays:?} is read as {quartz}, as in Quartz; if the expression comes from Spring, write {spring}"
    ))
}

/// The weekday field of an expression with seconds, if it means other days when counted from 0.
fn dialect_dependent(cron: &CronExpression) -> Option<&str> {
    let Form::Wall(fields_and_wall) = &cron.form else { return None };
    let (fields, wall) = fields_and_wall.as_ref();
    if fields.dialect == Dialect::Vixie || fields.weekday.is_any {
        return None;
    }
    let weekdays = cron.as_str().split_whitespace().nth(5)?;
    match CronExpression::parse(&format!("0 0 * * {weekdays}")).ok()?.form {
        Form::Wall(from_zero) => (from_zero.1.days != wall.days).then_some(weekdays),
        Form::Every(_) => None,
    }
}

/// Replaces the numbers in a weekday field with names: `1-5/2` becomes `MON-FRI/2` or `SUN-THU/2`.
pub(super) fn named(field: &str, dialect: Dialect) -> String {
    let item = |item: &str| {
        let (days, rest) = item.split_at(item.find(['/', '#']).unwrap_or(item.len()));
        let days: Vec<String> = days.split('-').map(|day| name(day, dialect)).collect();
        days.join("-") + rest
    };
    field.split(',').map(item).collect::<Vec<_>>().join(",")
}

/// Replaces one number with its name and keeps a suffix such as `L`. Other text is unchanged.
fn name(day: &str, dialect: Dialect) -> String {
    let (number, rest) = day.split_at(day.find(|c: char| !c.is_ascii_digit()).unwrap_or(day.len()));
    let number = number.parse::<usize>().ok();
    let index = match dialect {
        Dialect::Vixie => number.filter(|number| *number <= 7).map(|number| number % 7),
        Dialect::Quartz => number.and_then(|number| number.checked_sub(1)),
    };
    index.and_then(|index| WEEKDAYS.get(index)).map_or_else(|| day.to_owned(), |name| format!("{name}{rest}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error_for(text: &str) -> Option<String> {
        check(&CronExpression::parse(text).expect("the expression parses")).err().map(|error| error.problem)
    }

    #[test]
    fn six_fields_without_a_question_mark_require_names() {
        assert_eq!(
            error_for("0 0 9 * * 1-5").as_deref(),
            Some(
                "has the weekday \"1-5\" and no ?: write MON-FRI, or ? as day of month; cron and Spring count from 0 and \
                 mean MON-FRI, Quartz counts from 1 and means SUN-THU"
            )
        );
        for (text, names) in [
            ("0 0 9 * * 1", "write MON,"),
            ("0 0 9 * * 7", "write SUN,"),
            ("0 0 9 * * 1,3 2030", "write MON,WED,"),
            ("0 0 9 * * 6L", "write SATL,"),
            ("0 0 9 * * 6#3", "write SAT#3,"),
            ("0 0 9 * * 2-6/2", "write TUE-SAT/2,"),
        ] {
            assert!(
                error_for(text).is_some_and(|message| message.contains(names)),
                "{text}: {:?}",
                error_for(text)
            );
        }
    }

    #[test]
    fn unambiguous_numeric_weekdays_are_accepted() {
        for text in [
            "0 0 9 ? * 1-5",
            "0 0 9 ? * 1-5 2030",
            "0 9 * * 1-5",
            "0 0 9 * * MON-FRI",
            "0 0 9 * * MON-FRI/2",
            "0 0 9 * * 1-7",
            "0 0 9 * * */2",
            "0 0 9 * * *",
            "0 0 9 * * ?",
            "0 0 9 1-5 * ?",
            "0 0 9 1-5 * *",
            "0 0 9 * * L",
            "@weekly",
            "@every 5m",
        ] {
            assert_eq!(error_for(text), None, "{text}");
        }
    }
}
