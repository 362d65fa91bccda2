//! Limits how many new jobs each log entry accepts from a node group that has a backlog.
//!
//! A submission needs one entry, but reusing a TaskTracker slot takes three or four. When the CPUs are
//! saturated, submissions would therefore outpace starts. Ready runs then get flushed to disk and read back,
//! and throughput drops by a third. A quota per entry throttles submissions only in that situation: with
//! spare CPU there are many entries, and an entry that would otherwise be empty always takes the next
//! submission.

use std::collections::BTreeMap;

use raftsman_domain::NodeGroup;

/// The average number of jobs per entry. Under overload, half this value performed no better and twice this
/// value performed worse.
pub(crate) const JOBS_PER_ENTRY: usize = 256;
/// A submission is never split, so a large one also uses up the quota of later entries, but of at most this
/// many.
const ENTRIES_MAX: usize = 8;

/// The jobs of each node group that count against the quota of the current entry.
#[derive(Debug, Default)]
pub(crate) struct BacklogPacing(BTreeMap<NodeGroup, usize>);

impl BacklogPacing {
    pub(crate) fn is_throttled(&self, group: &NodeGroup, quota: usize) -> bool {
        self.0.get(group).is_some_and(|jobs| *jobs >= quota)
    }

    pub(crate) fn count(&mut self, group: &NodeGroup, jobs: usize) {
        let used = self.0.entry(group.clone()).or_default();
        *used = (*used + jobs).min(ENTRIES_MAX * JOBS_PER_ENTRY);
    }

    pub(crate) fn next_entry(&mut self, quota: usize) {
        self.0.retain(|_, jobs| {
            *jobs = jobs.saturating_sub(quota);
            *jobs > 0
        });
    }
}
