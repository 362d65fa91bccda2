//! Counts the waiting and ready children of workflows, so that a fan-out takes only one place of `group_waiting_max`.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use raftsman_domain::{NodeGroup, RunId};

use crate::schema::row::{ActiveRun, ActiveState};

/// The number of such children by their node group and root run. No count is 0.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct QueuedChildren(BTreeMap<(NodeGroup, RunId), u64>);

impl QueuedChildren {
    /// Updates the counts after a run changed from `old` to `new`.
    pub(super) fn update(&mut self, old: Option<&ActiveRun>, new: Option<&ActiveRun>) {
        if let Some(key) = new.and_then(key_of) {
            *self.0.entry(key).or_default() += 1;
        }
        if let Some(key) = old.and_then(key_of)
            && let Entry::Occupied(mut count) = self.0.entry(key)
        {
            *count.get_mut() -= 1;
            if *count.get() == 0 {
                count.remove();
            }
        }
    }

    /// Reduces the numbers of waiting and ready runs, so that they include only one child of each root run.
    pub(crate) fn discount(&self, backlogs: &mut BTreeMap<NodeGroup, u64>) {
        for ((group, _), children) in &self.0 {
            if let Some(runs) = backlogs.get_mut(group) {
                *runs = runs.saturating_sub(children - 1);
            }
        }
    }
}

fn key_of(live: &ActiveRun) -> Option<(NodeGroup, RunId)> {
    let link = live.extension.child.as_ref()?;
    let is_queued = matches!(live.state, ActiveState::Waiting { .. } | ActiveState::Ready { .. });
    is_queued.then(|| (live.node_group.clone(), link.root))
}
