//! The write buffer: the rows that changed since the last flush to disk, decoded and in key order.
//!
//! Changes accumulate in the active buffer, which is then sealed, flushed as one batch and dropped. A row
//! that changes often is written once. A row that is created and deleted within one buffer is never written,
//! which is the case for most active runs.

use std::ops::Bound;
use std::sync::OnceLock;

use bytes::{Bytes, BytesMut};
use raftsman_domain::{JobSpec, NodeGroup, Step, TaskId, Workflow};

use super::deleted_ranges::DeletedRanges;
use super::secondary_index::{IndexSegment, SegmentBuilder};
use crate::collections::key_map::KeyMap;
use crate::schema::codec;
use crate::schema::key::Key;
use crate::schema::row::Row;
use crate::schema::run_summary::SuccessfulTimes;

/// A set of changes. Each change stores or deletes a row.
#[derive(Debug, Default)]
pub struct WriteBuffer {
    rows: KeyMap<BufferedRow>,
    /// Range deletions. They apply to older buffers and the disk; the entries in `rows` are newer and take
    /// precedence.
    deleted_ranges: DeletedRanges,
    /// The index of the last log entry whose changes are in this buffer.
    last_index: u64,
    /// The approximate size in memory and on disk.
    bytes: usize,
    /// The approximate size of each table's changes, indexed by its tag.
    changed_bytes: Vec<usize>,
    /// The number of entries in `rows` that are cached reads rather than changes.
    cached_rows: usize,
    /// The secondary index keys of the changed jobs, computed on first use.
    index_segment: OnceLock<IndexSegment>,
}

#[derive(Clone, Debug)]
enum BufferedRow {
    /// A new row whose key exists neither in an older buffer nor on disk.
    Created(Row),
    Changed(Row),
    Deleted,
    /// An unchanged row read from disk. It is cached because a row that was read is often needed again soon.
    Cached(Row),
}

impl BufferedRow {
    fn row(&self) -> Option<&Row> {
        match self {
            BufferedRow::Created(row) | BufferedRow::Changed(row) | BufferedRow::Cached(row) => Some(row),
            BufferedRow::Deleted => None,
        }
    }

    fn is_upsert(&self) -> bool {
        matches!(self, BufferedRow::Created(_) | BufferedRow::Changed(_))
    }

    fn is_change(&self) -> bool {
        !matches!(self, BufferedRow::Cached(_))
    }
}

/// The estimated size of a row without its variable-length parts. Only the order of magnitude matters.
const ROW_BYTES: usize = 160;

impl WriteBuffer {
    /// Builds a buffer from changes, for tests of the code that flushes buffers.
    #[cfg(feature = "test-support")]
    pub fn from_changes(last_index: u64, changes: impl Iterator<Item = (Key, Option<Row>)>) -> WriteBuffer {
        let mut buffer = WriteBuffer::default();
        changes.for_each(|(key, row)| buffer.put(last_index, key, row, false));
        buffer
    }

    /// Adds range deletions that precede the buffer's changes.
    #[cfg(feature = "test-support")]
    pub fn with_deleted_ranges(mut self, ranges: impl IntoIterator<Item = (Key, Key)>) -> WriteBuffer {
        ranges.into_iter().for_each(|(from, to)| self.deleted_ranges.add(from, to));
        self
    }

    pub fn is_empty(&self) -> bool {
        self.rows.is_empty() && self.deleted_ranges.is_empty()
    }

    /// The number of changed rows.
    pub fn len(&self) -> usize {
        self.rows.len() - self.cached_rows
    }

    /// The number of rows in memory, including cached ones.
    pub(crate) fn rows(&self) -> usize {
        self.rows.len()
    }

    /// The approximate size of the changes to the table with this tag.
    pub fn changed_bytes_of(&self, table: u8) -> usize {
        self.changed_bytes.get(usize::from(table)).copied().unwrap_or(0)
    }

    /// The approximate size in bytes.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// The log index up to which the log must be durable before this buffer may be flushed.
    pub fn last_index(&self) -> u64 {
        self.last_index
    }

    /// The half-open ranges of encoded keys to delete from disk before the changes are written.
    pub fn deleted_ranges(&self) -> impl Iterator<Item = (Vec<u8>, Vec<u8>)> + '_ {
        self.deleted_ranges.iter().map(|(from, to)| (from.to_bytes(), to.to_bytes()))
    }

    /// Whether the buffer creates or changes any row in the range.
    pub(crate) fn has_upserts_in(&self, from: &Key, to: &Key) -> bool {
        self.rows.any(from, to, BufferedRow::is_upsert)
    }

    /// Returns the task ids of a node group's task keys in the range that the buffer creates or changes, in
    /// no particular order.
    pub(crate) fn added_tasks<'a>(
        &'a self,
        group: &NodeGroup,
        from: &TaskId,
        to: &TaskId,
    ) -> impl Iterator<Item = &'a TaskId> + use<'a> {
        self.rows.tasks_of(group, from, to).filter(|(_, slot)| slot.is_upsert()).map(|(task, _)| task)
    }

    /// The range deletions.
    pub(crate) fn deleted_range_set(&self) -> &DeletedRanges {
        &self.deleted_ranges
    }

    /// Returns the encoded changes in key order. `None` deletes the row.
    pub fn encoded(&self) -> impl Iterator<Item = (Vec<u8>, Option<Bytes>)> + '_ {
        self.written().map(|(key, row)| (key.to_bytes(), row.map(codec::encode_row)))
    }

    /// Like [`WriteBuffer::encoded`], but passes each change to `visit` in a reused buffer and stops when
    /// `visit` fails. It also computes the secondary index keys, because a second pass would load each row
    /// into the CPU cache again.
    pub fn for_each_encoded<E>(
        &self,
        mut visit: impl FnMut(&[u8], Option<&[u8]>) -> Result<(), E>,
    ) -> Result<(), E> {
        let (mut key_bytes, mut row_bytes) = (Vec::new(), BytesMut::new());
        let mut collector = self.index_segment.get().is_none().then(SegmentBuilder::default);
        self.written().try_for_each(|(key, row)| {
            if let Some(collector) = &mut collector {
                collector.add_change(&key, row);
            }
            key_bytes.clear();
            key.write(&mut key_bytes);
            row_bytes.clear();
            if let Some(row) = row {
                codec::put_row(&mut row_bytes, row);
            }
            visit(&key_bytes, row.map(|_| &row_bytes[..]))
        })?;
        if let Some(collector) = collector {
            self.index_segment.get_or_init(|| collector.finish_with_deleted_ranges(&self.deleted_ranges));
        }
        Ok(())
    }

    fn written(&self) -> impl Iterator<Item = (Key, Option<&Row>)> {
        let changes = self.rows.iter().filter(|(_, slot)| slot.is_change());
        changes.map(|(key, slot)| (key, slot.row()))
    }

    /// The secondary index keys of the changed jobs, which job listings use.
    pub(crate) fn index_segment(&self) -> &IndexSegment {
        self.index_segment.get_or_init(|| IndexSegment::of(self))
    }

    /// Returns the greatest task id of each node group among the buffer's task keys.
    pub(crate) fn last_task_ids(&self) -> impl Iterator<Item = (&NodeGroup, &TaskId)> {
        self.rows.last_task_ids()
    }

    /// Returns `None` if the buffer has no entry for the key, and `Some(None)` if the row is deleted.
    pub(crate) fn get(&self, key: &Key) -> Option<Option<&Row>> {
        match self.rows.get(key) {
            Some(slot) => Some(slot.row()),
            None => self.deleted_ranges.contains(key).then_some(None),
        }
    }

    pub(crate) fn range<'a>(
        &'a self,
        from: Bound<&Key>,
        to: &Key,
    ) -> impl DoubleEndedIterator<Item = (Key, Option<&'a Row>)> + use<'a> {
        self.rows.range(from, to).map(|(key, slot)| (key, slot.row()))
    }

    /// Stores or deletes a row. `is_new` means that the key exists neither in an older buffer nor on disk.
    pub(crate) fn put(&mut self, index: u64, key: Key, row: Option<Row>, is_new: bool) {
        self.last_index = index;
        self.index_segment.take();
        let table = usize::from(key.tag());
        if self.changed_bytes.len() <= table {
            self.changed_bytes.resize(table + 1, 0);
        }
        let (bytes, cached_rows) = (&mut self.bytes, &mut self.cached_rows);
        let changed_bytes = &mut self.changed_bytes[table];
        self.rows.replace(key, |old| {
            let is_new = is_new || matches!(old, Some(BufferedRow::Created(_)));
            let slot = match (row, is_new) {
                (Some(row), true) => Some(BufferedRow::Created(row)),
                (Some(row), false) => Some(BufferedRow::Changed(row)),
                (None, true) => None,
                (None, false) => Some(BufferedRow::Deleted),
            };
            let was_cached = matches!(old, Some(BufferedRow::Cached(_)));
            let (added, removed) = (slot.as_ref().map_or(0, estimated_bytes), old.map_or(0, estimated_bytes));
            *cached_rows -= usize::from(was_cached);
            *bytes = (*bytes + added).saturating_sub(removed);
            *changed_bytes = (*changed_bytes + added).saturating_sub(if was_cached { 0 } else { removed });
            slot
        });
    }

    /// Deletes all rows in the range `from..to`.
    pub fn delete_range(&mut self, index: u64, from: Key, to: Key) {
        let own: Vec<Key> = self.rows.range(Bound::Included(&from), &to).map(|(key, _)| key).collect();
        // The range deletion covers these keys, so they need no tombstones of their own.
        own.into_iter().for_each(|key| self.put(index, key, None, true));
        (self.last_index, self.bytes) = (index, self.bytes + ROW_BYTES);
        self.index_segment.take();
        self.deleted_ranges.add(from, to);
    }

    /// Returns a copy of the changes so far, for a reader that runs while further changes are applied.
    pub(crate) fn clone_changes(&self) -> WriteBuffer {
        let deleted_ranges = self.deleted_ranges.clone();
        let mut copy = WriteBuffer { deleted_ranges, last_index: self.last_index, ..WriteBuffer::default() };
        for (key, slot) in self.rows.iter().filter(|(_, slot)| slot.is_change()) {
            copy.rows.replace(key, |_| Some(slot.clone()));
        }
        copy
    }

    /// Caches a row that was read from disk and is in no write buffer.
    pub(crate) fn cache(&mut self, key: Key, row: Row) {
        let slot = BufferedRow::Cached(row);
        self.bytes += estimated_bytes(&slot);
        self.cached_rows += 1;
        self.rows.replace(key, |_| Some(slot));
    }
}

fn estimated_bytes(slot: &BufferedRow) -> usize {
    ROW_BYTES + slot.row().map_or(0, payload_bytes)
}

fn spec_bytes(spec: &JobSpec) -> usize {
    spec.payload.len() + spec.extension.workflow.as_deref().map_or(0, definition_bytes)
}

fn definition_bytes(workflow: &Workflow) -> usize {
    workflow.bytes() + workflow.stored_steps() * size_of::<Step>()
}

/// Returns the size of the parts of a row that can be large.
fn payload_bytes(row: &Row) -> usize {
    match row {
        Row::Job(job) => spec_bytes(&job.spec),
        Row::OldSpec(old) => spec_bytes(&old.spec),
        Row::History(history) => {
            history.result.len()
                + history.error.len()
                + history.extension.overrides.as_ref().map_or(0, |overrides| overrides.bytes())
        }
        Row::Active(run) => run.extension.overrides.as_ref().map_or(0, |overrides| overrides.bytes()),
        Row::Revision(revision) => spec_bytes(&revision.previous) + revision.reason.len(),
        Row::RunSummary(summary) => {
            size_of_val(summary.recent.as_slice())
                + summary.last_error.len()
                + summary.extension.successful_times.as_ref().map_or(0, SuccessfulTimes::bytes)
                + size_of_val(summary.extension.failed_triggers.as_slice())
        }
        Row::JobLog(line) => match &line.kind {
            crate::schema::row::JobLogKind::Biz { text, .. } => text.len(),
            crate::schema::row::JobLogKind::Operation { requester, .. } => requester.reason.len(),
            crate::schema::row::JobLogKind::BizDropped { .. }
            | crate::schema::row::JobLogKind::StaleCompletion { .. } => 0,
        },
        Row::SessionReply(row) => match &row.reply {
            crate::schema::row::StoredReply::Submitted(results) => results.len() * 16,
            crate::schema::row::StoredReply::Applied(results) => size_of_val(results.as_slice()),
            crate::schema::row::StoredReply::Pruned(results)
            | crate::schema::row::StoredReply::JobsCancelled(results) => results.len(),
            crate::schema::row::StoredReply::Cancelled(_)
            | crate::schema::row::StoredReply::Terminating(_)
            | crate::schema::row::StoredReply::Retried(_)
            | crate::schema::row::StoredReply::Signalled(_)
            | crate::schema::row::StoredReply::Swept(_)
            | crate::schema::row::StoredReply::BulkSummary(_)
            | crate::schema::row::StoredReply::Operation(_)
            | crate::schema::row::StoredReply::Updated(_)
            | crate::schema::row::StoredReply::Rejected(_)
            | crate::schema::row::StoredReply::Done
            | crate::schema::row::StoredReply::Changed(_)
            | crate::schema::row::StoredReply::FeedbackMoved(_) => 0,
        },
        Row::Finished(row) => row.runs.len() * 16,
        Row::Audit(row) => row.reason.len() + row.signed_by.len(),
        Row::Feedback(row) => row.result.len() + row.error.len() + row.handler_error.len(),
        Row::TrackerLabels(labels) => labels.iter().map(|(name, value)| name.len() + value.len()).sum(),
        Row::Workflow(row) => row.steps.iter().map(|step| size_of_val(step) + step.error.len()).sum(),
        Row::Definition(workflow) => definition_bytes(workflow),
        Row::Child(child) => {
            child.key.len() + child.end.as_ref().map_or(0, |end| end.result.len() + end.error.len())
        }
        Row::Reports(row) => row.reports.iter().map(|report| size_of_val(report.as_ref())).sum(),
        Row::Item(item) => item.bytes(),
        Row::Checkpoint(row) => row.bytes() as usize,
        Row::Signal(row) => row.bytes() as usize,
        Row::Calendar(row) => row.calendar.days.values().map(|day| size_of_val(day) + day.name.len()).sum(),
        Row::TaskKey(_)
        | Row::Gate(_)
        | Row::GateKey(_)
        | Row::TreeOwner(_)
        | Row::Store(_)
        | Row::Receiver
        | Row::UnusedTree
        | Row::TreeBytes(_)
        | Row::Periodic(_)
        | Row::Tracker(_)
        | Row::Group(_)
        | Row::Client(_)
        | Row::Request(_)
        | Row::RequestAge
        | Row::OutboxAge
        | Row::OutboxRow(_)
        | Row::DeadRun
        | Row::SetMember(_)
        | Row::Target(_)
        | Row::Deleted(_)
        | Row::NodeEvent(_)
        | Row::LogAge(_)
        | Row::Kept(_)
        | Row::Paused(_)
        | Row::Sampled(_)
        | Row::GroupStats(_)
        | Row::TrackerStats(_)
        | Row::JobTrackerStats(_)
        | Row::Alarm(_)
        | Row::Silence(_)
        | Row::Token(_)
        | Row::Meta(_)
        | Row::RaftMeta(_)
        | Row::FeedbackGroup(_) => 0,
    }
}
