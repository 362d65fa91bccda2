//! Files of rows as databases, their tools and spreadsheets save them.
//!
//! A file says itself what it is: by its first bytes whether it is packed or a workbook (`sheet`), by its characters which set
//! they are of (`text`), by its first signs whether it is JSON (`json`), SQL (`sql`) or a table (`separated`), by its columns' names where
//! they stand and what parts them. What was not plain to see is told as [assumed](Part::assumed), and a value that was surely
//! damaged on its way is refused with its row (`columns`), never guessed.
//!
//! A row is a map from the names of the columns to texts; NULL and what is left out are not in it. Columns are named as MySQL has
//! them, or as Java and JSON have them (`taskId` is `task_id`). Which columns there are a [`Shape`] says.

mod columns;
mod json;
mod separated;
mod sheet;
mod sql;
mod text;

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read as _;

use serde_json::{Map, Value};

pub use self::columns::snake;
use super::Tables;

/// Rows of one file: LTS's own page of a hundred thousand jobs fits ten times.
const ROWS_MAX: usize = 1_000_000;
/// Tables of jobs have twenty and more; nobody names so many by hand and leaves one out on purpose.
const COLUMNS_OF_AN_EXPORT: usize = 12;
/// A file is read as a whole, unpacked.
pub const BYTES_MAX: u64 = 1 << 30;

/// The columns of the tables of a scheduler, so far as rows are found and their damage is seen by them.
#[derive(Debug)]
pub struct Shape {
    /// Whose they are.
    pub of: &'static str,
    /// All of them.
    pub known: &'static [&'static str],
    /// A line that has all of one of these names the columns. The first of each is the one that no other table has.
    pub naming: &'static [&'static [&'static str]],
    /// Names and ids: never NULL, and damaged by what takes them for numbers.
    pub names: &'static [&'static str],
    /// Columns that a row may not end before.
    pub telling: &'static [&'static str],
    /// Any of these makes a JSON object a row.
    pub of_a_row: &'static [&'static str],
}

impl Shape {
    fn first(&self) -> &'static str {
        self.naming[0][0]
    }

    fn no_column(&self, missing: &'static str) -> FileError {
        FileError::NoColumn(missing, self.of)
    }
}

/// One row: column to text.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Record {
    /// Its place among the rows of its table, from 1; empty rows count, so that it can be found in the file.
    row: usize,
    texts: BTreeMap<String, String>,
    /// What surely happened to it on its way.
    damage: Option<String>,
}

/// The rows of one table. Most files have one part; an export of a whole database has one for each table.
#[derive(Clone, Debug, Default)]
pub struct Part {
    /// What the file calls the table: a key of its JSON, a sheet of its workbook.
    pub name: Option<String>,
    pub rows: Vec<Record>,
    /// What was not plain to see, for a person who wonders.
    pub assumed: Vec<String>,
    columns: BTreeSet<String>,
    /// JSON leaves out what a row has not.
    leaves_out: bool,
    /// The length of the whole list, if the file is one page of an API response.
    listed_total: Option<usize>,
}

/// How a text file escapes what its separators would tear.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Dialect {
    /// RFC 4180: a quote within quotes is doubled. What database tools and spreadsheets write.
    #[default]
    Doubled,
    /// A backslash escapes the next character: what `SELECT ... INTO OUTFILE` writes unless told otherwise.
    Backslash,
}

/// What a file may be told to be where it does not say so itself.
#[derive(Clone, Copy, Debug, Default)]
pub struct How {
    pub dialect: Dialect,
    pub encoding: Option<Encoding>,
}

/// A character set by the names that browsers know.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Encoding(&'static encoding_rs::Encoding);

impl std::str::FromStr for Encoding {
    type Err = String;
    fn from_str(name: &str) -> Result<Encoding, String> {
        let known = encoding_rs::Encoding::for_label(name.as_bytes()).map(Encoding);
        known.ok_or_else(|| "is no character set; give one such as utf-8, gbk, big5 or windows-1252".into())
    }
}

/// Why a file cannot be read at all.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    #[error("cannot be unpacked: {0}")]
    Packed(std::io::Error),
    #[error("has more than {BYTES_MAX} bytes when it is unpacked: split it")]
    TooLarge,
    #[error("cannot be read as a workbook: {0}; an archive of other files must be unpacked first")]
    Workbook(#[from] calamine::Error),
    #[error("is {0}: export the table as CSV, tab-separated text or JSON")]
    OtherForm(&'static str),
    #[error("is not JSON: {0}")]
    Json(#[from] serde_json::Error),
    #[error("line {line} is not a JSON object: {problem}")]
    JsonLine { line: usize, problem: String },
    #[error("is JSON, but neither an array of rows nor an object for each row")]
    JsonShape,
    #[error("cannot be read as CSV: {0}")]
    Csv(#[from] csv::Error),
    #[error("has no column {0}: a line at its top must name {1}'s columns")]
    NoColumn(&'static str, &'static str),
    #[error(
        "has no column {0}, so that the jobs would change their meaning: export all columns under their own names{1}"
    )]
    MissingColumn(&'static str, String),
    #[error("is an SQL dump that cannot be read: {0}")]
    Sql(String),
    #[error("has more than {ROWS_MAX} rows: split it")]
    TooManyRows,
}

impl Record {
    /// The text of a column; `None` for NULL and for a column that is not there.
    pub fn get(&self, column: &str) -> Option<&str> {
        self.texts.get(column).map(String::as_str)
    }

    /// All columns that it has.
    pub fn texts(&self) -> &BTreeMap<String, String> {
        &self.texts
    }

    /// Its place in its table, from 1.
    pub fn row(&self) -> usize {
        self.row
    }

    /// What surely happened to it on its way, so that it cannot be trusted.
    pub fn damage(&self) -> Option<&str> {
        self.damage.as_deref()
    }

    /// The row that a JSON object is.
    pub fn of_json(object: Map<String, Value>, shape: &Shape) -> Record {
        json::record(0, object, shape)
    }

    #[cfg(test)]
    pub(crate) fn at(self, row: usize) -> Record {
        Record { row, ..self }
    }

    #[cfg(test)]
    pub(crate) fn of<'a>(columns: impl IntoIterator<Item = (&'a str, &'a str)>) -> Record {
        let texts = columns.into_iter().map(|(name, text)| (name.into(), text.into())).collect();
        Record { texts, ..Record::default() }
    }
}

impl Part {
    /// How many rows the source has in all, if the file states that.
    pub fn listed_total(&self) -> Option<usize> {
        self.listed_total
    }

    /// The table by its columns.
    pub fn table<T: Tables>(&self) -> Option<T> {
        T::of_columns(|name| self.columns.contains(name))
    }

    /// Refuses an export of `table` that lost a column, since its rows would silently be other jobs. Who selected a few columns
    /// by hand gets them; what they lack is told as [assumed](Part::assumed).
    ///
    /// # Errors
    /// [`FileError::MissingColumn`], with the column that may be it under another name.
    pub fn check_columns<T: Tables>(&mut self, table: &T) -> Result<(), FileError> {
        let is_strange = |name: &&str| !T::SHAPE.known.contains(name);
        let strangers: Vec<&str> = self.columns.iter().map(String::as_str).filter(is_strange).collect();
        // What no row of a JSON file has may be NULL everywhere.
        let is_export = self.columns.len() >= COLUMNS_OF_AN_EXPORT && !self.leaves_out;
        let has = |column: &str| self.columns.contains(column);
        let missing =
            table.needs().iter().copied().filter(|needed| !has(needed) && !table.predates(needed, has));
        let missing: Vec<&'static str> = missing.collect();
        match (missing.first(), &strangers[..]) {
            (None, _) => {}
            (Some(_), _) if self.rows.is_empty() => {}
            (Some(first), [_, ..]) => {
                return Err(FileError::MissingColumn(
                    first,
                    format!("; {} is none of {}'s", strangers.join(", "), T::SHAPE.of),
                ));
            }
            (Some(first), []) if is_export => return Err(FileError::MissingColumn(first, String::new())),
            (Some(_), []) if self.leaves_out => {}
            (Some(_), []) => self.assumed.push(format!("without {}", missing.join(", "))),
        }
        Ok(())
    }
}

/// The tables of a file, in its order.
///
/// # Errors
/// If it is none of the forms, or names none of the columns.
pub fn read<T: Tables>(bytes: &[u8], how: How) -> Result<Vec<Part>, FileError> {
    if is_packed(bytes) {
        return read::<T>(&unpacked(bytes)?, how);
    }
    let mut parts = match other_form(bytes) {
        Some(form) => return Err(FileError::OtherForm(form)),
        None if sheet::is_workbook(bytes) => sheet::read(bytes, T::SHAPE)?,
        None => read_text::<T>(&characters(bytes, how), how.dialect)?,
    };
    for row in parts.iter_mut().flat_map(|part| &mut part.rows) {
        row.damage = row.damage.take().or_else(|| columns::time_in_seconds(row));
    }
    let rows: usize = parts.iter().map(|part| part.rows.len()).sum();
    if rows > ROWS_MAX { Err(FileError::TooManyRows) } else { Ok(parts) }
}

/// The characters of a file that is no table, packed or not.
///
/// # Errors
/// If it cannot be unpacked, or is something else than text.
pub fn read_characters(bytes: &[u8]) -> Result<String, FileError> {
    if is_packed(bytes) {
        return read_characters(&unpacked(bytes)?);
    }
    match other_form(bytes) {
        Some(form) => Err(FileError::OtherForm(form)),
        None => Ok(characters(bytes, How::default()).text.trim_start_matches('\u{feff}').to_owned()),
    }
}

fn characters(bytes: &[u8], how: How) -> text::Text<'_> {
    text::read(bytes, how.encoding.map(|encoding| encoding.0))
}

fn is_packed(bytes: &[u8]) -> bool {
    bytes.starts_with(&[0x1f, 0x8b])
}

fn read_text<T: Tables>(text: &text::Text<'_>, dialect: Dialect) -> Result<Vec<Part>, FileError> {
    let content = text::with_line_feeds(&text.text);
    let data = text::without_tool_warnings(&content);
    let mut parts = match data.trim_start().chars().next() {
        None => vec![Part::default()],
        Some(_) if sql::is_dump(data, T::SHAPE) => sql::read::<T>(&content, dialect)?,
        Some('[' | '{') => json::read(data, T::SHAPE)?,
        Some(_) => vec![separated::read(data, dialect, T::SHAPE)?],
    };
    for part in &mut parts {
        part.assumed.extend(text.assumed.iter().cloned());
    }
    Ok(parts)
}

fn unpacked(bytes: &[u8]) -> Result<Vec<u8>, FileError> {
    let mut unpacked = Vec::new();
    let unpacker = flate2::read::MultiGzDecoder::new(bytes);
    unpacker.take(BYTES_MAX + 1).read_to_end(&mut unpacked).map_err(FileError::Packed)?;
    if unpacked.len() as u64 > BYTES_MAX { Err(FileError::TooLarge) } else { Ok(unpacked) }
}

/// What people have at hand and what holds no rows that could be read here.
fn other_form(bytes: &[u8]) -> Option<&'static str> {
    let packed: [(&[u8], &str); 6] = [
        (b"PGDMP", "in pg_dump's custom format, which `pg_restore -f dump.sql` turns into SQL"),
        (b"SQLite format 3", "an SQLite database"),
        (b"BZh", "packed by bzip2"),
        (b"\xfd7zXZ", "packed by xz"),
        (b"\x28\xb5\x2f\xfd", "packed by zstd"),
        (b"7z\xbc\xaf", "packed by 7-Zip"),
    ];
    if let Some((_, form)) = packed.iter().find(|(magic, _)| bytes.starts_with(magic)) {
        return Some(form);
    }
    let head = String::from_utf8_lossy(&bytes[..bytes.len().min(2000)]);
    let head = head.trim_start_matches(|c: char| c.is_whitespace() || c == '\u{feff}');
    head.starts_with('<').then_some("XML or HTML")
}
