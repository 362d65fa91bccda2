//! The in-memory index of the dead-run table.
//!
//! From feature level 7 on, a run that ends dead is entered in this table instead of the index of finished runs, so the
//! retention of finished runs never sees it. `lifecycle::dead_queue` moves it there once it is resolved or exceeds its own limits.

use std::collections::{BTreeMap, BTreeSet};

use raftsman_domain::{NodeGroup, RunId, Timestamp};

/// The runs of each node group, ordered by their end.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct DeadRuns(BTreeMap<NodeGroup, BTreeSet<(Timestamp, RunId)>>);

impl DeadRuns {
    pub(crate) fn insert(&mut self, group: &NodeGroup, ended: Timestamp, run: RunId) {
        self.0.entry(group.clone()).or_default().insert((ended, run));
    }

    pub(crate) fn remove(&mut self, group: &NodeGroup, ended: Timestamp, run: RunId) {
        let Some(runs) = self.0.get_mut(group) else { return };
        runs.remove(&(ended, run));
        if runs.is_empty() {
            self.0.remove(group);
        }
    }

    pub(crate) fn count(&self, group: &NodeGroup) -> u64 {
        self.0.get(group).map_or(0, |runs| runs.len() as u64)
    }

    /// The runs of a node group that ended at or after `since`, newest first.
    pub(crate) fn ended_since(&self, group: &NodeGroup, since: Timestamp) -> impl Iterator<Item = RunId> {
        let newest_first = self.0.get(group).into_iter().flatten().rev();
        newest_first.take_while(move |(ended, _)| *ended >= since).map(|(_, run)| *run)
    }

    /// Like [`DeadRuns::ended_since`], but oldest first.
    pub(crate) fn oldest_since(&self, group: &NodeGroup, since: Timestamp) -> impl Iterator<Item = RunId> {
        let runs =
            self.0.get(group).into_iter().flat_map(move |runs| runs.range((since, RunId::default())..));
        runs.map(|(_, run)| *run)
    }

    /// The node group in which the run ended, which differs from its job's if the job has moved since.
    pub(crate) fn group_of(&self, ended: Timestamp, run: RunId) -> Option<&NodeGroup> {
        self.0.iter().find(|(_, runs)| runs.contains(&(ended, run))).map(|(group, _)| group)
    }

    /// The runs that ended before `oldest`, and the oldest runs of groups that have more than `runs_max`.
    pub(crate) fn over_limit(&self, oldest: Timestamp, runs_max: u64) -> impl Iterator<Item = RunId> {
        self.0.values().flat_map(move |runs| {
            let excess = (runs.len() as u64).saturating_sub(runs_max);
            let over_limit =
                (0..).zip(runs).take_while(move |(at, (ended, _))| *at < excess || *ended < oldest);
            over_limit.map(|(_, (_, run))| *run)
        })
    }
}
