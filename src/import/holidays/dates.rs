//! Parses the spellings of dates and ranges in date lists. An ambiguous date is an error, never a guess.

use std::str::FromStr;

use jiff::civil::Date;

use super::{YEAR_MIN, clean_name};

/// Official lists reach back before 1970, but a year before this one is a typing error.
const PLAUSIBLE_YEAR_MIN: i16 = 1900;
const RANGE_MARKS: [&str; 16] =
    ["...", "..", "--", "-", "–", "—", "~", "～", "/", "to", "through", "thru", "until", "bis", "至", "到"];
#[rustfmt::skip]
const MONTHS: [&str; 12] = [
    "january", "february", "march", "april", "may", "june", "july", "august", "september", "october", "november",
    "december",
];
const WEEKDAYS: [&str; 7] = ["monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"];
/// Spreadsheets and databases append a midnight to dates.
#[rustfmt::skip]
const MIDNIGHTS: [&str; 10] = [
    "T00:00:00.000Z", "T00:00:00Z", "T00:00:00", " 00:00:00.000", " 00:00:00", " 0:00:00", " 00:00", " 0:00",
    " 12:00:00 AM", " 12:00 AM",
];

/// The order of day and month in a date that ends with its year.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DateOrder {
    DayFirst,
    MonthFirst,
}

impl FromStr for DateOrder {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<DateOrder, Self::Err> {
        match text.to_ascii_lowercase().as_str() {
            "dmy" => Ok(DateOrder::DayFirst),
            "mdy" => Ok(DateOrder::MonthFirst),
            _ => Err("expected dmy or mdy"),
        }
    }
}

/// What is known about the date order of a file.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Order {
    Unknown,
    Given(DateOrder),
    Inferred(DateOrder),
}

impl Order {
    /// Infers the order from the dates that have only one reading, provided that they agree.
    pub(super) fn infer<'a>(cells: impl Iterator<Item = &'a str>) -> Order {
        let is_day = |part: &str| part.len() == 2 && part > "12";
        let mut orders =
            cells.flat_map(word_starts).filter_map(date_parts).filter_map(|([a, b, c], separator, _)| {
                let is_evidence = separator != '.' && a.len() <= 2 && c.len() == 4 && is_day(a) != is_day(b);
                is_evidence.then(|| if is_day(a) { DateOrder::DayFirst } else { DateOrder::MonthFirst })
            });
        orders
            .next()
            .filter(|first| orders.all(|other| other == *first))
            .map_or(Order::Unknown, Order::Inferred)
    }
}

/// Parses one date in any spelling that a list may use.
///
/// # Errors
/// Fails if the text is not a date or is ambiguous.
pub fn parse_date(text: &str) -> Result<Date, String> {
    match leading_date(text.trim(), Order::Unknown)? {
        Some((date, "")) if date.year() >= YEAR_MIN => Ok(date),
        Some((_, "")) => Err(format!("{text} is before {YEAR_MIN}")),
        _ => Err(format!("{text:?} is not a date such as 2026-10-01")),
    }
}

/// Whether the text starts with a date, even an invalid or ambiguous one.
pub(super) fn starts_with_date(text: &str) -> bool {
    leading_date(text, Order::Unknown) != Ok(None)
}

/// Whether the text starts with a date that has no words.
pub(super) fn starts_with_numeric_date(text: &str) -> bool {
    date_parts(text).is_some()
}

/// Returns the valid readings of all dates anywhere in the text.
pub(super) fn mentioned_dates(text: &str, order: Order) -> impl Iterator<Item = Date> {
    let order = if order == Order::Unknown { Order::Inferred(DateOrder::DayFirst) } else { order };
    word_starts(text).filter_map(move |rest| Some(leading_date(rest, order).ok()??.0))
}

pub(super) fn ends_at_midnight(text: &str) -> bool {
    let text = format!(" {}", text.to_ascii_uppercase());
    MIDNIGHTS.iter().any(|midnight| text.ends_with(midnight))
}

/// Whether two cells are the halves of a date such as `Oct 1, 2026`.
pub(super) fn is_split_date(left: &str, right: &str) -> bool {
    let mut words = left.rsplit([' ', '.']).filter(|word| !word.is_empty());
    let (Some(last), Some(previous)) = (words.next(), words.next()) else { return false };
    let year = number(right.trim_start()).map_or("", |(year, _)| year);
    named_date(&format!("{previous} {last} {year}")).is_some_and(|(_, rest)| rest.is_empty())
}

/// Parses the date or inclusive range at the start of `text`, and returns the text after it.
pub(super) fn leading_range(text: &str, order: Order) -> Result<Option<(Date, Date, &str)>, String> {
    let Some((first, rest)) = leading_date(text, order)? else { return Ok(None) };
    if let Some(second) = after_range_mark(without_weekday(rest))
        && let Some((last, after)) = leading_date(second, order)?
    {
        let has_weekdays = after_range_mark(rest).is_none();
        return Ok(Some((first, last, if has_weekdays { without_weekday(after) } else { after })));
    }
    if after_range_mark(rest).and_then(number).is_some() {
        return Err(format!(
            "{:?} looks like a range; write both dates in full, such as 2026-10-01..2026-10-07",
            clean_name(text)
        ));
    }
    Ok(Some((first, first, rest)))
}

/// Whether the text after a date looks like the shortened end of a range, as in `(Mon) - 24 (Wed)` or `to Dec 24`.
pub(super) fn is_partial_range(rest: &str) -> bool {
    after_range_mark(without_weekday(rest))
        .map(without_weekday)
        .is_some_and(|end| number(named(end, &MONTHS).map_or(end, |(_, rest)| rest.trim_start())).is_some())
}

fn after_range_mark(text: &str) -> Option<&str> {
    RANGE_MARKS.iter().find_map(|mark| {
        let (start, rest) = text.trim_start().split_at_checked(mark.len())?;
        start.eq_ignore_ascii_case(mark).then(|| rest.trim_start())
    })
}

/// Skips the English name of a weekday, or one word in parentheses, which is a weekday in any language.
fn without_weekday(text: &str) -> &str {
    let trimmed = text.trim_start_matches([' ', ',']);
    let in_parentheses = || {
        let inner = trimmed.strip_prefix(['(', '（'])?;
        inner.trim_start_matches(|c: char| c.is_alphabetic() || c == '.').strip_prefix([')', '）'])
    };
    let rest = named(trimmed, &WEEKDAYS).map(|(_, rest)| rest).or_else(in_parentheses);
    rest.map_or(text, |rest| rest.trim_start_matches([' ', ',']))
}

/// Parses the date at the start of `text`, and returns the text after it. Returns `None` if there is no date.
fn leading_date(text: &str, order: Order) -> Result<Option<(Date, &str)>, String> {
    let text = without_weekday(text);
    let before = |rest: &str| &text[..text.len() - rest.len()];
    let found = match date_parts(text) {
        Some((parts, separator, rest)) => {
            let numbers = year_month_day(parts, separator, order);
            Some((numbers.map_err(|problem| format!("{} {problem}", before(rest)))?, rest))
        }
        None => named_date(text),
    };
    let Some(([year, month, day], rest)) = found else { return Ok(None) };
    let written = before(rest);
    let date = i8::try_from(month).ok().zip(i8::try_from(day).ok());
    let date =
        date.and_then(|(month, day)| Date::new(year, month, day).ok()).filter(|_| year >= PLAUSIBLE_YEAR_MIN);
    let date = date.ok_or_else(|| format!("{written} is not a valid date from {YEAR_MIN} to 9999"))?;
    let rest = MIDNIGHTS.iter().find_map(|midnight| rest.strip_prefix(*midnight)).unwrap_or(rest);
    if rest.strip_prefix('T').is_some_and(|time| time.starts_with(|c: char| c.is_ascii_digit())) {
        return Err(format!(
            "{written} has a time, so its date depends on the time zone; write only the date"
        ));
    }
    Ok(Some((date, rest)))
}

fn year_month_day(parts: [&str; 3], separator: char, order: Order) -> Result<[i16; 3], String> {
    let [a, b, c] = parts.map(|part| part.parse::<i16>().unwrap_or(0));
    let order = match order {
        _ if parts[0].len() == 4 => return Ok([a, b, c]),
        _ if parts[2].len() != 4 => {
            return Err("is ambiguous without a four-digit year; write it like 2026-10-01".into());
        }
        Order::Given(order) => order,
        // Dates with dots start with the day.
        _ if separator == '.' || a > 12 || a == b => DateOrder::DayFirst,
        _ if b > 12 => DateOrder::MonthFirst,
        Order::Inferred(order) => order,
        Order::Unknown => {
            return Err(format!(
                "is ambiguous; write {c}-{a:02}-{b:02} or {c}-{b:02}-{a:02}, or pass --date-order for a date list"
            ));
        }
    };
    Ok(if order == DateOrder::DayFirst { [c, b, a] } else { [c, a, b] })
}

/// Splits off a date such as `1 Oct 2026` or `October 1st, 2026`, and returns its year, month and day.
fn named_date(text: &str) -> Option<([i16; 3], &str)> {
    const GAP: [char; 6] = [' ', '\u{a0}', '-', '/', '.', ','];
    fn day_of_month(text: &str) -> Option<(i16, &str)> {
        let (day, rest) = number(text).filter(|(day, _)| day.len() <= 2)?;
        let rest =
            ["st", "nd", "rd", "th"].iter().find_map(|suffix| rest.strip_prefix(suffix)).unwrap_or(rest);
        Some((day.parse().ok()?, rest))
    }
    let (month, day, rest) = if let Some((day, rest)) = day_of_month(text) {
        let (month, rest) = named(rest.trim_start_matches(GAP), &MONTHS)?;
        (month, day, rest)
    } else {
        let (month, rest) = named(text, &MONTHS)?;
        let (day, rest) = day_of_month(rest.trim_start_matches(GAP))?;
        (month, day, rest)
    };
    let (year, rest) = number(rest.trim_start_matches(GAP)).filter(|(year, _)| year.len() == 4)?;
    Some(([year.parse().ok()?, month, day], rest))
}

/// Splits off one of `names` or its abbreviation, and returns its number, starting at 1.
fn named<'a>(text: &'a str, names: &[&str]) -> Option<(i16, &'a str)> {
    let (word, rest) = text.split_at(text.bytes().take_while(u8::is_ascii_alphabetic).count());
    let is_meant = |name: &str| {
        word.len() >= 3 && name.get(..word.len()).is_some_and(|start| start.eq_ignore_ascii_case(word))
    };
    let (_, number) = names.iter().zip(1..).find(|(name, _)| is_meant(name))?;
    Some((number, rest.strip_prefix('.').filter(|rest| !rest.starts_with('.')).unwrap_or(rest)))
}

/// Splits off three numbers, and returns them with their separator and the remaining text.
fn date_parts(text: &str) -> Option<([&str; 3], char, &str)> {
    let (first, rest) = number(text)?;
    if first.len() == 8 {
        return Some(([&first[..4], &first[4..6], &first[6..]], '-', rest));
    }
    let separator = rest.chars().next().filter(|c| "-/.年".contains(*c))?;
    let (second, rest) = number(rest[separator.len_utf8()..].trim_start_matches(' '))?;
    let rest = rest.strip_prefix(if separator == '年' { '月' } else { separator })?;
    let (third, rest) = number(rest.trim_start_matches(' '))?;
    Some(([first, second, third], separator, rest.strip_prefix(['日', '号']).unwrap_or(rest)))
}

fn number(text: &str) -> Option<(&str, &str)> {
    let length = text.bytes().take_while(u8::is_ascii_digit).count();
    (length > 0).then(|| text.split_at(length))
}

/// Returns the text from the start of each word or number on.
fn word_starts(text: &str) -> impl Iterator<Item = &str> {
    let starts =
        text.match_indices(|c: char| c.is_ascii_alphanumeric()).map(|(index, _)| text.split_at(index));
    starts.filter(|(before, _)| !before.ends_with(|c: char| c.is_ascii_alphanumeric())).map(|(_, rest)| rest)
}
