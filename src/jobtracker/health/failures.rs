//! Turns open failures, and edits that need a choice, into problems.

use std::sync::Arc;

use raftsman_domain::{JobId, JobSpec, RunId, Scope, Timestamp};
use raftsman_state_machine::rules::failures;
use raftsman_state_machine::rules::failures::{FailureState, error_cause, failure_group};
use raftsman_state_machine::schema::row::{HistoryRow, JobRow};
use raftsman_state_machine::schema::run_summary::RunSummaryRow;
use raftsman_state_machine::{BaseError, ReadRows, RunState, SKIPPED_BY_RESTORE};

use super::{Cause, Condition, Health, OpenFailure, OpenFailures, Problem, ProblemCode};

/// Completes "... was skipped, because".
pub(super) const BECAUSE_OF_RESTORE: &str = "the cluster was restored, and the old one may have run it";
pub(super) const BECAUSE_OF_DEADLINE: &str = "it could not start before its start deadline";

impl Health<'_> {
    /// Returns the failures in `scope` that are not closed. It may read tens of thousands of rows.
    ///
    /// # Errors
    /// Fails if the disk cannot be read.
    pub fn open_failures(&self, scope: &Scope) -> Result<OpenFailures, BaseError> {
        self.rows.open_failures(scope)
    }

    /// Whether the dropped runs of the job are open failures, whose alarm the state machine raises.
    pub(crate) fn keeps_dropped_runs_open(&self, spec: &JobSpec) -> bool {
        !spec.is_periodic() || spec.is_on_demand()
    }

    /// Reports a finished run whose failure is open.
    pub(super) fn open_failure(
        &self,
        (run, spec): (RunId, &Arc<JobSpec>),
        row: &HistoryRow,
    ) -> Result<Option<Problem>, BaseError> {
        if self.rows.failure_state_of(run, row, spec)? != FailureState::Open {
            return Ok(None);
        }
        let problem = Problem::unsuccessful((run, spec), row);
        let failure_group = Some(failure_group((run.job, spec), row));
        Ok(Some(Problem { failure_group, outcome_unknown: row.extension.outcome_unknown, ..problem }))
    }

    /// Reports the edited steps of a one-shot workflow that do not run until a person chooses.
    pub(super) fn open_edit(&self, (id, spec): (JobId, &Arc<JobSpec>)) -> Result<Option<Problem>, BaseError> {
        Ok(self.rows.open_edit(id)?.map(|(run, edit)| {
            let kind = (Condition::Blocked, ProblemCode::EditNeedsChoice);
            Problem { run: Some(run), ..Problem::new(kind, (id, spec), edit.since, edit.description()) }
        }))
    }

    /// Like [`Health::open_failure`], for a run that may precede a success of its schedule.
    pub(super) fn listed_failure(&self, failure: &OpenFailure) -> Result<Option<Problem>, BaseError> {
        let OpenFailure { run, spec, .. } = failure;
        let Some(RunState::Ended(row)) = self.rows.run(*run)?.map(|run| run.state) else { return Ok(None) };
        let Some(problem) = self.open_failure((*run, spec), &row)? else { return Ok(None) };
        Ok(Some(if self.has_succeeded_since(failure)? {
            Problem {
                condition: Condition::FailedEarlier,
                code: ProblemCode::FailedEarlier,
                rule: None,
                ..problem
            }
        } else {
            problem
        }))
    }

    /// Whether the failure belongs to a schedule, and a run of that schedule has succeeded after it.
    pub(super) fn has_succeeded_since(&self, failure: &OpenFailure) -> Result<bool, BaseError> {
        let OpenFailure { run, spec, ended, .. } = failure;
        Ok(spec.is_periodic()
            && !spec.is_on_demand()
            && self.rows.run_summary(run.job)?.is_some_and(|summary| summary.last_success >= Some(*ended)))
    }

    /// Reports a periodic job that is failing.
    pub(super) fn current_failure(
        &self,
        (id, job): (JobId, &JobRow),
        summary: &RunSummaryRow,
    ) -> Result<Option<Problem>, BaseError> {
        let last = summary.last_failure.filter(|_| summary.failures_in_a_row > 0);
        let of_last = last.map(|last| {
            let run = RunId { job: id, number: last.number };
            Problem::failure(
                (run, &job.spec),
                last.ended,
                summary.failures_in_a_row,
                summary.last_error.clone(),
            )
        });
        let Some((run, row)) = failures::current_failure(self.rows, (id, &job.spec), summary)? else {
            // The summary outlasts the history. Below feature level 17, a dismissal does not update it.
            let last =
                last.map(|last| self.rows.run(RunId { job: id, number: last.number })).transpose()?.flatten();
            let is_dismissed =
                last.is_some_and(|run| matches!(run.state, RunState::Ended(row) if row.extension.dismissed));
            return Ok(of_last.filter(|_| !is_dismissed));
        };
        let problem = of_last
            .filter(|problem| problem.run == Some(run))
            .unwrap_or_else(|| Problem::unsuccessful((run, &job.spec), &row));
        let failure_group = row.resolution().is_none().then(|| failure_group((id, &job.spec), &row));
        Ok(Some(Problem { failure_group, outcome_unknown: row.extension.outcome_unknown, ..problem }))
    }
}

impl Problem {
    /// Makes an error the cause of the problem, unless it is empty.
    pub(super) fn with_error(self, error: String) -> Problem {
        if error.is_empty() {
            self
        } else {
            Problem { cause: Cause::Error(error_cause(&error)), error, ..self }
        }
    }

    fn failure((run, spec): (RunId, &Arc<JobSpec>), at: Timestamp, in_a_row: u32, error: String) -> Problem {
        let times =
            if in_a_row > 1 { format!(", the last of {in_a_row} failures in a row") } else { String::new() };
        let detail = if error.is_empty() { String::new() } else { format!(": {error}") };
        let description = format!("run {run} failed{times}{detail}");
        let problem =
            Problem::new((Condition::Failed, ProblemCode::Failed), (run.job, spec), at, description);
        Problem { run: Some(run), ..problem }.with_error(error)
    }

    /// Describes a run that has failed or was dropped.
    fn unsuccessful((run, spec): (RunId, &Arc<JobSpec>), row: &HistoryRow) -> Problem {
        if row.has_failed() {
            return Problem::failure((run, spec), row.ended, 1, row.failure_text());
        }
        let (code, why, cause) = if row.error == SKIPPED_BY_RESTORE {
            (ProblemCode::SkippedByRestore, BECAUSE_OF_RESTORE, Cause::Restore)
        } else {
            (ProblemCode::SkippedStartDeadline, BECAUSE_OF_DEADLINE, Cause::Workers(spec.node_group.clone()))
        };
        let description = format!("run {run} was skipped, because {why}");
        let problem = Problem::new((Condition::Skipped, code), (run.job, spec), row.ended, description);
        Problem { run: Some(run), cause, ..problem }
    }
}
