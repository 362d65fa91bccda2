//! Reduces an error to its cause, by masking the parts that differ from run to run.
//!
//! The keys of alarms hold a hash of the cause, so a change needs a feature level. Only ASCII characters are classified,
//! because Unicode tables may differ between the builds of two nodes.

use raftsman_domain::{ErrorOrigin, JobId, JobSpec};
use xxhash_rust::xxh3::xxh3_64;

use super::programs::script_programs;
use crate::schema::row::HistoryRow;

/// How much of a normalised error is compared. It is well below the length of an excerpt, whose end depends
/// on the length of the masked words.
const COMPARED_CHARS_MAX: usize = 200;
/// From this length on, a word of hexadecimal letters is taken for an id.
const HEX_ID_CHARS_MIN: usize = 8;
/// The words after which a short number is a code.
const CODE_LABELS: [&str; 8] = ["code", "errno", "error", "exit", "http", "returned", "signal", "status"];
const CODE_DIGITS_MAX: usize = 3;
/// Raftsman's own errors, which say how a run ended and not why. A stored error is only text.
const GENERIC_ERRORS: [&str; 6] = [
    "exit code",
    "exit status",
    "killed by signal",
    "run timeout",
    "reclaimed more than",
    "before the timeout",
];

/// Returns an id that the failures of one job with one cause share. One-shot jobs without steps often fail by the
/// thousand, so those of one kind and owner count as one job. The cause is the origin of the error, if it is known.
/// The programs of a script are part of the cause if its error describes none.
pub fn failure_group(job: (JobId, &JobSpec), row: &HistoryRow) -> String {
    let Some(ErrorOrigin { type_name, file, function, line }) = row.extension.error_origin.as_deref() else {
        return match script_programs(job.1, row) {
            Some(programs) => {
                group_id(job, row, &format!("2\n{programs}\n{}", error_cause(&row.failure_text())))
            }
            None => message_group(job, row),
        };
    };
    // A normalised message never begins with a number, so the kinds of causes never coincide.
    let outcome = u8::from(row.extension.outcome_unknown);
    group_id(job, row, &format!("{outcome}\n{type_name}\n{file}\n{function}\n{line}"))
}

/// Like [`failure_group`], with the normalised message as the cause.
pub(crate) fn message_group(job: (JobId, &JobSpec), row: &HistoryRow) -> String {
    group_id(job, row, &error_cause(&row.failure_text()))
}

fn group_id((job, spec): (JobId, &JobSpec), row: &HistoryRow, cause: &str) -> String {
    let work = if spec.is_periodic() || row.extension.workflow.is_some() {
        job.to_string()
    } else {
        let owner = spec.extension.owner.as_ref().map_or("", |owner| owner.as_str());
        format!("{}\n{}\n{owner}", spec.node_group, spec.kind)
    };
    format!("{:016x}", xxh3_64(format!("{work}\n{cause}").as_bytes()))
}

/// Tells apart the causes within one alarm. Only a summary has several origins or normalised messages, which it passes.
pub fn cause_key(programs: Option<u64>, summarised: Option<(Option<&ErrorOrigin>, &str)>) -> u64 {
    let of_error = match summarised {
        Some((Some(origin), _)) => xxh3_64(format!("{}\n{}", origin.type_name, origin.place()).as_bytes()),
        Some((None, cause)) => xxh3_64(cause.as_bytes()),
        None => 0,
    };
    of_error ^ programs.unwrap_or(0)
}

/// Replaces numbers, ids and UUIDs with `#`, but keeps exit codes, HTTP statuses and names such as `db2`.
pub fn error_cause(error: &str) -> String {
    mask(error, |previous, word| match word.trim_end_matches(|c: char| c.is_ascii_digit()) {
        "" => {
            word.len() <= CODE_DIGITS_MAX
                && CODE_LABELS.iter().any(|label| previous.eq_ignore_ascii_case(label))
        }
        name => {
            name.len() > 1 && word.len() == name.len() + 1 && name.chars().all(|c| c.is_ascii_alphabetic())
        }
    })
}

/// Like [`error_cause`] without the names of steps, provided that the error describes a cause in more than a word.
pub fn described_cause(error: &str) -> Option<String> {
    let names_a_step = |part: &&str| part.starts_with("step ") && part.ends_with(" failed");
    let parts: Vec<&str> = error.split(": ").skip_while(names_a_step).collect();
    let specific = parts.iter().filter(|part| !GENERIC_ERRORS.iter().any(|generic| part.contains(generic)));
    // Some languages are written without spaces.
    let is_described =
        specific.flat_map(|part| part.split_ascii_whitespace()).count() > 1 || !parts.concat().is_ascii();
    is_described.then(|| error_cause(&parts.join(": ")))
}

/// The cause of an error below feature level 17.
pub(crate) fn without_numbers(error: &str) -> String {
    mask(error, |_, _| false)
}

/// `is_kept` gets the previous word, and a word with a digit.
fn mask(error: &str, is_kept: fn(&str, &str) -> bool) -> String {
    let is_in_word = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
    let (mut masked, mut previous) = (String::new(), "");
    for piece in error.split_inclusive(|c| !is_in_word(c)) {
        let word = piece.trim_end_matches(|c| !is_in_word(c));
        let is_hex_id =
            word.len() >= HEX_ID_CHARS_MIN && word.chars().all(|c| c.is_ascii_hexdigit() || c == '-');
        let is_masked = is_hex_id || word.chars().any(|c| c.is_ascii_digit()) && !is_kept(previous, word);
        masked.push_str(if is_masked { "#" } else { word });
        masked.push_str(&piece[word.len()..]);
        if !word.is_empty() {
            previous = word;
        }
    }
    masked.chars().take(COMPARED_CHARS_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_ids_and_uuids_are_masked() {
        assert_eq!(error_cause("order 4711 timed out after 2.5s"), "order # timed out after #.#");
        assert_eq!(error_cause("no user 123e4567-e89b-abcd-a456-426614174000."), "no user #.");
        assert_eq!(error_cause("commit deadbeef of cus_9XkQ is bad"), "commit # of # is bad");
        assert_eq!(error_cause("订单42不存在"), "订单#不存在");
        assert_eq!(error_cause("disk full"), "disk full");
    }

    #[test]
    fn codes_and_numbered_names_are_kept() {
        assert_eq!(error_cause("exit code 137: order 12"), "exit code 137: order #");
        assert_eq!(error_cause("db2 sent Status: 503 to job 4.0"), "db2 sent Status: 503 to job #.#");
        assert_eq!(without_numbers("exit code 137 on db2"), "exit code # on #");
    }
}
