//! Builds a tree from the events of the YAML parser.

use std::cell::Cell;

use saphyr_parser::{Event, Marker, Parser, ScalarStyle, ScanError, Span, Tag};

use super::tree::{Builder, Collection, Content, DATA_ADVICE, Node, Position, Problem};
use super::variables::OPEN;

/// The parser keeps all tokens of a `[...]` or `{...}` that could be a key in memory, before it returns the first event.
/// This is the most punctuation that it may read between two events.
pub(super) const LOOKAHEAD_MARKS_MAX: usize = 1 << 20;

/// Adds the documents in `text` to `builder`.
///
/// # Errors
/// The first syntax error or exceeded limit.
pub(super) fn parse(text: &str, builder: &mut Builder<'_>) -> Result<(), Problem> {
    // Parsing a string is faster than parsing an iterator.
    if text.chars().filter(|c| is_mark(*c)).count() <= LOOKAHEAD_MARKS_MAX {
        return build(text, Parser::new_from_str(text), builder);
    }
    let (marks, mut at) = (Cell::new(0), Position::START);
    let is_within_limit = || marks.get() <= LOOKAHEAD_MARKS_MAX;
    let chars = text.chars().take_while(|c| {
        marks.set(marks.get() + usize::from(is_mark(*c)));
        is_within_limit()
    });
    let events = Parser::new_from_iter(chars).take_while(|_| is_within_limit()).inspect(|event| {
        marks.set(0);
        at = event.as_ref().map_or(at, |(_, span)| position(&span.end));
    });
    build(text, events, builder)?;
    if is_within_limit() {
        return Ok(());
    }
    Err(at.problem(format!("a value has more than {LOOKAHEAD_MARKS_MAX} punctuation marks; {DATA_ADVICE}")))
}

/// Whether a character can start or end a token between brackets.
fn is_mark(c: char) -> bool {
    matches!(c, ',' | ':' | '[' | ']' | '{' | '}' | '?' | '&' | '*' | '!' | '#' | '"' | '\'')
}

fn build<'a>(
    text: &str,
    events: impl Iterator<Item = Result<(Event<'a>, Span), ScanError>>,
    builder: &mut Builder<'_>,
) -> Result<(), Problem> {
    for event in events {
        let (event, span) = event.map_err(|error| {
            let at = position(error.marker());
            at.problem(format!("invalid YAML: {}{}", error.info(), advice(text, at)))
        })?;
        let at = position(&span.start);
        match event {
            Event::Scalar(text, style, anchor, tag) => {
                check_tag(tag.as_deref(), "str", at)?;
                let content = match style == ScalarStyle::Plain && tag.is_none() {
                    true => Content::Plain((*text).into()),
                    false => Content::Quoted((*text).into()),
                };
                builder.add(Node::new(at, content), anchor)?;
            }
            Event::SequenceStart(anchor, tag) => {
                check_tag(tag.as_deref(), "seq", at)?;
                builder.start(Collection::List, anchor, at)?;
            }
            Event::MappingStart(anchor, tag) => {
                check_tag(tag.as_deref(), "map", at)?;
                builder.start(Collection::Map, anchor, at)?;
            }
            Event::SequenceEnd | Event::MappingEnd => builder.end()?,
            Event::Alias(anchor) => builder.alias(anchor, at)?,
            Event::Nothing
            | Event::StreamStart
            | Event::StreamEnd
            | Event::DocumentStart(_)
            | Event::DocumentEnd => {}
        }
    }
    Ok(())
}

/// Returns the usual fix for a syntax error at this position, or nothing. It never repeats the text, which may be secret.
fn advice(text: &str, at: Position) -> &'static str {
    let line = text.lines().nth(at.line.saturating_sub(1)).unwrap_or_default();
    let before: String = line.chars().take(at.column.saturating_sub(1)).collect();
    match line.chars().nth(at.column.saturating_sub(1)) {
        Some('*') => "; quote a value that starts with *, such as a cron expression",
        Some('@') => "; quote a value that starts with @, such as a cron expression",
        _ if line.contains(OPEN) => "; between brackets or braces, quote a value that contains a variable",
        Some(':') if before.contains("command: ") => {
            "; a colon and a space start a mapping, so write `command: |` and the command on the next line"
        }
        Some(':') if before.contains(": ") => "; quote a value that contains a colon and a space",
        _ if line.trim_start_matches([' ', '-']).starts_with("command: ") && before.contains("command: ") => {
            "; YAML reads the quotes and brackets of a command, unless you write `command: |` and the command on the next line"
        }
        _ => "",
    }
}

fn position(marker: &Marker) -> Position {
    Position { line: marker.line(), column: marker.col() + 1 }
}

/// Rejects tags that would change the meaning of a value. The message omits the tag, which may be a misplaced password.
fn check_tag(tag: Option<&Tag>, allowed: &str, at: Position) -> Result<(), Problem> {
    match tag.is_none_or(|tag| tag.is_yaml_core_schema() && tag.suffix == allowed) {
        true => Ok(()),
        false => {
            Err(at
                .problem("YAML tags are not supported; remove the tag, or quote a value that starts with !"))
        }
    }
}
