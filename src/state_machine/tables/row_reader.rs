//! Reads rows through the active write buffer, the sealed write buffers that are being flushed, and the disk.
//! A read sees the newest version of each row.
//!
//! [`Rows`] is either the current, changing state of the tables or a point-in-time snapshot. Long reads use a
//! snapshot so that they do not block writes.

use std::collections::VecDeque;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use raftsman_domain::{JobId, NodeGroup, Position, RunId, TaskId, Timestamp};

use super::base_store::{BaseError, BaseStore};
use super::deleted_ranges::DeletedRanges;
use super::scan::{Scan, ScannedRow};
use super::secondary_index::IndexSegment;
use super::state::decode;
use super::task_key_bounds::TaskKeyBounds;
use super::write_buffer::WriteBuffer;
use crate::ReadRows;
use crate::index::active_ranges::RunRange;
use crate::schema::command::JobIdRange;
use crate::schema::key::Key;
use crate::schema::row::{MetaRow, Row};

/// All rows, either current or as of one point in time.
#[derive(Debug)]
pub struct Rows<'a> {
    pub(crate) base: Arc<dyn BaseStore + 'a>,
    pub(crate) active: WriteBuffer,
    /// Oldest first.
    pub(crate) sealed: VecDeque<Arc<WriteBuffer>>,
    /// The buffer that was flushed last, if it was retained. It has the same rows as the disk, already decoded.
    pub(crate) retained: Option<Arc<WriteBuffer>>,
    pub(crate) task_key_bounds: TaskKeyBounds,
    pub(crate) meta: MetaRow,
    /// The secondary index of the jobs on disk, once it has been fully built.
    pub(crate) index_segments: Option<Arc<IndexSegment>>,
    /// Ranges that contain every active run. Only a snapshot has narrow ones.
    pub(crate) active_ranges: Vec<RunRange>,
}

impl ReadRows for Rows<'_> {
    fn get(&self, key: &Key) -> Result<Option<Row>, BaseError> {
        match self.in_buffers(key) {
            Some(row) => Ok(row.cloned()),
            None => self.on_disk(key),
        }
    }
}

impl Rows<'static> {
    pub(crate) fn new(base: Arc<dyn BaseStore>) -> Rows<'static> {
        let (active, sealed) = (WriteBuffer::default(), VecDeque::new());
        let (task_key_bounds, meta) = (TaskKeyBounds::default(), MetaRow::default());
        let active_ranges = vec![(RunId::default(), RunId::of_whole(JobId(Position::MAX)))];
        Rows {
            base,
            active,
            sealed,
            retained: None,
            task_key_bounds,
            meta,
            index_segments: None,
            active_ranges,
        }
    }
}

impl Rows<'_> {
    /// Returns a point-in-time snapshot. `base` must be a snapshot of the disk at the same moment. The active
    /// write buffer is copied, so it should be small.
    pub(crate) fn snapshot<'a>(
        &self,
        base: Arc<dyn BaseStore + 'a>,
        index_segments: Option<Arc<IndexSegment>>,
        active_ranges: Vec<RunRange>,
    ) -> Rows<'a> {
        let (active, sealed) = (self.active.clone_changes(), self.sealed.clone());
        Rows {
            base,
            active,
            sealed,
            retained: None,
            task_key_bounds: TaskKeyBounds::default(),
            meta: self.meta,
            index_segments,
            active_ranges,
        }
    }

    pub fn meta(&self) -> &MetaRow {
        &self.meta
    }

    /// Returns `None` if no write buffer has an entry for the key, and `Some(None)` if the row is deleted.
    pub(crate) fn in_buffers(&self, key: &Key) -> Option<Option<&Row>> {
        self.newest_first().find_map(|buffer| buffer.get(key))
    }

    pub(crate) fn on_disk(&self, key: &Key) -> Result<Option<Row>, BaseError> {
        if let Key::TaskKey(group, task) = key
            && self.task_key_bounds.is_beyond(self.base.as_ref(), group, task)?
        {
            return Ok(None);
        }
        if let Some(row) = self.in_retained(key) {
            return Ok(row.cloned());
        }
        self.base.get(&key.to_bytes())?.map(|bytes| decode(key, Bytes::from(bytes))).transpose()
    }

    fn in_retained(&self, key: &Key) -> Option<Option<&Row>> {
        self.retained.as_ref()?.get(key)
    }

    /// Reads from disk, in one batch, the keys for which no write buffer has an entry.
    pub(crate) fn on_disk_many(
        &self,
        keys: impl Iterator<Item = Key>,
    ) -> Result<Vec<(Key, Option<Row>)>, BaseError> {
        let (mut rows, mut unread) = (Vec::new(), Vec::new());
        for key in keys.filter(|key| self.in_buffers(key).is_none()) {
            match self.in_retained(&key) {
                Some(row) => rows.push((key, row.cloned())),
                None => unread.push(key),
            }
        }
        let stored = self.base.get_many(unread.iter().map(Key::to_bytes).collect())?;
        rows.reserve(unread.len());
        for (key, bytes) in unread.into_iter().zip(stored) {
            let row = bytes.map(|bytes| decode(&key, Bytes::from(bytes))).transpose()?;
            rows.push((key, row));
        }
        Ok(rows)
    }

    /// Returns the rows in the order of `keys`. The rows on disk are read in one batch.
    pub(crate) fn get_many(&self, keys: &[Key]) -> Result<Vec<Option<Row>>, BaseError> {
        let mut rows = vec![None; keys.len()];
        let mut stored = Vec::new();
        for (position, key) in keys.iter().enumerate() {
            match self.in_buffers(key) {
                Some(row) => rows[position] = row.cloned(),
                None => stored.push(position),
            }
        }
        let found = self.base.get_many(stored.iter().map(|position| keys[*position].to_bytes()).collect())?;
        for (position, bytes) in stored.into_iter().zip(found) {
            rows[position] = bytes.map(|bytes| decode(&keys[position], Bytes::from(bytes))).transpose()?;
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
        self.scan_undecoded(from, to).map(decode_scanned)
    }

    /// Iterates in key order over the active runs after `after`. On a snapshot, it avoids the tombstones of drained backlogs.
    pub fn scan_active(&self, after: RunId) -> impl Iterator<Item = Result<(Key, Row), BaseError>> {
        self.active_ranges.iter().filter(move |(_, end)| after < *end).flat_map(move |(first, end)| {
            let from = if after < *first { Bound::Included(*first) } else { Bound::Excluded(after) };
            self.scan(from.map(Key::Active).as_ref(), &Key::Active(*end))
        })
    }

    /// Like [`Rows::scan_active`], but in reverse key order over the runs before `before`.
    pub(crate) fn scan_active_back(
        &self,
        before: RunId,
    ) -> impl Iterator<Item = Result<(Key, Row), BaseError>> {
        let ranges = self.active_ranges.iter().rev().filter(move |(first, _)| *first < before);
        ranges.flat_map(move |(first, end)| {
            self.scan_back(&Key::Active(*first), &Key::Active(before.min(*end)))
        })
    }

    /// Like [`Rows::scan`], but without decoding the rows.
    pub(crate) fn scan_undecoded<'a>(&'a self, from: Bound<&Key>, to: &Key) -> Scan<'a> {
        Scan::forward(self.newest_first(), self.base.as_ref(), from, to)
    }

    /// Returns the parts of a range that no range deletion covers. Their rows are the same as on disk, except
    /// for [individually deleted rows](Self::deleted_keys). Returns `None` if a write buffer creates or
    /// changes a row in the range.
    pub(crate) fn unchanged_disk_ranges(&self, from: &Key, to: &Key) -> Option<Vec<(Key, Key)>> {
        if self.newest_first().any(|buffer| buffer.has_upserts_in(from, to)) {
            return None;
        }
        let mut deleted = DeletedRanges::default();
        for buffer in self.newest_first() {
            let ranges = buffer.deleted_range_set().overlapping(from, to);
            ranges.for_each(|(start, end)| deleted.add(start.clone(), end.clone()));
        }
        let (mut left, mut at) = (Vec::new(), from.clone());
        for (start, end) in deleted.into_ranges() {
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
    pub(crate) fn has_job_upserts(&self, JobIdRange { from, to, .. }: &JobIdRange) -> bool {
        let line = |job: &JobId| Key::JobLog(RunId { job: *job, number: 0 }, Position::MIN);
        let ranges = [(Key::Job(*from), Key::Job(*to)), (line(from), line(to))];
        self.newest_first().any(|buffer| ranges.iter().any(|(from, to)| buffer.has_upserts_in(from, to)))
    }

    /// For each range of a node group's task keys, returns whether a write buffer creates or changes a key in
    /// it. The ranges must be sorted.
    pub(crate) fn task_key_upserts(&self, group: &NodeGroup, ranges: &[(TaskId, TaskId)]) -> Vec<bool> {
        let mut adds = vec![false; ranges.len()];
        let (Some((first, _)), Some((_, end))) = (ranges.first(), ranges.last()) else { return adds };
        for task in self.newest_first().flat_map(|buffer| buffer.added_tasks(group, first, end)) {
            let position = ranges.partition_point(|(_, to)| to <= task);
            if ranges.get(position).is_some_and(|(from, _)| from <= task) {
                adds[position] = true;
            }
        }
        adds
    }

    /// Returns the encoded keys in a range that the write buffers delete individually, in order.
    pub(crate) fn deleted_keys(&self, from: &Key, to: &Key) -> Vec<Vec<u8>> {
        let rows = self.newest_first().flat_map(|buffer| buffer.range(Bound::Included(from), to));
        let mut deleted: Vec<_> =
            rows.filter(|(_, row)| row.is_none()).map(|(key, _)| key.to_bytes()).collect();
        deleted.sort_unstable();
        deleted
    }

    /// Iterates over the range `from..to` in reverse key order. The caller must limit how many rows it takes.
    pub fn scan_back<'a>(
        &'a self,
        from: &Key,
        to: &Key,
    ) -> impl Iterator<Item = Result<(Key, Row), BaseError>> + use<'a> {
        Scan::back(self.newest_first(), self.base.as_ref(), from, to).map(decode_scanned)
    }

    /// Returns the secondary indexes of each write buffer and of the disk, or `None` while the disk's index
    /// is being built.
    pub(crate) fn index_segments(&self) -> Option<Vec<&IndexSegment>> {
        let on_disk = self.index_segments.as_deref()?;
        Some(self.newest_first().map(WriteBuffer::index_segment).chain([on_disk]).collect())
    }

    fn newest_first(&self) -> impl Iterator<Item = &WriteBuffer> {
        std::iter::once(&self.active).chain(self.sealed.iter().rev().map(Arc::as_ref))
    }

    /// Returns the end time of the group's first run that finished at or after `from`, or the current time if
    /// there is none.
    pub(crate) fn first_finished(&self, group: &NodeGroup, from: Timestamp) -> Result<Timestamp, BaseError> {
        let finished = |at| Key::Finished(group.clone(), at, RunId::default());
        let first = self.scan(Bound::Included(&finished(from)), &finished(Timestamp::MAX)).next();
        Ok(match first.transpose()? {
            Some((Key::Finished(_, ended, _), _)) => ended,
            Some(_) | None => self.meta.now,
        })
    }
}

fn decode_scanned(newest: Result<(Key, ScannedRow<'_>), BaseError>) -> Result<(Key, Row), BaseError> {
    let (key, row) = newest?;
    let row = row.read(&key)?;
    Ok((key, row))
}
