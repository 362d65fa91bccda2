//! How many new jobs an entry takes of a node group that has a backlog.
//!
//! A submit needs one entry, and a TaskTracker's slot is used again after three or four. So where the processors are all busy, submits
//! would outrun starts. What is ready then goes to the disk and is read again, and a third fewer jobs end. A share of each entry
//! holds them back just there: where there is time to spare entries are many, and one that would be empty takes the next submit anyway.

use std::collections::BTreeMap;

use crate::domain::NodeGroup;

/// Jobs an entry, on average. Under overload half as many did no better, and twice as many worse.
const SHARE: usize = 256;
/// A submit is never cut, so a large one uses up the share of the next entries: of so many at most.
const ENTRIES_MAX: usize = 8;

/// Jobs that node groups have had, and that count against the entry that fills.
#[derive(Debug, Default)]
pub(super) struct Intake(BTreeMap<NodeGroup, usize>);

impl Intake {
    pub(super) fn has_had_its_share(&self, group: &NodeGroup) -> bool {
        self.0.get(group).is_some_and(|jobs| *jobs >= SHARE)
    }

    pub(super) fn count(&mut self, group: &NodeGroup, jobs: usize) {
        let had = self.0.entry(group.clone()).or_default();
        *had = (*had + jobs).min(ENTRIES_MAX * SHARE);
    }

    pub(super) fn next_entry(&mut self) {
        self.0.retain(|_, jobs| {
            *jobs = jobs.saturating_sub(SHARE);
            *jobs > 0
        });
    }
}
