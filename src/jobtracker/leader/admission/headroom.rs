//! Counts the runs that running executions add to a node group while it rejects other submits.
//!
//! A job that submits its successor would otherwise wait for a queue that only its own completion can shorten.

use std::collections::BTreeMap;

use raftsman_domain::NodeGroup;

/// The number of runs by which the backlog of a node group may grow while the group rejects other submits.
pub(super) const HEADROOM_RUNS: u64 = 10_000;

#[derive(Debug, Default)]
pub(super) struct Headroom(BTreeMap<NodeGroup, GroupHeadroom>);

#[derive(Debug, Default)]
struct GroupHeadroom {
    /// The shortest backlog since the group began to reject submits. The limit itself would not do as the base, because a burst or
    /// a lowered limit can leave the backlog far above it.
    base: Option<u64>,
    used: u64,
}

impl Headroom {
    /// Takes the backlogs of the node groups that reject submits, and forgets all other groups.
    pub(super) fn recount(&mut self, backlogs: impl Iterator<Item = (NodeGroup, u64)>) {
        let recounted = backlogs.map(|(group, runs)| {
            let base = self.0.get(&group).and_then(|known| known.base).map_or(runs, |base| base.min(runs));
            (group, GroupHeadroom { base: Some(base), used: runs - base })
        });
        self.0 = recounted.collect();
    }

    pub(super) fn fits(&self, group: &NodeGroup, runs: u64) -> bool {
        self.0.get(group).map_or(0, |known| known.used) + runs <= HEADROOM_RUNS
    }

    pub(super) fn take(&mut self, group: &NodeGroup, runs: u64) {
        self.0.entry(group.clone()).or_default().used += runs;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn headroom_is_a_total_above_the_shortest_backlog() {
        let (group, mut headroom) = (NodeGroup::new("trade").unwrap(), Headroom::default());
        for (backlog, left) in [(50_000, 10_000), (59_000, 1_000), (60_000, 0), (20, 10_000), (30, 9_990)] {
            headroom.recount([(group.clone(), backlog)].into_iter());
            assert!(headroom.fits(&group, left) && !headroom.fits(&group, left + 1), "{backlog}");
        }
        headroom.recount(std::iter::empty());
        assert!(headroom.fits(&group, HEADROOM_RUNS));
    }
}
