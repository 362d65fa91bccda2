//! Presents a failure in the same way in every command: one line of error, then the traceback and the last output.

use raftsman_client::JobClient;
use raftsman_domain::presentation::{self, terminal_text};
use raftsman_protocol::{display_message, parse_error_origin, pb};

use super::super::common::connect::jobs;

/// The number of log entries that are shown as the last output.
const OUTPUT_ENTRIES_MAX: i32 = 10;
/// Sets a job's text apart, so that it cannot pass for a line of the command itself.
const INDENT: &str = "    ";

/// Returns the line of an error that says what went wrong.
pub(super) fn error_line(error: &str) -> String {
    presentation::error_line(&display_message(error))
}

/// Returns the place of an error, such as `app.py:7 in send`. It is empty if only the type is known.
pub(super) fn place(origin: &pb::ErrorOrigin) -> String {
    parse_error_origin(origin.clone()).map(|origin| origin.place()).unwrap_or_default()
}

/// Returns the ERROR cell of a run. A cancelled or skipped run shows its reason.
pub(super) fn error_cell(run: &pb::Run) -> String {
    error_line(if has_failed(run) { run.latest_error() } else { run.error.as_str() })
}

/// Whether the run has failed, or waits for a retry because its last attempt has.
pub(super) fn has_failed(run: &pb::Run) -> bool {
    match run.state() {
        pb::RunState::Failed | pb::RunState::Dead => true,
        pb::RunState::Succeeded | pb::RunState::Skipped | pb::RunState::Cancelled => false,
        _ => run.attempts.last().is_some_and(|attempt| !attempt.error.is_empty()),
    }
}

/// Names a job with its input, as in `mail.send ann@example.com`.
pub(super) fn title(job: &pb::StoredJob) -> String {
    format!("{} {}", job.name, job.input_preview).trim_end().to_owned()
}

/// Returns what the error line leaves out: the rest of the error, and the last output. It is empty if there is neither.
pub(super) async fn details(client: &JobClient, run: &pb::Run) -> String {
    let output = last_output(client, run).await;
    section("Error details:", &error_details(run.latest_error())) + &output
}

/// Returns the section with the last output of the run's last execution. It is empty if the log cannot be read, because
/// the command's result is still right without it.
pub(super) async fn last_output(client: &JobClient, run: &pb::Run) -> String {
    let Some(attempt) = run.attempts.last() else { return String::new() };
    let types = vec![pb::JobLogType::Biz.into()];
    let request = pb::SearchLogsRequest {
        filter: Some(pb::LogFilter { run_id: run.run_id.clone(), types, ..Default::default() }),
        newest_first: true,
        page_size: OUTPUT_ENTRIES_MAX,
        ..Default::default()
    };
    let entries = client.search_logs(request).await.map(|page| page.entries).unwrap_or_default();
    let of_attempt = entries.iter().rev().filter(|entry| entry.execution == attempt.execution);
    section("Last output:", &output_text(of_attempt.map(|entry| entry.text.as_str()), run.latest_error()))
}

/// Reads a run for a report. Retention may have removed it.
pub(super) async fn find_run(client: &JobClient, run_id: &str) -> Option<pb::Run> {
    let request = pb::GetRunRequest { run_id: run_id.to_owned(), wait: None };
    client.read(request, async |via, request| jobs(via).get_run(request).await).await.ok()?.run
}

/// Splits a text into its first line and the further ones, which are indented and each end with a line break.
pub(super) fn split_lines(text: &str) -> (String, String) {
    let text = terminal_text(text);
    let (first, rest) = text.split_once('\n').unwrap_or((text.as_str(), ""));
    (first.to_owned(), indented(rest))
}

fn error_details(error: &str) -> String {
    let (line, text) = (error_line(error), terminal_text(&display_message(error)));
    let (first, rest) = text.trim().split_once('\n').unwrap_or((text.trim(), ""));
    if line.starts_with(first.trim_end()) { rest.to_owned() } else { text.clone() }
}

/// Leaves out what the error repeats: a logged traceback, or an only line.
fn output_text<'a>(entries: impl Iterator<Item = &'a str>, error: &str) -> String {
    let error = terminal_text(error);
    let is_traceback = |entry: &String| entry.trim().contains('\n') && error.contains(entry.trim());
    let text = entries.map(terminal_text).filter(|entry| !is_traceback(entry)).collect::<Vec<_>>().join("\n");
    if error.trim_end().ends_with(text.trim()) { String::new() } else { text }
}

fn section(heading: &str, text: &str) -> String {
    if text.trim().is_empty() { String::new() } else { format!("\n{heading}\n{}", indented(text)) }
}

fn indented(text: &str) -> String {
    text.trim_end().lines().map(|line| format!("{INDENT}{line}").trim_end().to_owned() + "\n").collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const TRACEBACK: &str = "Traceback (most recent call last):\n  File \"app.py\", line 7\nValueError: bad";

    #[test]
    fn details_hold_all_that_the_error_line_lacks() {
        assert_eq!(error_details("exit code 3: \x1b[31mdisk full"), "");
        assert_eq!(error_details(&format!("ValueError: bad\n{TRACEBACK}")), TRACEBACK);
        assert_eq!(error_details(TRACEBACK), TRACEBACK);
        assert_eq!(error_details(&"x".repeat(500)), "x".repeat(500));
    }

    #[test]
    fn output_does_not_repeat_the_error() {
        let error = format!("ValueError: bad\n{TRACEBACK}");
        assert_eq!(output_text(["sending", TRACEBACK].into_iter(), &error), "sending");
        assert_eq!(output_text(["disk full"].into_iter(), "exit code 3: disk full"), "");
        assert_eq!(output_text(["1\r2", "disk full"].into_iter(), "exit code 3: disk full"), "2\ndisk full");
    }

    #[test]
    fn further_lines_are_indented_and_harmless() {
        let (first, rest) = split_lines("failed\r\n  Fix: \x1b[2J\n\n\tat a\n");
        assert_eq!((first.as_str(), rest.as_str()), ("failed", "      Fix: \\u{1b}[2J\n\n    \tat a\n"));
    }
}
