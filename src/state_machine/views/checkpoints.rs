//! Reads the unread signals of a run, and whether it is at most once.

use std::ops::Bound;
use std::sync::Arc;

use raftsman_domain::ExecutionId;

use crate::ReadRows;
use crate::rules::runs::{RunState, RunView};
use crate::schema::checkpoint::{SignalRow, StoreId};
use crate::schema::key::Key;
use crate::schema::row::Row;
use crate::schema::workflow::TreePart;
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;
use crate::tables::state::Tables;

impl RunView {
    /// The run's store, if it has written a checkpoint or was sent a signal.
    pub fn store(&self) -> Option<StoreId> {
        match &self.state {
            RunState::Active(active) => active.extension.store,
            RunState::Ended(row) => row.extension.store,
        }
    }
}

impl Tables {
    /// Whether this current execution must not start twice.
    ///
    /// # Errors
    /// Fails if the disk fails.
    pub fn is_at_most_once(&self, execution: ExecutionId) -> Result<bool, BaseError> {
        let Some((run, _)) = self.indexes().execution(execution) else { return Ok(false) };
        let Some(live) = self.active_run(run)? else { return Ok(false) };
        Ok(live.extension.at_most_once
            || self.job(run.job)?.is_some_and(|job| job.spec.extension.at_most_once)
            || self.spec_of(run, &live)?.is_some_and(|spec| spec.extension.at_most_once))
    }
}

impl Rows<'_> {
    /// Returns the unread signals, oldest first.
    pub fn unread_signals(&self, id: StoreId) -> Result<Vec<Arc<SignalRow>>, BaseError> {
        let key = |bound| Key::Tree(id.tree, TreePart::Signal(id.node, bound, bound));
        let mut signals = Vec::new();
        for row in self.scan(Bound::Included(&key(0)), &key(u32::MAX)) {
            if let (Key::Tree(_, TreePart::Signal(_, _, number)), Row::Signal(signal)) = row? {
                signals.push((number, signal));
            }
        }
        signals.sort_unstable_by_key(|(number, _)| *number);
        Ok(signals.into_iter().map(|(_, signal)| signal).collect())
    }
}
