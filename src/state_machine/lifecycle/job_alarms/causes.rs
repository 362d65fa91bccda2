//! Records which failures of a raised alarm people must learn of, although they know the alarm.
//!
//! Such a failure has a cause that the alarm has not seen, or follows the dismissal or retry of the last one with its cause.
//! The alarm keeps its id and subject, so silences and plain webhooks are not affected. The leader paces the messages.

use raftsman_domain::{AlarmRule, AlarmSubject, ErrorOrigin, RunId, Timestamp};

use super::Failure;
use crate::ReadRows;
use crate::rules::failures::{self, FailureState, cause_key, error_cause};
use crate::schema::alarm::AlarmRow;
use crate::schema::job_alarm::{AlarmCause, AlarmJob};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// How many failed runs an alarm lists. Each failure that finds no room reads the runs of five alarms.
const FAILED_RUNS_MAX: usize = 32;

/// Returns the causes of the alarm after the failure. `before` is its row, unless the failure has raised it.
pub(super) fn after_failure(
    change: &Change<'_>,
    before: Option<&AlarmRow>,
    failure: &Failure,
    subject: (AlarmRule, &AlarmSubject),
) -> Result<Vec<AlarmCause>, BaseError> {
    let (job, now) = (&failure.job, change.now());
    let mut causes = before.map(|row| row.extension.causes.clone()).unwrap_or_default();
    let Some(run) = job.run else { return Ok(causes) };
    let (is_summary, cause) = (job.is_in_summary(subject.0, subject.1), error_cause(&job.error));
    let summarised = is_summary.then_some((failure.origin.as_deref(), cause.as_str()));
    let key = cause_key(failure.programs, summarised);
    let known = match causes.iter().position(|known| known.key == key) {
        Some(position) => Some(causes.remove(position)),
        // An alarm from before the upgrade lists no causes.
        None => before.filter(|_| causes.is_empty()).and_then(|row| {
            let last = row.extension.job.as_ref().filter(|it| !is_summary || error_cause(&it.error) == cause);
            Some(AlarmCause { key, run: last?.run?, since: row.raised })
        }),
    };
    let since = match known {
        // All runs of a bulk retry are requested before the first of them fails.
        Some(known)
            if failure.retried_at.is_none_or(|at| at <= known.since)
                && !was_handled(change, known.run, job)? =>
        {
            known.since
        }
        Some(_) | None => now,
    };
    causes.push(AlarmCause { key, run, since });
    causes.drain(..causes.len().saturating_sub(AlarmCause::PER_ALARM_MAX));
    Ok(causes)
}

/// Returns the causes of a schedule's alarm after a further failure. They differ as failure groups do. The list stays empty
/// while there is only one, which the row itself describes.
pub(super) fn of_schedule(before: &AlarmRow, failure: &Failure, now: Timestamp) -> Vec<AlarmCause> {
    let mut causes = before.extension.schedule_causes.clone();
    let Some((run, last)) = failure.job.run.zip(before.extension.job.as_deref()) else { return causes };
    let key_of = |origin: Option<&ErrorOrigin>, job: &AlarmJob| {
        cause_key(None, Some((origin, &error_cause(&job.error))))
    };
    let key = key_of(failure.origin.as_deref(), &failure.job);
    if causes.is_empty() {
        let first = key_of(before.extension.error_origin.as_deref(), last);
        if first == key {
            return causes;
        }
        causes.extend(last.run.map(|run| AlarmCause { key: first, run, since: before.raised }));
    }
    let known = causes.iter().position(|known| known.key == key).map(|position| causes.remove(position));
    causes.push(AlarmCause { key, run, since: known.map_or(now, |known| known.since) });
    causes.drain(..causes.len().saturating_sub(AlarmCause::PER_ALARM_MAX));
    causes
}

/// Returns all failed runs of the alarm after the failure, or none if the list would be incomplete.
pub(super) fn failed_runs(before: Option<&AlarmRow>, failure: &Failure) -> Vec<RunId> {
    let earlier = before.map_or(&[][..], |row| row.extension.failed_runs.as_slice());
    let is_complete = before.is_none() || (1..FAILED_RUNS_MAX).contains(&earlier.len());
    match failure.job.run {
        Some(run) if is_complete => earlier.iter().copied().chain([run]).collect(),
        Some(_) | None => Vec::new(),
    }
}

/// Whether all failures of the alarm are known to be closed.
pub(super) fn is_settled(change: &Change<'_>, alarm: &AlarmRow) -> Result<bool, BaseError> {
    for run in alarm.extension.failed_runs.iter().rev() {
        if !is_closed(change, *run)? {
            return Ok(false);
        }
    }
    Ok(!alarm.extension.failed_runs.is_empty())
}

/// Work that a program submits again and again closes its own failures, without anybody having acted.
fn was_handled(change: &Change<'_>, last: RunId, new: &AlarmJob) -> Result<bool, BaseError> {
    if change.history_row(last)?.is_some_and(|row| row.resolution().is_some()) {
        return Ok(true);
    }
    let is_same_work = change.job(last.job)?.is_some_and(|job| job.spec.task_id == new.task_id);
    Ok(!is_same_work && is_closed(change, last)?)
}

fn is_closed(change: &Change<'_>, run: RunId) -> Result<bool, BaseError> {
    let Some((row, job)) = change.history_row(run)?.zip(change.job(run.job)?) else { return Ok(true) };
    Ok(failures::state(change, run, &row, &job.spec)? == FailureState::Closed)
}
