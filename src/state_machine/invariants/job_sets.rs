//! The invariants of the tables of feature level 8: set members, revisions, run summaries and targets.

use super::{AllRows, Violation};
use crate::schema::revision::REVISIONS_MAX;
use crate::schema::run_summary::{ERROR_EXCERPT_BYTES_MAX, RECENT_RUNS_MAX};
use crate::schema::target::TARGETS_MAX;

/// A member's job has its key, was moved, or is gone. A row without a job set is one that retention will find.
pub(super) fn members_refer_to_their_jobs(rows: &AllRows, violations: &mut Vec<Violation>) {
    for ((group, task), member) in &rows.members {
        let is_declared = member.extension.declared_by.is_some();
        let ends_with_job = member.set.is_none();
        let problem = match rows.jobs.get(&member.job) {
            _ if is_declared && (member.set.is_some() || member.extension.pruned_while_suspended) => {
                "belongs to a schedule set, but is also recorded as applied or pruned"
            }
            None if ends_with_job => "is in no job set and is gone, but its membership remains",
            None => continue,
            // A job that has left its member behind by a move can be renamed in its new node group.
            Some(job) if job.spec.task_id != *task && (ends_with_job || job.revision == member.revision) => {
                "is a member under another task id"
            }
            Some(job) if job.revision < member.revision => {
                "was applied at a revision that it has not reached"
            }
            Some(job) if job.spec.node_group != *group && job.revision == member.revision => {
                "is in another node group, but has not changed since it was applied"
            }
            Some(job) if ends_with_job && (job.spec.node_group != *group || !job.may_have_details()) => {
                "is in no job set, but retention will never remove its membership"
            }
            Some(_) if member.definition.is_none() => "is recorded as deleted but exists",
            Some(_) => continue,
        };
        violations.push(Violation::TaskKey(
            group.clone(),
            task.clone(),
            format!("job {} {problem}", member.job),
        ));
    }
}

/// The revision rows of a job are its most recent changes, without gaps and without secret values.
pub(super) fn revisions_are_the_last_changes_of_a_job(rows: &AllRows, violations: &mut Vec<Violation>) {
    for ((id, revision), row) in &rows.revisions {
        let problem = match rows.jobs.get(id) {
            None => "remains although the job is gone",
            Some(job) if !(2..=job.revision).contains(revision) => "is not a change of the job",
            Some(job) if job.revision - revision >= REVISIONS_MAX => "is too old to be retained",
            Some(job) if *revision < job.revision && !rows.revisions.contains_key(&(*id, revision + 1)) => {
                "is followed by a gap"
            }
            Some(_) if row.previous.secret_params.reveal().values().any(|value| !value.is_empty()) => {
                "retains a secret value"
            }
            Some(_) => continue,
        };
        violations.push(Violation::Job(*id, format!("the row of revision {revision} {problem}")));
    }
}

pub(super) fn summaries_are_bounded_and_have_a_job(rows: &AllRows, violations: &mut Vec<Violation>) {
    for (id, summary) in &rows.summaries {
        let problem = match rows.jobs.get(id) {
            None => "it is gone, but its run summary remains",
            Some(job) if !job.may_have_details() => "retention will never remove its run summary",
            Some(_) if summary.recent.len() > RECENT_RUNS_MAX => "its run summary lists too many runs",
            Some(_) if summary.last_error.len() > ERROR_EXCERPT_BYTES_MAX => {
                "the error in its run summary is too long"
            }
            Some(_) => continue,
        };
        violations.push(Violation::Job(*id, problem.into()));
    }
}

pub(super) fn targets_are_bounded(rows: &AllRows, violations: &mut Vec<Violation>) {
    if rows.targets > TARGETS_MAX {
        violations.push(Violation::TooManyTargets(rows.targets));
    }
}
