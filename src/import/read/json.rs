//! Reads JSON exports: an array of rows, one row per line, or rows inside a tool's wrapper object.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use super::columns::snake_case;
use super::{FileError, Record, TableData, TableSchema};

/// The keys under which paged responses state the length of the whole list: XXL-JOB before and since 3.3, and LTS-Admin.
const TOTAL_KEYS: [&str; 5] = ["records_total", "records_filtered", "total", "total_count", "results"];

pub(super) fn read(text: &str, schema: &'static TableSchema) -> Result<Vec<TableData>, FileError> {
    match serde_json::from_str(text) {
        Ok(value) => unwrap_tables(value, schema),
        Err(error) if !text.trim_start().starts_with('{') => Err(error.into()),
        Err(error) => match pages(text, schema) {
            Some(pages) => unwrap_tables(Value::Array(pages), schema),
            None => lines(text, error, schema).map(|part| vec![part]),
        },
    }
}

/// Parses a file that consists of several concatenated API responses.
fn pages(text: &str, schema: &TableSchema) -> Option<Vec<Value>> {
    let is_page = |value: &Value| {
        value.as_object().is_some_and(|object| !is_row(object, schema) && has_nested_values(object))
    };
    serde_json::Deserializer::from_str(text).into_iter().map(|value| value.ok().filter(is_page)).collect()
}

fn is_row(object: &Map<String, Value>, schema: &TableSchema) -> bool {
    object.keys().any(|key| schema.row_keys.contains(&snake_case(key).as_str()))
}

fn has_nested_values(object: &Map<String, Value>) -> bool {
    object.values().any(|value| value.is_array() || value.is_object())
}

fn listed_total(wrapper: &Map<String, Value>) -> Option<usize> {
    let totals = wrapper.iter().filter(|(key, _)| TOTAL_KEYS.contains(&snake_case(key).as_str()));
    totals
        .filter_map(|(_, total)| text(Some(total).filter(|total| !total.is_array())?.clone())?.parse().ok())
        .max()
}

/// Parses one object per line. If the first line is invalid too, returns `document_error`, the error from
/// parsing the whole file.
fn lines(
    text: &str,
    document_error: serde_json::Error,
    schema: &'static TableSchema,
) -> Result<TableData, FileError> {
    let mut rows = Vec::new();
    for (at, line) in text.lines().enumerate().filter(|(_, line)| !line.trim().is_empty()) {
        let invalid_line = |problem: String| FileError::JsonLine { line: at + 1, problem };
        match serde_json::from_str(line) {
            Ok(Value::Object(object)) => rows.push(record(rows.len() + 1, object, schema)),
            Ok(_) => return Err(invalid_line("it is a different JSON type".into())),
            Err(_) if rows.is_empty() => return Err(document_error.into()),
            Err(error) => return Err(invalid_line(error.to_string())),
        }
    }
    Ok(part(None, rows))
}

fn part(name: Option<String>, rows: Vec<Record>) -> TableData {
    let columns = rows.iter().flat_map(|row| row.texts.keys().cloned()).collect();
    TableData { name, rows, columns, omits_nulls: true, ..TableData::default() }
}

/// Collects the tables in a wrapper by name, in order of appearance.
struct TableCollector {
    schema: &'static TableSchema,
    found: Vec<(Option<String>, Vec<Record>)>,
    listed_total: Option<usize>,
}

/// Extracts the tables from a wrapper. DBeaver and Navicat wrap the rows in an object; phpMyAdmin uses an
/// array of self-describing objects.
fn unwrap_tables(value: Value, schema: &'static TableSchema) -> Result<Vec<TableData>, FileError> {
    let mut tables = TableCollector { schema, found: Vec::new(), listed_total: None };
    tables.collect(value, None)?;
    if tables.found.is_empty() {
        return Err(FileError::JsonShape);
    }
    // A wrapper array is also collected as a table, but it has no rows of its own.
    if tables.found.iter().any(|(_, rows)| !rows.is_empty()) {
        tables.found.retain(|(_, rows)| !rows.is_empty());
    }
    let listed_total = tables.listed_total.filter(|_| tables.found.len() == 1);
    Ok(tables.found.into_iter().map(|(name, rows)| TableData { listed_total, ..part(name, rows) }).collect())
}

impl TableCollector {
    fn collect(&mut self, value: Value, name: Option<&str>) -> Result<(), FileError> {
        match value {
            Value::Array(values) => {
                self.rows_of(name);
                let has_rows =
                    values.iter().filter_map(Value::as_object).any(|object| is_row(object, self.schema));
                values.into_iter().try_for_each(|value| match value {
                    // A row that lacks its key column must be reported, not taken for a wrapper.
                    Value::Object(object)
                        if has_rows && !object.is_empty() && !has_nested_values(&object) =>
                    {
                        self.add_row(object, name);
                        Ok(())
                    }
                    Value::Array(_) | Value::Object(_) => self.collect(value, name),
                    Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {
                        Err(FileError::JsonShape)
                    }
                })
            }
            Value::Object(object) if is_row(&object, self.schema) => {
                self.add_row(object, name);
                Ok(())
            }
            Value::Object(object) => {
                self.listed_total = self.listed_total.max(listed_total(&object));
                let declared_name = object.get("name").and_then(Value::as_str).map(str::to_owned);
                let inner = object.into_iter().filter(|(_, value)| value.is_array() || value.is_object());
                inner.into_iter().try_for_each(|(key, value)| {
                    self.collect(value, Some(declared_name.as_ref().unwrap_or(&key)))
                })
            }
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => Ok(()),
        }
    }

    fn rows_of(&mut self, name: Option<&str>) -> &mut Vec<Record> {
        let at = self.found.iter().position(|(known, _)| known.as_deref() == name);
        let at = at.unwrap_or_else(|| {
            self.found.push((name.map(str::to_owned), Vec::new()));
            self.found.len() - 1
        });
        &mut self.found[at].1
    }

    fn add_row(&mut self, object: Map<String, Value>, name: Option<&str>) {
        let schema = self.schema;
        let rows = self.rows_of(name);
        rows.push(record(rows.len() + 1, object, schema));
    }
}

pub(super) fn record(row: usize, object: Map<String, Value>, schema: &TableSchema) -> Record {
    let texts: BTreeMap<String, String> = object
        .into_iter()
        .filter_map(|(name, value)| Some((snake_case(&name), text(value)?)))
        .filter(|(name, text)| !schema.is_null(name, text))
        .collect();
    Record { row, texts, corruption: None }
}

/// Converts a JSON value to the text of a table cell.
fn text(value: Value) -> Option<String> {
    match value {
        Value::Null => None,
        Value::Bool(is) => Some(u8::from(is).to_string()),
        Value::Number(number) => Some(number.to_string()),
        Value::String(text) => Some(text.trim().to_owned()),
        // mongoexport's numbers: {"$numberLong": "12"}.
        Value::Object(object) if object.len() == 1 && object.keys().all(|key| key.starts_with("$number")) => {
            object.into_iter().next().and_then(|(_, number)| text(number))
        }
        other @ (Value::Array(_) | Value::Object(_)) => Some(other.to_string()),
    }
}
