//! The replicated JobTracker as one pure function: `apply(index, entry) -> replies, effects`.
//!
//! Same entries, same tables, on every replica and for ever. So there is no clock here, no randomness, no await, no
//! unordered iteration, no leader flag, no cron, no time zone and no local configuration: time comes with the entry,
//! ids come from the index, instants come from the leader's calendar by `Plan`.

pub mod alarm;
mod apply;
pub mod audit;
mod base;
mod before;
mod by_id;
mod catalogue;
mod change;
mod check;
mod cleared;
pub mod codec;
pub mod command;
pub mod command_table;
mod dead_runs;
mod dense_set;
mod depth;
mod digest;
mod effect;
pub mod extension;
mod feed;
mod finished;
#[cfg(any(test, feature = "fuzzing"))]
pub(crate) mod fuzz;
pub mod guard;
mod index;
mod inventory;
mod job_log;
mod job_view;
mod kept_runs;
mod key;
mod key_map;
mod layer;
pub mod level;
pub mod limits;
mod listing;
mod node_history;
mod overdue;
mod query;
mod queue;
mod rebuild;
pub mod reply;
mod resolution;
mod restore;
pub mod row;
mod rows;
mod scan;
mod search;
pub mod series;
pub mod stats;
mod stopped;
mod tables;
mod task_ends;
#[cfg(test)]
mod tests;
pub mod token;
mod waiting;
mod writes;

use std::sync::Arc;

use bytes::Bytes;

pub use base::{Base, BaseError, NoBase, RawRow, Told};
pub use catalogue::Catalogue;
pub use check::Violation;
pub use command::{Command, LogEntry};
pub use depth::{Depth, Heads};
pub use effect::Effect;
pub use feed::{Cursor, Fed, Feed, LineNumber, LineRef};
pub use index::{FeedbackGroup, GroupCounts, Indexes, ReadyGroup, ReadyRank, Waiter};
pub use inventory::{Inventory, QueueContent, TableContent, Tally};
pub use job_view::{JobState, JobView};
pub use key::Key;
pub use layer::Layer;
pub use listing::{
    AuditFilter, AuditView, Busy, Counted, Entry, GroupView, JobFilter, JobList, LogFilter, LogLine, LogOf,
    LogPlace, NodeEventFilter, NodeEventView, Noted, Order, Place, Queue, Span, TrackerView,
};
pub use overdue::{Overdue, Was};
pub use query::{LogView, LogWhat, Page, RunState, RunView};
pub use reply::Reply;
pub use resolution::Resolution;
pub use restore::{IdFloor, Missed, NoIdsLeft, Restore};
pub use rows::Rows;
pub use search::search;
pub use tables::Tables;

use crate::domain::Timestamp;
use change::{Change, Ids};
use digest::Digest;
use row::{MetaRow, Row};
use writes::Writes;

/// Nothing happens at the last timestamp, so that it ends every range of what has happened.
const CLOCK_MAX: Timestamp = Timestamp::from_millis(Timestamp::MAX.as_millis() - 1);

/// The tables, and the only way to change them.
#[derive(Debug)]
pub struct Machine {
    tables: Tables,
    feed: Feed,
    /// Empty, and as large as the largest command made it, so that the next one need not ask for memory.
    writes: Writes,
}

/// What came of one entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Applied {
    pub index: u64,
    /// One for each command, in their order.
    pub replies: Vec<Reply>,
    pub effects: Vec<Effect>,
}

impl Machine {
    /// Opens what is on disk and rebuilds the indexes: as long as there are live runs.
    ///
    /// # Errors
    /// If the disk fails or holds what this version cannot read.
    pub fn open(base: Arc<dyn Base>) -> Result<Machine, BaseError> {
        let tables = Tables::open(base)?;
        let feed = Feed::since(tables.meta().applied);
        Ok(Machine { tables, feed, writes: Writes::default() })
    }

    /// Applies one entry, its commands in their order, each as a whole.
    ///
    /// # Errors
    /// Only storage can fail, and then the node must stop.
    ///
    /// # Panics
    /// If `index` is not later than the last applied one.
    pub fn apply(&mut self, index: u64, entry: &LogEntry) -> Result<Applied, BaseError> {
        self.advance(index);
        self.tables.rows.meta.now = self.tables.meta.now.max(entry.at.min(CLOCK_MAX));
        let mut ids = Ids::of_entry(self.tables.meta.id_base, index);
        let mut applied =
            Applied { index, replies: Vec::with_capacity(entry.commands.len()), effects: Vec::new() };
        let mut digest = Digest::new(self.tables.meta.digest, index);
        for command in &entry.commands {
            let mut change = Change::new(&self.tables, &mut ids, &mut applied.effects, &mut self.writes);
            applied.replies.push(apply::apply(&mut change, command)?);
            let (meta, found) = change.finish();
            self.take_over(index, meta, found, &mut digest);
        }
        self.tables.rows.meta.digest = digest.finish();
        Ok(applied)
    }

    /// Takes over what one command changed, and keeps what it read.
    fn take_over(
        &mut self,
        index: u64,
        meta: Option<MetaRow>,
        found: impl Iterator<Item = (Key, Row)>,
        digest: &mut Digest,
    ) {
        for (key, row) in found.filter(|(key, _)| self.writes.get(key).is_none()) {
            self.tables.keep(key, row);
        }
        for (from, to) in self.writes.take_cleared() {
            digest.clear(&from, &to);
            self.tables.clear(index, from, to);
        }
        let mut watch = self.feed.watch(index);
        for (key, write) in self.writes.drain() {
            digest.add(&key, write.new.as_ref());
            watch.see(&key, &write);
            self.tables.commit(index, key, write);
        }
        if let Some(meta) = meta {
            digest.add(&Key::Meta, Some(&Row::Meta(Box::new(meta))));
            self.tables.rows.meta = meta;
        }
    }

    /// Passes over an entry that is not the machine's: a blank one, or a change of membership.
    ///
    /// # Panics
    /// If `index` is not later than the last applied one.
    pub fn skip(&mut self, index: u64) {
        self.advance(index);
    }

    fn advance(&mut self, index: u64) {
        let MetaRow { applied, .. } = self.tables.meta;
        assert!(index > applied, "entry {index} comes after {applied}, each is applied once");
        self.tables.rows.meta.applied = index;
    }

    /// The job log's newest lines, in the order in which they came.
    pub fn feed(&self) -> &Feed {
        &self.feed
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

    /// Which changes in what `apply` does are switched on: [`level`].
    pub fn feature_level(&self) -> u32 {
        self.tables.meta.feature_level
    }

    /// Equal on all replicas at an equal index.
    pub fn digest(&self) -> u64 {
        self.tables.meta.digest
    }

    /// Stores consensus' own bytes with the rows that they belong to.
    pub fn put_mark(&mut self, which: u8, bytes: Bytes) {
        self.tables.put_unindexed(self.tables.meta.applied, Key::Mark(which), Row::Mark(bytes));
    }

    /// # Errors
    /// If the disk fails.
    pub fn mark(&self, which: u8) -> Result<Option<Bytes>, BaseError> {
        match self.tables.get(&Key::Mark(which))? {
            Some(Row::Mark(bytes)) => Ok(Some(bytes)),
            Some(_) | None => Ok(None),
        }
    }

    /// Roughly how many bytes wait to be sealed.
    pub fn active_bytes(&self) -> usize {
        self.tables.active_bytes()
    }

    /// How many layers are on their way to disk.
    pub fn sealed_layers(&self) -> usize {
        self.tables.sealed_layers()
    }

    /// Closes the active layer, so that it can be written to disk; `None` if nothing changed.
    pub fn seal(&mut self) -> Option<Arc<Layer>> {
        self.tables.seal()
    }

    /// The oldest sealed layer is on disk.
    ///
    /// # Panics
    /// If it is another one.
    pub fn flushed(&mut self, layer: &Arc<Layer>) {
        self.tables.flushed(layer);
    }
}
