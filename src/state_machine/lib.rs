//! The replicated state machine of the JobTracker, as one pure function:
//! `apply(index, entry) -> replies, effects`.
//!
//! The same entries must produce the same tables on every replica and in every release. This module therefore
//! uses no clock, randomness, `await`, unordered iteration, leader flag, cron evaluation, time zone or local
//! configuration. The time comes from the entry, ids are derived from the log index, and scheduled times come
//! from the leader's calendar in `Plan` commands.
//!
//! Each folder imports only those listed before it, which `tests/repository/architecture.rs` checks:
//!
//! 1. `schema`: keys, rows, commands, replies and their codec.
//! 2. `collections`: ordered maps and sets for ids and keys.
//! 3. `index`: the in-memory indexes.
//! 4. `tables`: write buffers over the base store, and transactions.
//! 5. `rules`: the decisions and reads that commands share with the API.
//! 6. `lifecycle`: the steps in the life of a run that several commands share.
//! 7. `retention`: the cleanup of expired rows.
//! 8. `apply`: one file per command.
//! 9. `views`: listings, logs and statistics.
//! 10. `planner`: what a command would run, keep, drop and repeat.
//!
//! The folders up to `apply` are frozen: what they write at a released feature level must never change.
//!
//! This file combines them into [`StateMachine`], which `invariants` checks and `restore` adapts to a new
//! cluster.

mod apply;
mod apply_cost;
pub(crate) mod collections;
#[cfg(any(test, feature = "test-support"))]
#[doc(hidden)]
pub mod fixture;
#[cfg(feature = "test-support")]
#[doc(hidden)]
pub mod fuzz;
pub mod index;
mod invariants;
mod lifecycle;
pub mod planner;
mod restore;
pub(crate) mod retention;
pub mod rules;
pub mod schema;
pub(crate) mod tables;
#[cfg(test)]
mod tests;
mod threshold;
pub mod views;

use std::sync::Arc;

use bytes::Bytes;
use parking_lot::RwLock;
use raftsman_domain::Timestamp;

use apply::entry::EntryInProgress;
use lifecycle::workflow::budget::Budget;
use schema::command::Purge;
use schema::row::Row;
use tables::write_set::WriteSet;
use views::gate_users::GateUsers;

pub use apply::entry::Applied;
pub use index::active::{FeedbackGroup, GroupCounts, Indexes, ReadyGroup, ReadyRank, Waiter};
pub use index::calendars::CalendarIndex;
pub use index::gates::top_keys::{TopKeys, TopKeysSearch};
pub use index::gates::trips::{TripStatus, TrippedKey};
pub use index::gates::view::{GateCause, GateUsage, GateWait, KeyStatus};
pub use index::gates::{GateIndex, GateState};
pub use index::pauses::PauseIndex;
pub use index::processes::ProcessHold;
pub use index::ready_classes::{HaltedKey, ReadyClass};
pub use index::workflows::WorkflowIndex;
pub use invariants::Violation;
pub use restore::{IdFloor, MissedPolicy, NoIdsLeft, Restore};
pub use rules::job_view::{JobState, JobView};
pub use rules::resolution::Resolution;
pub use rules::run_target::Purpose;
pub use rules::runs::{Order, Page, RunState, RunView};
pub use schema::command::{Command, Envelope, LogEntry};
pub use schema::effect::Effect;
pub use schema::key::Key;
pub use schema::reply::Reply;
pub use schema::row::SKIPPED_BY_RESTORE;
pub use schema::stats::QueueDepth;
pub use tables::base_store::{BaseError, BaseStore, EmptyBaseStore, RawRow, RowVisitor};
pub use tables::bursts::Burst;
pub use tables::read_rows::ReadRows;
pub use tables::row_reader::Rows;
pub use tables::secondary_index::SecondaryIndex;
pub use tables::state::Tables;
pub use tables::write_buffer::WriteBuffer;
#[cfg(feature = "test-support")]
pub use threshold::use_small_thresholds;
pub use views::inventory::{Inventory, InventoryBuilder, QueueContent, TableContent};
pub use views::job_log_feed::{Cursor, Feed, FeedBatch, LineNumber, LineRef};
pub use views::listing::{
    AuditFilter, AuditView, CountsSnapshot, GroupView, JobFilter, JobListRequest, ListCursor, ListEntry,
    ListSnapshot, LoadSnapshot, LogCursor, LogFilter, LogLine, LogScope, NodeEventFilter, NodeEventView,
    Queue, TimeRange, TrackerView,
};
pub use views::overdue::{Overdue, SnapshotState};
pub use views::pauses::GroupPause;
pub use views::queue_depth::QueueHeads;
pub use views::run_log::{LogEvent, LogView};

/// The number of attempts of [`find_purge`]. A flush invalidates a search, but flushes happen about once a
/// second and a search takes milliseconds.
const PURGE_SEARCH_ATTEMPTS: usize = 3;

/// The tables, together with the only interface that changes them.
#[derive(Debug)]
pub struct StateMachine {
    tables: Tables,
    feed: Feed,
    gate_users: Arc<GateUsers>,
    /// The write set that every command reuses. It is empty between commands and keeps its capacity to avoid
    /// allocations.
    writes: WriteSet,
}

impl StateMachine {
    /// Opens the tables on disk and rebuilds the in-memory indexes. The time this takes is proportional to
    /// the number of active runs.
    ///
    /// # Errors
    /// Fails if the disk fails or contains data that this version cannot read.
    pub fn open(base: Arc<dyn BaseStore>) -> Result<StateMachine, BaseError> {
        let tables = Tables::open(base)?;
        let feed = Feed::since(tables.meta().applied);
        Ok(StateMachine { tables, feed, gate_users: Arc::default(), writes: WriteSet::default() })
    }

    /// Applies the commands of one log entry in order, each atomically.
    ///
    /// # Errors
    /// Fails only if storage fails. The node must then stop.
    ///
    /// # Panics
    /// Panics if `index` is not greater than the last applied index.
    pub fn apply(&mut self, index: u64, entry: &LogEntry) -> Result<Applied, BaseError> {
        self.begin_entry(index, entry.at).apply(entry, Budget::default())
    }

    fn begin_entry(&mut self, index: u64, at: Timestamp) -> EntryInProgress<'_, impl FnMut(&WriteSet)> {
        let StateMachine { tables, feed, gate_users, writes } = self;
        EntryInProgress::begin(tables, writes, index, at, move |writes| {
            let mut watch = feed.observer(index);
            for (key, write) in writes.iter() {
                watch.observe(key, write);
                gate_users.on_write(index, key, write.new.as_ref());
            }
        })
    }

    /// Skips an entry that has no commands: a blank entry or a membership change.
    ///
    /// # Panics
    /// Panics if `index` is not greater than the last applied index.
    pub fn skip(&mut self, index: u64) {
        self.tables.advance_to(index);
    }

    /// The newest lines of the job log, in the order in which they were written.
    pub fn feed(&self) -> &Feed {
        &self.feed
    }

    pub fn gate_users(&self) -> Arc<GateUsers> {
        Arc::clone(&self.gate_users)
    }

    pub fn tables(&self) -> &Tables {
        &self.tables
    }

    pub fn applied_index(&self) -> u64 {
        self.tables.meta.applied
    }

    /// Cluster time: the greatest `at` of all applied entries.
    pub fn now(&self) -> Timestamp {
        self.tables.meta.now
    }

    /// The feature level, which determines the enabled behaviour of `apply`. See [`schema::level`].
    pub fn feature_level(&self) -> u32 {
        self.tables.meta.feature_level
    }

    /// Whether applying the entry may read many rows, however small the entry is.
    pub fn reads_many_rows(&self, entry: &LogEntry) -> bool {
        apply_cost::is_slow(&self.tables, entry)
    }

    /// The replica digest. It is equal on all replicas at the same log index.
    pub fn digest(&self) -> u64 {
        self.tables.meta.digest
    }

    /// Stores opaque Raft metadata in the same write buffer as the rows that it describes.
    pub fn put_raft_meta(&mut self, slot: u8, bytes: Bytes) {
        self.tables.put_unindexed(self.tables.meta.applied, Key::RaftMeta(slot), Row::RaftMeta(bytes));
    }

    /// Reads metadata stored by [`StateMachine::put_raft_meta`].
    ///
    /// # Errors
    /// Fails if the disk fails.
    pub fn raft_meta(&self, slot: u8) -> Result<Option<Bytes>, BaseError> {
        match self.tables.get(&Key::RaftMeta(slot))? {
            Some(Row::RaftMeta(bytes)) => Ok(Some(bytes)),
            Some(_) | None => Ok(None),
        }
    }

    /// The approximate size of the active write buffer.
    pub fn active_bytes(&self) -> usize {
        self.tables.active_bytes()
    }

    /// The number of sealed write buffers that have not been flushed yet.
    pub fn sealed_buffers(&self) -> usize {
        self.tables.sealed_buffers()
    }

    /// Seals the active write buffer so that it can be flushed. Returns `None` if nothing changed.
    pub fn seal(&mut self) -> Option<Arc<WriteBuffer>> {
        self.tables.seal()
    }

    /// Drops the oldest sealed write buffer after it was flushed to disk.
    ///
    /// # Panics
    /// Panics if `buffer` is not the oldest sealed buffer.
    pub fn flushed(&mut self, buffer: &Arc<WriteBuffer>) {
        self.tables.flushed(buffer, false);
    }

    /// Like [`StateMachine::flushed`], but with `retain`, the buffer serves as a cache of the disk until the next flush. Returns the
    /// previous such buffer, which the caller should drop without holding a lock.
    pub fn flushed_retaining(&mut self, buffer: &Arc<WriteBuffer>, retain: bool) -> Option<Arc<WriteBuffer>> {
        self.tables.flushed(buffer, retain)
    }
}

/// Returns a command that purges the expired jobs, or `None` if `Expire` would be just as efficient.
///
/// # Errors
/// Fails if the disk fails.
pub fn find_purge(machine: &RwLock<StateMachine>) -> Result<Option<Purge>, BaseError> {
    for _ in 0..PURGE_SEARCH_ATTEMPTS {
        let expired = machine.read().tables().expired_runs()?;
        let Some(candidates) = expired.read()? else { return Ok(None) };
        let machine = machine.read();
        if !candidates.is_stale(machine.tables()) {
            return candidates.to_command(machine.tables());
        }
    }
    Ok(None)
}
