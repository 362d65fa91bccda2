//! Gives each further error of a failing on-demand job its own `job_failed` alarm, because its runs are separate requests.
//!
//! The job's own alarm keeps its first error and counts all failures. The further alarms end with it at the latest. Plain
//! webhooks do not receive them, because they were released with one alarm per job.

use raftsman_domain::{AlarmRule, AlarmSubject, JobId, JobSpec};

use super::{Failure, failure_group, reading, rows};
use crate::ReadRows;
use crate::rules::failures::{self, FailureState, error_cause};
use crate::schema::alarm::AlarmRow;
use crate::schema::job_alarm::AlarmJob;
use crate::schema::level::Rule;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

impl AlarmRow {
    /// For the alarm about a further error of a job, returns the subject of the job's own alarm, whose silence covers both.
    pub fn main_subject(&self, rule: AlarmRule, subject: &AlarmSubject) -> Option<AlarmSubject> {
        let is_eligible = rule == AlarmRule::JobFailed && subject.as_str() != AlarmJob::OVERFLOW_SUBJECT;
        self.extension
            .job
            .as_deref()
            .filter(|_| is_eligible)
            .map(AlarmJob::subject)
            .filter(|main| main != subject)
    }
}

/// Returns the job's own alarm, if it is raised for another error or for a failure that was dismissed.
pub(super) fn unrelated_alarm(
    change: &Change<'_>,
    failure: &Failure,
    spec: &JobSpec,
) -> Result<Option<Box<AlarmRow>>, BaseError> {
    if !applies(change, spec) {
        return Ok(None);
    }
    let job = &failure.job;
    let main = change.alarm(AlarmRule::JobFailed, &job.subject())?.filter(|row| row.is_raised());
    let first = main.as_ref().and_then(|row| row.extension.job.as_deref());
    let Some(first) = first.filter(|first| first.job == job.job) else { return Ok(None) };
    let run = first.run.map(|run| change.history_row(run)).transpose()?.flatten();
    let has_same_cause = error_cause(&first.error) == error_cause(&job.error)
        || main.as_ref().is_some_and(|row| failure.shares_origin_with(row));
    let is_unrelated = !has_same_cause || run.is_some_and(|row| row.extension.dismissed);
    Ok(main.filter(|_| is_unrelated))
}

pub(super) fn raise(
    change: &mut Change<'_>,
    failure: Failure,
    failures: i64,
    threshold: i64,
) -> Result<(), BaseError> {
    let (subject, job) = (failure_group::choose_further(change, &failure)?, &failure.job);
    rows::renotify_if_quiet(change, &subject, job)?;
    let text = format!("another run of job {} in node group {} failed", job.task_id, job.node_group);
    let reading = reading(failures, threshold, text, &job.error);
    rows::raise_for_failure(change, (AlarmRule::JobFailed, &subject), reading, failure)
}

/// Ends the alarms whose last failure is closed.
pub(super) fn end_closed(
    change: &mut Change<'_>,
    (id, spec): (JobId, &JobSpec),
    why: &str,
) -> Result<(), BaseError> {
    for (subject, alarm) in raised(change, (id, spec))? {
        if let Some(run) = alarm.extension.job.as_ref().and_then(|job| job.run)
            && let Some(row) = change.history_row(run)?
            && failures::state(change, run, &row, spec)? == FailureState::Closed
        {
            super::recover_alarm(change, (id, spec), &subject, why)?;
        }
    }
    Ok(())
}

pub(super) fn raised(
    change: &Change<'_>,
    (id, spec): (JobId, &JobSpec),
) -> Result<Vec<(AlarmSubject, Box<AlarmRow>)>, BaseError> {
    if !applies(change, spec) {
        return Ok(Vec::new());
    }
    failure_group::raised_further(change, &AlarmJob::new(id, spec, None))
}

fn applies(change: &Change<'_>, spec: &JobSpec) -> bool {
    spec.is_on_demand() && Rule::AlarmsFormIncidents.applies_at(change.feature_level())
}
