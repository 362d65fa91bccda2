//! Bounded searches in the past of a job: its newest runs, its successes and the operations on it.

use std::ops::Bound;
use std::sync::Arc;

use raftsman_domain::{JobId, JobSpec, Position, RunId, Timestamp};

use crate::ReadRows;
use crate::rules::runs::Order;
use crate::rules::runs::{RunState, RunView};
use crate::schema::key::Key;
use crate::schema::row::{ActiveRun, FinalState, HistoryRow, JobLogKind, LoggedOperation, Requester, Row};
use crate::schema::run_summary::SuccessfulTimes;
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;

/// The number of most recent runs to search. Consecutive skips for the same reason are one run.
const RUNS_MAX: usize = 16;
/// The number of most recent job log lines to search.
const LINES_MAX: usize = 256;

impl Rows<'_> {
    /// Returns the newest run of a job that was not skipped.
    ///
    /// # Errors
    /// Fails if the disk fails, as do all other reads in this file.
    pub fn newest_unskipped_run(&self, job: JobId) -> Result<Option<RunView>, BaseError> {
        let is_skipped = |run: &RunView| match &run.state {
            RunState::Ended(row) => matches!(row.final_state, FinalState::Skipped { .. }),
            RunState::Active(_) => false,
        };
        Ok(self.runs(job, Order::Newest, None, RUNS_MAX)?.rows.into_iter().find(|run| !is_skipped(run)))
    }

    /// Returns the job's record of its successful times.
    pub fn successful_times(&self, job: JobId) -> Result<SuccessfulTimes, BaseError> {
        Ok(self.run_summary(job)?.map(|summary| summary.successful_times()).unwrap_or_default())
    }

    pub(crate) fn newest_finished_runs(
        &self,
        job: JobId,
        limit: usize,
    ) -> Result<Vec<Arc<HistoryRow>>, BaseError> {
        let runs = self.runs(job, Order::Newest, None, limit)?.rows.into_iter();
        Ok(runs
            .filter_map(|run| if let RunState::Ended(row) = run.state { Some(row) } else { None })
            .collect())
    }

    pub(crate) fn active_rows(&self, job: JobId) -> Result<Vec<(RunId, Arc<ActiveRun>)>, BaseError> {
        let (from, to) = (Key::Active(RunId { job, number: 0 }), Key::Active(RunId::of_whole(job)));
        let mut runs = Vec::new();
        for row in self.scan(Bound::Included(&from), &to) {
            if let (Key::Active(run), Row::Active(live)) = row? {
                runs.push((run, live));
            }
        }
        Ok(runs)
    }

    /// Returns a finished run or, for a retry that never started, the run whose steps or checkpoints it was to continue.
    pub(crate) fn progress_owner(&self, run: RunId) -> Result<Option<(RunId, Arc<HistoryRow>)>, BaseError> {
        let Some(row) = self.history_row(run)? else { return Ok(None) };
        let from = row.extension.resumes.or(row.extension.store_from).filter(|_| row.executions == 0);
        let Some(owner) = from.map(|number| RunId { number, ..run }) else { return Ok(Some((run, row))) };
        Ok(self.history_row(owner)?.map(|row| (owner, row)))
    }

    /// Returns the job with the input that a finished run used, if that revision is retained.
    pub(crate) fn finished_spec(&self, run: RunId, row: &HistoryRow) -> Result<Option<JobSpec>, BaseError> {
        let revision = row.extension.input_revision.unwrap_or(row.revision);
        self.spec_with_input(run.job, revision, row.extension.overrides.as_deref())
    }

    /// Returns when and by whom an operation was last performed on a run or, with [`RunId::of_whole`], on a job.
    pub fn last_operation(
        &self,
        about: RunId,
        operation: LoggedOperation,
    ) -> Result<Option<(Timestamp, Requester)>, BaseError> {
        let (from, to) = (Key::JobLog(about, Position::MIN), Key::JobLog(about, Position::MAX));
        for row in self.scan_back(&from, &to).take(LINES_MAX) {
            if let (_, Row::JobLog(row)) = row?
                && let JobLogKind::Operation { operation: logged, requester } = &row.kind
                && *logged == operation
            {
                return Ok(Some((row.at, requester.clone())));
            }
        }
        Ok(None)
    }
}
