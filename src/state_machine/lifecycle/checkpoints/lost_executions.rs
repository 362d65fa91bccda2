//! At-most-once executions that outlive the session of their TaskTracker.
//!
//! Their runs become DEAD with an unknown outcome, but nobody else will do the work, so stopping them would only make that outcome
//! worse. The TaskTracker's row remembers them. They continue after it reconnects, and a late success settles the run.

use raftsman_domain::{ExecutionId, RunId, SessionId};

use super::at_most_once;
use crate::schema::row::{FinalState, HistoryRow};
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;
use crate::tables::transaction::Change;
use crate::{JobState, ReadRows};

/// Returns the at-most-once executions of a session that is about to end.
pub(crate) fn of_session(
    change: &Change<'_>,
    session: SessionId,
) -> Result<Vec<(ExecutionId, RunId)>, BaseError> {
    let mut lost = Vec::new();
    for execution in change.indexes().executions_of(session) {
        if let Some((run, _)) = change.indexes().execution(execution)
            && let Some(live) = change.active_run(run)?
            && at_most_once::applies(change, run, &live)?
        {
            lost.push((execution, run));
        }
    }
    Ok(lost)
}

/// Whether the run is DEAD because this execution was lost, and its TaskTracker has let it continue.
pub(crate) fn has_continued(
    change: &Change<'_>,
    run: RunId,
    execution: ExecutionId,
) -> Result<bool, BaseError> {
    let (Some(row), Some(job)) = (change.history_row(run)?, change.job(run.job)?) else { return Ok(false) };
    let (true, Some(attempt)) = (died_with(&row, execution), row.attempts.last()) else { return Ok(false) };
    let tracker = change.tracker(&job.spec.node_group, &attempt.tracker)?;
    Ok(tracker.is_some_and(|tracker| tracker.extension.lost_executions.contains(&(execution, run))))
}

impl Rows<'_> {
    /// Whether a lost execution may continue. It may not if its run was stopped or parked, or if its job was cancelled or deleted.
    ///
    /// # Errors
    /// Fails if the disk fails.
    pub fn may_continue(&self, run: RunId, execution: ExecutionId) -> Result<bool, BaseError> {
        let is_wanted =
            self.job_view(run.job)?.is_some_and(|job| job.state != JobState::Ended(FinalState::Cancelled));
        Ok(is_wanted && self.history_row(run)?.is_some_and(|row| died_with(&row, execution)))
    }
}

fn died_with(row: &HistoryRow, execution: ExecutionId) -> bool {
    row.final_state == FinalState::Dead && row.attempts.last().is_some_and(|it| it.execution == execution)
}
