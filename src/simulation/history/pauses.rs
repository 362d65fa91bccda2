//! Tracks the pauses of node groups, and checks that a paused group gets no dispatch.

use std::collections::{BTreeMap, BTreeSet};

use raftsman_domain::{NodeGroup, Timestamp};
use raftsman_state_machine::Command;
use raftsman_state_machine::schema::pause::ClusterPause;

/// The end of each pause. A pause that must be resumed ends at [`Timestamp::MAX`].
#[derive(Debug, Default)]
pub(crate) struct Pauses {
    of_groups: BTreeMap<NodeGroup, Timestamp>,
    of_cluster: Timestamp,
    /// The node groups that were resumed during the pause of the cluster.
    exempt: BTreeSet<NodeGroup>,
}

impl Pauses {
    /// Records a command that was not rejected. A second pause can only lengthen the first.
    pub(super) fn record(&mut self, command: &Command) {
        match command {
            Command::PauseQueue(pause) => {
                self.pause_group(&pause.node_group, pause.until.unwrap_or(Timestamp::MAX))
            }
            Command::ResumeQueue(resume) => {
                self.of_groups.remove(&resume.node_group);
                self.exempt.insert(resume.node_group.clone());
            }
            Command::PauseCluster(pause) if pause.scope == ClusterPause::Groups => {
                self.of_cluster = self.of_cluster.max(pause.until.unwrap_or(Timestamp::MAX));
                self.exempt.clear();
            }
            Command::ResumeCluster(resume) if resume.scope == ClusterPause::Groups => {
                self.of_cluster = Timestamp::ZERO;
            }
            _ => {}
        }
    }

    fn pause_group(&mut self, group: &NodeGroup, until: Timestamp) {
        let end = self.of_groups.entry(group.clone()).or_insert(until);
        *end = until.max(*end);
    }

    pub(super) fn is_paused(&self, group: &NodeGroup, now: Timestamp) -> bool {
        self.of_groups.get(group).is_some_and(|end| now < *end)
            || now < self.of_cluster && !self.exempt.contains(group)
    }

    /// Returns the node groups whose own pause has no end.
    #[cfg(feature = "simulation")]
    pub(crate) fn groups_without_end(&self) -> Vec<NodeGroup> {
        let endless = self.of_groups.iter().filter(|(_, end)| **end == Timestamp::MAX);
        endless.map(|(group, _)| group.clone()).collect()
    }

    #[cfg(feature = "simulation")]
    pub(crate) fn cluster_has_no_end(&self) -> bool {
        self.of_cluster == Timestamp::MAX
    }
}
