//! Tracks how many finished runs each node group retains, and a lower bound for their end times. Retention
//! cleanup uses it to find the groups that have runs to purge, and to start its scans after the tombstones of
//! earlier deletions, which stay on disk for a long time.

use std::collections::BTreeMap;

use parking_lot::Mutex;

use super::dead_runs::DeadRuns;
use crate::domain::{NodeGroup, Timestamp};
use crate::state_machine::schema::row::{GroupRow, Row};

#[derive(Debug, Default)]
pub(crate) struct RetainedRuns(Mutex<BTreeMap<NodeGroup, GroupRetention>>);

#[derive(Clone, Copy, Debug)]
struct GroupRetention {
    runs: u64,
    /// A lower bound for the end times of the retained runs.
    since: Timestamp,
}

impl RetainedRuns {
    /// Adds a node group that was read from disk.
    pub(crate) fn load(&mut self, group: NodeGroup, row: &GroupRow, since: Timestamp) {
        self.0.get_mut().insert(group, GroupRetention { runs: row.retained, since });
    }

    /// Records a change of a node group's counters. A new group has no run that finished before `now`.
    pub(crate) fn update(&mut self, group: &NodeGroup, row: Option<&Row>, now: Timestamp) {
        let groups = self.0.get_mut();
        let Some(Row::Group(row)) = row else {
            groups.remove(group);
            return;
        };
        match groups.get_mut(group) {
            Some(retained) => retained.runs = row.retained,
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
            Some(group) => self.0.lock().get(group).map_or(0, |retained| retained.runs),
            None => self.0.lock().values().map(|retained| retained.runs).sum(),
        }
    }

    /// Returns the node groups that have more than `runs_max` runs or may have runs that finished before
    /// `end`.
    pub(crate) fn groups_to_purge(&self, end: Timestamp, runs_max: u64, dead: &DeadRuns) -> Vec<NodeGroup> {
        let groups = self.0.lock();
        let needs_purge = |group, retained: &GroupRetention| {
            retained.runs - dead.count(group) > runs_max || retained.since < end
        };
        groups
            .iter()
            .filter(|(group, retained)| needs_purge(*group, retained))
            .map(|(group, _)| group.clone())
            .collect()
    }

    /// A lower bound for the end time of the group's oldest run.
    pub(crate) fn since(&self, group: &NodeGroup) -> Timestamp {
        self.0.lock().get(group).map_or(Timestamp::ZERO, |retained| retained.since)
    }

    /// Sets the lower bound after older runs were purged.
    pub(crate) fn set_since(&self, group: &NodeGroup, since: Timestamp) {
        if let Some(retained) = self.0.lock().get_mut(group) {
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
            retained.runs == row.retained && oldest.is_none_or(|oldest| retained.since <= oldest)
        };
        self.0.lock().get(group).is_some_and(is_consistent)
    }
}
