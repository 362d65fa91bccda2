//! Reads spreadsheet workbooks. Each sheet with a recognized header row is a table.

use std::io::Cursor;

use calamine::{Data, Reader as _};

use super::columns::find_header;
use super::{FileError, TableData, TableSchema};

/// Spreadsheets keep 15 significant digits, so numbers of this size or larger have lost digits.
const TRUNCATED_FROM: f64 = 1e15;

/// Detects a workbook by its magic bytes: ZIP (xlsx, xlsb, ods) or the older xls format.
pub(super) fn is_workbook(bytes: &[u8]) -> bool {
    bytes.starts_with(b"PK\x03\x04") || bytes.starts_with(&[0xd0, 0xcf, 0x11, 0xe0])
}

pub(super) fn read(bytes: &[u8], schema: &'static TableSchema) -> Result<Vec<TableData>, FileError> {
    let mut workbook = calamine::open_workbook_auto_from_rs(Cursor::new(bytes))?;
    let (mut parts, mut last_error) = (Vec::new(), None);
    for name in workbook.sheet_names() {
        let range = workbook.worksheet_range(&name)?;
        if range.is_empty() {
            continue;
        }
        let rows = || range.rows().map(|row| row.iter().map(text).collect::<Vec<_>>());
        match find_header(rows(), schema) {
            Ok(header) => {
                let mut part = header.into_table(Some(name.clone()), rows());
                part.assumed.push(format!("sheet {name}"));
                parts.push(part);
            }
            Err(error) => last_error = Some(error),
        }
    }
    match last_error {
        Some(error) if parts.is_empty() => Err(error),
        _ => Ok(parts),
    }
}

/// Converts a cell to the text that a database would export. A number that has lost digits is written in
/// scientific notation, such as `2.0201E+16`, so that its row is rejected.
fn text(cell: &Data) -> String {
    match cell {
        Data::Empty => String::new(),
        Data::Bool(is) => u8::from(*is).to_string(),
        Data::Float(number) if number.abs() >= TRUNCATED_FROM => format!("{number:E}").replace('E', "E+"),
        other => other.to_string(),
    }
}
