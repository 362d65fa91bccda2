//! Tracks how many finished runs each node group retains, their size, and a lower bound for their end times. Retention
//! cleanup uses it to find the groups that have runs to purge, and to start its scans after the tombstones of
//! earlier deletions, which stay on disk for a long time.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use raftsman_domain::{NodeGroup, Timestamp};

use super::dead_runs::DeadRuns;
use crate::schema::row::{GroupRow, Row};

#[derive(Debug, Default)]
pub(crate) struct RetainedRuns {
    groups: Mutex<BTreeMap<NodeGroup, GroupRetention>>,
    /// The sum of all groups' bytes.
    bytes: u64,
}

#[derive(Clone, Copy, Debug)]
struct GroupRetention {
    runs: u64,
    bytes: u64,
    /// A lower bound for the end times of the retained runs.
    since: Timestamp,
}

impl RetainedRuns {
    /// Adds a node group that was read from disk.
    pub(crate) fn load(&mut self, group: NodeGroup, row: &GroupRow, since: Timestamp) {
        let bytes = row.extension.finished_bytes;
        self.bytes += bytes;
        self.groups.get_mut().insert(group, GroupRetention { runs: row.retained, bytes, since });
    }

    /// Records a change of a node group's counters. A new group has no run that finished before `now`.
    pub(crate) fn update(&mut self, group: &NodeGroup, row: Option<&Row>, now: Timestamp) {
        let groups = self.groups.get_mut();
        let Some(Row::Group(row)) = row else {
            self.bytes -= groups.remove(group).map_or(0, |retained| retained.bytes);
            return;
        };
        match groups.get_mut(group) {
            Some(retained) => {
                self.bytes = self.bytes - retained.bytes + row.extension.finished_bytes;
                (retained.runs, retained.bytes) = (row.retained, row.extension.finished_bytes);
            }
            None => self.load(group.clone(), row, now),
        }
    }

    /// The runs of a group that count towards `finished_runs_max`.
    pub(crate) fn count_towards_limit(&self, group: &NodeGroup, dead: &DeadRuns) -> u64 {
        self.total(Some(group)) - dead.count(group)
    }

    /// The number of retained runs of one node group, or of all groups.
    pub(crate) fn total(&self, group: Option<&NodeGroup>) -> u64 {
        match group {
            Some(group) => self.groups.lock().get(group).map_or(0, |retained| retained.runs),
            None => self.groups.lock().values().map(|retained| retained.runs).sum(),
        }
    }

    /// Returns the node groups that have more than `runs_max` runs or may have runs that finished before
    /// `end`.
    pub(crate) fn groups_to_purge(&self, end: Timestamp, runs_max: u64, dead: &DeadRuns) -> Vec<NodeGroup> {
        let groups = self.groups.lock();
        let needs_purge = |group, retained: &GroupRetention| {
            retained.runs - dead.count(group) > runs_max || retained.since < end
        };
        groups
            .iter()
            .filter(|(group, retained)| needs_purge(*group, retained))
            .map(|(group, _)| group.clone())
            .collect()
    }

    /// The size of the runs that count towards `finished_bytes_max`.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Returns how much each node group gives up so that `excess` bytes are freed. The largest groups are cut down to a common size,
    /// so a busy group cannot displace the history of a quiet one.
    pub(crate) fn share_out(&self, excess: u64) -> Vec<(NodeGroup, u64)> {
        if excess == 0 {
            return Vec::new();
        }
        let groups = self.groups.lock();
        let mut sizes: Vec<u64> = groups.values().map(|retained| retained.bytes).collect();
        sizes.sort_unstable();
        // Each candidate assumes that exactly the `count` largest groups are cut. The true size is the highest of them.
        let sums = sizes.iter().rev().scan(0, |sum, size| {
            *sum += size;
            Some(*sum)
        });
        let common = sums.zip(1..).map(|(sum, count)| sum.saturating_sub(excess) / count).max().unwrap_or(0);
        let larger = groups.iter().filter(|(_, retained)| retained.bytes > common);
        larger.map(|(group, retained)| (group.clone(), retained.bytes - common)).collect()
    }

    /// A lower bound for the end time of the group's oldest run.
    pub(crate) fn since(&self, group: &NodeGroup) -> Timestamp {
        self.groups.lock().get(group).map_or(Timestamp::ZERO, |retained| retained.since)
    }

    /// Sets the lower bound after older runs were purged.
    pub(crate) fn set_since(&self, group: &NodeGroup, since: Timestamp) {
        if let Some(retained) = self.groups.lock().get_mut(group) {
            retained.since = since;
        }
    }

    /// Lowers the bound, if necessary, for an added run that finished at `ended`.
    pub(crate) fn include(&self, group: &NodeGroup, ended: Timestamp) {
        self.set_since(group, self.since(group).min(ended));
    }

    /// Whether the tracked state matches the group's row and `oldest`, the end time of its oldest run.
    pub(crate) fn mirrors(&self, group: &NodeGroup, row: &GroupRow, oldest: Option<Timestamp>) -> bool {
        let is_consistent = |retained: &GroupRetention| {
            (retained.runs, retained.bytes) == (row.retained, row.extension.finished_bytes)
                && oldest.is_none_or(|oldest| retained.since <= oldest)
        };
        self.groups.lock().get(group).is_some_and(is_consistent)
    }
}
