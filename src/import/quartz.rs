//! Reproduces the quirks of the cron parser in LTS and XXL-JOB.
//!
//! Both use an old Quartz parser. It silently ignores text after a day or month name (`MON-FRI/2` runs on all
//! five days), and keeps only one day of a list that contains `W` or `#`. An imported job must keep its
//! actual schedule, so such expressions are rewritten to their effective form.

const DAY_OF_MONTH: usize = 3;
const WEEKDAY: usize = 5;
const FIELDS_MAX: usize = 7;
/// The length of a day or month name. Quartz reads only this many letters of a longer name.
const NAME_LENGTH: usize = 3;

const WEEKDAYS: [&str; 7] = ["SUN", "MON", "TUE", "WED", "THU", "FRI", "SAT"];

/// Returns the expression as Quartz interpreted it, or unchanged if Raftsman interprets it the same way.
pub(super) fn effective_expression(expression: &str) -> String {
    let upper = expression.to_ascii_uppercase();
    let written: Vec<&str> = upper.split_whitespace().collect();
    let ran: Vec<String> =
        written.iter().take(FIELDS_MAX).enumerate().map(|(at, text)| field(at, text)).collect();
    if ran.iter().eq(written.iter().copied()) { expression.to_owned() } else { ran.join(" ") }
}

fn field(at: usize, text: &str) -> String {
    let items: Vec<String> =
        text.split(',').filter(|item| !item.is_empty()).map(|text| item(at, text)).collect();
    if items.len() > 1 {
        if items.iter().any(|item| item == "*") {
            return "*".into();
        }
        if let Some(one) = single_day_of_list(at, &items) {
            return one;
        }
    }
    items.join(",")
}

/// Returns the single day that Quartz keeps from a list with `W` or `#`, which is the earliest one.
fn single_day_of_list(at: usize, items: &[String]) -> Option<String> {
    match at {
        DAY_OF_MONTH if items.iter().any(|item| item.ends_with('W')) => {
            let days: Option<Vec<u8>> =
                items.iter().map(|item| item.trim_end_matches('W').parse().ok()).collect();
            days?.into_iter().min().map(|first| format!("{first}W"))
        }
        WEEKDAY => {
            let nth = items.iter().find_map(|item| item.split_once('#'))?.1;
            let days: Option<Vec<usize>> =
                items.iter().map(|item| weekday(item.split('#').next()?)).collect();
            days?.into_iter().min().map(|first| format!("{first}#{nth}"))
        }
        _ => None,
    }
}

/// Parses a day of the week, where 1 is Sunday.
fn weekday(text: &str) -> Option<usize> {
    let named = WEEKDAYS.iter().position(|name| *name == text).map(|at| at + 1);
    named.or_else(|| text.parse().ok().filter(|day| (1..=7).contains(day)))
}

fn item(at: usize, text: &str) -> String {
    let is_named = text.is_ascii()
        && text.len() > NAME_LENGTH
        && text[..NAME_LENGTH].bytes().all(|c| c.is_ascii_uppercase());
    if is_named && [DAY_OF_MONTH + 1, WEEKDAY].contains(&at) {
        return name(text);
    }
    without_invalid_step(at, text).unwrap_or_else(|| text.to_owned())
}

/// Keeps a name, a range of two names, or a name with `#` or `L`, and drops the rest.
fn name(text: &str) -> String {
    let (from, rest) = text.split_at(NAME_LENGTH);
    match rest.as_bytes()[0] {
        b'-' if rest.len() > NAME_LENGTH => format!("{from}{}", &rest[..=NAME_LENGTH]),
        b'-' | b'#' => text.to_owned(),
        b'L' => format!("{from}L"),
        _ => from.to_owned(),
    }
}

/// Reduces an item to its start value if its step is 0 or larger than the field's range.
fn without_invalid_step(at: usize, text: &str) -> Option<String> {
    let values = [60, 60, 24, 31, 12, 7].get(at)?;
    let (range, step) = text.split_once('/')?;
    let step: u32 = step.parse().ok()?;
    let from = range.split('-').next().filter(|from| from.parse::<u32>().is_ok())?;
    (step == 0 || step > *values).then(|| from.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_that_quartz_ignored_is_dropped() {
        for (written, ran) in [
            ("0 0 9 ? * MON-FRI/2", "0 0 9 ? * MON-FRI"),
            ("0 0 9 ? * MON/2", "0 0 9 ? * MON"),
            ("0 0 9 ? * MONDAY", "0 0 9 ? * MON"),
            ("0 0 9 ? * MONDAY-FRIDAY", "0 0 9 ? * MON"),
            ("0 0 9 1 JAN-DEC/3 ?", "0 0 9 1 JAN-DEC ?"),
            ("0 0/90 * * * ?", "0 0 * * * ?"),
            ("0 5/0 * * * ?", "0 5 * * * ?"),
            ("0 1, * * * ?", "0 1 * * * ?"),
            ("0 0 9 5,15W * ?", "0 0 9 5W * ?"),
            ("0 0 9 ? * FRI#2,MON", "0 0 9 ? * 2#2"),
            ("0 0 9 ? * MON * every Monday", "0 0 9 ? * MON *"),
        ] {
            assert_eq!(effective_expression(written), ran, "{written}");
        }
    }

    #[test]
    fn unambiguous_expressions_are_unchanged() {
        for text in [
            "0 0/5  * * * ?",
            "0 0 9 ? * mon-fri",
            "0 0 9 ? * 2-6/2",
            "0 0 9 L-3W * ?",
            "0 0 9 LW * ?",
            "0 0 9 ? * FRI#3",
            "0 0 9 ? * FRIL 2030",
            "0 0 9 ? * 6L",
            "0 0 9 1,15 JUN,JUL ?",
            "*/5 * * * *",
            "MON-",
            "订单",
            "",
        ] {
            assert_eq!(effective_expression(text), text);
        }
    }
}
