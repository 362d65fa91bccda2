//! Advice for text that was pasted from a crontab: a line with its command, or a whole file.

use super::is_valid;

/// The fields of a crontab line before its command.
const FIELDS: usize = 5;
/// Weekday names have three letters, so a longer word in the sixth field is not a misspelled one.
const WEEKDAY_LETTERS: usize = 3;

/// Handles several lines, of which at least one is a crontab entry.
pub(super) fn file(plain: &str) -> Option<String> {
    let lines: Vec<&str> = plain.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
    let schedules: Vec<String> = lines.iter().filter_map(|line| Some(split(line)?.0)).collect();
    let first = schedules.first().filter(|_| lines.len() > 1)?;
    Some(format!("is a crontab file; submit a job for each entry, and for the first write \"{first}\""))
}

/// Handles a schedule that is clearly followed by a command.
pub(super) fn line(plain: &str) -> Option<String> {
    let (schedule, command) = split(plain)
        .filter(|(schedule, command)| schedule.starts_with('@') || !may_be_weekday_and_year(command))?;
    Some(format!(
        "is a crontab line with a command, from {:?} on; write \"{schedule}\" and give the command as the payload",
        command[0]
    ))
}

/// Returns a suffix for another error if the sixth word may be a short command, such as `ls`, and otherwise
/// an empty string.
pub(super) fn hint(plain: &str) -> String {
    let hint = |(schedule, _)| format!("; if this is a crontab line with its command, write \"{schedule}\"");
    split(plain).map(hint).unwrap_or_default()
}

/// Splits a crontab line into the schedule and the words of the command.
fn split(line: &str) -> Option<(String, Vec<&str>)> {
    let words: Vec<&str> = line.split_whitespace().collect();
    let fields = if words.first()?.starts_with('@') { 1 } else { FIELDS };
    let (schedule, command) = words.split_at_checked(fields)?;
    let (schedule, program) = (schedule.join(" "), command.first()?);
    let is_field = program.starts_with(|c: char| c.is_ascii_digit() || "*?#".contains(c))
        || is_valid(&format!("0 0 0 ? * {program}"));
    (!is_field && !schedule.contains('?') && is_valid(&schedule)).then(|| (schedule, command.to_vec()))
}

/// Whether the words may instead be the end of a Quartz expression with a mistake in its weekday.
fn may_be_weekday_and_year(words: &[&str]) -> bool {
    let is_weekday = |word: &str| {
        word.starts_with(char::is_alphabetic)
            && word.chars().all(|c| c.is_alphanumeric() || ",-/#".contains(c))
            && word.split(|c: char| !c.is_alphabetic()).all(|name| name.len() <= WEEKDAY_LETTERS)
    };
    match words {
        [weekday] => is_weekday(weekday),
        [weekday, year] => is_weekday(weekday) && !year.contains(char::is_alphabetic),
        _ => false,
    }
}
