//! Chooses the `run_failures` alarm that counts the failure of a one-shot job.
//!
//! The subject is `node_group/kind#AUDIENCE-ERROR`. `AUDIENCE` is a hash of everything that routes select by,
//! so that a failure never joins an alarm that is sent elsewhere. Tags that no route names are left out,
//! because a tag such as an order number would give each job its own alarm. `ERROR` is a hash of the normalised
//! error. Both hashes are stored in keys, so a change to them needs a feature level.

use raftsman_domain::{AlarmRule, AlarmSubject, Tag};
use xxhash_rust::xxh3::xxh3_64;

use super::rows::{self, OTHER_ERRORS};
use crate::schema::job_alarm::AlarmJob;
use crate::schema::key::Key;
use crate::schema::row::Row;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// How many different errors of one audience get their own alarm. Further errors share one more.
const ERRORS_MAX: usize = 5;
/// How much of the kind fits in a subject beside the node group and the hashes.
const KIND_CHARS_MAX: usize = 40;
/// How much of a normalised error is compared. It is well below the length of an excerpt, whose end depends
/// on the length of the masked words.
const COMPARED_CHARS_MAX: usize = 200;
/// From this length on, a word of hexadecimal letters is taken for an id.
const HEX_ID_CHARS_MIN: usize = 8;

/// Returns the subject for the failure. It may delete a recovered alarm of the audience to make room.
pub(super) fn choose(change: &mut Change<'_>, job: &AlarmJob) -> Result<AlarmSubject, BaseError> {
    let audience = audience(job, &routed_tags(change, job)?);
    let subject = |suffix: &str| {
        AlarmSubject::new(format!("{audience}{suffix}"))
            .expect("the shortened kind leaves room for the hashes")
    };
    let own = subject(&format!("-{}", hash(&normalise(&job.error))));
    if change.alarm(AlarmRule::RunFailures, &own)?.is_some() {
        return Ok(own);
    }
    // Hexadecimal digits sort before `g`, so the range leaves out the alarm of the other errors.
    let key = |suffix: &str| Key::Alarm(AlarmRule::RunFailures, subject(suffix));
    let known = change.scan(&key("-"), &key("-g"), ERRORS_MAX)?;
    if known.len() < ERRORS_MAX {
        return Ok(own);
    }
    let recovered = known.into_iter().filter_map(|(key, row)| match row {
        Row::Alarm(row) => row.recovered.map(|at| (at, key)),
        _ => None,
    });
    let Some((_, oldest)) = recovered.min() else { return Ok(subject(OTHER_ERRORS)) };
    Ok(if rows::evict(change, AlarmRule::RunFailures, oldest)? { own } else { subject(OTHER_ERRORS) })
}

/// Returns the subject of the alarm that counts the one-shot jobs of a node group and owner that were dropped.
pub(super) fn of_skipped(job: &AlarmJob) -> AlarmSubject {
    let owner = hash(job.owner.as_ref().map_or("", |owner| owner.as_str()));
    AlarmSubject::new(format!("{}{}{owner}", job.node_group, AlarmJob::SKIPPED_ONE_SHOTS))
        .expect("the subject is short")
}

/// Returns the job's tags that the route of some target names.
fn routed_tags(change: &Change<'_>, job: &AlarmJob) -> Result<Vec<Tag>, BaseError> {
    if job.tags.is_empty() {
        return Ok(Vec::new());
    }
    let targets = change.targets()?;
    let is_routed = |tag: &&Tag| targets.iter().any(|(_, target)| target.route.tags.contains(tag));
    Ok(job.tags.iter().filter(is_routed).cloned().collect())
}

fn audience(job: &AlarmJob, tags: &[Tag]) -> String {
    let owner = job.owner.as_ref().map_or("", |owner| owner.as_str());
    // Names contain no control characters, so a line break separates them unambiguously.
    let mut names = vec![job.node_group.as_str(), job.kind.as_str(), owner];
    names.extend(tags.iter().map(|tag| tag.as_str()));
    let kind: String = job.kind.as_str().chars().take(KIND_CHARS_MAX).collect();
    format!("{}/{kind}#{}", job.node_group, hash(&names.join("\n")))
}

fn hash(text: &str) -> String {
    format!("{:08x}", xxh3_64(text.as_bytes()) >> 32)
}

/// Replaces numbers, ids and UUIDs with `#`. It classifies only ASCII characters, because Unicode tables may
/// differ between the builds of two nodes.
fn normalise(error: &str) -> String {
    let is_in_word = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
    let mut normalised = String::new();
    for piece in error.split_inclusive(|c| !is_in_word(c)) {
        let word = piece.trim_end_matches(|c| !is_in_word(c));
        let is_hex_id =
            word.len() >= HEX_ID_CHARS_MIN && word.chars().all(|c| c.is_ascii_hexdigit() || c == '-');
        let is_masked = is_hex_id || word.chars().any(|c| c.is_ascii_digit());
        normalised.push_str(if is_masked { "#" } else { word });
        normalised.push_str(&piece[word.len()..]);
    }
    normalised.chars().take(COMPARED_CHARS_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_ids_and_uuids_are_masked() {
        assert_eq!(normalise("order 4711 timed out after 2.5s"), "order # timed out after #.#");
        assert_eq!(normalise("no user 123e4567-e89b-abcd-a456-426614174000."), "no user #.");
        assert_eq!(normalise("commit deadbeef of cus_9XkQ is bad"), "commit # of # is bad");
        assert_eq!(normalise("订单42不存在"), "订单#不存在");
        assert_eq!(normalise("disk full"), "disk full");
    }
}
