//! Reads the checkpoints and unread signals of a run, and whether it is at most once.

use std::ops::Bound;
use std::sync::Arc;

use raftsman_domain::ExecutionId;

use super::lookup::{RunState, RunView};
use crate::schema::checkpoint::{CheckpointRow, SignalRow, StoreId, StoreRow};
use crate::schema::key::Key;
use crate::schema::row::Row;
use crate::schema::workflow::TreePart;
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;
use crate::tables::state::Tables;

/// Some checkpoints, and the cursor of the next page if there is one.
pub type CheckpointPage = (Vec<Arc<CheckpointRow>>, Option<u64>);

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
            || self.job_row(run.job)?.is_some_and(|job| job.spec.extension.at_most_once)
            || self.spec_of(run, &live)?.is_some_and(|spec| spec.extension.at_most_once))
    }
}

impl Rows<'_> {
    /// Returns the counters of a store, unless it has expired.
    ///
    /// # Errors
    /// Fails if the disk fails, as do all other reads in this file.
    pub fn store(&self, id: StoreId) -> Result<Option<StoreRow>, BaseError> {
        Ok(if let Some(Row::Store(row)) = self.get(&id.key())? { Some(*row) } else { None })
    }

    pub fn checkpoint(&self, id: StoreId, name: &str) -> Result<Option<Arc<CheckpointRow>>, BaseError> {
        Ok(match self.get(&id.checkpoint_key(name))? {
            Some(Row::Checkpoint(row)) if row.name == name => Some(row),
            Some(_) | None => None,
        })
    }

    /// Returns all checkpoints in the order of their creation.
    pub fn checkpoints(&self, id: StoreId) -> Result<Vec<Arc<CheckpointRow>>, BaseError> {
        let (mut rows, _) = self.checkpoint_page(id, 0, u64::MAX)?;
        rows.sort_unstable_by_key(|row| (row.number, row.updated));
        Ok(rows)
    }

    /// Returns the checkpoints from the cursor `first` on, until they have reached `bytes_max`.
    pub fn checkpoint_page(
        &self,
        id: StoreId,
        first: u64,
        bytes_max: u64,
    ) -> Result<CheckpointPage, BaseError> {
        let key = |hash| Key::Tree(id.tree, TreePart::Checkpoint(id.node, hash));
        let (mut rows, mut bytes) = (Vec::new(), 0);
        for row in self.scan(Bound::Included(&key(first)), &key(u64::MAX)) {
            let (Key::Tree(_, TreePart::Checkpoint(_, hash)), Row::Checkpoint(row)) = row? else { continue };
            if bytes >= bytes_max {
                return Ok((rows, Some(hash)));
            }
            bytes += row.bytes();
            rows.push(row);
        }
        Ok((rows, None))
    }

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
