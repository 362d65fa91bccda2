//! Whether a finished run was already retried or dismissed. `apply` and the RPC layer use the same rules.

use raftsman_domain::{JobId, Position, RunId};

use crate::ReadRows;
use crate::rules::runs::RunState;
use crate::schema::key::Key;
use crate::schema::limits::DEAD_RUN_LOOKBACK;
use crate::schema::row::{FinalState, HistoryRow, JobLogKind, LoggedOperation, Row};
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;

/// The newest job log lines of a run that are searched for a retry. Only late results are logged after it.
const LINES_MAX: usize = 64;

/// Why a finished run needs no retry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resolution {
    Retried,
    Dismissed,
}

impl HistoryRow {
    /// The resolution that the row itself records. A dead run without one is in the dead queue.
    pub fn resolution(&self) -> Option<Resolution> {
        let retried = self.extension.retried_by.map(|_| Resolution::Retried);
        retried.or(self.extension.dismissed.then_some(Resolution::Dismissed))
    }
}

impl Rows<'_> {
    /// The resolution of a finished run, including retries from before feature level 7, which the row does
    /// not record.
    ///
    /// # Errors
    /// Fails if the disk fails.
    pub fn resolution(&self, run: RunId) -> Result<Option<Resolution>, BaseError> {
        let Some(row) = self.history_row(run)? else { return Ok(None) };
        if row.resolution().is_some() || row.extension.retry_withdrawn {
            return Ok(row.resolution());
        }
        Ok((self.has_manual_successor(run)? || self.logs_a_retry(run)?).then_some(Resolution::Retried))
    }

    /// The newest dead run among the job's last [`DEAD_RUN_LOOKBACK`] runs.
    ///
    /// # Errors
    /// Fails if the disk fails.
    pub fn last_dead_run(&self, job: JobId) -> Result<Option<RunId>, BaseError> {
        Ok(self.last_runs_where(job, 1, |row| row.final_state == FinalState::Dead)?.pop())
    }

    /// Like [`Rows::last_dead_run`], for an open edit, any kind of failure or, if there is none, a dropped run.
    pub(crate) fn last_failed_run(&self, job: JobId) -> Result<Option<RunId>, BaseError> {
        if let Some((run, _)) = self.open_edit(job)? {
            return Ok(Some(run));
        }
        match self.last_runs_where(job, 1, HistoryRow::has_failed)?.pop() {
            None => Ok(self.last_runs_where(job, 1, HistoryRow::is_dropped)?.pop()),
            failed => Ok(failed),
        }
    }

    /// Up to `limit` recent dead runs that were neither retried nor dismissed, newest first.
    ///
    /// # Errors
    /// Fails if the disk fails.
    pub fn unresolved_runs(&self, job: JobId, limit: usize) -> Result<Vec<RunId>, BaseError> {
        self.last_runs_where(job, limit, |row| {
            row.final_state == FinalState::Dead && row.resolution().is_none()
        })
    }

    pub(crate) fn last_runs_where(
        &self,
        job: JobId,
        limit: usize,
        test: fn(&HistoryRow) -> bool,
    ) -> Result<Vec<RunId>, BaseError> {
        let next = match (self.get(&Key::Periodic(job))?, self.job(job)?) {
            (Some(Row::Periodic(row)), _) => row.next_number,
            (_, Some(row)) => row.next_number,
            (_, None) => 0,
        };
        let mut found = Vec::new();
        for number in (next.saturating_sub(DEAD_RUN_LOOKBACK)..next).rev() {
            let run = RunId { job, number };
            if matches!(self.get(&Key::History(run))?, Some(Row::History(row)) if test(&row)) {
                found.push(run);
            }
            if found.len() == limit {
                break;
            }
        }
        Ok(found)
    }

    /// Whether a one-shot job was run again after this run. This evidence outlasts the job log, and covers triggers.
    fn has_manual_successor(&self, run: RunId) -> Result<bool, BaseError> {
        if self.job(run.job)?.is_none_or(|job| job.spec.is_periodic()) {
            return Ok(false);
        }
        let next = self.run(RunId { number: run.number.saturating_add(1), ..run })?;
        Ok(next.is_some_and(|next| match next.state {
            RunState::Active(active) => active.manual,
            RunState::Ended(row) => row.manual,
        }))
    }

    fn logs_a_retry(&self, run: RunId) -> Result<bool, BaseError> {
        let (from, to) = (Key::JobLog(run, Position::MIN), Key::JobLog(run, Position::MAX));
        for line in self.scan_back(&from, &to).take(LINES_MAX) {
            if let (_, Row::JobLog(line)) = line?
                && let JobLogKind::Operation { operation: LoggedOperation::Retried(_), .. } = line.kind
            {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
