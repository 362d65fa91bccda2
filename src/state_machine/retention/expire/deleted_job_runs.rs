//! Removes the runs of deleted jobs from the index of finished runs, regardless of their age. Thousands of
//! runs may have ended in the same millisecond, so a command reads the rows of each timestamp only once.
//!
//! An index row is written when its first run is removed, because the digest depends on the order of writes.
//! It is written again at the end if more of its runs were removed.

use std::collections::{BTreeMap, BTreeSet};

use raftsman_domain::{Millis, NodeGroup, RunId, Timestamp};

use super::all_groups;
use crate::schema::finished_index::FinishedBatch;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// The runs that one command has removed so far, by node group and end time.
#[derive(Default)]
pub(super) struct IndexRemovals(BTreeMap<(NodeGroup, Timestamp), RowsAtTime>);

/// The index rows of one node group and end time.
struct RowsAtTime {
    rows: Vec<FinishedBatch>,
    /// The position in `rows` of each run that is not removed yet.
    row_of_run: BTreeMap<RunId, usize>,
    /// The removed runs of each row.
    removed: BTreeMap<usize, BTreeSet<RunId>>,
}

impl IndexRemovals {
    /// Removes a run and returns the node group in which it ended. That can differ from `likely`, the last
    /// group of its job.
    pub(super) fn remove(
        &mut self,
        change: &mut Change<'_>,
        (run, at): (RunId, Timestamp),
        likely: &NodeGroup,
    ) -> Result<NodeGroup, BaseError> {
        if self.remove_from_group(change, likely, (run, at))? {
            return Ok(likely.clone());
        }
        for group in all_groups(change)? {
            if self.remove_from_group(change, &group, (run, at))? {
                return Ok(group);
            }
        }
        Ok(likely.clone())
    }

    /// Removes a run from one group's index. Returns whether the run was there.
    fn remove_from_group(
        &mut self,
        change: &mut Change<'_>,
        group: &NodeGroup,
        (run, at): (RunId, Timestamp),
    ) -> Result<bool, BaseError> {
        let key = (group.clone(), at);
        if !self.0.contains_key(&key) {
            self.0.insert(key.clone(), RowsAtTime::read(change, group, at)?);
        }
        let rows_at_time = self.0.get_mut(&key).expect("the entry was inserted above");
        let Some(index) = rows_at_time.row_of_run.remove(&run) else { return Ok(false) };
        let removed = rows_at_time.removed.entry(index).or_default();
        removed.insert(run);
        if removed.len() == 1 {
            change.rewrite_finished(group, rows_at_time.remaining_row(index))?;
        }
        Ok(true)
    }

    /// Writes the rows that lost more than one run.
    pub(super) fn finish(self, change: &mut Change<'_>) -> Result<(), BaseError> {
        for ((group, _), rows_at_time) in self.0 {
            let several = rows_at_time.removed.iter().filter(|(_, removed)| removed.len() > 1);
            several
                .map(|(index, _)| index)
                .try_for_each(|index| change.rewrite_finished(&group, rows_at_time.remaining_row(*index)))?;
        }
        Ok(())
    }
}

impl RowsAtTime {
    fn read(change: &Change<'_>, group: &NodeGroup, at: Timestamp) -> Result<RowsAtTime, BaseError> {
        let rows = change.finished(group, at, at + Millis::new(1), usize::MAX)?;
        let runs = |(index, row): (usize, &FinishedBatch)| {
            row.runs.iter().map(move |run| (*run, index)).collect::<Vec<_>>()
        };
        let index = rows.iter().enumerate().flat_map(runs).collect();
        Ok(RowsAtTime { rows, row_of_run: index, removed: BTreeMap::new() })
    }

    fn remaining_row(&self, index: usize) -> FinishedBatch {
        let mut row = self.rows[index].clone();
        row.runs.retain(|run| !self.removed[&index].contains(run));
        row
    }
}
