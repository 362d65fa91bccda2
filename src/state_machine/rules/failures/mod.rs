//! Decides which failures are open. `apply`, the listings and the health of jobs share these rules.
//!
//! A failure is open until its work succeeds or a person dismisses it. If a later run of the same work fails too, that run
//! stands for both. A schedule can also let a later success close it. The state is derived from the history, so it
//! ends with the run's retention.

mod cause;
mod decisions;
mod programs;

use std::sync::Arc;

use raftsman_domain::{JobId, JobSpec, RunId};

pub use self::cause::{cause_key, described_cause, error_cause, failure_group};
pub(crate) use self::cause::{message_group, without_numbers};
pub use self::decisions::has_failed_by_decision;
pub use self::programs::script_programs;
use crate::ReadRows;
use crate::schema::row::{FinalState, HistoryRow};
use crate::schema::run_summary::RunSummaryRow;
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;

/// A finished run with its row.
pub type FailedRun = (RunId, Arc<HistoryRow>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailureState {
    Open,
    /// A run that repeats the work is active. The failure needs no person now, but it is not over.
    Retrying,
    /// The run needs no attention, or has not failed at all.
    Closed,
}

#[expect(clippy::missing_errors_doc, reason = "every method fails only if the disk cannot be read")]
impl Rows<'_> {
    pub fn failure_state(&self, run: RunId) -> Result<FailureState, BaseError> {
        match (self.history_row(run)?, self.job(run.job)?) {
            (Some(row), Some(job)) => self.failure_state_of(run, &row, &job.spec),
            _ => Ok(FailureState::Closed),
        }
    }

    /// Like [`Rows::failure_state`], for a caller that has read the rows.
    pub fn failure_state_of(
        &self,
        run: RunId,
        row: &HistoryRow,
        spec: &JobSpec,
    ) -> Result<FailureState, BaseError> {
        state(self, run, row, spec)
    }

    /// Whether the scheduled time of a finished run has succeeded, in any run or backfill.
    pub fn is_repaired(&self, run: RunId) -> Result<bool, BaseError> {
        self.history_row(run)?.map_or(Ok(false), |row| is_repaired(self, run.job, &row))
    }
}

/// Returns the newest retained failure that makes a periodic job count as failing.
///
/// A schedule works again once any run succeeds. The runs of an on-demand job are separate requests, so each of them counts.
///
/// # Errors
/// Fails if the disk fails.
pub fn current_failure(
    rows: &impl ReadRows,
    (job, spec): (JobId, &JobSpec),
    summary: &RunSummaryRow,
) -> Result<Option<FailedRun>, BaseError> {
    let since_success = summary.recent.iter().take_while(|run| run.final_state != FinalState::Succeeded);
    let in_a_row = since_success.chain(&summary.last_failure).filter(|_| summary.failures_in_a_row > 0);
    let triggers = summary
        .extension
        .failed_triggers
        .iter()
        .rev()
        .filter(|_| spec.is_on_demand())
        .map(|(number, _)| *number);
    for number in in_a_row.map(|run| run.number).chain(triggers) {
        let run = RunId { job, number };
        if let Some(row) = rows.history_row(run)?
            && state(rows, run, &row, spec)? != FailureState::Closed
        {
            return Ok(Some((run, row)));
        }
    }
    Ok(None)
}

pub(crate) fn state(
    rows: &impl ReadRows,
    run: RunId,
    row: &HistoryRow,
    spec: &JobSpec,
) -> Result<FailureState, BaseError> {
    // The root of a workflow stands for its children.
    if !row.is_failure_of(spec)
        || row.extension.dismissed
        || row.extension.failure_closed
        || spec.extension.parent.is_some()
    {
        return Ok(FailureState::Closed);
    }
    if let Some(number) = row.extension.retried_by {
        return state_with_successor(rows, RunId { number, ..run });
    }
    // No other run can tell what this one has done.
    if row.extension.outcome_unknown {
        return Ok(FailureState::Open);
    }
    if !spec.is_periodic() {
        return one_shot_state(rows, run, row, spec);
    }
    let Some(summary) = rows.run_summary(run.job)? else {
        return Ok(FailureState::Open);
    };
    let is_closed = has_repaired(&summary, row)
        || summary.extension.closing_success.is_some_and(|success| success.closes(run, row));
    Ok(if is_closed { FailureState::Closed } else { FailureState::Open })
}

pub(crate) fn is_repaired(rows: &impl ReadRows, job: JobId, row: &HistoryRow) -> Result<bool, BaseError> {
    Ok(rows.run_summary(job)?.is_some_and(|summary| has_repaired(&summary, row)))
}

fn has_repaired(summary: &RunSummaryRow, row: &HistoryRow) -> bool {
    row.extension.overrides.is_none()
        && summary.extension.successful_times.as_ref().is_some_and(|times| times.contains(row.planned()))
}

/// The corrected version of a one-shot job is its next revision, or a newer job with its task id.
fn one_shot_state(
    rows: &impl ReadRows,
    run: RunId,
    row: &HistoryRow,
    spec: &JobSpec,
) -> Result<FailureState, BaseError> {
    // The key is removed with the newest job that had it.
    let Some(job) = rows.find_job(&spec.node_group, &spec.task_id)? else {
        return Ok(FailureState::Closed);
    };
    let Some(newest) = rows.job(job)? else { return Ok(FailureState::Closed) };
    let last = RunId { job, number: newest.next_number.saturating_sub(1) };
    let is_withdrawn = job == run.job
        && row.extension.retry_withdrawn
        && rows.active_run(last)?.is_none()
        && rows.history_row(last)?.is_none_or(|later| later.executions == 0);
    if last == run || is_withdrawn { Ok(FailureState::Open) } else { state_with_successor(rows, last) }
}

fn state_with_successor(rows: &impl ReadRows, successor: RunId) -> Result<FailureState, BaseError> {
    Ok(if rows.active_run(successor)?.is_some() { FailureState::Retrying } else { FailureState::Closed })
}
