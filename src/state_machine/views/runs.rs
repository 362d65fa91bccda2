//! What the API shows of runs and TaskTrackers beyond their rows.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use raftsman_domain::{Identity, JobId, Labels, NodeGroup, RunId, RunOverrides};

use crate::ReadRows;
use crate::rules::runs::{RunState, RunView};
use crate::schema::key::Key;
use crate::schema::row::{ActiveRun, FinalState, HistoryRow, Row};
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;

/// The maximum number of runs that a count reads.
const SCANNED_MAX: usize = 20_000;

impl Rows<'_> {
    /// Returns the labels that a TaskTracker offers.
    pub fn offered_labels(&self, group: &NodeGroup, identity: &Identity) -> Result<Arc<Labels>, BaseError> {
        Ok(self.tracker_labels(group, identity)?.unwrap_or_default())
    }

    /// Counts a job's occurrences by final state, over its first [`SCANNED_MAX`] retained runs.
    pub fn final_state_counts(&self, job: JobId) -> Result<BTreeMap<&'static str, u64>, BaseError> {
        let (from, to) =
            (Key::History(RunId { job, number: 0 }), Key::History(RunId { job, number: u64::MAX }));
        let mut counts = BTreeMap::new();
        for row in self.scan(Bound::Included(&from), &to).take(SCANNED_MAX) {
            let (_, Row::History(row)) = row? else { continue };
            let (name, count) = match row.final_state {
                FinalState::Succeeded => ("succeeded", 1),
                FinalState::Failed => ("failed", 1),
                FinalState::Dead => ("dead", 1),
                FinalState::Cancelled => ("cancelled", 1),
                FinalState::Skipped { count, .. } => ("skipped", count),
            };
            *counts.entry(name).or_default() += count;
        }
        Ok(counts)
    }
}

impl ActiveRun {
    /// Returns the overrides for display. A payload that was secret when it was given is empty.
    pub fn shown_overrides(&self) -> Option<Arc<RunOverrides>> {
        let overrides = self.extension.overrides.clone();
        if self.extension.secret_input { overrides.map(with_empty_payload) } else { overrides }
    }
}

impl HistoryRow {
    /// See [`ActiveRun::shown_overrides`].
    pub fn shown_overrides(&self) -> Option<Arc<RunOverrides>> {
        let overrides = self.extension.overrides.clone();
        if self.extension.secret_input { overrides.map(with_empty_payload) } else { overrides }
    }
}

fn with_empty_payload(mut overrides: Arc<RunOverrides>) -> Arc<RunOverrides> {
    Arc::make_mut(&mut overrides).payload.iter_mut().for_each(bytes::Bytes::clear);
    overrides
}

impl RunView {
    /// Returns the input that the run's trigger replaced, as [`ActiveRun::shown_overrides`] does.
    pub fn shown_overrides(&self) -> Option<Arc<RunOverrides>> {
        match &self.state {
            RunState::Active(active) => active.shown_overrides(),
            RunState::Ended(row) => row.shown_overrides(),
        }
    }

    /// Whether the run's input is secret, whatever its job says now.
    pub fn has_secret_input(&self) -> bool {
        match &self.state {
            RunState::Active(active) => active.extension.secret_input,
            RunState::Ended(row) => row.extension.secret_input,
        }
    }
}
