//! Groups the ready runs by what can keep them from starting, so that a search for stuck runs examines one of each class.

use raftsman_domain::{NodeGroup, RunId};

use super::active::Indexes;
use super::gates::view::GateWait;

/// Ready runs that need the same kind of TaskTracker, or that the same missing gate or halted key holds back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadyClass {
    pub first: RunId,
    /// For the runs that a gate lets start, only one of each key is counted.
    pub runs: usize,
}

/// A halted key of a gate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HaltedKey {
    pub node_group: NodeGroup,
    pub wait: GateWait,
}

impl Indexes {
    /// Returns the classes of the node groups that are not paused. They leave out the runs that queue at a gate.
    pub fn ready_classes(&self) -> impl Iterator<Item = ReadyClass> {
        let groups = self.ready_groups().filter(|(group, _)| !self.is_paused(group));
        let gates = self.gates().all().filter(|(group, ..)| !self.is_paused(group));
        let ungated = groups.flat_map(|(_, ready)| ready.plain_classes().chain(ready.routes().classes()));
        ungated.chain(gates.flat_map(|(_, _, gate)| gate.ready_classes()))
    }

    /// Returns the halted keys, including those that have no ready run and therefore no class.
    pub fn halted_keys(&self) -> impl Iterator<Item = HaltedKey> {
        self.gates().all().flat_map(|(group, name, gate)| {
            gate.halts(name).map(|wait| HaltedKey { node_group: group.clone(), wait })
        })
    }
}
