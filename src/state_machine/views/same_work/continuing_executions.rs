//! The at-most-once executions that a connected TaskTracker still reports, although their runs have ended.

use raftsman_domain::{Identity, RunId};

use crate::ReadRows;
use crate::schema::level::Rule;
use crate::schema::row::{HistoryRow, TrackerRow};
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;

impl Rows<'_> {
    /// Returns the ended runs that the TaskTracker is executing.
    pub(crate) fn continuing_runs(&self, tracker: &TrackerRow) -> Result<Vec<RunId>, BaseError> {
        let mut runs = Vec::new();
        // At an earlier level, the row also lists the executions that have ended.
        if tracker.is_online() && Rule::AtMostOnceOutlastsSilence.applies_at(self.meta().feature_level) {
            for &(_, run) in &tracker.extension.lost_executions {
                if self
                    .history_row(run)?
                    .is_some_and(|row| row.extension.outcome_unknown && !row.extension.succeeded_late)
                {
                    runs.push(run);
                }
            }
        }
        Ok(runs)
    }

    /// Returns the TaskTracker that is still executing this ended run.
    ///
    /// # Errors
    /// Fails if the disk fails.
    pub fn still_executing_on(&self, run: RunId, row: &HistoryRow) -> Result<Option<Identity>, BaseError> {
        let (Some(attempt), Some(job)) = (row.attempts.last(), self.job(run.job)?) else { return Ok(None) };
        let Some(tracker) = self.tracker(&job.spec.node_group, &attempt.tracker)? else { return Ok(None) };
        Ok(self.continuing_runs(&tracker)?.contains(&run).then(|| attempt.tracker.clone()))
    }
}
