//! Finds the list of dates in a JSON file, and presents it as a table.

use std::collections::BTreeSet;

use serde_json::{Map, Value};

use super::columns::COLUMNS_MAX;
use super::dates::starts_with_date;
use super::list::{Place, Record, Table};
use super::{DAYS_MAX, clean_name};

/// A list may have every day of its years, with a member that marks the holidays.
const ENTRIES_MAX: usize = 5 * DAYS_MAX;

/// Returns `None` if the text is not meant to be JSON.
pub(super) fn table(text: &str) -> Result<Option<Table>, String> {
    let Some(inner) = text.trim_start().strip_prefix(['[', '{']) else { return Ok(None) };
    let document: Value = match serde_json::from_str(text) {
        Ok(document) => document,
        // A text file may start with a title such as `[2026]`.
        Err(_) if !inner.trim_start().starts_with(['"', '[', '{']) && inner.contains([']', '}']) => {
            return Ok(None);
        }
        Err(error) => return Err(format!("is not valid JSON: {error}")),
    };
    let mut lists = Vec::new();
    find_lists(&document, "", &mut lists);
    let entries: Vec<Map<String, Value>> = match &lists[..] {
        [(_, Value::Array(items))] => {
            items.iter().take(ENTRIES_MAX + 1).map(|item| members(item, "date")).collect()
        }
        [(_, Value::Object(by_date))] => {
            let entry = |(date, value): (&String, &Value)| {
                let mut entry = members(value, "name");
                entry.insert("date".into(), date.as_str().into());
                entry
            };
            by_date.iter().take(ENTRIES_MAX + 1).map(entry).collect()
        }
        [(first, _), (second, _), ..] => {
            return Err(format!(
                "has several lists of dates, such as {first} and {second}; extract the one that applies"
            ));
        }
        _ => return Err(r#"has no list of dates such as [{"date": "2026-10-01", "name": "Autumn"}]"#.into()),
    };
    let keys: BTreeSet<&String> = entries.iter().flat_map(Map::keys).collect();
    if entries.len() > ENTRIES_MAX || keys.len() > COLUMNS_MAX {
        return Err(format!(
            "has more than {ENTRIES_MAX} entries or {COLUMNS_MAX} different keys; export only the holidays"
        ));
    }
    let records = entries.iter().zip(1..).map(|(entry, number)| Record {
        place: Place("entry", number),
        cells: keys.iter().map(|key| entry.get(*key).map(cell).unwrap_or_default()).collect(),
    });
    Ok(Some(Table { records: records.collect(), header: keys.into_iter().cloned().collect() }))
}

/// Collects the first two arrays of dates or objects with dates as keys, each with its path.
fn find_lists<'a>(value: &'a Value, path: &str, lists: &mut Vec<(String, &'a Value)>) {
    let is_date = |value: &Value| starts_with_date(&cell(value));
    let is_entry =
        |item: &Value| is_date(item) || item.as_object().is_some_and(|entry| entry.values().any(is_date));
    match value {
        _ if lists.len() > 1 => {}
        Value::Array(items) if items.iter().any(is_entry) => lists.push((path.into(), value)),
        Value::Object(members) if members.keys().any(|key| starts_with_date(key)) => {
            lists.push((path.into(), value))
        }
        Value::Object(members) => {
            for (key, member) in members {
                find_lists(member, &clean_name(&format!("{path}.{key}")), lists);
            }
        }
        _ => {}
    }
}

/// Returns the members of an object. Any other value becomes the only member, with the given key.
fn members(value: &Value, key: &str) -> Map<String, Value> {
    value.as_object().cloned().unwrap_or_else(|| Map::from_iter([(key.to_owned(), value.clone())]))
}

fn cell(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Bool(_) | Value::Number(_) => value.to_string(),
        Value::Array(items) => items.iter().map(cell).collect::<Vec<_>>().join(" "),
        Value::Null | Value::Object(_) => String::new(),
    }
}
