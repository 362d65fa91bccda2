//! Classifies the result of a finished run, and records it in the summary of its periodic job.

use raftsman_domain::control_sequences::without_sequences;
use raftsman_domain::{JobId, JobSpec, Millis, RunId, Timestamp};

use crate::ReadRows;
use crate::rules::work::changed_work;
use crate::schema::level::Rule;
use crate::schema::row::{FinalState, HistoryRow, StopReason};
use crate::schema::run_summary::{ERROR_EXCERPT_BYTES_MAX, RECENT_RUNS_MAX, RecentRun, RunSummaryRow};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// What a finished run says about the health of its job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RunResult<'a> {
    Success,
    /// The run failed or died with this error, which is at most [`ERROR_EXCERPT_BYTES_MAX`] bytes long.
    Failure(&'a str),
    /// An operator ended the run, so it is neither a success nor a failure.
    Cancelled,
}

impl<'a> RunResult<'a> {
    /// Returns `None` for a skipped run.
    pub(crate) fn of(history: &'a HistoryRow, stop: Option<StopReason>) -> Option<RunResult<'a>> {
        Some(match history.final_state {
            FinalState::Skipped { .. } => return None,
            FinalState::Succeeded => RunResult::Success,
            FinalState::Cancelled => RunResult::Cancelled,
            // A runner may report the interruption of a cancelled run as a failure.
            FinalState::Failed | FinalState::Dead if stop == Some(StopReason::Cancel) => RunResult::Cancelled,
            FinalState::Failed | FinalState::Dead => RunResult::Failure(history.error_excerpt()),
        })
    }
}

/// Adds a run to its job's summary. Returns how many runs had failed in a row before it.
pub(crate) fn record(
    change: &mut Change<'_>,
    (run, spec): (RunId, &JobSpec),
    history: &HistoryRow,
    result: RunResult<'_>,
) -> Result<u32, BaseError> {
    let mut summary = change.run_summary(run.job)?.map(|row| RunSummaryRow::clone(&row)).unwrap_or_default();
    let failures_before = summary.failures_in_a_row;
    let recent = RecentRun {
        number: run.number,
        final_state: history.final_state,
        ended: history.ended,
        duration: duration(history),
    };
    summary.recent.truncate(RECENT_RUNS_MAX - 1);
    summary.recent.insert(0, recent);
    match result {
        RunResult::Success => {
            if has_record(change, spec) {
                let is_trigger = history.manual && history.extension.planned.is_none();
                let is_scheduled = !is_trigger && history.extension.overrides.is_none();
                // The record must exist from the first success on, or that success would count as unrecorded.
                let times = summary.successful_times_mut();
                if is_scheduled {
                    times.insert(history.planned());
                }
            }
            summary.failures_in_a_row = 0;
            summary.last_success = Some(history.ended);
        }
        RunResult::Failure(error) => {
            summary.failures_in_a_row = failures_before.saturating_add(1);
            summary.last_failure = Some(recent);
            summary.last_error = without_colours(error);
        }
        RunResult::Cancelled => {}
    }
    change.put_run_summary(run.job, summary)?;
    Ok(failures_before)
}

/// Records that a backfill has completed one of the job's scheduled times.
pub(crate) fn record_backfilled(
    change: &mut Change<'_>,
    (job, spec): (JobId, &JobSpec),
    time: Timestamp,
) -> Result<(), BaseError> {
    if !has_record(change, spec) {
        return Ok(());
    }
    let mut summary = change.run_summary(job)?.map(|row| RunSummaryRow::clone(&row)).unwrap_or_default();
    summary.successful_times_mut().insert(time);
    change.put_run_summary(job, summary)
}

/// Gives a new job the successful times of the ended job whose task key it takes, if both have the same work.
pub(crate) fn inherit_times(
    change: &mut Change<'_>,
    (job, spec): (JobId, &JobSpec),
    earlier: JobId,
) -> Result<(), BaseError> {
    if has_record(change, spec)
        && change
            .job(earlier)?
            .is_some_and(|old| changed_work(change.feature_level(), &old.spec, spec).is_empty())
        && let Some(old) = change.run_summary(earlier)?
    {
        // A job that has ended at once already has a summary.
        let mut summary = change.run_summary(job)?.map(|row| RunSummaryRow::clone(&row)).unwrap_or_default();
        *summary.successful_times_mut() = old.successful_times();
        change.put_run_summary(job, summary)?;
    }
    Ok(())
}

/// Only a job with scheduled times can be backfilled.
fn has_record(change: &Change<'_>, spec: &JobSpec) -> bool {
    Rule::SuccessfulTimesAreRecorded.applies_at(change.feature_level())
        && spec.is_periodic()
        && !spec.is_on_demand()
        && !spec.extension.fixed_delay
}

/// A run with steps lasts until the last of them has ended. Any other run is measured by its last execution.
fn duration(history: &HistoryRow) -> Option<Millis> {
    match history.extension.steps_started {
        Some(_) => history.started().map(|started| history.ended.since(started)),
        None => history.attempts.last().map(|attempt| attempt.ended.since(attempt.started)),
    }
}

impl HistoryRow {
    /// The error of an unsuccessful run, as alarms and problems quote it.
    pub fn failure_text(&self) -> String {
        without_colours(self.error_excerpt())
    }

    pub(super) fn error_excerpt(&self) -> &str {
        excerpt(self.whole_error(), ERROR_EXCERPT_BYTES_MAX)
    }

    /// The error of which [`HistoryRow::failure_text`] is the beginning.
    pub fn whole_error(&self) -> &str {
        // If the retries were cut short, the run's own error only says why there was no further attempt.
        let attempt =
            self.attempts.last().filter(|last| !last.error.is_empty() && !self.extension.outcome_unknown);
        attempt.map_or(&self.error, |last| &last.error)
    }

    /// The start of the run's first retained execution or, if it had none, of its steps.
    pub fn started(&self) -> Option<Timestamp> {
        self.attempts.first().map(|attempt| attempt.started).or(self.extension.steps_started)
    }
}

/// Returns the longest prefix of whole characters that fits in `bytes_max`.
pub(crate) fn excerpt(text: &str, bytes_max: usize) -> &str {
    let end = (0..=bytes_max.min(text.len())).rev().find(|end| text.is_char_boundary(*end));
    &text[..end.unwrap_or_default()]
}

/// Removes ANSI control sequences, which tables and notifications would show as text such as `[31m`.
pub(crate) fn without_colours(text: &str) -> String {
    without_sequences(text, |_| true)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn colours_are_removed_even_if_the_last_sequence_is_truncated() {
        assert_eq!(without_colours("\x1b[1;31mdisk\x1b[0m [3] is full\x1b[3"), "disk [3] is full");
    }
}
