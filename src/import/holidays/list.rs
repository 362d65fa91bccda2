//! Reads lists of dates: one date or range in each row, with an optional name and other columns.

use jiff::civil::Date;

use super::{
    DayFile, DayType, ListedDay, Options, SPAN_DAYS_MAX, YEAR_MIN, clean_name, dates_from, days_between,
};
use crate::delimited_rows;

/// The most rows above the first date: a title, a subtitle and the column names.
const HEADER_ROWS_MAX: usize = 3;
/// Official lists reach back before 1970, but a year before this one is a typing error.
const PLAUSIBLE_YEAR_MIN: i16 = 1900;
const RANGE_MARKS: [&str; 16] =
    ["...", "..", "--", "-", "–", "—", "~", "～", "/", "to", "through", "thru", "until", "bis", "至", "到"];
/// The words of a header that mark the column with the last date of a range.
const END_HEADERS: [&str; 9] = ["end", "enddate", "to", "until", "last", "bis", "ende", "结束日期", "结束"];
const NAME_HEADERS: [&str; 9] =
    ["name", "holiday", "subject", "summary", "feiertag", "名称", "节日", "节日名称", "节假日"];

/// Adds the dates of all rows to `file`.
pub(super) fn convert(
    text: &str,
    day_type: DayType,
    options: &Options,
    file: &mut DayFile,
) -> Result<(), String> {
    let is_comment = |line: &str| ["#", "//"].iter().any(|mark| line.trim_start().starts_with(mark));
    let text: String =
        text.lines().flat_map(|line| [if is_comment(line) { "" } else { line }, "\n"]).collect();
    let text: String = text.chars().map(ascii_digit).collect();
    let (mut header, mut header_rows) = (Header::default(), 0);
    for (line, cells) in delimited_rows(&text).map_err(|error| error.to_string())? {
        let all = cells.join(" ");
        if all.trim().is_empty() {
            continue;
        }
        let Some(row) = row(&cells, header).map_err(|problem| format!("line {line}: {problem}"))? else {
            // A title may contain a year, but two numbers are probably a date in an unknown spelling.
            let numbers = all.split(|c: char| !c.is_ascii_digit()).filter(|part| !part.is_empty()).count();
            if !file.days.is_empty() || header_rows == HEADER_ROWS_MAX || numbers > 1 {
                return Err(format!(
                    "line {line}: {:?} has no date; write one such as 2026-10-01, or start the line with #",
                    clean_name(&all)
                ));
            }
            (header, header_rows) = (Header::of(&cells), header_rows + 1);
            file.notes.push(format!("line {line} was read as a header"));
            continue;
        };
        if row.first.year() < YEAR_MIN {
            file.leave_out(format!("dates before {YEAR_MIN}"), &row.name);
            continue;
        }
        let is_match = options.is_workday(&all);
        file.has_match |= is_match;
        let day_type = if is_match { DayType::Workday } else { day_type };
        if day_type == DayType::Holiday {
            file.check_name(&all);
        }
        let day = ListedDay { day_type, name: row.name.into() };
        dates_from(row.first)
            .take_while(|date| *date <= row.last)
            .try_for_each(|date| file.add(date, &day))?;
    }
    Ok(())
}

/// Parses one date in any spelling that a list may use.
///
/// # Errors
/// Fails if the text is not a date or is ambiguous.
pub fn parse_date(text: &str) -> Result<Date, String> {
    match leading_date(text.trim())? {
        Some((date, "")) if date.year() >= YEAR_MIN => Ok(date),
        Some((_, "")) => Err(format!("{text} is before {YEAR_MIN}")),
        _ => Err(format!("{text:?} is not a date such as 2026-10-01")),
    }
}

/// Replaces a full-width digit, as Japanese and Chinese keyboards type it.
fn ascii_digit(c: char) -> char {
    let digit = ('０'..='９').position(|wide| wide == c).and_then(|digit| u32::try_from(digit).ok());
    digit.and_then(|digit| char::from_digit(digit, 10)).unwrap_or(c)
}

/// The columns that a header row identifies.
#[derive(Clone, Copy, Default)]
struct Header {
    end: Option<usize>,
    name: Option<usize>,
}

impl Header {
    fn of(cells: &[String]) -> Header {
        let column = |words: &[&str]| {
            let has_word = |cell: String| cell.split([' ', '_', '-']).any(|word| words.contains(&word));
            cells
                .iter()
                .position(|cell| has_word(cell.to_lowercase()) && !cell.to_lowercase().contains("time"))
        };
        let name = column(&NAME_HEADERS[..1]).or_else(|| column(&NAME_HEADERS));
        Header { end: column(&END_HEADERS), name }
    }
}

struct Row {
    first: Date,
    last: Date,
    name: String,
}

/// Interprets the cells of a row. Returns `None` if it has no date.
fn row(cells: &[String], header: Header) -> Result<Option<Row>, String> {
    let (mut range, mut end, mut names) = (None, None, Vec::new());
    for (column, cell) in cells.iter().enumerate() {
        let Some((first, last, rest)) = leading_range(cell.trim())? else {
            if cell.contains(char::is_alphabetic) {
                names.push((Some(column) != header.name, cell.as_str()));
            }
            continue;
        };
        let rest = rest.trim_start_matches(|c: char| c.is_whitespace() || "#.:：,，;；、|-–".contains(c));
        if header.end == Some(column) {
            end = Some(last);
        } else if range.replace((first, last)).is_some() || leading_date(rest) != Ok(None) {
            return Err("has several dates, which could be a list or a range; write one date on each line or a range \
                        such as 2026-10-01..2026-10-07, or add a header such as start,end,name"
                .into());
        }
        if !rest.is_empty() {
            names.push((true, rest));
        }
    }
    let Some((first, last)) = range else { return Ok(None) };
    let last = end.unwrap_or(last);
    if !(0..SPAN_DAYS_MAX).contains(&days_between(first, last)) {
        return Err(format!(
            "the range from {first} to {last} must run forward and have at most {SPAN_DAYS_MAX} days"
        ));
    }
    let name = names.into_iter().min_by_key(|(is_other_column, _)| *is_other_column);
    Ok(Some(Row { first, last, name: name.map(|(_, name)| clean_name(name)).unwrap_or_default() }))
}

/// Parses the date or inclusive range at the start of `text`, and returns the text after it.
fn leading_range(text: &str) -> Result<Option<(Date, Date, &str)>, String> {
    let Some((first, rest)) = leading_date(text)? else { return Ok(None) };
    let after_mark =
        RANGE_MARKS.iter().find_map(|mark| rest.trim_start().strip_prefix(*mark)).map(str::trim_start);
    let Some(second) = after_mark.filter(|second| second.starts_with(|c: char| c.is_ascii_digit())) else {
        return Ok(Some((first, first, rest)));
    };
    match leading_date(second)? {
        Some((last, rest)) => Ok(Some((first, last, rest))),
        None => Err(format!(
            "{:?} looks like a range; write both dates in full, such as 2026-10-01..2026-10-07",
            clean_name(text)
        )),
    }
}

/// Parses the date at the start of `text`, and returns the text after it. Returns `None` if there is no date.
fn leading_date(text: &str) -> Result<Option<(Date, &str)>, String> {
    let Some((parts, separator, rest)) = date_parts(text) else { return Ok(None) };
    let written = &text[..text.len() - rest.len()];
    let [a, b, c] = parts.map(|part| part.parse::<i16>().unwrap_or(0));
    let (year, month, day) = match (parts[0].len(), parts[2].len()) {
        (4, _) => (a, b, c),
        // Dates with dots always start with the day.
        (_, 4) if separator == '.' || a > 12 || a == b => (c, b, a),
        (_, 4) if b > 12 => (c, a, b),
        (_, 4) => {
            return Err(format!("{written} is ambiguous; write {c}-{a:02}-{b:02} or {c}-{b:02}-{a:02}"));
        }
        _ => {
            return Err(format!(
                "{written} is ambiguous without a four-digit year; write it like 2026-10-01"
            ));
        }
    };
    let date = i8::try_from(month).ok().zip(i8::try_from(day).ok());
    let date =
        date.and_then(|(month, day)| Date::new(year, month, day).ok()).filter(|_| year >= PLAUSIBLE_YEAR_MIN);
    let date = date.ok_or_else(|| format!("{written} is not a valid date from {YEAR_MIN} to 9999"))?;
    // Spreadsheets and databases append a midnight to dates.
    let midnights = ["T00:00:00Z", "T00:00:00", " 00:00:00", " 0:00:00", " 00:00", " 0:00"];
    let rest = midnights.iter().find_map(|midnight| rest.strip_prefix(*midnight)).unwrap_or(rest);
    if rest.strip_prefix('T').is_some_and(|time| time.starts_with(|c: char| c.is_ascii_digit())) {
        return Err(format!(
            "{written} has a time, so its date depends on the time zone; write only the date"
        ));
    }
    Ok(Some((date, rest)))
}

/// Splits off three numbers, and returns them with their separator and the remaining text.
fn date_parts(text: &str) -> Option<([&str; 3], char, &str)> {
    fn number(text: &str) -> Option<(&str, &str)> {
        let length = text.bytes().take_while(u8::is_ascii_digit).count();
        (length > 0).then(|| text.split_at(length))
    }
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
