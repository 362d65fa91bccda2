//! Reads the last log lines of a run for a notification, and makes a job's output safe to show.

use raftsman_domain::{Position, RunId};
use raftsman_protocol::truncate_utf8;
use raftsman_state_machine::schema::row::{JobLogKind, Row};
use raftsman_state_machine::{BaseError, Key, ReadRows, Rows};

/// Enough lines for the end of a stack trace, and few enough for a chat message.
pub(super) const LOG_LINES_MAX: usize = 10;
pub(super) const LINE_BYTES_MAX: usize = 256;
/// The maximum number of rows to read for each line. Not every row holds output.
const ROWS_PER_LINE_MAX: usize = 4;

/// The end of a run's output.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Tail {
    /// Oldest first.
    pub(super) lines: Vec<String>,
    /// Whether the run has printed further lines.
    pub(super) is_partial: bool,
}

/// Returns the last lines of the run's output, oldest first.
pub(super) fn last_lines(rows: &Rows<'_>, run: RunId) -> Result<Vec<String>, BaseError> {
    // The log of a deleted job remains until retention cleanup reaches it.
    if rows.job(run.job)?.is_none() {
        return Ok(Vec::new());
    }
    // A workflow has no output of its own.
    let run = rows.failed_descendant(run)?.unwrap_or(run);
    let lines = tail(rows, run, LOG_LINES_MAX)?.lines;
    Ok(if lines.iter().all(String::is_empty) { Vec::new() } else { lines })
}

/// Reads the stored log, in which secrets are already masked.
pub(super) fn tail(rows: &Rows<'_>, run: RunId, lines_max: usize) -> Result<Tail, BaseError> {
    let (from, to) = (Key::JobLog(run, Position::MIN), Key::JobLog(run, Position::MAX));
    let (mut tail, mut has_printed) = (Tail::default(), false);
    for row in rows.scan_back(&from, &to).take(ROWS_PER_LINE_MAX * lines_max) {
        let (_, Row::JobLog(row)) = row? else { continue };
        tail.is_partial |= matches!(row.kind, JobLogKind::BizDropped { .. });
        if let JobLogKind::Biz { text, .. } = &row.kind {
            has_printed = true;
            let mut newest_first = text.lines().rev();
            let shown = newest_first.by_ref().take(lines_max - tail.lines.len());
            tail.lines.extend(shown.map(|line| truncate_utf8(one_line(last_redraw(line)), LINE_BYTES_MAX)));
            if newest_first.next().is_some() {
                tail.is_partial = true;
                break;
            }
        }
    }
    // Empty lines are left out, but a run that has printed only those has not lost its log.
    if has_printed && tail.lines.is_empty() {
        tail.lines.push(String::new());
    }
    tail.lines.reverse();
    Ok(tail)
}

/// A progress bar redraws its line after each carriage return, and an error often follows the last one.
fn last_redraw(line: &str) -> &str {
    line.rsplit('\r').find(|part| !part.trim().is_empty()).unwrap_or_default()
}

/// Removes ANSI control sequences such as colours, and replaces line breaks and other control characters with
/// spaces.
pub(super) fn one_line(text: &str) -> String {
    let mut line = String::with_capacity(text.len());
    let mut chars = text.chars().peekable();
    while let Some(c) = chars.next() {
        if c == '\u{1b}' && chars.next_if_eq(&'[').is_some() {
            while chars.next_if(|c| (' '..='?').contains(c)).is_some() {}
            chars.next();
        } else if c.is_control() || matches!(c, '\u{2028}' | '\u{2029}') {
            line.push(' ');
        } else {
            line.push(c);
        }
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_bar_shows_its_last_state() {
        assert_eq!(["\r1%\r2% disk full\r", "plain", ""].map(last_redraw), ["2% disk full", "plain", ""]);
    }

    #[test]
    fn colours_and_line_breaks_are_removed() {
        assert_eq!(one_line("\u{1b}[1;31m坏了\u{1b}[0m\r\n[ok]\u{1b}["), "坏了  [ok]");
    }
}
