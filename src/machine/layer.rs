//! Rows that changed since the disk was last written, typed and ordered.
//!
//! Changes gather in the active layer; it is sealed, written to disk as one batch, and dropped. A row that changes often
//! is written once, and one that is born and dies within a layer never: most live runs are.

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

/// A set of changes: a row, or its absence.
#[derive(Debug, Default)]
pub struct Layer {
    rows: KeyMap<Slot>,
    /// What went in ranges, below this layer and in it before. What is in `rows` came later.
    cleared: Cleared,
    /// The index of the last entry whose changes are in here.
    last_index: u64,
    /// A rough size in memory and on disk.
    bytes: usize,
    /// How many rows are no changes.
    kept: usize,
    /// What its changes tell of jobs, once somebody wanted to know.
    signs: OnceLock<Signs>,
}

#[derive(Clone, Debug)]
enum Slot {
    /// Its key was never used before this layer.
    Born(Row),
    Changed(Row),
    Deleted,
    /// As the disk has it: what was read once is often needed again soon.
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

/// What a row costs beside its variable parts; a guess that need only be of the right order.
const ROW_BYTES: usize = 160;

impl Layer {
    /// For tests of what takes layers to disk.
    #[cfg(all(test, feature = "server"))]
    pub(crate) fn of(last_index: u64, changes: impl Iterator<Item = (Key, Option<Row>)>) -> Layer {
        let mut layer = Layer::default();
        changes.for_each(|(key, row)| layer.put(last_index, key, row, false));
        layer
    }

    /// The same with ranges that went before the changes came.
    #[cfg(all(test, feature = "server"))]
    pub(crate) fn with_cleared(mut self, ranges: impl IntoIterator<Item = (Key, Key)>) -> Layer {
        ranges.into_iter().for_each(|(from, to)| self.cleared.add(from, to));
        self
    }

    pub fn is_empty(&self) -> bool {
        self.rows.is_empty() && self.cleared.is_empty()
    }

    /// How many rows changed.
    pub fn len(&self) -> usize {
        self.rows.len() - self.kept
    }

    /// How many rows it has in memory, with those that did not change.
    pub(super) fn rows(&self) -> usize {
        self.rows.len()
    }

    /// How many rows of the table with this tag it has, with those that did not change.
    pub fn len_of(&self, table: u8) -> usize {
        self.rows.len_of(table)
    }

    /// Roughly how many bytes it holds.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// It may be written to disk once the log is durable up to here.
    pub fn last_index(&self) -> u64 {
        self.last_index
    }

    /// The ranges of keys of which the disk has nothing before the changes come, each up to but without the second key.
    pub fn cleared(&self) -> impl Iterator<Item = (Vec<u8>, Vec<u8>)> + '_ {
        self.cleared.iter().map(|(from, to)| (from.to_bytes(), to.to_bytes()))
    }

    /// Whether there are rows of a range that the disk has not, or not so.
    pub(super) fn adds_some(&self, from: &Key, to: &Key) -> bool {
        self.rows.any(from, to, Slot::adds)
    }

    /// Which these are among a node group's task keys, in no order.
    pub(super) fn added_tasks<'a>(
        &'a self,
        group: &NodeGroup,
        from: &TaskId,
        to: &TaskId,
    ) -> impl Iterator<Item = &'a TaskId> + use<'a> {
        self.rows.tasks_of(group, from, to).filter(|(_, slot)| slot.adds()).map(|(task, _)| task)
    }

    /// What went in ranges.
    pub(super) fn ranges(&self) -> &Cleared {
        &self.cleared
    }

    /// The changes in the order of their keys, as the disk stores them: `None` deletes.
    pub fn encoded(&self) -> impl Iterator<Item = (Vec<u8>, Option<Bytes>)> + '_ {
        self.written().map(|(key, row)| (key.to_bytes(), row.map(codec::encode_row)))
    }

    /// The same, one at a time into memory that is used again, until `tell` fails. What the changes tell of jobs is found on the
    /// way: a second walk would have to fetch each row into the processor's cache again.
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

    /// What the changes tell of jobs, for lists of them.
    pub(super) fn signs(&self) -> &Signs {
        self.signs.get_or_init(|| Signs::of(self))
    }

    /// The last task id of each node group whose task key it knows.
    pub(super) fn last_task_ids(&self) -> impl Iterator<Item = (&NodeGroup, &TaskId)> {
        self.rows.last_task_ids()
    }

    /// `None`: this layer does not know. `Some(None)`: deleted.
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

    /// `is_new` says that nothing below this layer has the key.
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

    /// Nothing is left from `from` up to but without `to`.
    pub(super) fn clear(&mut self, index: u64, from: Key, to: Key) {
        let own: Vec<Key> = self.rows.range(Bound::Included(&from), &to).map(|(key, _)| key).collect();
        // Each may have been the only change of its key, so nothing need be written of it.
        own.into_iter().for_each(|key| self.put(index, key, None, true));
        (self.last_index, self.bytes) = (index, self.bytes + ROW_BYTES);
        self.signs.take();
        self.cleared.add(from, to);
    }

    /// The changes so far, for whoever reads them while more come.
    pub(super) fn changes(&self) -> Layer {
        let cleared = self.cleared.clone();
        let mut copy = Layer { cleared, last_index: self.last_index, ..Layer::default() };
        for (key, slot) in self.rows.iter().filter(|(_, slot)| slot.is_change()) {
            copy.rows.replace(key, |_| Some(slot.clone()));
        }
        copy
    }

    /// Keeps a row that no layer has, as it was read from disk.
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

/// All are, but for a bug.
fn is_written(key: &Key, row: Option<&Row>) -> bool {
    let is_answer = matches!(key, Key::Request(_) | Key::Answer(..));
    let executes = matches!(row, Some(Row::Live(live)) if live.execution().is_some());
    let is_feedback = matches!(key, Key::Feedback(..));
    !(is_answer && planted::is(Bug::AnswersNotFlushed)
        || executes && planted::is(Bug::FlushOmitsExecuting)
        || is_feedback && planted::is(Bug::FeedbackNotFlushed))
}

/// The parts of a row that can be large.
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
