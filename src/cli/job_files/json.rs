//! Builds a tree from JSON text. `serde_json` checks the syntax, and this module then finds the position of each token.

use serde::de::IgnoredAny;

use super::tree::{Builder, Collection, Content, Node, Position, Problem};

/// Checks that `text` is a sequence of JSON values.
///
/// # Errors
/// The first syntax error.
pub(super) fn check_syntax(text: &str) -> Result<(), Problem> {
    let mut values = serde_json::Deserializer::from_str(text).into_iter::<IgnoredAny>();
    let Some(error) = values.find_map(Result::err) else { return Ok(()) };
    let message = error.to_string();
    let message = message.split(" at line ").next().unwrap_or_default();
    Err(Position { line: error.line(), column: error.column().max(1) }
        .problem(format!("invalid JSON: {message}")))
}

/// Adds the values in `text` to `builder`, each as one document.
///
/// # Errors
/// The first syntax error or exceeded limit.
pub(super) fn parse(text: &str, builder: &mut Builder<'_>) -> Result<(), Problem> {
    check_syntax(text)?;
    let (mut rest, mut at) = (text, Position::START);
    while let Some(first) = rest.chars().next() {
        let mut length = first.len_utf8();
        match first {
            '{' => builder.start(Collection::Map, 0, at)?,
            '[' => builder.start(Collection::List, 0, at)?,
            '}' | ']' => builder.end()?,
            '"' => {
                let mut strings = serde_json::Deserializer::from_str(rest).into_iter::<String>();
                let string = strings.next().and_then(Result::ok).ok_or_else(|| {
                    at.problem(
                        "invalid JSON: the string has an unpaired surrogate; write binary data as base64",
                    )
                })?;
                length = strings.byte_offset();
                builder.add(Node::new(at, Content::Quoted(string.into())), 0)?;
            }
            _ if is_literal(first) => {
                length = rest.find(|c| !is_literal(c)).unwrap_or(rest.len());
                builder.add(Node::new(at, Content::Plain(rest[..length].into())), 0)?;
            }
            _ => {}
        }
        let (token, after) = rest.split_at(length);
        at = match first {
            '\n' => Position { line: at.line + 1, column: 1 },
            _ => Position { column: at.column + token.chars().count(), ..at },
        };
        rest = after;
    }
    Ok(())
}

/// Whether a character can be part of a number, `true`, `false` or `null`.
fn is_literal(c: char) -> bool {
    c.is_ascii_alphanumeric() || matches!(c, '+' | '-' | '.')
}
