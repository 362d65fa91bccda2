//! A decoded row of the index of finished runs, which is ordered by end time. A row lists all runs that one
//! command finished in a node group, because runs usually finish in batches of hundreds. It can also mark the
//! end of a job itself.

use super::key::Key;
use super::row::Row;
use crate::domain::{RunId, Timestamp};

#[derive(Clone, Debug)]
pub(crate) struct FinishedBatch {
    pub(crate) at: Timestamp,
    /// The run in the row's key. It may since have been removed from `runs`.
    pub(crate) first: RunId,
    /// In the order in which they finished.
    pub(crate) runs: Vec<RunId>,
}

impl FinishedBatch {
    /// Returns `None` for a row of another table.
    pub(crate) fn read((key, row): (Key, Row)) -> Option<FinishedBatch> {
        let (Key::Finished(_, at, first), Row::Finished(runs)) = (key, row) else { return None };
        Some(FinishedBatch { at, first, runs: runs_of(first, runs) })
    }
}

/// Returns the runs of a row whose key contains `first`. An empty row stands for that run alone.
pub(crate) fn runs_of(first: RunId, row: Vec<RunId>) -> Vec<RunId> {
    if row.is_empty() { vec![first] } else { row }
}
