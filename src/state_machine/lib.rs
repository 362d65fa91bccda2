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
//! 5. `query`: read-only views.
//! 6. `lifecycle`: the steps in the life of a run that several commands share.
//! 7. `retention`: the cleanup of expired rows.
//! 8. `apply`: one file per command.
//! 9. `planner`: what a command would run, keep, drop and repeat.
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
pub mod query;
mod restore;
pub(crate) mod retention;
pub mod schema;
pub(crate) mod tables;
#[cfg(test)]
mod tests;
mod threshold;

use std::sync::Arc;

use bytes::Bytes;
use parking_lot::RwLock;
use raftsman_domain::Timestamp;

use lifecycle::workflow::budget::Budget;
use query::job_set::GateUsers;
use schema::command::{Dispatch, Purge};
use schema::row::{MetaRow, Row};
use tables::digest::Digest;
use tables::transaction::{Change, IdGenerator};
use tables::write_set::WriteSet;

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
pub use query::job_log_feed::{Cursor, Feed, FeedBatch, LineNumber, LineRef};
pub use query::job_view::{JobState, JobView};
pub use query::listing::{
    AuditFilter, AuditView, CountsSnapshot, GroupView, JobFilter, JobListRequest, ListCursor, ListEntry,
    ListSnapshot, LoadSnapshot, LogCursor, LogFilter, LogLine, LogScope, NodeEventFilter, NodeEventView,
    Order, Queue, TimeRange, TrackerView,
};
pub use query::lookup::{LogEvent, LogView, Page, RunState, RunView};
pub use query::overdue::{Overdue, SnapshotState};
pub use query::pauses::GroupPause;
pub use query::queue_depth::QueueHeads;
pub use query::resolution::{Purpose, Resolution};
pub use restore::{IdFloor, MissedPolicy, NoIdsLeft, Restore};
pub use schema::command::{Command, Envelope, LogEntry};
pub use schema::effect::Effect;
pub use schema::key::Key;
pub use schema::reply::Reply;
pub use schema::row::SKIPPED_BY_RESTORE;
pub use schema::stats::QueueDepth;
pub use tables::base_store::{BaseError, BaseStore, EmptyBaseStore, RawRow, RowVisitor};
pub use tables::bursts::Burst;
pub use tables::inventory::{Inventory, InventoryBuilder, QueueContent, TableContent};
pub use tables::row_reader::Rows;
pub use tables::secondary_index::SecondaryIndex;
pub use tables::state::Tables;
pub use tables::write_buffer::WriteBuffer;
#[cfg(feature = "test-support")]
pub use threshold::use_small_thresholds;

/// The upper limit of cluster time. It is below the maximum timestamp, so that the maximum is an exclusive
/// upper bound for all events.
const CLOCK_MAX: Timestamp = Timestamp::from_millis(Timestamp::MAX.as_millis() - 1);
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

/// The result of applying one log entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Applied {
    pub index: u64,
    /// One reply per command, in command order.
    pub replies: Vec<Reply>,
    pub effects: Vec<Effect>,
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
        self.apply_within(index, entry, Budget::default())
    }

    /// Applies an entry whose advance pass has this budget.
    fn apply_within(
        &mut self,
        index: u64,
        entry: &LogEntry,
        mut budget: Budget,
    ) -> Result<Applied, BaseError> {
        self.advance(index);
        self.tables.rows.meta.now = self.tables.meta.now.max(entry.at.min(CLOCK_MAX));
        let mut ids = IdGenerator::of_entry(self.tables.meta.id_base, index);
        let mut applied =
            Applied { index, replies: Vec::with_capacity(entry.commands.len()), effects: Vec::new() };
        let mut digest = Digest::new(self.tables.meta.digest, index);
        for envelope in &entry.commands {
            if let Command::Dispatch(dispatch) = &envelope.command {
                // A dispatch can start the steps that the results earlier in this entry have released.
                self.advance_workflows(&mut applied, &mut ids, &mut digest, &mut budget)?;
                self.dispatch(dispatch, &mut applied, &mut ids, &mut digest)?;
                continue;
            }
            let mut change = Change::new(&self.tables, &mut ids, &mut applied.effects, &mut self.writes);
            applied.replies.push(apply::envelope::apply(&mut change, envelope)?);
            let (meta, disk_reads) = change.finish();
            self.commit_with_effects(&mut applied, meta, disk_reads, &mut digest);
        }
        self.advance_workflows(&mut applied, &mut ids, &mut digest, &mut budget)?;
        self.tables.rows.meta.digest = digest.finish();
        Ok(applied)
    }

    /// The advance pass: serves the workflows that have work, in turns, until the entry's budget is used up.
    fn advance_workflows(
        &mut self,
        applied: &mut Applied,
        ids: &mut IdGenerator,
        digest: &mut Digest,
        budget: &mut Budget,
    ) -> Result<(), BaseError> {
        while budget.has_room_in_entry()
            && let Some(run) = self.tables.indexes().next_workflow(self.now(), budget.turns())
        {
            let mut change = Change::new(&self.tables, ids, &mut applied.effects, &mut self.writes);
            let edited = lifecycle::workflow::advance::take_turn(&mut change, run, budget)?;
            let (meta, disk_reads) = change.finish();
            self.commit_with_effects(applied, meta, disk_reads, digest);
            if let Some(edited) = edited {
                let mut change = Change::new(&self.tables, ids, &mut applied.effects, &mut self.writes);
                apply::apply_jobs::edited_steps::after_run(&mut change, edited)?;
                let (meta, disk_reads) = change.finish();
                self.commit_with_effects(applied, meta, disk_reads, digest);
            }
        }
        Ok(())
    }

    /// Applies the rounds of a dispatch, and joins their replies.
    fn dispatch(
        &mut self,
        dispatch: &Dispatch,
        applied: &mut Applied,
        ids: &mut IdGenerator,
        digest: &mut Digest,
    ) -> Result<(), BaseError> {
        let (mut rest, mut reply) = (dispatch.clone(), None);
        while reply.is_none() || rest.runs_max > 0 {
            let mut change = Change::new(&self.tables, ids, &mut applied.effects, &mut self.writes);
            let round = apply::dispatch::apply_round(&mut change, &rest)?;
            let (meta, disk_reads) = change.finish();
            self.commit_with_effects(applied, meta, disk_reads, digest);
            rest.runs_max = round.runs_left;
            match (&mut reply, round.reply) {
                (Some(Reply::Dispatched(all)), Reply::Dispatched(more)) => all.pushes.extend(more.pushes),
                (_, first) => reply = Some(first),
            }
        }
        applied.replies.extend(reply);
        Ok(())
    }

    /// Commits a command, and notifies the leader of each node group in which a change at a gate has left runs that may
    /// start. Only the updated index shows that, so no command can forget it.
    fn commit_with_effects(
        &mut self,
        applied: &mut Applied,
        meta: Option<MetaRow>,
        disk_reads: impl Iterator<Item = (Key, Row)>,
        digest: &mut Digest,
    ) {
        let groups =
            if self.tables.indexes().gates().is_empty() { Vec::new() } else { self.writes.groups_of_gates() };
        self.commit_command(applied.index, meta, disk_reads, digest);
        for group in
            groups.into_iter().filter(|group| self.tables.indexes().gates().has_startable_runs(group))
        {
            let effect = Effect::Ready(group);
            if applied.effects.last() != Some(&effect) {
                applied.effects.push(effect);
            }
        }
    }

    /// Commits the writes of one command to the tables and caches the rows that it read from disk.
    fn commit_command(
        &mut self,
        index: u64,
        meta: Option<MetaRow>,
        disk_reads: impl Iterator<Item = (Key, Row)>,
        digest: &mut Digest,
    ) {
        for (key, row) in disk_reads.filter(|(key, _)| self.writes.get(key).is_none()) {
            self.tables.cache(key, row);
        }
        for (from, to) in self.writes.take_deleted_ranges() {
            digest.add_range_deletion(&from, &to);
            self.tables.delete_range(index, from, to);
        }
        let mut watch = self.feed.observer(index);
        for (key, write) in self.writes.drain() {
            digest.add(&key, write.new.as_ref());
            watch.observe(&key, &write);
            self.gate_users.on_write(index, &key, write.new.as_ref());
            self.tables.commit(index, key, write);
        }
        if let Some(meta) = meta {
            digest.add(&Key::Meta, Some(&Row::Meta(Box::new(meta))));
            self.tables.set_meta(meta);
        }
    }

    /// Skips an entry that has no commands: a blank entry or a membership change.
    ///
    /// # Panics
    /// Panics if `index` is not greater than the last applied index.
    pub fn skip(&mut self, index: u64) {
        self.advance(index);
    }

    fn advance(&mut self, index: u64) {
        let MetaRow { applied, .. } = self.tables.meta;
        assert!(index > applied, "entry {index} must come after the last applied entry {applied}");
        self.tables.rows.meta.applied = index;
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
