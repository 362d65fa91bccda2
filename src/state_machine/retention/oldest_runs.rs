//! Decides which finished runs exceed the limits on age, count and size.

use std::collections::BTreeMap;
use std::ops::Bound;

use raftsman_domain::{NodeGroup, RunId, Timestamp};

use crate::schema::finished_index::FinishedBatch;
use crate::schema::key::Key;
use crate::schema::limits::Limits;
use crate::tables::base_store::BaseError;
use crate::tables::state::Tables;

/// One command purges at most about this much because of the size limit, since it may read all of it.
pub(super) const PURGE_BYTES_MAX: u64 = 64 << 20;

impl Tables {
    /// Whether any node group may have runs that exceed a limit.
    pub fn has_old_runs(&self) -> bool {
        !self.groups_to_purge().is_empty()
    }

    /// By how much the finished runs of all node groups exceed `finished_bytes_max`.
    pub fn excess_history_bytes(&self) -> u64 {
        self.bytes_over(&self.meta.limits)
    }

    pub(crate) fn bytes_over(&self, limits: &Limits) -> u64 {
        match limits.extension.finished_bytes_max {
            0 => 0,
            bytes_max => self.history_bytes().saturating_sub(bytes_max),
        }
    }

    /// Returns the node groups that may have runs to purge, each with the bytes that it must give up for the size limit.
    pub(super) fn groups_to_purge(&self) -> BTreeMap<NodeGroup, u64> {
        let limits = &self.meta.limits;
        let (too_old, dead_runs) = (self.meta.now - limits.finished_kept, self.indexes.dead_runs());
        let by_age_or_count =
            self.retained_runs.groups_to_purge(too_old, limits.finished_runs_max, dead_runs);
        let by_size = self.retained_runs.share_out(self.excess_history_bytes().min(PURGE_BYTES_MAX));
        by_age_or_count.into_iter().map(|group| (group, 0)).chain(by_size).collect()
    }

    /// Returns up to `limit` of a group's oldest runs that exceed a limit. `excess_bytes` is from [`Tables::groups_to_purge`].
    pub(super) fn runs_to_purge(
        &self,
        group: &NodeGroup,
        mut excess_bytes: u64,
        limit: usize,
    ) -> Result<Vec<RunId>, BaseError> {
        let limits = &self.meta.limits;
        let too_old = self.meta.now - limits.finished_kept;
        let too_many = self.finished_runs(group).saturating_sub(limits.finished_runs_max);
        let too_many = usize::try_from(too_many).unwrap_or(usize::MAX);
        let at = |at| Key::Finished(group.clone(), at, RunId::default());
        let mut runs = Vec::new();
        for row in self.scan(Bound::Included(&at(self.retained_runs.since(group))), &at(Timestamp::MAX)) {
            let Some(row) = FinishedBatch::read(row?) else { continue };
            let count = row
                .excess_runs(too_old, too_many.saturating_sub(runs.len()), excess_bytes)
                .min(limit - runs.len());
            runs.extend_from_slice(&row.runs[..count]);
            if count < row.runs.len() {
                break;
            }
            excess_bytes = excess_bytes.saturating_sub(row.bytes);
        }
        Ok(runs)
    }
}
