//! Rows through layers: the active one, the sealed ones that are on their way to disk, the disk. Reads see the newest.
//!
//! They are the tables' own, which change, or those of one moment: whoever reads many takes these along and holds up nobody
//! who writes meanwhile.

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

/// All rows, as they are or as they were at one moment.
#[derive(Debug)]
pub struct Rows<'a> {
    pub(super) base: Arc<dyn Base + 'a>,
    pub(super) active: Layer,
    /// Oldest first.
    pub(super) sealed: VecDeque<Arc<Layer>>,
    pub(super) task_ends: TaskEnds,
    pub(super) meta: MetaRow,
    /// What the disk tells of jobs, once all of it was looked through.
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
    /// The same as they are now; `base` is the disk as it is now. What is active is copied, so it should be little.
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

    /// `None`: the layers do not know. `Some(None)`: there is no such row.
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

    /// What the disk has under these keys, of which the layers do not know.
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

    /// The rows under these keys, each in the place of its key: what lies together on disk is read together.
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

    /// The rows from `from` up to but without `to`, in the order of their keys. Bounded by whoever takes from it.
    pub fn scan<'a>(
        &'a self,
        from: Bound<&Key>,
        to: &Key,
    ) -> impl Iterator<Item = Result<(Key, Row), BaseError>> + use<'a> {
        self.newest(from, to).map(whole)
    }

    /// The same without reading them.
    pub(super) fn newest<'a>(&'a self, from: Bound<&Key>, to: &Key) -> Scan<'a> {
        Scan::forward(self.newest_first(), self.base.as_ref(), from, to)
    }

    /// The parts of a range that are as the disk has them, but for rows that [went one by one](Self::gone); none if there are
    /// others that the disk has not.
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

    /// Whether the layers have a job of a stretch, or a line of the job log about one, that the disk has not, or not so.
    pub(super) fn adds_to_jobs(&self, Stretch { from, to, .. }: &Stretch) -> bool {
        let line = |job: &JobId| Key::JobLog(RunId { job: *job, number: 0 }, Position::MIN);
        let ranges = [(Key::Job(*from), Key::Job(*to)), (line(from), line(to))];
        self.newest_first().any(|layer| ranges.iter().any(|(from, to)| layer.adds_some(from, to)))
    }

    /// The same for each range of a node group's task keys; the ranges are in their order.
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

    /// The keys of a range that went by themselves, as the disk has them, in order.
    pub(super) fn gone(&self, from: &Key, to: &Key) -> Vec<Vec<u8>> {
        let rows = self.newest_first().flat_map(|layer| layer.range(Bound::Included(from), to));
        let mut gone: Vec<_> = rows.filter(|(_, row)| row.is_none()).map(|(key, _)| key.to_bytes()).collect();
        gone.sort_unstable();
        gone
    }

    /// The rows from `from` up to but without `to`, from the last one back. Bounded by whoever takes from it.
    pub fn scan_back<'a>(
        &'a self,
        from: &Key,
        to: &Key,
    ) -> impl Iterator<Item = Result<(Key, Row), BaseError>> + use<'a> {
        Scan::back(self.newest_first(), self.base.as_ref(), from, to).map(whole)
    }

    /// What is known of jobs, of the disk and of each layer; none as long as the disk was not looked through.
    pub(super) fn signs(&self) -> Option<Vec<&Signs>> {
        let on_disk = self.signs.as_deref()?;
        Some(self.newest_first().map(Layer::signs).chain([on_disk]).collect())
    }

    fn newest_first(&self) -> impl Iterator<Item = &Layer> {
        std::iter::once(&self.active).chain(self.sealed.iter().rev().map(Arc::as_ref))
    }

    /// When the first run of a group from `from` on ended; now, if there is none.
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
