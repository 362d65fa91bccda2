//! What each node group keeps of its finished runs: how many, and since when. So whoever forgets the old ones finds the groups
//! that have some among any number of others, and does not step over what was deleted before, of which the disk keeps marks
//! for long.

use std::collections::BTreeMap;

use parking_lot::Mutex;

use super::dead_runs::DeadRuns;
use super::row::{GroupRow, Row};
use crate::domain::{NodeGroup, Timestamp};

#[derive(Debug, Default)]
pub(super) struct KeptRuns(Mutex<BTreeMap<NodeGroup, Kept>>);

#[derive(Clone, Copy, Debug)]
struct Kept {
    runs: u64,
    /// None ended before.
    since: Timestamp,
}

impl KeptRuns {
    /// A group as it is found on disk.
    pub(super) fn found(&mut self, group: NodeGroup, row: &GroupRow, since: Timestamp) {
        self.0.get_mut().insert(group, Kept { runs: row.kept, since });
    }

    /// The counters of a group changed. Of a new one, no run ended before `now`.
    pub(super) fn counted(&mut self, group: &NodeGroup, row: Option<&Row>, now: Timestamp) {
        let groups = self.0.get_mut();
        let Some(Row::Group(row)) = row else {
            groups.remove(group);
            return;
        };
        match groups.get_mut(group) {
            Some(kept) => kept.runs = row.kept,
            None => self.found(group.clone(), row, now),
        }
    }

    /// The runs of a group that count towards `finished_runs_max`.
    pub(super) fn of(&self, group: &NodeGroup, dead: &DeadRuns) -> u64 {
        self.total(Some(group)) - dead.count(group)
    }

    /// How many are kept of one group, or of all.
    pub(super) fn total(&self, group: Option<&NodeGroup>) -> u64 {
        match group {
            Some(group) => self.0.lock().get(group).map_or(0, |kept| kept.runs),
            None => self.0.lock().values().map(|kept| kept.runs).sum(),
        }
    }

    /// The groups that have more runs than that, or may have some that ended before `end`.
    pub(super) fn to_forget(&self, end: Timestamp, runs_max: u64, dead: &DeadRuns) -> Vec<NodeGroup> {
        let groups = self.0.lock();
        let has_some = |group, kept: &Kept| kept.runs - dead.count(group) > runs_max || kept.since < end;
        groups.iter().filter(|(group, kept)| has_some(*group, kept)).map(|(group, _)| group.clone()).collect()
    }

    /// When the oldest run ended, or earlier.
    pub(super) fn since(&self, group: &NodeGroup) -> Timestamp {
        self.0.lock().get(group).map_or(Timestamp::ZERO, |kept| kept.since)
    }

    /// Older ones went.
    pub(super) fn begin_at(&self, group: &NodeGroup, since: Timestamp) {
        if let Some(kept) = self.0.lock().get_mut(group) {
            kept.since = since;
        }
    }

    /// A run that ended at this earlier time was added.
    pub(super) fn include(&self, group: &NodeGroup, ended: Timestamp) {
        self.begin_at(group, self.since(group).min(ended));
    }

    /// Whether that is what it knows of the group, whose oldest run ended then.
    pub(super) fn mirrors(&self, group: &NodeGroup, row: &GroupRow, oldest: Option<Timestamp>) -> bool {
        let is_so = |kept: &Kept| kept.runs == row.kept && oldest.is_none_or(|oldest| kept.since <= oldest);
        self.0.lock().get(group).is_some_and(is_so)
    }
}
