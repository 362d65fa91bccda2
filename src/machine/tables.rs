//! The rows, and what is known of them in memory: the indexes, and how many runs each node group keeps.
//!
//! Writes go to the active layer only, command by command, each as a whole.

use std::ops::{Bound, Deref};
use std::sync::Arc;

use bytes::Bytes;

use super::base::{Base, BaseError};
use super::catalogue::Catalogue;
use super::codec::{self, CodecError};
use super::index::Indexes;
use super::kept_runs::KeptRuns;
use super::key::Key;
use super::layer::Layer;
use super::level::NEWEST;
use super::rebuild;
use super::row::Row;
use super::rows::Rows;
use super::writes::Write;
use crate::domain::{ExecutionId, Identity, JobId, NodeGroup, Timestamp};

/// Rows of the active layer that are copied for a reader. What is more goes on its way to disk first.
const COPIED_MAX: usize = 1_024;

#[derive(Debug)]
pub struct Tables {
    pub(super) rows: Rows<'static>,
    /// The disk has what entries up to here changed, and nothing of later ones.
    flushed: u64,
    pub(super) kept_runs: KeptRuns,
    pub(super) indexes: Indexes,
    catalogue: Arc<Catalogue>,
}

/// All that reads rows is there for those of one moment too.
impl Deref for Tables {
    type Target = Rows<'static>;

    fn deref(&self) -> &Rows<'static> {
        &self.rows
    }
}

impl Tables {
    /// Reads the meta row and rebuilds the indexes from the live rows.
    pub(super) fn open(base: Arc<dyn Base>) -> Result<Tables, BaseError> {
        let (kept_runs, indexes) = (KeptRuns::default(), Indexes::default());
        let catalogue = Arc::default();
        let mut tables = Tables { rows: Rows::on(base), flushed: 0, kept_runs, indexes, catalogue };
        match tables.get(&Key::Meta)? {
            Some(Row::Meta(meta)) if meta.feature_level > NEWEST => {
                return Err(BaseError::Level { is: meta.feature_level });
            }
            Some(Row::Meta(meta)) => (tables.rows.meta, tables.flushed) = (*meta, meta.applied),
            Some(_) | None => tables.catalogue = Arc::new(Catalogue::empty()),
        }
        tables.indexes = rebuild::indexes(tables.base.as_ref(), tables.meta.id_base + tables.meta.applied)?;
        tables.kept_runs = tables.read_kept_runs()?;
        Ok(tables)
    }

    fn read_kept_runs(&self) -> Result<KeptRuns, BaseError> {
        let mut kept = KeptRuns::default();
        for stored in self.scan(Bound::Included(&Key::first_group()), &Key::first_client()) {
            let (Key::Group(group), Row::Group(row)) = stored? else { continue };
            let since = self.first_finished(&group, Timestamp::ZERO)?;
            kept.found(group, &row, since);
        }
        Ok(kept)
    }

    /// Whether the disk may have rows of this job, which its id tells: most of what starts was submitted just now.
    pub(super) fn may_be_on_disk(&self, job: JobId) -> bool {
        job.0.index() <= self.meta.id_base + self.flushed
    }

    /// The disk below the layers.
    pub fn base(&self) -> &Arc<dyn Base> {
        &self.rows.base
    }

    /// The disk has what entries up to this one changed, and nothing of later ones but what is in a sealed layer.
    pub fn on_disk_up_to(&self) -> u64 {
        self.flushed
    }

    /// Whether a reader may take the rows along: too many are active else.
    pub fn can_be_frozen(&self) -> bool {
        self.active.rows() <= COPIED_MAX
    }

    /// The rows as they are now, with the disk as it is now.
    pub fn frozen<'a>(&self, base: Arc<dyn Base + 'a>) -> Rows<'a> {
        self.rows.frozen(base, self.catalogue.whole())
    }

    /// By what lists find jobs. It wants to be [filled](Catalogue::fill) once the machine is open.
    pub fn catalogue(&self) -> &Arc<Catalogue> {
        &self.catalogue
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

    /// How many runs of a node group count towards `finished_runs_max`.
    pub fn finished_runs(&self, group: &NodeGroup) -> u64 {
        self.kept_runs.of(group, self.indexes.dead_runs())
    }

    /// Whether this node group, or any, has reached `finished_runs_max`.
    pub fn is_history_full(&self, group: Option<&NodeGroup>) -> bool {
        let Some(below) = self.meta.limits.finished_runs_max.checked_sub(1) else { return true };
        match group {
            Some(group) => self.finished_runs(group) > below,
            None => !self.kept_runs.to_forget(Timestamp::ZERO, below, self.indexes.dead_runs()).is_empty(),
        }
    }

    /// Takes over one change of a command.
    pub(super) fn commit(&mut self, index: u64, key: Key, write: Write) {
        if Indexes::watches(&key) {
            self.indexes.update(&key, write.old.as_ref(), write.new.as_ref());
        }
        if let Key::Group(group) = &key {
            self.kept_runs.counted(group, write.new.as_ref(), self.meta.now);
        }
        self.rows.active.put(index, key, write.new, write.is_new);
    }

    /// All rows from `from` up to but without `to` went.
    pub(super) fn clear(&mut self, index: u64, from: Key, to: Key) {
        self.rows.active.clear(index, from, to);
    }

    /// Keeps in memory for a while what was read from disk.
    pub(super) fn keep(&mut self, key: Key, row: Row) {
        self.rows.active.keep(key, row);
    }

    pub(super) fn put_unindexed(&mut self, index: u64, key: Key, row: Row) {
        self.rows.active.put(index, key, Some(row), false);
    }

    pub(super) fn active_bytes(&self) -> usize {
        self.active.bytes()
    }

    pub(super) fn sealed_layers(&self) -> usize {
        self.sealed.len()
    }

    pub(super) fn seal(&mut self) -> Option<Arc<Layer>> {
        if self.active.is_empty() {
            return None;
        }
        let meta = self.meta;
        self.rows.active.put(meta.applied, Key::Meta, Some(Row::Meta(Box::new(meta))), false);
        let layer = Arc::new(std::mem::take(&mut self.rows.active));
        self.rows.sealed.push_back(Arc::clone(&layer));
        Some(layer)
    }

    /// # Panics
    /// If `layer` is not the oldest sealed one: layers reach the disk in their order.
    pub(super) fn flushed(&mut self, layer: &Arc<Layer>) {
        let oldest = self.rows.sealed.pop_front().expect("a flushed layer was sealed");
        assert!(Arc::ptr_eq(&oldest, layer), "layers reach the disk in the order in which they were sealed");
        // Most who write layers have let it do so before. The disk was written just now: it does not fail here.
        let _ = self.catalogue.take_in(layer, self.rows.base.as_ref());
        self.flushed = layer.last_index();
        self.rows.task_ends.flushed(layer);
    }
}

pub(super) fn decode(key: &Key, bytes: Bytes) -> Result<Row, BaseError> {
    codec::decode_row(bytes).map_err(|error| unreadable(key, &error))
}

pub(super) fn unreadable(key: &Key, error: &CodecError) -> BaseError {
    BaseError::Corrupt { key: format!("{key:?}"), problem: error.to_string() }
}

pub(super) fn read_key(key: &[u8]) -> Result<Key, BaseError> {
    Key::from_bytes(key).ok_or_else(|| no_key(key))
}

pub(super) fn no_key(key: &[u8]) -> BaseError {
    let problem = "these bytes are no key of this version".to_owned();
    BaseError::Corrupt { key: format!("{key:02x?}"), problem }
}
