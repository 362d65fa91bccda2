//! Validates one field of a cron expression and rewrites it into syntax that the parser crates accept.
//!
//! Names become numbers, a wrapping range (`FRI-MON`, `22-2`) becomes a list, an open step (`5/15`) gets an
//! end, and a bare `L` weekday becomes Saturday as in Quartz. Every error suggests a fix. The `cron` and
//! `croner` crates then evaluate the rewritten field (see `cron_crates`), except for days counted from the end of
//! the month (`L-2`), which neither supports.

/// The first year that an expression may list.
pub const YEAR_MIN: u16 = 1970;
/// The last year that an expression may list, which is croner's limit.
pub const YEAR_MAX: u16 = 5000;

/// The dialect of an expression. The dialects number the weekdays differently.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Dialect {
    /// Six or seven fields, starting with the second, as in LTS. Weekdays are 1 (Sunday) to 7.
    Quartz,
    /// Five fields, starting with the minute. Weekdays are 0 (Sunday) to 6, and 7 is also Sunday.
    Vixie,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Unit {
    Second,
    Minute,
    Hour,
    DayOfMonth,
    Month,
    Weekday(Dialect),
    Year,
}

const MONTHS: [&str; 12] =
    ["JAN", "FEB", "MAR", "APR", "MAY", "JUN", "JUL", "AUG", "SEP", "OCT", "NOV", "DEC"];
pub(super) const WEEKDAYS: [&str; 7] = ["SUN", "MON", "TUE", "WED", "THU", "FRI", "SAT"];

impl Unit {
    pub(super) fn name(self) -> &'static str {
        match self {
            Unit::Second => "second",
            Unit::Minute => "minute",
            Unit::Hour => "hour",
            Unit::DayOfMonth => "day of month",
            Unit::Month => "month",
            Unit::Weekday(_) => "weekday",
            Unit::Year => "year",
        }
    }

    /// Returns the minimum and maximum value.
    fn bounds(self) -> (u16, u16) {
        match self {
            Unit::Second | Unit::Minute => (0, 59),
            Unit::Hour => (0, 23),
            Unit::DayOfMonth => (1, 31),
            Unit::Month => (1, 12),
            Unit::Weekday(Dialect::Quartz) => (1, 7),
            Unit::Weekday(Dialect::Vixie) => (0, 6),
            Unit::Year => (YEAR_MIN, YEAR_MAX),
        }
    }

    /// Describes the valid values, for error messages.
    fn allowed(self) -> &'static str {
        match self {
            Unit::Second | Unit::Minute => "0 to 59",
            Unit::Hour => "0 to 23",
            Unit::DayOfMonth => "1 to 31, L, LW, L-3 or 15W",
            Unit::Month => "1 to 12 or JAN to DEC",
            Unit::Weekday(Dialect::Quartz) => "1 (Sunday) to 7 or SUN to SAT, 6L or 6#3",
            Unit::Weekday(Dialect::Vixie) => "0 (Sunday) to 7 (Sunday again) or SUN to SAT, 5L or 5#3",
            Unit::Year => "1970 to 5000",
        }
    }

    fn names(self) -> &'static [&'static str] {
        match self {
            Unit::Month => &MONTHS,
            Unit::Weekday(_) => &WEEKDAYS,
            Unit::Second | Unit::Minute | Unit::Hour | Unit::DayOfMonth | Unit::Year => &[],
        }
    }

    fn is_day(self) -> bool {
        matches!(self, Unit::DayOfMonth | Unit::Weekday(_))
    }
}

/// A day that depends on the month.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SpecialDay {
    /// `L`, `L-3`, `LW` or `L-3W`: `back` days before the last day. With `W`, the nearest Monday to Friday in
    /// the same month.
    FromEnd { back: u16, weekday: bool },
    /// `15W`: the Monday to Friday that is nearest to the 15th and in the same month.
    NearestWeekday(u16),
    /// `6L`: the last of a weekday, in the dialect's numbers.
    Last(u16),
    /// `6#3`: the nth of a weekday, in the dialect's numbers.
    Nth(u16, u16),
}

impl SpecialDay {
    /// Returns whether neither parser crate supports this day, so that the calendar must evaluate it itself.
    pub(super) fn needs_own_evaluation(self) -> bool {
        matches!(self, SpecialDay::FromEnd { back: 1.., .. })
    }
}

/// A validated field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Field {
    /// The text for the parser crates. It is empty if they support none of the field's items.
    pub(super) rewritten: String,
    pub(super) specials: Vec<SpecialDay>,
    /// Whether the field is `*` or `?`. It then matches any value, and the other day field alone selects the
    /// days.
    pub(super) is_any: bool,
    /// Whether the field starts with a star, as in `*/2`.
    pub(super) is_starred: bool,
}

impl Field {
    /// Parses one field from upper-case `text`. The error is a lower-case phrase that names the field.
    pub(super) fn parse(unit: Unit, text: &str) -> Result<Field, String> {
        Field::parse_items(unit, text).map_err(|problem| format!("{} {text:?} {problem}", unit.name()))
    }

    fn parse_items(unit: Unit, text: &str) -> Result<Field, String> {
        if text == "*" || (text == "?" && unit.is_day()) {
            return Ok(Field { rewritten: text.into(), specials: vec![], is_any: true, is_starred: true });
        }
        if text.contains('?') {
            return Err("has a ?, which may only stand alone as day of month or weekday; use *".into());
        }
        let (mut parts, mut specials) = (vec![], vec![]);
        if text.split(',').any(str::is_empty) {
            let full: Vec<&str> = text.split(',').filter(|item| !item.is_empty()).collect();
            return Err(format!(
                "has an empty list item; write {}",
                if full.is_empty() { "*".into() } else { full.join(",") }
            ));
        }
        for item in text.split(',') {
            match parse_special(unit, item)? {
                Some(day) => {
                    specials.push(day);
                    if !day.needs_own_evaluation() {
                        parts.push(rewrite_special(unit, day));
                    }
                }
                None => parts.push(rewrite_item(unit, item)?),
            }
        }
        reject_l_with_lw(&specials)?;
        Ok(Field {
            rewritten: parts.join(","),
            specials,
            is_any: false,
            is_starred: text.starts_with(['*', '/']),
        })
    }
}

/// Rejects `L,LW`, because croner would treat it as `LW` alone.
fn reject_l_with_lw(specials: &[SpecialDay]) -> Result<(), String> {
    let last_day = specials.contains(&SpecialDay::FromEnd { back: 0, weekday: false });
    let last_weekday = specials.contains(&SpecialDay::FromEnd { back: 0, weekday: true });
    if last_day && last_weekday {
        return Err("has both L and LW; use a separate job for each".into());
    }
    Ok(())
}

/// Parses an item with `L`, `W` or `#`. Returns `None` for other items, including names such as `JUL` and
/// `WED`.
fn parse_special(unit: Unit, item: &str) -> Result<Option<SpecialDay>, String> {
    match unit {
        Unit::DayOfMonth => special_day_of_month(item),
        Unit::Weekday(dialect) => special_weekday(unit, dialect, item),
        Unit::Second | Unit::Minute | Unit::Hour | Unit::Month | Unit::Year => Ok(None),
    }
}

fn special_day_of_month(item: &str) -> Result<Option<SpecialDay>, String> {
    let (day, weekday) = match item.strip_suffix('W') {
        Some(day) => (day, true),
        None => (item, false),
    };
    if let Some(back) = day.strip_prefix('L') {
        let back = match back.strip_prefix('-') {
            Some(days) => parse_number(days).filter(|days| *days <= 30),
            None if back.is_empty() => Some(0),
            None => None,
        };
        let day = back.map(|back| SpecialDay::FromEnd { back, weekday });
        return day.map(Some).ok_or_else(|| "is not L, LW or L-n with n from 0 to 30".into());
    }
    if !weekday {
        return Ok(None);
    }
    match parse_number(day).filter(|day| (1..=31).contains(day)) {
        Some(day) => Ok(Some(SpecialDay::NearestWeekday(day))),
        None => Err("has a W without one day from 1 to 31 before it, as in 15W or LW".into()),
    }
}

fn special_weekday(unit: Unit, dialect: Dialect, item: &str) -> Result<Option<SpecialDay>, String> {
    if item == "L" && dialect == Dialect::Vixie {
        return Err(
            "has an L without a weekday; write 6 for Saturday or 6L for the last Saturday of the month"
                .into(),
        );
    }
    if let Some((weekday, nth)) = item.split_once('#') {
        let weekday = parse_value(unit, weekday)?;
        return match parse_number(nth).filter(|nth| (1..=5).contains(nth)) {
            Some(nth) => Ok(Some(SpecialDay::Nth(weekday, nth))),
            None => {
                Err("has a # without a number from 1 to 5 after it, as in FRI#3 for the third Friday".into())
            }
        };
    }
    match item.strip_suffix('L').filter(|weekday| !weekday.is_empty()) {
        Some(weekday) => parse_value(unit, weekday).map(|weekday| Some(SpecialDay::Last(weekday))),
        None => Ok(None),
    }
}

fn rewrite_special(unit: Unit, day: SpecialDay) -> String {
    debug_assert!(unit.is_day() && !day.needs_own_evaluation());
    match day {
        SpecialDay::FromEnd { weekday: false, .. } => "L".into(),
        SpecialDay::FromEnd { weekday: true, .. } => "LW".into(),
        SpecialDay::NearestWeekday(day) => format!("{day}W"),
        SpecialDay::Last(weekday) => format!("{weekday}L"),
        SpecialDay::Nth(weekday, nth) => format!("{weekday}#{nth}"),
    }
}

/// Rewrites an ordinary item: `*/5`, `5`, `1-5`, `1-5/2`, `5/15` or a wrapping range.
fn rewrite_item(unit: Unit, item: &str) -> Result<String, String> {
    if item == "*" {
        return Err("has a * in a list; write only *".into());
    }
    if item == "L" && unit == Unit::Weekday(Dialect::Quartz) {
        return Ok("7".into());
    }
    let (range, step) = match item.split_once('/') {
        Some((range, step)) => (range, Some(parse_step(unit, step)?)),
        None => (item, None),
    };
    let (low, high) = unit.bounds();
    let (from, to) = match (range, range.split_once('-')) {
        ("*", _) => (low, high),
        ("", _) if step.is_some() && unit != Unit::Weekday(Dialect::Vixie) => (low, high),
        // 7 normally parses as 0 (Sunday), but this range means the whole week.
        ("0-7" | "SUN-7", _) if unit == Unit::Weekday(Dialect::Vixie) => (low, high),
        (_, Some((from, to))) => (parse_value(unit, from)?, parse_value(unit, to)?),
        (_, None) if step.is_none() => return parse_value(unit, range).map(|value| value.to_string()),
        (_, None) => (parse_value(unit, range)?, high),
    };
    Ok(rewrite_range(unit, from, to, step.unwrap_or(1))?
        .unwrap_or_else(|| expand_wrapping_range(unit, from, to, step.unwrap_or(1))))
}

/// Formats a range for the parser crates. Returns `None` if it wraps around.
fn rewrite_range(unit: Unit, from: u16, to: u16, step: u16) -> Result<Option<String>, String> {
    match (from <= to, step) {
        (true, 1) => Ok(Some(format!("{from}-{to}"))),
        (true, step) => Ok(Some(format!("{from}-{to}/{step}"))),
        (false, _) if unit == Unit::Year => Err("ends before it begins; years do not wrap".into()),
        (false, _) => Ok(None),
    }
}

/// Expands a wrapping range into a list.
fn expand_wrapping_range(unit: Unit, from: u16, to: u16, step: u16) -> String {
    let (low, high) = unit.bounds();
    let count = high - low + 1;
    let mut values: Vec<u16> =
        (from..=to + count).step_by(usize::from(step)).map(|value| (value - low) % count + low).collect();
    values.sort_unstable();
    values.iter().map(u16::to_string).collect::<Vec<_>>().join(",")
}

fn parse_step(unit: Unit, text: &str) -> Result<u16, String> {
    let (low, high) = unit.bounds();
    let most = high - low + 1;
    match parse_number(text) {
        Some(step) if (1..=most).contains(&step) => Ok(step),
        Some(step) if step > most => {
            Err(format!("has the step {text:?}; a step is 1 to {most}{}", interval_hint(unit, step)))
        }
        Some(_) | None => Err(format!("has the step {text:?}; a step is 1 to {most}")),
    }
}

/// Suggests `@every` for a step that exceeds the range of its field.
fn interval_hint(unit: Unit, step: u16) -> String {
    let (period, units, letter) = match unit {
        Unit::Second => ("minute", "seconds", 's'),
        Unit::Minute => ("hour", "minutes", 'm'),
        Unit::Hour => ("day", "hours", 'h'),
        Unit::DayOfMonth => ("month", "days", 'd'),
        Unit::Month | Unit::Weekday(_) | Unit::Year => return String::new(),
    };
    format!(" and restarts each {period}; for an interval of {step} {units} write @every {step}{letter}")
}

/// Parses a number or a name.
fn parse_value(unit: Unit, text: &str) -> Result<u16, String> {
    let (low, high) = unit.bounds();
    let named =
        unit.names().iter().position(|name| *name == text).and_then(|index| u16::try_from(index).ok());
    if let Some(index) = named {
        return Ok(index + low);
    }
    match parse_number(text) {
        Some(7) if unit == Unit::Weekday(Dialect::Vixie) => Ok(0),
        Some(value) if (low..=high).contains(&value) => Ok(value),
        Some(24) if unit == Unit::Hour => Err("has 24, and the hours are 0 to 23; midnight is 0".into()),
        None if text.starts_with('H') => Err(format!(
            "has {text:?}, which is Jenkins' hash syntax and is not supported; choose a value, {}",
            unit.allowed()
        )),
        Some(_) | None => Err(format!("has {text:?}, which is not {}", unit.allowed())),
    }
}

fn parse_number(text: &str) -> Option<u16> {
    text.bytes().all(|digit| digit.is_ascii_digit()).then(|| text.parse().ok()).flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    const QUARTZ: Unit = Unit::Weekday(Dialect::Quartz);
    const VIXIE: Unit = Unit::Weekday(Dialect::Vixie);

    #[test]
    fn unsupported_syntax_is_rewritten() {
        let cases = [
            (Unit::Hour, "22-2", "0,1,2,22,23"),
            (Unit::Hour, "22-3/2", "0,2,22"),
            (Unit::Minute, "5/15", "5-59/15"),
            (Unit::Minute, "*/20", "0-59/20"),
            (Unit::Second, "/20", "0-59/20"),
            (Unit::Month, "NOV-FEB", "1,2,11,12"),
            (Unit::Month, "JUL,SEP", "7,9"),
            (Unit::DayOfMonth, "28-3", "1,2,3,28,29,30,31"),
            (Unit::DayOfMonth, "15W,L", "15W,L"),
            (Unit::DayOfMonth, "L-2", ""),
            (QUARTZ, "FRI-MON", "1,2,6,7"),
            (QUARTZ, "L", "7"),
            (QUARTZ, "FRIL", "6L"),
            (QUARTZ, "MON#2", "2#2"),
            (QUARTZ, "WED", "4"),
            (VIXIE, "5-7", "0,5,6"),
            (VIXIE, "0-7", "0-6"),
            (VIXIE, "7", "0"),
            (VIXIE, "FRI-SUN", "0,5,6"),
            (VIXIE, "SAT-1", "0,1,6"),
            (Unit::Year, "2026/2", "2026-5000/2"),
        ];
        for (unit, text, expected) in cases {
            assert_eq!(Field::parse(unit, text).unwrap().rewritten, expected, "{unit:?} {text}");
        }
    }

    #[test]
    fn errors_name_the_field_the_problem_and_the_fix() {
        let cases = [
            (Unit::Minute, "60", "minute \"60\" has \"60\", which is not 0 to 59"),
            (
                Unit::Hour,
                "*/25",
                "hour \"*/25\" has the step \"25\"; a step is 1 to 24 and restarts each day; \
                 for an interval of 25 hours write @every 25h",
            ),
            (Unit::Hour, "*/0", "hour \"*/0\" has the step \"0\"; a step is 1 to 24"),
            (
                Unit::Hour,
                "?",
                "hour \"?\" has a ?, which may only stand alone as day of month or weekday; use *",
            ),
            (Unit::Hour, "1,,2", "hour \"1,,2\" has an empty list item; write 1,2"),
            (Unit::Month, "JULY", "month \"JULY\" has \"JULY\", which is not 1 to 12 or JAN to DEC"),
            (Unit::DayOfMonth, "L-31", "day of month \"L-31\" is not L, LW or L-n with n from 0 to 30"),
            (
                Unit::DayOfMonth,
                "W",
                "day of month \"W\" has a W without one day from 1 to 31 before it, as in 15W or LW",
            ),
            (
                Unit::DayOfMonth,
                "L,LW",
                "day of month \"L,LW\" has both L and LW; use a separate job for each",
            ),
            (QUARTZ, "0", "weekday \"0\" has \"0\", which is not 1 (Sunday) to 7 or SUN to SAT, 6L or 6#3"),
            (
                QUARTZ,
                "6#6",
                "weekday \"6#6\" has a # without a number from 1 to 5 after it, as in FRI#3 \
                 for the third Friday",
            ),
            (
                VIXIE,
                "L",
                "weekday \"L\" has an L without a weekday; write 6 for Saturday or 6L for the last Saturday of the month",
            ),
            (
                VIXIE,
                "8",
                "weekday \"8\" has \"8\", which is not 0 (Sunday) to 7 (Sunday again) or SUN to SAT, 5L or 5#3",
            ),
            (Unit::Year, "1969", "year \"1969\" has \"1969\", which is not 1970 to 5000"),
            (Unit::Year, "2030-2027", "year \"2030-2027\" ends before it begins; years do not wrap"),
        ];
        for (unit, text, expected) in cases {
            assert_eq!(Field::parse(unit, text), Err(expected.to_owned()));
        }
        for nonsense in
            ["", "-", "/", "1-", "-1", "1/", "1-2-3", "1/2/3", "99999", "+1", "1 2", "#", "L#", "W#1"]
        {
            for unit in [Unit::Minute, Unit::DayOfMonth, Unit::Month, QUARTZ, VIXIE, Unit::Year] {
                assert!(Field::parse(unit, nonsense).is_err(), "{unit:?} {nonsense:?}");
            }
        }
    }
}
