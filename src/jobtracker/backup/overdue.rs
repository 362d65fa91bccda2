//! Lists the work in a snapshot file that is overdue by now, so that an operator can review it before a
//! restore.

use std::collections::BTreeMap;
use std::io::Read;

use raftsman_domain::Timestamp;
use raftsman_state_machine::{Overdue, SnapshotState};

use super::file::{FileReader, PartRows, SnapshotFileError, SnapshotSummary};

/// A run or schedule that was in flight when the snapshot was saved, or has become due since.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OverdueItem {
    /// The run id, or the job id for a schedule.
    pub id: String,
    pub node_group: String,
    pub scan_overdue: Timestamp,
    pub was: SnapshotState,
}

/// The number of overdue items, by their state in the snapshot.
pub type OverdueCounts = BTreeMap<SnapshotState, u64>;

/// Reads and verifies a whole snapshot file, and calls `report` for each item that is due at `now`.
///
/// # Errors
/// Fails if the file is incomplete or corrupt.
pub fn scan_overdue(
    file: impl Read,
    now: Timestamp,
    mut report: impl FnMut(OverdueItem),
) -> Result<(SnapshotSummary, OverdueCounts), SnapshotFileError> {
    let mut reader = FileReader::open(file)?;
    let mut counts = OverdueCounts::new();
    while let Some(part) = reader.part()? {
        for row in PartRows(&part) {
            let (key, row) = row.map_err(|problem| reader.damaged(problem))?;
            let found = Overdue::of(key, row, now).map_err(|error| reader.damaged(error.to_string()))?;
            let Some(Overdue { run, node_group, due: scan_overdue, state }) = found else { continue };
            *counts.entry(state).or_default() += 1;
            let id = if run.is_whole() { run.job.to_string() } else { run.to_string() };
            report(OverdueItem { id, node_group: node_group.to_string(), scan_overdue, was: state });
        }
    }
    Ok((reader.summary(), counts))
}
