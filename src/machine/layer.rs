//! The write buffer: the rows that changed since the last flush to disk, decoded and in key order.
//!
//! Changes accumulate in the active buffer, which is then sealed, flushed as one batch and dropped. A row
//! that changes often is written once. A row that is created and deleted within one buffer is never written,
//! which is the case for most active runs.

use std::ops::Bound;
use std::sync::OnceLock;

use bytes::{Bytes, BytesMut};

use super::catalogue::{Found, Signs};
use super::cleared::Cleared;
use super::codec;
use super::key::Key;
use super::key_map::KeyMap;
use super::row::Row;
use crate::domain::{NodeGroup, TaskId};
use crate::planted::{self, Bug};

/// A set of changes. Each change stores or deletes a row.
#[derive(Debug, Default)]
pub struct Layer {
    rows: KeyMap<Slot>,
    /// Range deletions. They apply to older buffers and the disk; the entries in `rows` are newer and take
    /// precedence.
    cleared: Cleared,
    /// The index of the last log entry whose changes are in this buffer.
    last_index: u64,
    /// The approximate size in memory and on disk.
    bytes: usize,
    /// The number of entries in `rows` that are cached reads rather than changes.
    kept: usize,
    /// The secondary index keys of the changed jobs, computed on first use.
    signs: OnceLock<Signs>,
}

#[derive(Clone, Debug)]
enum Slot {
    /// A new row whose key exists neither in an older buffer nor on disk.
    Born(Row),
    Changed(Row),
    Deleted,
    /// An unchanged row read from disk. It is cached because a row that was read is often needed again soon.
    Kept(Row),
}

impl Slot {
    fn row(&self) -> Option<&Row> {
        match self {
            Slot::Born(row) | Slot::Changed(row) | Slot::Kept(row) => Some(row),
            Slot::Deleted => None,
        }
    }

    fn adds(&self) -> bool {
        matches!(self, Slot::Born(_) | Slot::Changed(_))
    }

    fn is_change(&self) -> bool {
        !matches!(self, Slot::Kept(_))
    }
}

/// The estimated size of a row without its variable-length parts. Only the order of magnitude matters.
const ROW_BYTES: usize = 160;

impl Layer {
    /// Builds a buffer from changes, for tests of the code that flushes buffers.
    #[cfg(all(test, feature = "server"))]
    pub(crate) fn of(last_index: u64, changes: impl Iterator<Item = (Key, Option<Row>)>) -> Layer {
        let mut layer = Layer::default();
        changes.for_each(|(key, row)| layer.put(last_index, key, row, false));
        layer
    }

    /// Adds range deletions that precede the buffer's changes.
    #[cfg(all(test, feature = "server"))]
    pub(crate) fn with_cleared(mut self, ranges: impl IntoIterator<Item = (Key, Key)>) -> Layer {
        ranges.into_iter().for_each(|(from, to)| self.cleared.add(from, to));
        self
    }

    pub fn is_empty(&self) -> bool {
        self.rows.is_empty() && self.cleared.is_empty()
    }

    /// The number of changed rows.
    pub fn len(&self) -> usize {
        self.rows.len() - self.kept
    }

    /// The number of rows in memory, including cached ones.
    pub(super) fn rows(&self) -> usize {
        self.rows.len()
    }

    /// The number of rows of the table with this tag, including cached ones.
    pub fn len_of(&self, table: u8) -> usize {
        self.rows.len_of(table)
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
    pub fn cleared(&self) -> impl Iterator<Item = (Vec<u8>, Vec<u8>)> + '_ {
        self.cleared.iter().map(|(from, to)| (from.to_bytes(), to.to_bytes()))
    }

    /// Whether the buffer creates or changes any row in the range.
    pub(super) fn adds_some(&self, from: &Key, to: &Key) -> bool {
        self.rows.any(from, to, Slot::adds)
    }

    /// Returns the task ids of a node group's task keys in the range that the buffer creates or changes, in
    /// no particular order.
    pub(super) fn added_tasks<'a>(
        &'a self,
        group: &NodeGroup,
        from: &TaskId,
        to: &TaskId,
    ) -> impl Iterator<Item = &'a TaskId> + use<'a> {
        self.rows.tasks_of(group, from, to).filter(|(_, slot)| slot.adds()).map(|(task, _)| task)
    }

    /// The range deletions.
    pub(super) fn ranges(&self) -> &Cleared {
        &self.cleared
    }

    /// Returns the encoded changes in key order. `None` deletes the row.
    pub fn encoded(&self) -> impl Iterator<Item = (Vec<u8>, Option<Bytes>)> + '_ {
        self.written().map(|(key, row)| (key.to_bytes(), row.map(codec::encode_row)))
    }

    /// Like [`WriteBuffer::encoded`], but passes each change to `visit` in a reused buffer and stops when
    /// `visit` fails. It also computes the secondary index keys, because a second pass would load each row
    /// into the CPU cache again.
    pub fn each_encoded<E>(
        &self,
        mut tell: impl FnMut(&[u8], Option<&[u8]>) -> Result<(), E>,
    ) -> Result<(), E> {
        let (mut key_bytes, mut row_bytes) = (Vec::new(), BytesMut::new());
        let mut found = self.signs.get().is_none().then(Found::default);
        self.written().try_for_each(|(key, row)| {
            if let Some(found) = &mut found {
                found.change(&key, row);
            }
            key_bytes.clear();
            key.write(&mut key_bytes);
            row_bytes.clear();
            if let Some(row) = row {
                codec::put_row(&mut row_bytes, row);
            }
            tell(&key_bytes, row.map(|_| &row_bytes[..]))
        })?;
        if let Some(found) = found {
            self.signs.get_or_init(|| found.with_ranges(&self.cleared));
        }
        Ok(())
    }

    fn written(&self) -> impl Iterator<Item = (Key, Option<&Row>)> {
        let changes = self.rows.iter().filter(|(_, slot)| slot.is_change());
        changes.map(|(key, slot)| (key, slot.row())).filter(|(key, row)| is_written(key, *row))
    }

    /// The secondary index keys of the changed jobs, which job listings use.
    pub(super) fn signs(&self) -> &Signs {
        self.signs.get_or_init(|| Signs::of(self))
    }

    /// Returns the greatest task id of each node group among the buffer's task keys.
    pub(super) fn last_task_ids(&self) -> impl Iterator<Item = (&NodeGroup, &TaskId)> {
        self.rows.last_task_ids()
    }

    /// Returns `None` if the buffer has no entry for the key, and `Some(None)` if the row is deleted.
    pub(super) fn get(&self, key: &Key) -> Option<Option<&Row>> {
        match self.rows.get(key) {
            Some(slot) => Some(slot.row()),
            None => self.cleared.has(key).then_some(None),
        }
    }

    pub(super) fn range<'a>(
        &'a self,
        from: Bound<&Key>,
        to: &Key,
    ) -> impl DoubleEndedIterator<Item = (Key, Option<&'a Row>)> + use<'a> {
        self.rows.range(from, to).map(|(key, slot)| (key, slot.row()))
    }

    /// Stores or deletes a row. `is_new` means that the key exists neither in an older buffer nor on disk.
    pub(super) fn put(&mut self, index: u64, key: Key, row: Option<Row>, is_new: bool) {
        self.last_index = index;
        self.signs.take();
        let (bytes, kept) = (&mut self.bytes, &mut self.kept);
        self.rows.replace(key, |old| {
            let is_new = is_new || matches!(old, Some(Slot::Born(_)));
            let slot = match (row, is_new) {
                (Some(row), true) => Some(Slot::Born(row)),
                (Some(row), false) => Some(Slot::Changed(row)),
                (None, true) => None,
                (None, false) => Some(Slot::Deleted),
            };
            *kept -= usize::from(matches!(old, Some(Slot::Kept(_))));
            *bytes = (*bytes + slot.as_ref().map_or(0, cost)).saturating_sub(old.map_or(0, cost));
            slot
        });
    }

    /// Deletes all rows in the range `from..to`.
    pub(super) fn clear(&mut self, index: u64, from: Key, to: Key) {
        let own: Vec<Key> = self.rows.range(Bound::Included(&from), &to).map(|(key, _)| key).collect();
        // The range deletion covers these keys, so they need no tombstones of their own.
        own.into_iter().for_each(|key| self.put(index, key, None, true));
        (self.last_index, self.bytes) = (index, self.bytes + ROW_BYTES);
        self.signs.take();
        self.cleared.add(from, to);
    }

    /// Returns a copy of the changes so far, for a reader that runs while further changes are applied.
    pub(super) fn changes(&self) -> Layer {
        let cleared = self.cleared.clone();
        let mut copy = Layer { cleared, last_index: self.last_index, ..Layer::default() };
        for (key, slot) in self.rows.iter().filter(|(_, slot)| slot.is_change()) {
            copy.rows.replace(key, |_| Some(slot.clone()));
        }
        copy
    }

    /// Caches a row that was read from disk and is in no write buffer.
    pub(super) fn keep(&mut self, key: Key, row: Row) {
        let slot = Slot::Kept(row);
        self.bytes += cost(&slot);
        self.kept += 1;
        self.rows.replace(key, |_| Some(slot));
    }
}

fn cost(slot: &Slot) -> usize {
    ROW_BYTES + slot.row().map_or(0, payload_bytes)
}

/// Always true, unless a planted bug is enabled.
fn is_written(key: &Key, row: Option<&Row>) -> bool {
    let is_answer = matches!(key, Key::Request(_) | Key::Answer(..));
    let executes = matches!(row, Some(Row::Live(live)) if live.execution().is_some());
    let is_feedback = matches!(key, Key::Feedback(..));
    !(is_answer && planted::is(Bug::AnswersNotFlushed)
        || executes && planted::is(Bug::FlushOmitsExecuting)
        || is_feedback && planted::is(Bug::FeedbackNotFlushed))
}

/// Returns the size of the parts of a row that can be large.
fn payload_bytes(row: &Row) -> usize {
    match row {
        Row::Job(job) => job.spec.payload.len(),
        Row::Body(old) => old.spec.payload.len(),
        Row::Ledger(ledger) => ledger.result.len() + ledger.error.len(),
        Row::JobLog(line) => match &line.what {
            super::row::JobLogKind::Biz { text, .. } => text.len(),
            super::row::JobLogKind::Act { why, .. } => why.reason.len(),
            super::row::JobLogKind::BizDropped { .. } | super::row::JobLogKind::StaleCompletion { .. } => 0,
        },
        Row::Answer(row) => match &row.answer {
            super::row::Answer::Submitted(answers) => answers.len() * 16,
            super::row::Answer::Cancelled(_)
            | super::row::Answer::Terminating(_)
            | super::row::Answer::Retried(_)
            | super::row::Answer::Acted(_)
            | super::row::Answer::Updated(_)
            | super::row::Answer::Refused(_)
            | super::row::Answer::Done
            | super::row::Answer::Switched(_)
            | super::row::Answer::FeedbackMoved(_) => 0,
        },
        Row::Finished(runs) => runs.len() * 16,
        Row::Audit(row) => row.reason.len() + row.signed.len(),
        Row::Feedback(row) => row.result.len() + row.error.len() + row.handler_error.len(),
        Row::TaskKey(_)
        | Row::Live(_)
        | Row::Periodic(_)
        | Row::Tracker(_)
        | Row::Group(_)
        | Row::Client(_)
        | Row::Request(_)
        | Row::RequestAge
        | Row::DeadRun
        | Row::Deleted(_)
        | Row::NodeEvent(_)
        | Row::LogAge(_)
        | Row::Paused(_)
        | Row::Sampled(_)
        | Row::GroupStats(_)
        | Row::TrackerStats(_)
        | Row::JobTrackerStats(_)
        | Row::Alarm(_)
        | Row::Silence(_)
        | Row::Token(_)
        | Row::Meta(_)
        | Row::Mark(_)
        | Row::FeedbackGroup(_) => 0,
    }
}
