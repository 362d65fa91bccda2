//! At-most-once executions that outlive the session of their TaskTracker.
//!
//! Nobody else will do their work, so they continue. Their runs are out of contact until the TaskTracker returns or the leader
//! reclaims them, which ends them with an unknown outcome. The TaskTracker's row remembers the executions even then, so that they
//! get no stop order when it reconnects, and a late success settles the run.

use raftsman_domain::{ExecutionId, RunId, SessionId};

use super::at_most_once;
use crate::schema::level::Rule;
use crate::schema::row::{ActiveRun, AttemptEnd, FinalState, HistoryRow, StopReason};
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

/// Marks the run of such an execution as out of contact. Returns false if it must be reclaimed instead.
pub(crate) fn keep_executing(change: &mut Change<'_>, run: RunId) -> Result<bool, BaseError> {
    if !Rule::AtMostOnceOutlastsSilence.applies_at(change.feature_level()) {
        return Ok(false);
    }
    let Some(live) = change.active_run(run)? else { return Ok(false) };
    // An execution that has begun a wait does no further work.
    if live.stop == Some(StopReason::Terminate) || live.extension.wait.is_some() {
        return Ok(false);
    }
    let mut live = ActiveRun::clone(&live);
    live.extension.out_of_contact = live.execution().map(|(execution, _)| execution);
    change.put_active(run, live)?;
    Ok(true)
}

/// Handles the success of an execution that has been reclaimed. Returns whether it settles a DEAD run.
pub(crate) fn record_late_success(
    change: &mut Change<'_>,
    run: RunId,
    execution: ExecutionId,
) -> Result<bool, BaseError> {
    let (Some(row), Some(job)) = (change.history_row(run)?, change.job(run.job)?) else { return Ok(false) };
    let Some(attempt) = row.attempts.last().filter(|it| it.execution == execution) else { return Ok(false) };
    let Some(tracker) = change.tracker(&job.spec.node_group, &attempt.tracker)? else { return Ok(false) };
    let is_dead = row.final_state == FinalState::Dead;
    if !Rule::AtMostOnceOutlastsSilence.applies_at(change.feature_level()) {
        return Ok(is_dead && tracker.extension.lost_executions.contains(&(execution, run)));
    }
    // A TaskTracker without the trait can report a success for work that a stop has cut short.
    if !(tracker.extension.traits.continues_at_most_once
        && row.extension.outcome_unknown
        && matches!(attempt.end, AttemptEnd::Reclaimed(_)))
    {
        return Ok(false);
    }
    let mut new = HistoryRow::clone(&row);
    new.extension.succeeded_late = true;
    change.update_history(run, row, new)?;
    Ok(is_dead)
}

impl ActiveRun {
    /// Whether the run is executing on a TaskTracker that is offline.
    pub fn is_out_of_contact(&self) -> bool {
        self.execution().is_some_and(|(execution, _)| self.extension.out_of_contact == Some(execution))
    }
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
