//! Parses the statements of an SQL dump that define tables or insert rows.
//!
//! A statement that fills or changes a table in a way that is not understood is recorded as that table's problem. The caller
//! decides whether the table matters.

use std::collections::BTreeMap;

use super::super::FileError;
use super::super::columns::snake_case;
use super::scanner::{Backslash, Evidence, Scanner};
use super::value::{self, Value};

/// The keywords that start a `CREATE TABLE` element other than a column.
const NOT_COLUMNS: [&str; 9] =
    ["PRIMARY", "UNIQUE", "KEY", "INDEX", "CONSTRAINT", "FULLTEXT", "SPATIAL", "FOREIGN", "CHECK"];
/// The keywords that may appear between `INSERT` and the table name.
const INSERT_MODIFIERS: [&str; 8] =
    ["LOW_PRIORITY", "HIGH_PRIORITY", "DELAYED", "IGNORE", "OR REPLACE", "OR IGNORE", "ALL", "INTO"];
/// Statements without rows. A line that begins with none of the known words is a tool's message or a client's command.
const OTHER_STATEMENTS: [&str; 18] = [
    "ALTER",
    "ANALYZE",
    "BEGIN",
    "CALL",
    "COMMENT",
    "COMMIT",
    "DO",
    "EXEC",
    "FLUSH",
    "GRANT",
    "IF EXISTS",
    "IF NOT EXISTS",
    "LOCK",
    "REVOKE",
    "SELECT",
    "START",
    "UNLOCK",
    "USE",
];

/// The rows of one statement.
#[derive(Debug, PartialEq)]
pub(super) struct Batch {
    /// Empty if neither the statement nor a `CREATE TABLE` names them.
    pub(super) columns: Vec<String>,
    pub(super) rows: Vec<Vec<Value>>,
}

#[derive(Debug, Default, PartialEq)]
pub(super) struct Table {
    /// The columns of its `CREATE TABLE`.
    pub(super) columns: Vec<String>,
    pub(super) defaults: BTreeMap<String, String>,
    pub(super) batches: Vec<Batch>,
    /// The first statement that makes its rows unreliable: its offset, and why.
    pub(super) problem: Option<(usize, String)>,
    /// The offset and keyword of a `DELETE`. A later `INSERT` clears it, because scripts delete each row
    /// before they insert it.
    pub(super) deletion: Option<(usize, String)>,
}

/// Parses a dump and returns its tables by name.
pub(super) fn tables(scan: &mut Scanner<'_>) -> Result<BTreeMap<String, Table>, FileError> {
    let mut dump = DumpParser { scan, tables: BTreeMap::new(), start: 0 };
    while dump.scan.has_more() {
        dump.start = dump.scan.offset();
        dump.statement()?;
    }
    Ok(dump.tables)
}

struct DumpParser<'s, 'a> {
    scan: &'s mut Scanner<'a>,
    tables: BTreeMap<String, Table>,
    /// The offset of the current statement.
    start: usize,
}

impl DumpParser<'_, '_> {
    fn statement(&mut self) -> Result<(), FileError> {
        if self.scan.take_symbol(self.scan.delimiter) || self.scan.take_symbol(";") {
            return Ok(());
        }
        let verbs = [
            "CREATE",
            "INSERT",
            "REPLACE",
            "COPY",
            "SET",
            "PRAGMA",
            "DELIMITER",
            "UPDATE",
            "DELETE",
            "MERGE",
            "LOAD DATA",
            "DROP",
            "TRUNCATE",
        ];
        match self.scan.take_any(&verbs) {
            Some("CREATE") => return self.create(),
            Some("COPY") => return self.copy(),
            Some("SET") => return self.set(),
            Some("DELIMITER") => {
                self.scan.delimiter = self.scan.line().split_whitespace().next().unwrap_or(";");
                return Ok(());
            }
            Some("INSERT" | "REPLACE") => self.insert()?,
            // Only SQLite has `PRAGMA`.
            Some("PRAGMA") => self.scan.observe(Backslash::Literal, Evidence::Syntax),
            Some(verb @ ("UPDATE" | "DELETE" | "MERGE")) => self.change(verb),
            Some("LOAD DATA") => self.load_data()?,
            Some(_) => {}
            None if self.scan.take_any(&OTHER_STATEMENTS).is_some() => {}
            None => return self.skip_non_sql_line(),
        }
        self.scan.skip_statement()
    }

    /// Skips a line that is not SQL, unless it may hold rows.
    fn skip_non_sql_line(&mut self) -> Result<(), FileError> {
        let line = self.scan.line();
        let upper = line.to_ascii_uppercase();
        if line.starts_with(['(', ',', '\'']) || upper.contains("INSERT INTO") || upper.starts_with("VALUES")
        {
            let shown: String = line.chars().take(40).collect();
            return Err(self.scan.error_at(self.start, &format!("{shown:?} is not part of a statement")));
        }
        Ok(())
    }

    fn create(&mut self) -> Result<(), FileError> {
        let modifiers = ["OR REPLACE", "UNLOGGED", "CACHED", "MEMORY", "TEMPORARY"];
        while self.scan.take_any(&modifiers).is_some() {}
        if self.scan.take_any(&["DEFINER", "TRIGGER", "PROCEDURE", "FUNCTION", "EVENT"]).is_some() {
            return self.scan.skip_routine();
        }
        if self.scan.take("TABLE") {
            self.scan.take("IF NOT EXISTS");
            let name = self.table_name()?;
            let (columns, defaults) = self.columns()?;
            let table = self.tables.entry(name).or_default();
            (table.columns, table.defaults) = (columns, defaults);
        }
        self.scan.skip_statement()
    }

    fn table_name(&mut self) -> Result<String, FileError> {
        self.scan.name().ok_or_else(|| self.scan.error("the table's name is missing"))
    }

    /// A list of columns, with the literal defaults that a `CREATE TABLE` gives them.
    fn columns(&mut self) -> Result<(Vec<String>, BTreeMap<String, String>), FileError> {
        let (mut columns, mut defaults) = (Vec::new(), BTreeMap::new());
        let mut has_next = self.scan.take_symbol("(");
        while has_next {
            if self.scan.take_any(&NOT_COLUMNS).is_none()
                && let Some(name) = self.scan.name()
            {
                columns.push(snake_case(&name));
                defaults.extend(self.default()?.map(|default| (snake_case(&name), default)));
            }
            self.scan.skip_element()?;
            has_next = self.scan.take_symbol(",");
            if !has_next && !self.scan.take_symbol(")") {
                return Err(self.scan.error("a column list is not terminated; is the file truncated?"));
            }
        }
        Ok((columns, defaults))
    }

    fn default(&mut self) -> Result<Option<String>, FileError> {
        if !self.scan.skip_to_keyword("DEFAULT")? {
            return Ok(None);
        }
        Ok(match value::literal(self.scan)? {
            Some(Value::Literal(text)) => Some(text),
            _ => None,
        })
    }

    fn insert(&mut self) -> Result<(), FileError> {
        while self.scan.take_any(&INSERT_MODIFIERS).is_some() {}
        // Oracle's INSERT ALL repeats INTO for each row.
        loop {
            let name = self.table_name()?;
            let (mut columns, _) = self.columns()?;
            self.scan.take("OVERRIDING SYSTEM VALUE");
            match self.scan.take_any(&["VALUES", "VALUE", "SET"]) {
                Some("SET") => self.reject(name, "INSERT ... SET"),
                Some(_) => {
                    let rows = self.rows()?;
                    columns = if columns.is_empty() { self.known_columns(&name) } else { columns };
                    self.add(name, Batch { columns, rows });
                }
                None => self.reject(name, "an INSERT without VALUES"),
            }
            if !self.scan.take("INTO") {
                return Ok(());
            }
        }
    }

    fn rows(&mut self) -> Result<Vec<Vec<Value>>, FileError> {
        let mut rows = Vec::new();
        loop {
            self.scan.take("ROW");
            if !self.scan.take_symbol("(") {
                return Err(self
                    .scan
                    .error("a row is missing after VALUES or a comma; is the file truncated?"));
            }
            let mut row = vec![value::element(self.scan)?];
            while self.scan.take_symbol(",") {
                row.push(value::element(self.scan)?);
            }
            if !self.scan.take_symbol(")") {
                return Err(self.scan.error("a row is not terminated; is the file truncated?"));
            }
            rows.push(row);
            if !self.scan.take_symbol(",") && !self.scan.is_at("(") {
                break;
            }
        }
        // Anything else here, such as a tool's message between two rows, would hide the following rows.
        if self.scan.is_at_end_of_rows() {
            return Ok(rows);
        }
        let found: String = self.scan.rest.lines().next().unwrap_or("").chars().take(40).collect();
        Err(self.scan.error(&format!("{found:?} follows a row; expected a comma or a semicolon")))
    }

    fn copy(&mut self) -> Result<(), FileError> {
        self.scan.observe(Backslash::Literal, Evidence::Syntax);
        let name = self.table_name()?;
        let (columns, _) = self.columns()?;
        if !self.scan.take("FROM stdin") {
            self.reject(name, "COPY from another file");
            return self.scan.skip_statement();
        }
        let is_text_format = self.scan.line().trim() == ";";
        let mut rows = Vec::new();
        loop {
            if self.scan.rest.is_empty() {
                return Err(self
                    .scan
                    .error_at(self.start, "the COPY block has no final \\. line; is the file truncated?"));
            }
            match self.scan.line() {
                line if line.trim_end() == "\\." => break,
                "" => {}
                line => rows.push(value::copy_row(line)),
            }
        }
        let columns = if columns.is_empty() { self.known_columns(&name) } else { columns };
        if is_text_format {
            self.add(name, Batch { columns, rows });
        } else {
            self.reject(name, "COPY with options");
        }
        Ok(())
    }

    fn set(&mut self) -> Result<(), FileError> {
        let statement = self.scan.rest;
        self.scan.skip_statement()?;
        let statement = statement[..statement.len() - self.scan.rest.len()].to_ascii_lowercase();
        if let Some((_, value)) = statement.split_once("standard_conforming_strings") {
            let is_off =
                value.trim_start_matches([' ', '=', '\'']).trim_start_matches("to ").starts_with("off");
            self.scan.observe(if is_off { Backslash::Escape } else { Backslash::Literal }, Evidence::Setting);
        } else if statement.contains("no_backslash_escapes") {
            self.scan.observe(Backslash::Literal, Evidence::Setting);
        }
        Ok(())
    }

    fn change(&mut self, verb: &str) {
        while self.scan.take_any(&["LOW_PRIORITY", "IGNORE", "FROM", "INTO", "ONLY"]).is_some() {}
        // In `ON DUPLICATE KEY UPDATE` this is the name of a column, which matches no table.
        let Some(name) = self.scan.name() else { return };
        let with_rows = self.tables.get_mut(&name).filter(|table| !table.batches.is_empty());
        match (verb, with_rows) {
            ("DELETE", Some(table)) => table.deletion = Some((self.start, verb.into())),
            ("MERGE", _) | (_, Some(_)) => self.reject(name, verb),
            (_, None) => {}
        }
    }

    fn load_data(&mut self) -> Result<(), FileError> {
        if self.scan.skip_to_keyword("TABLE")? {
            let name = self.table_name()?;
            self.reject(name, "LOAD DATA");
        }
        Ok(())
    }

    /// The columns for a statement that lists none: those of the `CREATE TABLE`, or else of the previous statement.
    fn known_columns(&self, name: &str) -> Vec<String> {
        let Some(table) = self.tables.get(name) else { return Vec::new() };
        let previous = table.batches.last().filter(|_| table.columns.is_empty());
        previous.map_or(&table.columns, |batch| &batch.columns).clone()
    }

    fn add(&mut self, name: String, batch: Batch) {
        let table = self.tables.entry(name).or_default();
        table.deletion = None;
        match table.batches.last_mut().filter(|last| last.columns == batch.columns) {
            Some(last) => last.rows.extend(batch.rows),
            None => table.batches.push(batch),
        }
    }

    fn reject(&mut self, name: String, statement: &str) {
        self.tables.entry(name).or_default().problem.get_or_insert((self.start, statement.into()));
    }
}
