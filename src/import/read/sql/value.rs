//! The values of a row in an SQL dump: literals in `VALUES`, and the fields of PostgreSQL's `COPY`.

use super::super::FileError;
use super::scanner::{Backslash, Scanner};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Value {
    /// A string without its quotes, or a number or keyword as it is written.
    Literal(String),
    /// An expression that only the database can evaluate, as it is written.
    Expression(String),
    /// The keyword `DEFAULT`.
    Default,
}

/// Consumes one element of a list, up to its comma or closing bracket.
pub(super) fn element(scan: &mut Scanner<'_>) -> Result<Value, FileError> {
    scan.has_more();
    let start = scan.rest;
    let literal = literal(scan)?;
    let is_complete = scan.is_at(",") || scan.is_at(")");
    match literal {
        Some(value) if is_complete => Ok(value),
        // A cast does not change the text: 'a'::character varying.
        Some(value)
            if scan.is_at("::") && !scan.rest.split([',', ')']).next().unwrap_or("").contains('|') =>
        {
            scan.skip_element().map(|()| value)
        }
        _ => {
            scan.skip_element()?;
            Ok(Value::Expression(start[..start.len() - scan.rest.len()].trim().to_owned()))
        }
    }
}

/// Consumes the literal that starts here, if any.
pub(super) fn literal(scan: &mut Scanner<'_>) -> Result<Option<Value>, FileError> {
    scan.has_more();
    if let Some(text) = scan.dollar_quoted() {
        return Ok(Some(Value::Literal(text.into())));
    }
    let end = scan.rest.find(|c: char| !c.is_ascii_alphanumeric() && !"_.+-".contains(c));
    let (word, rest) = scan.rest.split_at(end.unwrap_or(scan.rest.len()));
    scan.rest = rest;
    let keyword = word.to_ascii_lowercase();
    // A character set or a type may precede the string: _binary 'a', N'a', TIMESTAMP '2031-04-05'.
    let is_prefix = word.is_empty() || word.starts_with(|c: char| c.is_alphabetic() || c == '_');
    if is_prefix && (scan.is_at("'") || scan.is_at("\"")) {
        return string(scan, &keyword).map(Some);
    }
    Ok(match (keyword.as_str(), keyword.strip_prefix("0x")) {
        ("default", _) => Some(Value::Default),
        ("null", _) => Some(Value::Literal(String::new())),
        ("true" | "false", _) => Some(Value::Literal(keyword.clone())),
        (_, Some(digits)) => Some(hex(digits)),
        (number, None) => number.parse::<f64>().is_ok().then(|| Value::Literal(word.into())),
    })
}

fn string(scan: &mut Scanner<'_>, prefix: &str) -> Result<Value, FileError> {
    let start = scan.rest;
    let text = if prefix == "e" { scan.quoted('\'', Backslash::Escape) } else { scan.string() };
    let text = text.ok_or_else(|| scan.error("a string is not terminated; is the file truncated?"))?;
    if scan.rest.starts_with(|c: char| c.is_alphanumeric() || c == '\\') {
        return Err(
            scan.error("a string continues after its closing quote; does it contain an unescaped quote?")
        );
    }
    Ok(match prefix {
        "b" => Value::Literal(format!("b'{text}'")),
        "x" => hex(&text),
        "e" => Value::Literal(unescape(&start[1..start.len() - scan.rest.len() - 1], Some('\''))),
        _ => Value::Literal(text),
    })
}

/// Decodes a binary column that a tool wrote in hexadecimal.
fn hex(digits: &str) -> Value {
    let byte = |at: usize| u8::from_str_radix(digits.get(at..at + 2)?, 16).ok();
    match (0..digits.len()).step_by(2).map(byte).collect::<Option<Vec<u8>>>() {
        Some(bytes) => Value::Literal(String::from_utf8_lossy(&bytes).into_owned()),
        None => Value::Expression(format!("0x{digits}")),
    }
}

/// One line of a `COPY` block in text format.
pub(super) fn copy_row(line: &str) -> Vec<Value> {
    let field = |field: &str| if field == "\\N" { String::new() } else { unescape(field, None) };
    line.split('\t').map(field).map(Value::Literal).collect()
}

/// Decodes PostgreSQL's backslash escapes, and a doubled `quote`.
fn unescape(mut text: &str, quote: Option<char>) -> String {
    let mut bytes = Vec::with_capacity(text.len());
    while let Some((plain, rest)) = text.split_once(|c| c == '\\' || Some(c) == quote) {
        bytes.extend(plain.as_bytes());
        let mut chars = rest.chars();
        let escaped = chars.next().unwrap_or('\\');
        let numeric = match escaped {
            '0'..='7' => number(rest, 8, 3),
            'x' => number(chars.as_str(), 16, 2),
            'u' if quote.is_some() => number(chars.as_str(), 16, 4),
            'U' if quote.is_some() => number(chars.as_str(), 16, 8),
            _ => None,
        };
        let mut push = |c: char| bytes.extend(c.encode_utf8(&mut [0; 4]).as_bytes());
        match (escaped, numeric) {
            ('u' | 'U', Some((code, _))) => push(char::from_u32(code).unwrap_or(char::REPLACEMENT_CHARACTER)),
            (_, Some((code, _))) => bytes.push(code.to_le_bytes()[0]),
            ('b', _) => push('\u{8}'),
            ('f', _) => push('\u{c}'),
            ('n', _) => push('\n'),
            ('r', _) => push('\r'),
            ('t', _) => push('\t'),
            ('v', _) => push('\u{b}'),
            (other, _) => push(other),
        }
        text = numeric.map_or(chars.as_str(), |(_, rest)| rest);
    }
    bytes.extend(text.as_bytes());
    String::from_utf8_lossy(&bytes).into_owned()
}

/// The number that `text` begins with, and the text after it.
fn number(text: &str, radix: u32, digits_max: usize) -> Option<(u32, &str)> {
    let (digits, rest) =
        text.split_at(text.chars().take(digits_max).take_while(|c| c.is_digit(radix)).count());
    Some((u32::from_str_radix(digits, radix).ok()?, rest))
}
