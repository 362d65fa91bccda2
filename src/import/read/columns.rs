//! Finds a table's header row, maps cells to column names, and detects rows that an export tool corrupted.

use std::collections::BTreeSet;

use super::{FileError, Record, TableData, TableSchema};

/// The number of rows searched for the header. Titles, blank lines and an export date may precede it.
const TITLE_ROWS_MAX: usize = 20;

struct Columns {
    names: Vec<String>,
    schema: &'static TableSchema,
}

/// The position and column names of a header row.
pub(super) struct Header {
    rows_above: usize,
    columns: Columns,
}

impl Header {
    /// Builds the table from the rows below the header. `rows` starts at the top of the file.
    pub(super) fn into_table<C: AsRef<str>>(
        self,
        name: Option<String>,
        rows: impl Iterator<Item = Vec<C>>,
    ) -> TableData {
        let below = rows.skip(self.rows_above + 1).zip(1..);
        let rows = below.filter_map(|(cells, row)| self.columns.record(row, &cells)).collect();
        let columns: BTreeSet<String> =
            self.columns.names.into_iter().filter(|name| !name.is_empty()).collect();
        let above = (self.rows_above > 0).then(|| format!("the header is in row {}", self.rows_above + 1));
        TableData { name, rows, columns, assumed: above.into_iter().collect(), ..TableData::default() }
    }
}

/// Returns whether `names` contains the key columns of one of the scheduler's tables.
pub(super) fn is_header(names: &[String], schema: &TableSchema) -> bool {
    let has_all =
        |key_columns: &&[&str]| key_columns.iter().all(|needed| names.iter().any(|name| name == needed));
    schema.header_columns.iter().any(has_all)
}

/// Builds a table from known columns and from rows, each with the corruption that its reader found.
pub(super) fn build_table(
    name: String,
    names: Vec<String>,
    rows: Vec<(Vec<String>, Option<String>)>,
    schema: &'static TableSchema,
) -> TableData {
    let columns = Columns { names, schema };
    let record = |((cells, damage), row): ((Vec<String>, Option<String>), usize)| {
        let record = columns.record(row, &cells)?;
        Some(Record { corruption: damage.or(record.corruption), ..record })
    };
    let rows = rows.into_iter().zip(1..).filter_map(record).collect();
    TableData { name: Some(name), rows, columns: columns.names.into_iter().collect(), ..TableData::default() }
}

/// Searches the first rows for the header.
///
/// # Errors
/// Names the column that is missing from the most likely header row.
pub(super) fn find_header<R, C>(
    rows: impl IntoIterator<Item = R>,
    schema: &'static TableSchema,
) -> Result<Header, FileError>
where
    R: IntoIterator<Item = C>,
    C: AsRef<str>,
{
    let mut missing = schema.first_key_column();
    for (rows_above, row) in rows.into_iter().take(TITLE_ROWS_MAX).enumerate() {
        let names: Vec<String> = row.into_iter().map(|name| snake_case(name.as_ref())).collect();
        if is_header(&names, schema) {
            return Ok(Header { rows_above, columns: Columns { names, schema } });
        }
        for key_columns in schema.header_columns {
            let lacking = key_columns.iter().find(|needed| !names.iter().any(|name| name == *needed));
            missing = lacking.copied().filter(|lacking| *lacking != key_columns[0]).unwrap_or(missing);
        }
    }
    Err(schema.no_column(missing))
}

impl Columns {
    /// Builds a record. Returns `None` for an empty row or a table border such as `+----+`.
    fn record<C: AsRef<str>>(&self, row: usize, cells: &[C]) -> Option<Record> {
        let texts = || cells.iter().map(|cell| without_formula_quotes(cell.as_ref().trim()));
        if texts().all(|text| text.chars().all(|c| "-+:=".contains(c))) {
            return None;
        }
        let named = self
            .names
            .iter()
            .zip(texts())
            .filter(|(name, text)| !name.is_empty() && !self.schema.is_null(name, text));
        let texts: Vec<&str> = texts().collect();
        Some(Record {
            row,
            texts: named.map(|(name, text)| (name.clone(), text.to_owned())).collect(),
            corruption: self.corruption(&texts),
        })
    }

    fn corruption(&self, cells: &[&str]) -> Option<String> {
        // Extra cells count even if they are empty: the values have shifted, and the last columns were empty.
        let (has, wanted) = (cells.len(), self.names.len());
        if has > wanted {
            return Some(format!(
                "the row has {has} cells for {wanted} columns; a value that contains the \
                 separator, such as MON,FRI, was not quoted"
            ));
        }
        let is_essential = |name: &&String| self.schema.essential_columns.contains(&name.as_str());
        let ends_before = self.names.iter().skip(cells.len()).find(is_essential);
        if let Some(column) = ends_before {
            return Some(format!("the row ends before its {column}"));
        }
        self.names.iter().zip(cells).find_map(|(name, cell)| self.schema.cell_corruption(name, cell))
    }
}

impl TableSchema {
    /// Returns whether a cell is NULL in any notation that databases and their tools use. An empty cell
    /// counts as NULL in every imported column. In identifier columns, words such as `null` are ordinary
    /// values, because a job may have that name.
    pub(super) fn is_null(&self, column: &str, text: &str) -> bool {
        let is_word = || {
            let word = text.trim_matches(['(', ')', '[', ']', '<', '>']);
            word.eq_ignore_ascii_case("null") || word == "None" || word == "nil"
        };
        matches!(text, "" | "\\N" | "NULL") || !self.identifier_columns.contains(&column) && is_word()
    }

    fn cell_corruption(&self, column: &str, text: &str) -> Option<String> {
        if text.contains(char::REPLACEMENT_CHARACTER) && self.known_columns.contains(&column) {
            return Some(format!("{column} has a character that cannot be decoded: {text:?}"));
        }
        let shortened = match has_lost_digits(text) {
            Some(_) if self.identifier_columns.contains(&column) => true,
            Some(lost) => lost && self.essential_columns.contains(&column),
            None => false,
        };
        if shortened {
            return Some(format!(
                "{column} is {text}: a spreadsheet truncated a long number; export the table again"
            ));
        }
        let lost =
            self.identifier_columns.contains(&column) && text.len() > 1 && text.bytes().all(|c| c == b'?');
        lost.then(|| {
            format!(
                "{column} is {text}: its characters were lost; export with \
                 --default-character-set=utf8mb4"
            )
        })
    }
}

/// Detects a due time that was converted to seconds. Read as milliseconds it would be in 1970, and the job
/// would run immediately.
pub(super) fn time_in_seconds(record: &Record) -> Option<String> {
    ["trigger_time", "trigger_next_time"].into_iter().find_map(|column| {
        let text = record.get(column)?;
        let is_seconds = text.parse().is_ok_and(|number: f64| (1e9..1e10).contains(&number));
        is_seconds.then(|| {
            format!("{column} is {text}, which looks like seconds; export it in milliseconds since 1970")
        })
    })
}

/// Returns whether a number in scientific notation, such as `2.02011E+16` or `2,02011E+16`, has lost digits.
/// Returns `None` for any other text.
fn has_lost_digits(text: &str) -> Option<bool> {
    let (number, power) = text.split_once("E+")?;
    let digits = |text: &str| !text.is_empty() && text.bytes().all(|c| c.is_ascii_digit());
    let (whole, fraction) = number.split_once(['.', ',']).unwrap_or((number, "0"));
    let is_one = whole.len() == 1 && digits(whole) && digits(fraction) && digits(power);
    is_one.then(|| power.parse().is_ok_and(|power: usize| power > fraction.len()))
}

/// Removes the `="..."` wrapper that stops spreadsheets from converting text to a number.
fn without_formula_quotes(text: &str) -> &str {
    text.strip_prefix("=\"").and_then(|text| text.strip_suffix('"')).unwrap_or(text)
}

/// Converts a column name to snake case: `taskTrackerNodeGroup`, `TASK_TRACKER_NODE_GROUP` and
/// `Task tracker node group` all become `task_tracker_node_group`.
pub fn snake_case(name: &str) -> String {
    let name = name.trim().trim_matches(['`', '"', '\'', '[', ']']).trim();
    let name = name.rsplit('.').next().unwrap_or(name).trim_matches('`');
    let is_uppercase = !name.chars().any(|c| c.is_ascii_lowercase());
    let mut snake_case = String::with_capacity(name.len() + 4);
    for c in name.chars() {
        let is_separator = c == ' ' || c == '-' || c == '_';
        if (is_separator || c.is_ascii_uppercase() && !is_uppercase)
            && !snake_case.ends_with('_')
            && (is_separator || !snake_case.is_empty())
        {
            snake_case.push('_');
        }
        if !is_separator {
            snake_case.push(c.to_ascii_lowercase());
        }
    }
    snake_case
}
