//! Parses the cells of a row as numbers, timestamps and booleans, in the formats that export tools write.

use super::read::Record;

/// Reads typed cells and collects an error message for each invalid one.
#[derive(Debug)]
pub struct CellReader<'a> {
    pub record: &'a Record,
    pub errors: Vec<String>,
}

impl<'a> CellReader<'a> {
    pub fn new(record: &'a Record) -> CellReader<'a> {
        CellReader { record, errors: Vec::new() }
    }

    pub fn required(&mut self, column: &str) -> String {
        let text = self.record.get(column).unwrap_or_default().to_owned();
        if text.is_empty() {
            self.errors.push(format!("{column} is missing"));
        }
        text
    }

    pub fn number<T: std::str::FromStr>(&mut self, column: &str) -> Option<T> {
        let text = self.record.get(column)?.trim();
        let read = text.parse().ok().or_else(|| to_plain_integer(text)?.parse().ok());
        if read.is_none() {
            self.errors.push(format!("{column} is {text:?}; expected a whole number in the column's range"));
        }
        read
    }

    /// Reads milliseconds since 1970. A value of 0 means that no time is set.
    pub fn timestamp_ms(&mut self, column: &str) -> Option<u64> {
        self.number(column).filter(|ms| *ms > 0)
    }

    pub fn flag(&mut self, column: &str) -> Option<bool> {
        let text = self.record.get(column)?.trim();
        match to_plain_integer(text).unwrap_or_else(|| text.to_ascii_lowercase()).as_str() {
            // A BIT column is exported as a raw byte or in a tool's notation for bytes.
            "1" | "true" | "t" | "yes" | "y" | "on" | "\u{1}" | "b'1'" | "0x01" | "\\x01" => Some(true),
            "0" | "false" | "f" | "no" | "n" | "off" | "\u{0}" | "b'0'" | "0x00" | "\\x00" | "\\0" => {
                Some(false)
            }
            _ => {
                self.errors.push(format!("{column} is {text:?}; expected 0 or 1"));
                None
            }
        }
    }
}

/// Converts an integer that a spreadsheet or pandas wrote as `100.0` or `1.00E+02` to plain digits. Returns
/// `None` if digits were lost.
fn to_plain_integer(text: &str) -> Option<String> {
    let (number, power) = text.split_once("E+").unwrap_or((text, "0"));
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    // `1.000` is ambiguous, because it means one thousand in many locales.
    if power == "0" && fraction.len() == 3 && whole.len() <= 3 && whole != "0" {
        return None;
    }
    let (moved, rest) = fraction.split_at_checked(power.parse().ok()?)?;
    let digits = format!("{whole}{moved}");
    let is_whole = rest.bytes().all(|digit| digit == b'0') && digits.parse::<i64>().is_ok();
    is_whole.then_some(digits)
}
