//! Describes the job of a line for the readers of its alerts, without any text that may be a password.

use super::task_id::program_and_argument;
use crate::credentials::has_credential;

/// The argument of these programs is data, which the line often pipes into another program.
const PRINTERS: [&str; 2] = ["echo", "printf"];
const WORD_CHARS_MAX: usize = 40;
const TIME_FIELDS: usize = 5;

/// Returns the comments above a line, followed by its program and a first argument that is a plain word.
pub(super) fn describe(comments: &[&str], command: &str) -> String {
    let comments: Vec<&str> = comments
        .iter()
        .copied()
        .filter(|comment| !has_schedule(comment) && !has_credential(comment))
        .collect();
    let call = program_and_argument(command).filter(|(program, _)| is_file_name(program)).map(
        |(program, argument)| {
            let is_shown = is_plain_word(&argument) && !PRINTERS.contains(&program.as_str());
            if is_shown { format!("{program} {argument}") } else { program }
        },
    );
    match (comments.join(" "), call) {
        (comment, None) => comment,
        (comment, Some(call)) if comment.is_empty() => call,
        (comment, Some(call)) => format!("{comment} ({call})"),
    }
}

/// Recognises a disabled line behind a remark, as in `# old: 0 3 * * * dump`.
fn has_schedule(comment: &str) -> bool {
    let words: Vec<&str> = comment.split_whitespace().collect();
    let is_time = |word: &&&str| word.chars().all(|c| c.is_ascii_digit() || "*,/~-".contains(c));
    let aliases =
        ["@reboot", "@yearly", "@annually", "@monthly", "@weekly", "@daily", "@midnight", "@hourly"];
    // The month and the weekday can be names.
    words.windows(TIME_FIELDS).any(|fields| fields.iter().take_while(is_time).count() >= TIME_FIELDS - 2)
        || words.iter().any(|word| aliases.contains(word))
}

fn is_file_name(word: &str) -> bool {
    word.chars().count() <= WORD_CHARS_MAX && word.chars().all(|c| c.is_alphanumeric() || "._-".contains(c))
}

/// Recognises a subcommand such as `invoices`, `clear_sessions` or `db:backup`.
fn is_plain_word(word: &str) -> bool {
    word.len() <= WORD_CHARS_MAX
        && word.starts_with(|c: char| c.is_ascii_lowercase())
        && word.chars().all(|c| c.is_ascii_lowercase() || "_-:".contains(c))
}
