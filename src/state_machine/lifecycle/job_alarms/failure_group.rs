//! Chooses the `run_failures` alarm that counts the failure of a one-shot job, and the alarm for a further error of an
//! on-demand job.
//!
//! The subject is `node_group/kind#AUDIENCE-ERROR`. `AUDIENCE` is a hash of everything that routes select by,
//! so that a failure never joins an alarm that is sent elsewhere. Tags that no route names are left out,
//! because a tag such as an order number would give each job its own alarm. `ERROR` is a hash of the normalised
//! error and, if that says nothing about a script's failure, of the script's programs. Both hashes are stored in keys, so a
//! change to them needs a feature level.
//!
//! The origin of an error is not part of the subject, so that raised alarms and silences keep their subjects when workers
//! begin to report it. A failure instead joins the alarm that an earlier message with the same origin has created.

use raftsman_domain::{AlarmRule, AlarmSubject, Tag};
use xxhash_rust::xxh3::xxh3_64;

use super::rows::{self, OTHER_ERRORS};
use super::{Failure, causes};
use crate::ReadRows;
use crate::rules::failures::{error_cause, without_numbers};
use crate::schema::alarm::AlarmRow;
use crate::schema::job_alarm::AlarmJob;
use crate::schema::key::Key;
use crate::schema::level::Rule;
use crate::schema::row::Row;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// How many different errors of one audience get their own alarm. Further errors share one more.
const ERRORS_MAX: usize = 5;
/// How much of the kind or task id fits in a subject beside the node group and the hashes.
const KIND_CHARS_MAX: usize = 40;

/// Returns the subject for the failure. It may delete a recovered or settled alarm of the audience to make room.
pub(super) fn choose(change: &mut Change<'_>, failure: &Failure) -> Result<AlarmSubject, BaseError> {
    let audience = audience(&failure.job, &routed_tags(change, &failure.job)?);
    choose_by_error(change, AlarmRule::RunFailures, &audience, failure)
}

/// Like [`choose`], for a further error of an on-demand job.
pub(super) fn choose_further(change: &mut Change<'_>, failure: &Failure) -> Result<AlarmSubject, BaseError> {
    choose_by_error(change, AlarmRule::JobFailed, &prefix_of_job(&failure.job), failure)
}

/// Returns the raised alarms among those that [`choose_further`] can choose.
pub(super) fn raised_further(
    change: &Change<'_>,
    job: &AlarmJob,
) -> Result<Vec<(AlarmSubject, Box<AlarmRow>)>, BaseError> {
    let key = |suffix| Key::Alarm(AlarmRule::JobFailed, joined(&prefix_of_job(job), suffix));
    let known = change.scan(&key("-"), &key("-z"), ERRORS_MAX + 1)?;
    Ok(Vec::from_iter(known.into_iter().filter_map(|entry| match entry {
        (Key::Alarm(_, subject), Row::Alarm(row)) if row.is_raised() => Some((subject, row)),
        _ => None,
    })))
}

fn choose_by_error(
    change: &mut Change<'_>,
    rule: AlarmRule,
    prefix: &str,
    failure: &Failure,
) -> Result<AlarmSubject, BaseError> {
    let job = &failure.job;
    let subject = |suffix: &str| joined(prefix, suffix);
    let keeps_codes = Rule::CodesTellErrorsApart.applies_at(change.feature_level());
    let cause = if keeps_codes { error_cause(&job.error) } else { without_numbers(&job.error) };
    let mut own = subject(&format!("-{}", hash(&cause)));
    // An alarm or a silence from before the upgrade keeps covering all scripts with the message.
    if let Some(programs) = failure.programs
        && !change.alarm(rule, &own)?.is_some_and(|row| row.is_raised())
        && change.silence(rule, Some(&own))?.is_none_or(|silence| silence.until <= change.now())
    {
        own = subject(&format!("-{}", hash(&format!("{programs}\n{cause}"))));
    }
    let of_message = change.alarm(rule, &own)?;
    if of_message.as_ref().is_some_and(|row| row.is_raised() || failure.origin.is_none()) {
        return Ok(own);
    }
    // Hexadecimal digits sort before `g`, so the range leaves out the alarm of the other errors.
    let key = |suffix: &str| Key::Alarm(rule, subject(suffix));
    let known = change.scan(&key("-"), &key("-g"), ERRORS_MAX)?;
    let of_origin = known.iter().filter_map(|entry| match entry {
        (Key::Alarm(_, subject), Row::Alarm(row)) if failure.shares_origin_with(row) => Some((subject, row)),
        _ => None,
    });
    // A recovered alarm is reused for the sake of its silence, unless the message has an alarm or a silence of its own.
    if let Some((subject, row)) = of_origin.max_by_key(|(_, row)| (row.is_raised(), row.seen))
        && (row.is_raised() || of_message.is_none() && change.silence(rule, Some(&own))?.is_none())
    {
        return Ok(subject.clone());
    }
    if of_message.is_some() || known.len() < ERRORS_MAX {
        return Ok(own);
    }
    let recovered = known.iter().filter_map(|(key, row)| match row {
        Row::Alarm(row) => row.recovered.map(|at| (at, key.clone())),
        _ => None,
    });
    let unneeded = match recovered.min() {
        Some((_, oldest)) => Some(oldest),
        None => end_one_settled(change, known)?,
    };
    let Some(unneeded) = unneeded else { return Ok(subject(OTHER_ERRORS)) };
    Ok(if rows::evict(change, rule, unneeded)? { own } else { subject(OTHER_ERRORS) })
}

/// Ends the first of the raised alarms whose failures are all closed, and returns its key.
fn end_one_settled(change: &mut Change<'_>, raised: Vec<(Key, Row)>) -> Result<Option<Key>, BaseError> {
    if !Rule::NewFailuresAreAnnounced.applies_at(change.feature_level()) {
        return Ok(None);
    }
    for (key, row) in raised {
        if let (Key::Alarm(rule, subject), Row::Alarm(row)) = (&key, row)
            && causes::is_settled(change, &row)?
        {
            rows::recover(change, *rule, subject, &row)?;
            return Ok(Some(key));
        }
    }
    Ok(None)
}

/// Returns the subject of the alarm that counts the dropped one-shot jobs with this node group, owner and routed tags.
pub(super) fn of_skipped(
    change: &Change<'_>,
    job: &AlarmJob,
    suffix: &str,
) -> Result<AlarmSubject, BaseError> {
    let mut names = vec![job.owner.as_ref().map(ToString::to_string).unwrap_or_default()];
    if Rule::SharedAlarmsHideNoJob.applies_at(change.feature_level()) {
        names.extend(routed_tags(change, job)?.iter().map(ToString::to_string));
    }
    let audience = hash(&names.join("\n"));
    Ok(joined(&format!("{}{}{audience}", job.node_group, AlarmJob::SKIPPED_ONE_SHOTS), suffix))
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

fn prefix_of_job(job: &AlarmJob) -> String {
    let task: String = job.task_id.as_str().chars().take(KIND_CHARS_MAX).collect();
    format!("{}/{task}#{}", job.node_group, hash(job.task_id.as_str()))
}

fn joined(prefix: &str, suffix: &str) -> AlarmSubject {
    AlarmSubject::new(format!("{prefix}{suffix}")).expect("the shortened name leaves room for the hashes")
}

fn hash(text: &str) -> String {
    format!("{:08x}", xxh3_64(text.as_bytes()) >> 32)
}
