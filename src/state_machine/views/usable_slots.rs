//! The slots that a node group could use now, for autoscalers: its executions, and the ready runs that would start if
//! there were enough TaskTrackers. Workflows need no slot.

use std::collections::BTreeMap;

use raftsman_domain::NodeGroup;

use crate::ReadRows;
use crate::index::active::ReadyGroup;
use crate::schema::key::Key;
use crate::tables::base_store::BaseError;
use crate::tables::state::Tables;

/// The slots that a node group could use now.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct UsableSlots {
    pub executing: u64,
    /// The ready runs that no gate and no pause holds back.
    pub startable: u64,
}

impl UsableSlots {
    pub fn total(self) -> u64 {
        self.executing + self.startable
    }
}

impl Tables {
    /// Returns the usable slots of every node group that has an active job, a TaskTracker or a pause. The cost is
    /// proportional to the number of groups, TaskTrackers, kinds and gates, not to the queue lengths.
    pub fn usable_slots(&self) -> BTreeMap<NodeGroup, UsableSlots> {
        let indexes = self.indexes();
        let groups = indexes.groups().into_iter().chain(indexes.pauses().groups());
        let mut all: BTreeMap<NodeGroup, UsableSlots> = groups
            .map(|group| (group.clone(), UsableSlots { executing: 0, startable: self.startable_runs(group) }))
            .collect();
        for (session, executing) in indexes.executing_by_session() {
            if let Some(slots) = indexes.session(session).and_then(|(group, _)| all.get_mut(group)) {
                slots.executing += executing as u64;
            }
        }
        all
    }

    /// Returns the usable slots of one node group, or `None` if the cluster does not know the group.
    ///
    /// # Errors
    /// Fails if the disk fails.
    pub fn usable_slots_of(&self, group: &NodeGroup) -> Result<Option<UsableSlots>, BaseError> {
        match self.usable_slots().remove(group) {
            Some(slots) => Ok(Some(slots)),
            None => Ok(self.get(&Key::Group(group.clone()))?.map(|_| UsableSlots::default())),
        }
    }

    fn startable_runs(&self, group: &NodeGroup) -> u64 {
        let indexes = self.indexes();
        if indexes.is_paused(group) {
            return 0;
        }
        let ungated = indexes.ready(group).map_or(0, ReadyGroup::dispatchable);
        (ungated + indexes.startable_gated_runs(group, self.meta().now)) as u64
    }
}
