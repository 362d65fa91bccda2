//! Counts the finished runs that other limits would purge, before an operator sets them.

use std::collections::BTreeMap;
use std::ops::Bound;

use raftsman_domain::{NodeGroup, RunId, Timestamp};

use crate::schema::finished_index::FinishedBatch;
use crate::schema::key::Key;
use crate::schema::limits::Limits;
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;
use crate::tables::state::Tables;

/// How many rows of the index of finished runs a count reads, which takes a fraction of a second.
const ROWS_MAX: usize = 200_000;

/// By how much the finished runs of a node group exceed the limits.
#[derive(Clone, Debug)]
pub struct Excess {
    group: NodeGroup,
    /// No run of the group has ended before this time.
    since: Timestamp,
    too_old: Timestamp,
    runs: u64,
    bytes: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PurgedRuns {
    pub runs: u64,
    pub is_incomplete: bool,
}

impl Tables {
    /// Returns the node groups that may have runs to purge under these limits. It reads only memory.
    pub fn excess_history(&self, limits: &Limits) -> Vec<Excess> {
        let too_old = self.meta.now - limits.finished_kept;
        let by_age_or_count =
            self.retained_runs.groups_to_purge(too_old, limits.finished_runs_max, self.indexes.dead_runs());
        let by_size = self.retained_runs.share_out(self.bytes_over(limits));
        let groups = BTreeMap::from_iter(by_age_or_count.into_iter().map(|group| (group, 0)).chain(by_size));
        let excess = |(group, bytes): (NodeGroup, u64)| Excess {
            since: self.retained_runs.since(&group),
            too_old,
            runs: self.finished_runs(&group).saturating_sub(limits.finished_runs_max),
            bytes,
            group,
        };
        groups.into_iter().map(excess).collect()
    }
}

impl Rows<'_> {
    /// # Errors
    /// Fails if the disk cannot be read.
    pub fn count_excess_runs(&self, groups: &[Excess]) -> Result<PurgedRuns, BaseError> {
        let (mut runs, mut rows) = (0, 0);
        for excess in groups {
            let at = |at| Key::Finished(excess.group.clone(), at, RunId::default());
            let (mut too_many, mut bytes) =
                (usize::try_from(excess.runs).unwrap_or(usize::MAX), excess.bytes);
            for row in self.scan(Bound::Included(&at(excess.since)), &at(Timestamp::MAX)) {
                let Some(row) = FinishedBatch::read(row?) else { continue };
                let count = row.excess_runs(excess.too_old, too_many, bytes);
                // The end of a job has an entry too.
                let purged = row.runs[..count].iter().filter(|run| !run.is_whole()).count();
                (runs, rows) = (runs + purged as u64, rows + 1);
                if rows == ROWS_MAX {
                    return Ok(PurgedRuns { runs, is_incomplete: true });
                }
                if count < row.runs.len() {
                    break;
                }
                (too_many, bytes) = (too_many.saturating_sub(purged), bytes.saturating_sub(row.bytes));
            }
        }
        Ok(PurgedRuns { runs, is_incomplete: false })
    }
}
