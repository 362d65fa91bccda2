//! Lists the work in a snapshot file that is overdue by now, so that an operator can review it before a
//! restore.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;

use raftsman_domain::{JobId, TaskId, Timestamp};
use raftsman_state_machine::{Overdue, SnapshotState};

use super::file::{FileReader, PartRows, SnapshotFileError, SnapshotSummary};

/// A run or schedule that was in flight when the snapshot was saved, or has become due since.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OverdueItem {
    /// The run id, or the job id for a schedule.
    pub id: String,
    pub job: JobId,
    pub node_group: String,
    pub due: Timestamp,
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
            let Some(Overdue { run, node_group, due, state }) = found else { continue };
            *counts.entry(state).or_default() += 1;
            let id = if run.is_whole() { run.job.to_string() } else { run.to_string() };
            report(OverdueItem { id, job: run.job, node_group: node_group.to_string(), due, was: state });
        }
    }
    Ok((reader.summary(), counts))
}

/// Reads the task ids of the items' jobs. This takes a second pass, because jobs precede their runs in the file.
///
/// # Errors
/// Fails if the file is incomplete or corrupt.
pub fn task_ids(
    file: impl Read,
    items: &[OverdueItem],
) -> Result<BTreeMap<JobId, TaskId>, SnapshotFileError> {
    let wanted: BTreeSet<JobId> = items.iter().map(|item| item.job).collect();
    let (mut reader, mut found) = (FileReader::open(file)?, BTreeMap::new());
    while found.len() < wanted.len()
        && let Some(part) = reader.part()?
    {
        for row in PartRows(&part) {
            let (key, row) = row.map_err(|problem| reader.damaged(problem))?;
            found.extend(Overdue::task_id_in(key, row, |job| wanted.contains(&job)));
        }
    }
    Ok(found)
}
