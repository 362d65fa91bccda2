//! Decides what each column of a date list means, from its header and from all of its values.

use jiff::civil::Date;

use super::dates::starts_with_date;
use super::list::Record;
use super::{DayType, clean_name};
use crate::snake_case;

const DATE_WORDS: [&str; 9] = ["date", "day", "start", "dtstart", "from", "datum", "von", "日期", "开始日期"];
const ID_WORDS: [&str; 11] =
    ["id", "uid", "uuid", "guid", "key", "code", "ref", "number", "no", "nr", "编号"];
/// The words of a header that mark the column with the last date of a range.
const END_WORDS: [&str; 9] = ["end", "enddate", "dtend", "to", "until", "bis", "ende", "结束日期", "结束"];
/// With one of these words, `to` and `last` refer to another single date.
const OTHER_DATE_WORDS: [&str; 7] =
    ["moved", "shifted", "transferred", "postponed", "observed", "year", "applies"];
const NAME_WORDS: [&str; 9] =
    ["name", "holiday", "subject", "summary", "feiertag", "名称", "节日", "节日名称", "节假日"];
/// The words that mark a column about the record and not about the holiday.
#[rustfmt::skip]
const METADATA_WORDS: [&str; 12] = [
    "updated", "update", "modified", "created", "changed", "edited", "published", "reviewed", "checked", "verified",
    "reminder", "dtstamp",
];
/// The headers of columns in which true means a day off, without spaces and a leading `is`.
#[rustfmt::skip]
const HOLIDAY_FLAGS: [&str; 11] = [
    "holiday", "publicholiday", "bankholiday", "offday", "dayoff", "closed", "nonworkingday", "feiertag", "是否放假",
    "是否节假日", "是否休息",
];
const WORKDAY_FLAGS: [&str; 8] =
    ["workday", "workingday", "working", "businessday", "tradingday", "open", "是否上班", "是否工作日"];
/// The most columns whose meaning is examined. Each one takes a pass over all rows.
pub(super) const COLUMNS_MAX: usize = 64;

/// The indexes of the columns with a known meaning.
#[derive(Default)]
pub(super) struct Columns {
    pub(super) name: Option<usize>,
    pub(super) end: Option<usize>,
    /// Whether the header says that the end is not part of the range.
    pub(super) is_end_exclusive: bool,
    pub(super) end_time: Option<usize>,
    pub(super) all_day: Option<usize>,
    /// The column that says whether a date is a day off, and the type for which it is true.
    pub(super) flag: Option<(usize, DayType)>,
    /// The columns that hold neither the dates nor the name.
    pub(super) skipped: Vec<usize>,
}

impl Columns {
    /// Also adds a warning for each unknown column that divides the rows into true and false.
    pub(super) fn of(header: &[String], records: &[Record], warnings: &mut Vec<String>) -> Columns {
        let mut columns = Columns::default();
        let width = records.iter().map(|record| record.cells.len()).max().unwrap_or(0);
        // A header such as "Date (updated)" may stand above the only dates.
        let has_other_dates = records.first().is_some_and(|record| {
            header.iter().enumerate().any(|(index, title)| {
                !has_word(title, &METADATA_WORDS)
                    && !has_word(title, &END_WORDS)
                    && starts_with_date(record.cell(index))
            })
        });
        let date_column = header.iter().enumerate().position(|(index, title)| {
            has_word(title, &DATE_WORDS)
                && ![&ID_WORDS[..], &END_WORDS, &METADATA_WORDS].iter().any(|words| has_word(title, words))
                && records.first().is_some_and(|record| starts_with_date(record.cell(index)))
        });
        for index in 0..width.min(COLUMNS_MAX) {
            let title = header.get(index).map_or("", String::as_str);
            let has = |known: &[&str]| has_word(title, known);
            let values = || {
                records.iter().map(|record| record.cell(index)).filter(|cell| !cell.is_empty()).map(boolean)
            };
            let joined = title.to_lowercase().replace(|c: char| !c.is_alphanumeric(), "");
            let stem = joined.trim_start_matches("is").trim_end_matches("flag");
            let flag = HOLIDAY_FLAGS.contains(&stem).then_some(DayType::Holiday);
            let flag = flag.or(WORKDAY_FLAGS.contains(&stem).then_some(DayType::Workday));
            // A column that is just called "Holiday" usually holds the names.
            let flag = flag.filter(|_| stem != joined || 2 * values().flatten().count() > values().count());
            let is_last_day = joined == "last" || has(&["last"]) && has(&["day", "date"]);
            let is_end = has(&["end"]) || (has(&END_WORDS) || is_last_day) && !has(&OTHER_DATE_WORDS);
            let is_id = date_column.is_some_and(|column| column != index)
                && !is_end
                && records.iter().any(|record| is_date_like_id(title, record.cell(index)));
            if is_id || has(&METADATA_WORDS) && has_other_dates {
                columns.skipped.push(index);
            } else if let Some(day_type) = flag.filter(|_| columns.flag.is_none()) {
                columns.flag = Some((index, day_type));
                columns.skipped.push(index);
            } else if stem.starts_with("allday") {
                columns.all_day = Some(index);
                columns.skipped.push(index);
            } else if is_end && joined.contains("time") {
                columns.end_time = Some(index);
            } else if values().all(|value| value.is_some()) {
                if [true, false].into_iter().all(|wanted| values().any(|value| value == Some(wanted))) {
                    let name = if title.is_empty() {
                        (index + 1).to_string()
                    } else {
                        format!("{:?}", clean_name(title))
                    };
                    warnings.push(format!(
                        "column {name} is true in some rows and false in others, and is ignored; if it marks the days \
                         off, make it the only column with a header such as is_holiday"
                    ));
                }
            } else if is_end && columns.end.is_none() {
                (columns.end, columns.is_end_exclusive) = (Some(index), has(&["exclusive", "dtend"]));
            }
        }
        let named = |known: &[&str]| {
            header.iter().map(|title| title.to_lowercase()).enumerate().position(|(index, title)| {
                let has_word = title.split([' ', '_', '-']).any(|word| known.contains(&word));
                has_word && !title.contains("time") && !columns.skipped.contains(&index)
            })
        };
        columns.name = named(&NAME_WORDS[..1]).or_else(|| named(&NAME_WORDS)).or_else(|| named(&["title"]));
        columns
    }
}

/// Whether a cell beside the date column holds an identifier that could be mistaken for a date.
fn is_date_like_id(title: &str, cell: &str) -> bool {
    let is_long_number = cell.bytes().take_while(u8::is_ascii_digit).count() >= "YYYYMMDD".len();
    is_long_number && cell.parse::<Date>().is_err() && !has_word(title, &DATE_WORDS)
        || starts_with_date(cell) && has_word(title, &ID_WORDS)
}

/// Whether a header has one of the words, also as a part of a name such as `endDate`.
fn has_word(title: &str, known: &[&str]) -> bool {
    let spellings = format!("{title} {}", snake_case(title)).to_lowercase();
    spellings.split(|c: char| !c.is_alphanumeric()).any(|word| known.contains(&word))
}

pub(super) fn boolean(cell: &str) -> Option<bool> {
    match cell.to_lowercase().as_str() {
        // Taiwan's official list marks a day off with 2.
        "true" | "t" | "yes" | "y" | "x" | "1" | "2" | "ja" | "wahr" | "是" => Some(true),
        "false" | "f" | "no" | "n" | "0" | "nein" | "falsch" | "否" => Some(false),
        _ => None,
    }
}
