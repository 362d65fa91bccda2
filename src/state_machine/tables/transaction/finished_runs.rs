//! Access to the index of finished runs within a transaction. It keeps each node group's total size up to date.

use raftsman_domain::{NodeGroup, RunId, Timestamp};

use super::Change;
use crate::ReadRows;
use crate::schema::finished_index::FinishedBatch;
use crate::schema::key::Key;
use crate::schema::level::HISTORY_BYTES;
use crate::schema::row::Row;
use crate::tables::base_store::BaseError;
use crate::tables::write_set::Write;

impl Change<'_> {
    /// Adds a run of this size that has just finished.
    pub(crate) fn put_finished(
        &mut self,
        group: &NodeGroup,
        run: RunId,
        bytes: u64,
    ) -> Result<(), BaseError> {
        // A batch finishes many runs of one group, and they share a row.
        if let Some(position) = self.finished
            && let Some((Key::Finished(begun, _, first), Write { new: Some(Row::Finished(row)), .. })) =
                self.writes.at(position)
            && begun == group
        {
            if row.runs.is_empty() {
                row.runs.push(*first);
            }
            row.runs.push(run);
            row.extension.bytes += bytes;
            return self.count_finished_bytes(group, bytes, 0);
        }
        self.put_finished_alone(group, self.now(), run, bytes)?;
        self.finished = self.writes.position(&Key::Finished(group.clone(), self.now(), run));
        Ok(())
    }

    /// Adds a run or an end marker in a row of its own.
    pub(crate) fn put_finished_alone(
        &mut self,
        group: &NodeGroup,
        at: Timestamp,
        run: RunId,
        bytes: u64,
    ) -> Result<(), BaseError> {
        self.put(Key::Finished(group.clone(), at, run), Row::finished(Vec::new(), bytes))?;
        self.count_finished_bytes(group, bytes, 0)
    }

    /// Returns the oldest rows of a group's runs that finished in the time range `from..to`, until they hold
    /// `limit` runs.
    pub(crate) fn finished(
        &self,
        group: &NodeGroup,
        from: Timestamp,
        to: Timestamp,
        limit: usize,
    ) -> Result<Vec<FinishedBatch>, BaseError> {
        let at = |at| Key::Finished(group.clone(), at, RunId::default());
        let runs = |row: &Row| if let Row::Finished(row) = row { row.runs.len().max(1) } else { 1 };
        let rows = self.scan_weighted(&at(from), &at(to), limit, runs)?;
        Ok(rows.into_iter().filter_map(FinishedBatch::read).collect())
    }

    /// Rewrites a row of finished runs with the runs that remain in it, or deletes it if none do.
    pub(crate) fn rewrite_finished(
        &mut self,
        group: &NodeGroup,
        left: FinishedBatch,
    ) -> Result<(), BaseError> {
        let key = Key::Finished(group.clone(), left.at, left.first);
        let stored = if self.feature_level() >= HISTORY_BYTES { self.get(&key)? } else { None };
        let (before, after) = match stored {
            Some(Row::Finished(row)) => {
                let (bytes, runs) = (row.extension.bytes, row.runs.len().max(1) as u64);
                (bytes, bytes * left.runs.len() as u64 / runs)
            }
            Some(_) | None => (0, 0),
        };
        if left.runs.is_empty() { self.delete(key) } else { self.put(key, Row::finished(left.runs, after)) }?;
        self.count_finished_bytes(group, after, before)
    }

    fn count_finished_bytes(&mut self, group: &NodeGroup, added: u64, removed: u64) -> Result<(), BaseError> {
        if added == removed {
            return Ok(());
        }
        self.count(group, |row| row.extension.finished_bytes = row.extension.finished_bytes + added - removed)
    }
}
