//! Chooses the run that a retry of a job means, and explains an ambiguous request.

use raftsman_domain::{JobId, RunId, Warning};

use crate::ReadRows;
use crate::rules::runs::RunState;
use crate::schema::command::{JobRef, RetryTarget};
use crate::schema::row::{FinalState, HistoryRow};
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;

/// The dead runs that a warning names.
const CANDIDATES_MAX: usize = 6;

impl Rows<'_> {
    /// Returns the job with this id, or the one that holds or last held this task key.
    ///
    /// # Errors
    /// Fails if the disk fails, as do all other reads in this file.
    pub fn resolve_job(&self, job: &JobRef) -> Result<Option<JobId>, BaseError> {
        match job {
            JobRef::Id(id) => Ok(Some(*id)),
            JobRef::Key(group, task) => self.find_job(group, task),
        }
    }

    /// Returns the target of a job's retry, unless it is the last dead run. A run with steps or checkpoints can also be resumed
    /// after it failed or was cancelled, and its steps can be rerun after it succeeded, unless an earlier run is still in the
    /// dead queue.
    pub fn resolve_retry(&self, job: JobId, names_steps: bool) -> Result<Option<RetryTarget>, BaseError> {
        if self.job(job)?.is_some_and(|row| row.spec.extension.parent.is_some()) {
            // The state machine rejects this with an error that names the root.
            return Ok(Some(RetryTarget::Unresolved(RunId { job, number: 0 })));
        }
        if let Some((run, _)) = self.open_edit(job)? {
            return Ok(Some(RetryTarget::Unresolved(run)));
        }
        let Some(newest) = self.newest_retriable(job, names_steps)? else { return Ok(None) };
        Ok(Some(self.unresolved_runs(job, 1)?.pop().map_or(newest, RetryTarget::Unresolved)))
    }

    /// Returns the run that a retry or a dismissal with `include_failed` means, if it differs from the run that the request
    /// means without it. That is the job's last failed or dead run, if it is a failed one. It may be resolved already.
    pub fn resolve_failed(&self, job: JobId) -> Result<Option<RunId>, BaseError> {
        if self.open_edit(job)?.is_some() {
            return Ok(None);
        }
        let has_failed = |row: &HistoryRow| matches!(row.final_state, FinalState::Failed | FinalState::Dead);
        let Some(run) = self.last_runs_where(job, 1, has_failed)?.pop() else { return Ok(None) };
        // A cancelled run with progress is resumed, and the failure before it is part of that progress.
        let is_superseded =
            matches!(self.newest_retriable(job, false)?, Some(RetryTarget::Unresolved(it)) if it != run);
        Ok(if is_superseded || self.last_dead_run(job)? == Some(run) { None } else { Some(run) })
    }

    /// Returns a warning if the retry of the failed run `chosen` leaves dead runs of its job open.
    pub fn other_dead_runs(&self, chosen: RunId) -> Result<Option<Warning>, BaseError> {
        let others = self.unresolved_runs(chosen.job, CANDIDATES_MAX - 1)?;
        Ok(Warning::of_choice(&chosen.to_string(), &Vec::from_iter(others.iter().map(ToString::to_string))))
    }

    /// Returns a warning if the retry of a job could also mean other runs than its last dead one.
    pub fn ambiguous_retry(&self, job: JobId, names_steps: bool) -> Result<Option<Warning>, BaseError> {
        let mut runs = self.unresolved_runs(job, CANDIDATES_MAX)?;
        if let Some(RetryTarget::Run(run) | RetryTarget::Unresolved(run)) =
            self.newest_retriable(job, names_steps)?
            && !runs.contains(&run)
        {
            runs.push(run);
        }
        let names = Vec::from_iter(runs.iter().map(ToString::to_string));
        Ok(names.split_first().and_then(|(chosen, others)| Warning::of_choice(chosen, others)))
    }

    fn newest_retriable(&self, job: JobId, names_steps: bool) -> Result<Option<RetryTarget>, BaseError> {
        let Some(run) = self.newest_unskipped_run(job)? else { return Ok(None) };
        let RunState::Ended(ended) = &run.state else { return Ok(None) };
        let has_progress =
            run.workflow().is_some() || run.store().is_some() || ended.extension.resumes.is_some();
        let is_resumable =
            has_progress && matches!(ended.final_state, FinalState::Cancelled | FinalState::Failed);
        if !is_resumable && !names_steps {
            return Ok(None);
        }
        Ok(Some(if is_resumable { RetryTarget::Unresolved(run.id) } else { RetryTarget::Run(run.id) }))
    }
}
