//! Reads rows through the active write buffer, the sealed write buffers that are being flushed, and the disk.
//! A read sees the newest version of each row.
//!
//! [`Rows`] is either the current, changing state of the tables or a point-in-time snapshot. Long reads use a
//! snapshot so that they do not block writes.

use std::collections::VecDeque;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;

use super::base::{Base, BaseError};
use super::catalogue::Signs;
use super::cleared::Cleared;
use super::command::Stretch;
use super::key::Key;
use super::layer::Layer;
use super::row::{MetaRow, Row};
use super::scan::{Newest, Scan};
use super::tables::decode;
use super::task_ends::TaskEnds;
use crate::domain::{JobId, NodeGroup, Position, RunId, TaskId, Timestamp};

/// All rows, either current or as of one point in time.
#[derive(Debug)]
pub struct Rows<'a> {
    pub(super) base: Arc<dyn Base + 'a>,
    pub(super) active: Layer,
    /// Oldest first.
    pub(super) sealed: VecDeque<Arc<Layer>>,
    pub(super) task_ends: TaskEnds,
    pub(super) meta: MetaRow,
    /// The secondary index of the jobs on disk, once it has been fully built.
    pub(super) signs: Option<Arc<Signs>>,
}

impl Rows<'static> {
    pub(super) fn on(base: Arc<dyn Base>) -> Rows<'static> {
        let (active, sealed) = (Layer::default(), VecDeque::new());
        let (task_ends, meta) = (TaskEnds::default(), MetaRow::default());
        Rows { base, active, sealed, task_ends, meta, signs: None }
    }
}

impl Rows<'_> {
    /// Returns a point-in-time snapshot. `base` must be a snapshot of the disk at the same moment. The active
    /// write buffer is copied, so it should be small.
    pub(super) fn frozen<'a>(&self, base: Arc<dyn Base + 'a>, signs: Option<Arc<Signs>>) -> Rows<'a> {
        let (active, sealed) = (self.active.changes(), self.sealed.clone());
        Rows { base, active, sealed, task_ends: TaskEnds::default(), meta: self.meta, signs }
    }

    pub fn meta(&self) -> &MetaRow {
        &self.meta
    }

    pub fn get(&self, key: &Key) -> Result<Option<Row>, BaseError> {
        match self.in_layers(key) {
            Some(row) => Ok(row.cloned()),
            None => self.on_disk(key),
        }
    }

    /// Returns `None` if no write buffer has an entry for the key, and `Some(None)` if the row is deleted.
    pub(super) fn in_layers(&self, key: &Key) -> Option<Option<&Row>> {
        self.newest_first().find_map(|layer| layer.get(key))
    }

    pub(super) fn on_disk(&self, key: &Key) -> Result<Option<Row>, BaseError> {
        if let Key::TaskKey(group, task) = key
            && self.task_ends.is_beyond(self.base.as_ref(), group, task)?
        {
            return Ok(None);
        }
        self.base.get(&key.to_bytes())?.map(|bytes| decode(key, Bytes::from(bytes))).transpose()
    }

    /// Reads from disk, in one batch, the keys for which no write buffer has an entry.
    pub(super) fn on_disk_together(
        &self,
        keys: impl Iterator<Item = Key>,
    ) -> Result<Vec<(Key, Option<Row>)>, BaseError> {
        let keys: Vec<Key> = keys.filter(|key| self.in_layers(key).is_none()).collect();
        let stored = self.base.get_many(keys.iter().map(Key::to_bytes).collect())?;
        let rows = keys.into_iter().zip(stored);
        rows.map(|(key, bytes)| {
            let row = bytes.map(|bytes| decode(&key, Bytes::from(bytes))).transpose()?;
            Ok((key, row))
        })
        .collect()
    }

    /// Returns the rows in the order of `keys`. The rows on disk are read in one batch.
    pub(super) fn get_together(&self, keys: &[Key]) -> Result<Vec<Option<Row>>, BaseError> {
        let mut rows = vec![None; keys.len()];
        let mut stored = Vec::new();
        for (place, key) in keys.iter().enumerate() {
            match self.in_layers(key) {
                Some(row) => rows[place] = row.cloned(),
                None => stored.push(place),
            }
        }
        let found = self.base.get_many(stored.iter().map(|place| keys[*place].to_bytes()).collect())?;
        for (place, bytes) in stored.into_iter().zip(found) {
            rows[place] = bytes.map(|bytes| decode(&keys[place], Bytes::from(bytes))).transpose()?;
        }
        Ok(rows)
    }

    /// Iterates in key order from `from` up to, but excluding, `to`. The caller must limit how many rows it
    /// takes.
    pub fn scan<'a>(
        &'a self,
        from: Bound<&Key>,
        to: &Key,
    ) -> impl Iterator<Item = Result<(Key, Row), BaseError>> + use<'a> {
        self.newest(from, to).map(whole)
    }

    /// Like [`Rows::scan`], but without decoding the rows.
    pub(super) fn newest<'a>(&'a self, from: Bound<&Key>, to: &Key) -> Scan<'a> {
        Scan::forward(self.newest_first(), self.base.as_ref(), from, to)
    }

    /// Returns the parts of a range that no range deletion covers. Their rows are the same as on disk, except
    /// for [individually deleted rows](Self::deleted_keys). Returns `None` if a write buffer creates or
    /// changes a row in the range.
    pub(super) fn left_on_disk(&self, from: &Key, to: &Key) -> Option<Vec<(Key, Key)>> {
        if self.newest_first().any(|layer| layer.adds_some(from, to)) {
            return None;
        }
        let mut cleared = Cleared::default();
        for layer in self.newest_first() {
            let ranges = layer.ranges().touching(from, to);
            ranges.for_each(|(start, end)| cleared.add(start.clone(), end.clone()));
        }
        let (mut left, mut at) = (Vec::new(), from.clone());
        for (start, end) in cleared.into_ranges() {
            if at < start {
                left.push((at.clone(), start));
            }
            at = at.max(end);
        }
        if at < *to {
            left.push((at, to.clone()));
        }
        Some(left)
    }

    /// Whether a write buffer creates or changes a job in the id range, or a job log line about such a job.
    pub(super) fn adds_to_jobs(&self, Stretch { from, to, .. }: &Stretch) -> bool {
        let line = |job: &JobId| Key::JobLog(RunId { job: *job, number: 0 }, Position::MIN);
        let ranges = [(Key::Job(*from), Key::Job(*to)), (line(from), line(to))];
        self.newest_first().any(|layer| ranges.iter().any(|(from, to)| layer.adds_some(from, to)))
    }

    /// For each range of a node group's task keys, returns whether a write buffer creates or changes a key in
    /// it. The ranges must be sorted.
    pub(super) fn adds_to_tasks(&self, group: &NodeGroup, ranges: &[(TaskId, TaskId)]) -> Vec<bool> {
        let mut adds = vec![false; ranges.len()];
        let (Some((first, _)), Some((_, end))) = (ranges.first(), ranges.last()) else { return adds };
        for task in self.newest_first().flat_map(|layer| layer.added_tasks(group, first, end)) {
            let place = ranges.partition_point(|(_, to)| to <= task);
            if ranges.get(place).is_some_and(|(from, _)| from <= task) {
                adds[place] = true;
            }
        }
        adds
    }

    /// Returns the encoded keys in a range that the write buffers delete individually, in order.
    pub(super) fn gone(&self, from: &Key, to: &Key) -> Vec<Vec<u8>> {
        let rows = self.newest_first().flat_map(|layer| layer.range(Bound::Included(from), to));
        let mut gone: Vec<_> = rows.filter(|(_, row)| row.is_none()).map(|(key, _)| key.to_bytes()).collect();
        gone.sort_unstable();
        gone
    }

    /// Iterates over the range `from..to` in reverse key order. The caller must limit how many rows it takes.
    pub fn scan_back<'a>(
        &'a self,
        from: &Key,
        to: &Key,
    ) -> impl Iterator<Item = Result<(Key, Row), BaseError>> + use<'a> {
        Scan::back(self.newest_first(), self.base.as_ref(), from, to).map(whole)
    }

    /// Returns the secondary indexes of each write buffer and of the disk, or `None` while the disk's index
    /// is being built.
    pub(super) fn signs(&self) -> Option<Vec<&Signs>> {
        let on_disk = self.signs.as_deref()?;
        Some(self.newest_first().map(Layer::signs).chain([on_disk]).collect())
    }

    fn newest_first(&self) -> impl Iterator<Item = &Layer> {
        std::iter::once(&self.active).chain(self.sealed.iter().rev().map(Arc::as_ref))
    }

    /// Returns the end time of the group's first run that finished at or after `from`, or the current time if
    /// there is none.
    pub(super) fn first_finished(&self, group: &NodeGroup, from: Timestamp) -> Result<Timestamp, BaseError> {
        let finished = |at| Key::Finished(group.clone(), at, RunId::default());
        let first = self.scan(Bound::Included(&finished(from)), &finished(Timestamp::MAX)).next();
        Ok(match first.transpose()? {
            Some((Key::Finished(_, ended, _), _)) => ended,
            Some(_) | None => self.meta.now,
        })
    }
}

fn whole(newest: Result<(Key, Newest<'_>), BaseError>) -> Result<(Key, Row), BaseError> {
    let (key, row) = newest?;
    let row = row.read(&key)?;
    Ok((key, row))
}
