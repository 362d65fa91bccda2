//! Divides the text of an error into the further lines of its message and its traceback, without the line that
//! [`error_line`] shows. SDKs report the message and then a traceback that repeats it, so the repetition is removed as a whole.

use raftsman_domain::presentation::{error_line, terminal_text};
use raftsman_protocol::truncate_utf8;

use super::super::run_log::LINE_BYTES_MAX;

/// A shorter text may be part of another one by chance, so it counts as a repetition only if it is the whole of it.
pub(super) const REPETITION_BYTES_MIN: usize = 8;
/// How the lines begin that follow a message in the stack traces of Python, Java, JavaScript, Go and Rust.
const STACK_STARTS: [&str; 6] = [
    "Caused by: ",
    "During handling of the above exception",
    "The above exception was",
    "goroutine ",
    "stack backtrace:",
    "note: run with",
];
const FRAME_STARTS: [&str; 2] = ["at ", "File \""];
const PYTHON_HEADER: &str = "Traceback (most recent call last):";

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct ErrorParts {
    /// The lines of the message after its first.
    pub(super) message: Vec<String>,
    pub(super) traceback: Vec<String>,
}

impl ErrorParts {
    /// Python names the failing frame last and Java first, so a long part keeps `lines_per_end` lines at each end.
    pub(super) fn of(error: &str, lines_per_end: usize) -> ErrorParts {
        let (shown, error) = (error_line(error), terminal_text(error));
        let lines = Vec::from_iter(error.lines().filter(|line| !line.trim().is_empty()));
        let is_shown = |line: &str| {
            repeats(&shown, line.trim())
                || shown.strip_suffix('…').is_some_and(|start| line.trim().starts_with(start))
        };
        let (message, mut rest) = match lines.split_first() {
            Some((first, after)) if is_shown(first) || shown.starts_with(first.trim()) => {
                after.split_at(message_length(first, after))
            }
            Some(_) | None => (&lines[..0], &lines[..]),
        };
        let mut traceback = Vec::new();
        while let Some((line, after)) = rest.split_first() {
            let length = if is_shown(line) { message_length(line, after) } else { 0 };
            let (further, after) = after.split_at(length);
            // The further lines of another message, such as a cause's, make no sense without their first.
            if !is_shown(line) || !(further.is_empty() || further == message) {
                traceback.push(*line);
                traceback.extend_from_slice(further);
            }
            rest = after;
        }
        ErrorParts {
            message: shortened(message, lines_per_end),
            traceback: shortened(&traceback, lines_per_end),
        }
    }
}

pub(super) fn repeats(shown: &str, line: &str) -> bool {
    shown == line || line.len() >= REPETITION_BYTES_MIN && shown.contains(line)
}

/// Returns how many of the lines continue the message that begins with `first`.
fn message_length(first: &str, lines: &[&str]) -> usize {
    let ends_message = |line: &str| {
        let is_frame = line.starts_with([' ', '\t'])
            && FRAME_STARTS.iter().any(|start| line.trim_start().starts_with(start));
        is_frame
            || line.ends_with(PYTHON_HEADER)
            || STACK_STARTS.iter().any(|start| line.starts_with(start))
            || line.len() >= REPETITION_BYTES_MIN && first.ends_with(line)
    };
    lines.iter().take_while(|line| !ends_message(line)).count()
}

fn shortened(lines: &[&str], lines_per_end: usize) -> Vec<String> {
    let mut lines =
        Vec::from_iter(lines.iter().map(|line| truncate_utf8(line.replace('\t', "    "), LINE_BYTES_MAX)));
    if lines.len() > 2 * lines_per_end + 1 {
        let omitted = lines_per_end..lines.len() - lines_per_end;
        lines[omitted.start] = format!("[{} more lines]", omitted.len());
        lines.drain(omitted.start + 1..omitted.end);
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    const MESSAGE: &str = "ValueError: 2 errors\nname\n\n  is required";
    const PYTHON: &str = "Traceback (most recent call last):\n  File \"app.py\", line 7, in send";

    fn parts(error: &str) -> (String, String) {
        let parts = ErrorParts::of(error, 10);
        (parts.message.join("\n"), parts.traceback.join("\n"))
    }

    #[test]
    fn message_with_several_lines_appears_once_and_apart_from_its_traceback() {
        for (error, traceback) in [
            (MESSAGE.to_owned(), ""),
            (format!("{MESSAGE}\n{PYTHON}\n{MESSAGE}\n"), PYTHON),
            (format!("{MESSAGE}\n{PYTHON}\n{MESSAGE}\n").replace('\n', "\r\n"), PYTHON),
            (format!("step load failed: {MESSAGE}\n{PYTHON}\n{MESSAGE}"), PYTHON),
            (format!("{MESSAGE}\n    at send (app.js:3:9)"), "    at send (app.js:3:9)"),
            (format!("{MESSAGE}\n{MESSAGE}\n\tat a.B.c(B.java:7)"), "    at a.B.c(B.java:7)"),
            (format!("{MESSAGE}\n\ngoroutine 1 [running]:"), "goroutine 1 [running]:"),
        ] {
            assert_eq!(parts(&error), ("name\n  is required".to_owned(), traceback.to_owned()), "{error}");
        }
    }

    #[test]
    fn further_lines_in_a_traceback_keep_their_first_line() {
        let whole = format!("{PYTHON}\nValueError: 2 errors\nname\n  is required");
        assert_eq!(parts(&format!("{PYTHON}\n{MESSAGE}")), (String::new(), whole.clone()));
        let (message, traceback) =
            parts(&format!("OSError: no mail\nCaused by: {MESSAGE}\n{PYTHON}\n{MESSAGE}"));
        assert!(message.is_empty() && traceback.ends_with(&whole), "{traceback}");
    }
}
