//! Decides from its history row alone whether a run has failed. `rules::failures` decides whether that failure is open.

use raftsman_domain::{JobSpec, RunId, Timestamp};
use serde::{Deserialize, Serialize};

use crate::schema::row::{FinalState, HistoryRow, SKIPPED_BY_RESTORE, SkipReason};

impl HistoryRow {
    /// Whether the run has failed, has an unknown outcome, or is the cancelled retry of a failure.
    pub fn has_failed(&self) -> bool {
        match self.final_state {
            FinalState::Failed | FinalState::Dead => true,
            FinalState::Cancelled => self.extension.outcome_unknown || self.extension.inherits_failure,
            FinalState::Succeeded | FinalState::Skipped { .. } => false,
        }
    }

    /// Whether a start deadline or a restore has dropped the run.
    pub(crate) fn is_dropped(&self) -> bool {
        matches!(self.final_state, FinalState::Skipped { reason, .. }
            if reason == SkipReason::DeadlinePassed || self.error == SKIPPED_BY_RESTORE)
    }

    /// Whether a request to an on-demand job was dropped. A dropped retry does not count, because its original is open again.
    pub(crate) fn is_dropped_trigger(&self, spec: &JobSpec) -> bool {
        self.is_dropped() && spec.is_on_demand() && self.manual && self.extension.planned.is_none()
    }

    /// Whether the run counts as a failure of this job. The dropped occurrences of a schedule do not.
    pub(crate) fn is_failure_of(&self, spec: &JobSpec) -> bool {
        self.has_failed() || self.is_dropped() && !spec.is_periodic() || self.is_dropped_trigger(spec)
    }

    /// Whether other rows must be read to tell if the run is an open failure. Once this is false, it stays false.
    pub(crate) fn may_be_open_failure(&self) -> bool {
        // A skipped range loses its dismissal when it grows, but such a range is no failure.
        (self.has_failed() || self.is_dropped())
            && !self.extension.dismissed
            && !self.extension.failure_closed
    }
}

/// The newest scheduled run that has succeeded while its job had `close_failures: on_success`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ClosingSuccess {
    pub number: u64,
    pub ended: Timestamp,
}

impl ClosingSuccess {
    /// Whether this success closes the failure of another run of its job. A run that overlaps it and fails later stays open.
    pub(crate) fn closes(self, run: RunId, row: &HistoryRow) -> bool {
        run.number < self.number && row.ended <= self.ended && !row.manual && !row.extension.outcome_unknown
    }
}
