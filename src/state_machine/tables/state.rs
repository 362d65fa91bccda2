//! The rows together with the in-memory state derived from them: the indexes and the retained run counts of
//! each node group.
//!
//! Writes go only to the active write buffer, one whole command at a time.

use std::ops::{Bound, Deref};
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use raftsman_domain::{ExecutionId, Identity, JobId, NodeGroup, Position, Timestamp};

use super::base_store::{BaseError, BaseStore};
use super::bursts::DeferrableJobs;
use super::rebuild;
use super::row_reader::Rows;
use super::schedule_signs::ScheduleSigns;
use super::secondary_index::SecondaryIndex;
use super::write_buffer::WriteBuffer;
use super::write_set::Write;
use crate::ReadRows;
use crate::index::active::Indexes;
use crate::index::retained_runs::RetainedRuns;
use crate::schema::codec::{self, CodecError};
use crate::schema::key::Key;
use crate::schema::level::NEWEST;
use crate::schema::row::{MetaRow, Row};

/// The maximum number of rows of the active write buffer that are copied for a snapshot. A larger buffer must
/// be sealed first.
const COPIED_MAX: usize = 1_024;

#[derive(Debug)]
pub struct Tables {
    pub(crate) rows: Rows<'static>,
    /// The disk contains the changes of all entries up to this index, and of no later entry.
    flushed: u64,
    pub(crate) retained_runs: RetainedRuns,
    /// No retention record of the job log precedes this position. Scans start here, after the tombstones of purged records.
    pub(crate) log_ages_from: Mutex<Position>,
    pub(crate) indexes: Indexes,
    /// Set during each step of a restore, whose ends of runs create no failure handlers.
    pub(crate) is_restoring: bool,
    schedule_signs: ScheduleSigns,
    pub(super) deferrable_jobs: DeferrableJobs,
    secondary_index: Arc<SecondaryIndex>,
}

/// Every read method of [`Rows`] works on the current tables as well as on a snapshot.
impl Deref for Tables {
    type Target = Rows<'static>;

    fn deref(&self) -> &Rows<'static> {
        &self.rows
    }
}

impl Tables {
    /// Reads the meta row and rebuilds the indexes from the active rows.
    pub(crate) fn open(base: Arc<dyn BaseStore>) -> Result<Tables, BaseError> {
        let (retained_runs, indexes) = (RetainedRuns::default(), Indexes::default());
        let secondary_index = Arc::default();
        let mut tables = Tables {
            rows: Rows::new(base),
            flushed: 0,
            retained_runs,
            log_ages_from: Mutex::new(Position::MIN),
            indexes,
            is_restoring: false,
            schedule_signs: ScheduleSigns::default(),
            deferrable_jobs: DeferrableJobs::default(),
            secondary_index,
        };
        match tables.get(&Key::Meta)? {
            Some(Row::Meta(meta)) if meta.feature_level > NEWEST => {
                return Err(BaseError::UnsupportedLevel { level: meta.feature_level });
            }
            Some(Row::Meta(meta)) => (tables.rows.meta, tables.flushed) = (*meta, meta.applied),
            Some(_) | None => tables.secondary_index = Arc::new(SecondaryIndex::empty()),
        }
        tables.indexes = rebuild::indexes(tables.base.as_ref(), tables.meta.id_base + tables.meta.applied)?;
        tables.set_meta(tables.rows.meta);
        tables.retained_runs = tables.read_retained_runs()?;
        tables.schedule_signs = rebuild::schedule_signs(&tables)?;
        Ok(tables)
    }

    fn read_retained_runs(&self) -> Result<RetainedRuns, BaseError> {
        let mut retained = RetainedRuns::default();
        for stored in self.scan(Bound::Included(&Key::first_group()), &Key::first_client()) {
            let (Key::Group(group), Row::Group(row)) = stored? else { continue };
            let since = self.first_finished(&group, Timestamp::ZERO)?;
            retained.load(group, &row, since);
        }
        Ok(retained)
    }

    /// Whether the disk may have rows of this job, judging by its id. Most jobs that start were submitted so
    /// recently that it has none.
    pub(crate) fn may_be_on_disk(&self, job: JobId) -> bool {
        job.0.index() <= self.meta.id_base + self.flushed
    }

    /// The base store below the write buffers.
    pub fn base(&self) -> &Arc<dyn BaseStore> {
        &self.rows.base
    }

    /// The index up to which all changes are on disk. Any later change on disk is also in a sealed write
    /// buffer.
    pub fn on_disk_up_to(&self) -> u64 {
        self.flushed
    }

    /// Whether the active write buffer is small enough to copy for a snapshot.
    pub fn can_snapshot(&self) -> bool {
        self.active.rows() <= COPIED_MAX
    }

    /// Returns a point-in-time snapshot of the rows. `base` must be a snapshot of the disk at the same
    /// moment.
    pub fn snapshot<'a>(&self, base: Arc<dyn BaseStore + 'a>) -> Rows<'a> {
        self.rows.snapshot(
            base,
            self.secondary_index.complete_snapshot(),
            self.indexes.active_ranges().ranges(),
        )
    }

    /// The secondary index that job listings use. It must be [built](Catalogue::fill) after the state machine
    /// is opened.
    pub fn secondary_index(&self) -> &Arc<SecondaryIndex> {
        &self.secondary_index
    }

    /// Whether a TaskTracker with this name has no right to report on the execution. That includes executions that have not started
    /// yet: their ids can be guessed, and they may start before a command that is proposed now is applied.
    pub fn is_foreign_execution(&self, execution: ExecutionId, name: Option<&(NodeGroup, Identity)>) -> bool {
        match self.indexes().execution(execution) {
            Some((_, holder)) => self.indexes().session(holder) != name,
            None => execution.0.index() > self.meta().id_base + self.meta().applied,
        }
    }

    pub fn indexes(&self) -> &Indexes {
        &self.indexes
    }

    pub fn schedule_signs(&self) -> &ScheduleSigns {
        &self.schedule_signs
    }

    /// How many runs of a node group count towards `finished_runs_max`.
    pub fn finished_runs(&self, group: &NodeGroup) -> u64 {
        self.retained_runs.count_towards_limit(group, self.indexes.dead_runs())
    }

    /// The size of all finished runs that counts towards `finished_bytes_max`.
    pub fn history_bytes(&self) -> u64 {
        self.retained_runs.bytes() + self.meta.extension.kept_run_bytes
    }

    /// The number of finished runs of all node groups, including dead runs.
    pub fn history_runs(&self) -> u64 {
        self.retained_runs.total(None)
    }

    /// Whether this node group, or any, has reached `finished_runs_max`.
    pub fn is_history_full(&self, group: Option<&NodeGroup>) -> bool {
        let Some(below) = self.meta.limits.finished_runs_max.checked_sub(1) else { return true };
        match group {
            Some(group) => self.finished_runs(group) > below,
            None => !self
                .retained_runs
                .groups_to_purge(Timestamp::ZERO, below, self.indexes.dead_runs())
                .is_empty(),
        }
    }

    /// Moves on to the log entry at `index`.
    pub(crate) fn advance_to(&mut self, index: u64) {
        let applied = self.meta.applied;
        assert!(index > applied, "entry {index} must come after the last applied entry {applied}");
        self.rows.meta.applied = index;
    }

    /// Commits one write of a command and updates the indexes.
    pub(crate) fn commit(&mut self, index: u64, key: Key, write: Write) {
        if Indexes::is_indexed(&key) {
            self.indexes.update(&key, write.old.as_ref(), write.new.as_ref());
        }
        if let Key::Group(group) = &key {
            self.retained_runs.update(group, write.new.as_ref(), self.meta.now);
        }
        self.schedule_signs.update(&key, write.new.as_ref());
        self.deferrable_jobs.observe(&key, write.new.as_ref());
        self.rows.active.put(index, key, write.new, write.is_new);
    }

    /// Commits the meta row of a command.
    pub(crate) fn set_meta(&mut self, meta: MetaRow) {
        self.indexes.set_feature_level(meta.feature_level);
        self.rows.meta = meta;
    }

    /// Deletes all rows in the range `from..to`.
    pub fn delete_range(&mut self, index: u64, from: Key, to: Key) {
        self.deferrable_jobs.forget(&from, &to);
        self.rows.active.delete_range(index, from, to);
    }

    /// Caches a row that was read from disk, until the active write buffer is flushed.
    pub(crate) fn cache(&mut self, key: Key, row: Row) {
        self.deferrable_jobs.observe(&key, Some(&row));
        self.rows.active.cache(key, row);
    }

    pub(crate) fn put_unindexed(&mut self, index: u64, key: Key, row: Row) {
        self.rows.active.put(index, key, Some(row), false);
    }

    pub(crate) fn active_bytes(&self) -> usize {
        self.active.bytes()
    }

    pub(crate) fn sealed_buffers(&self) -> usize {
        self.sealed.len()
    }

    pub(crate) fn seal(&mut self) -> Option<Arc<WriteBuffer>> {
        if self.active.is_empty() {
            return None;
        }
        let meta = self.meta;
        self.rows.active.put(meta.applied, Key::Meta, Some(Row::Meta(Box::new(meta))), false);
        let buffer = Arc::new(std::mem::take(&mut self.rows.active));
        self.rows.sealed.push_back(Arc::clone(&buffer));
        Some(buffer)
    }

    /// Removes the oldest sealed write buffer after it was flushed, and returns the buffer that was retained until now.
    ///
    /// # Panics
    /// Panics if `buffer` is not the oldest sealed buffer, because buffers must be flushed in order.
    pub(crate) fn flushed(&mut self, buffer: &Arc<WriteBuffer>, retain: bool) -> Option<Arc<WriteBuffer>> {
        let oldest = self.rows.sealed.pop_front().expect("a flushed write buffer was sealed before");
        assert!(
            Arc::ptr_eq(&oldest, buffer),
            "write buffers are flushed in the order in which they were sealed"
        );
        // Usually the flushing thread has already added the buffer to the index. The disk was just written
        // successfully, so a read error is not expected here.
        let _ = self.secondary_index.add_buffer(buffer, self.rows.base.as_ref());
        self.flushed = buffer.last_index();
        self.rows.task_key_bounds.flushed(buffer);
        std::mem::replace(&mut self.rows.retained, retain.then_some(oldest))
    }
}

pub(crate) fn decode(key: &Key, bytes: Bytes) -> Result<Row, BaseError> {
    codec::decode_row(bytes).map_err(|error| unreadable(key, &error))
}

pub(crate) fn unreadable(key: &Key, error: &CodecError) -> BaseError {
    BaseError::Corrupt { key: format!("{key:?}"), problem: error.to_string() }
}

pub(crate) fn read_key(key: &[u8]) -> Result<Key, BaseError> {
    Key::from_bytes(key).ok_or_else(|| invalid_key(key))
}

pub(crate) fn invalid_key(key: &[u8]) -> BaseError {
    let problem = "the bytes are not a key that this version knows".to_owned();
    BaseError::Corrupt { key: format!("{key:02x?}"), problem }
}
