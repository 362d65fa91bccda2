//! Counts the runs that in-flight log entries will make ready, so that the leader can dispatch them early.

use std::collections::BTreeMap;

use raftsman_domain::{Kind, NodeGroup};
use raftsman_state_machine::Indexes;

use crate::{ReadyCounts, Roster, RoutedDemand};

/// The runs that in-flight entries will make ready, by node group.
#[derive(Debug, Default)]
pub struct ExpectedRuns {
    groups: BTreeMap<NodeGroup, ReadyCounts>,
}

impl ExpectedRuns {
    /// Adds the runs of a proposed entry.
    pub fn add(&mut self, group: &NodeGroup, kind: &Kind, count: usize) {
        *self.groups.entry(group.clone()).or_default().entry(kind.clone()).or_default() += count;
    }

    /// Removes the runs of an entry that is no longer in flight.
    pub fn remove(&mut self, group: &NodeGroup, kind: &Kind, count: usize) {
        let Some(ready) = self.groups.get_mut(group) else { return };
        if let Some(expected) = ready.get_mut(kind) {
            *expected = expected.saturating_sub(count);
            if *expected == 0 {
                ready.remove(kind);
            }
        }
        if ready.is_empty() {
            self.groups.remove(group);
        }
    }

    /// Estimates a group's plain ready runs, including those that in-flight entries make ready and excluding those
    /// that in-flight dispatches will take.
    pub fn estimate_ready(
        &self,
        roster: &Roster,
        indexes: &Indexes,
        group: &NodeGroup,
        routed: &RoutedDemand,
    ) -> ReadyCounts {
        let mut ready: ReadyCounts = self.groups.get(group).cloned().unwrap_or_default();
        if let Some(kinds) = indexes.ready(group) {
            for (kind, count) in kinds.plain_counts() {
                *ready.entry(kind.clone()).or_default() += count;
            }
        }
        let mut requested = roster.reserved(group) as usize - routed.in_flight;
        for count in ready.values_mut() {
            let taken = requested.min(*count);
            *count -= taken;
            requested -= taken;
        }
        ready
    }
}
