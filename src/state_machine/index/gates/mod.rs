//! Counts the permits of gates from the active runs, and keeps the runs that may start in the order of fairness.
//!
//! ```text
//! GateIndex ── GateState (one per gate) ── KeyState (one per key)
//!                  └── offers: for each lane, the next run of every open key
//! ```
//!
//! A blocked run is in its key's state and in no set of offers, so it costs a dispatch nothing. Like every index, this one
//! is a function of the rows, in whichever order they arrive.

mod dispatch;
mod gate;
mod key;
mod lane;
pub(crate) mod top_keys;
pub(crate) mod trips;
pub(crate) mod view;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use raftsman_domain::{GateKey, GateName, NodeGroup, RunId, Timestamp};

use super::ready::ReadyRank;
use crate::index::pauses::PauseIndex;
use crate::schema::gate::{GateKeyId, GateKeyRow, GateRow};
use crate::schema::row::ActiveRun;

pub use gate::GateState;

/// All gates that exist or that have runs or key rows.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct GateIndex {
    groups: BTreeMap<NodeGroup, BTreeMap<GateName, GateState>>,
    /// The earliest timer of each gate.
    timers: BTreeSet<(Timestamp, NodeGroup, GateName)>,
    /// The gates that let a TaskTracker start a run.
    with_runs: BTreeMap<NodeGroup, BTreeSet<GateName>>,
    /// The gates that let a workflow start.
    with_workflows: BTreeSet<(NodeGroup, GateName)>,
}

/// A bucket or key row for which a `Tick` has work.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum GateTimer {
    ReopenGate,
    ReopenKey(GateKey),
    /// The key has no runs, and its history no longer matters.
    ExpireKey(GateKey),
    Breaker {
        key: GateKey,
        active_runs: u32,
    },
}

/// What [`GateIndex`] records about one gate.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Summary {
    timer: Option<Timestamp>,
    has_runs: bool,
    has_workflows: bool,
}

impl GateIndex {
    pub fn get(&self, group: &NodeGroup, name: &GateName) -> Option<&GateState> {
        self.groups.get(group)?.get(name)
    }

    /// The gates that exist or that runs wait for, sorted by node group and name.
    pub fn all(&self) -> impl Iterator<Item = (&NodeGroup, &GateName, &GateState)> {
        let all = self
            .groups
            .iter()
            .flat_map(|(group, gates)| gates.iter().map(move |(name, gate)| (group, name, gate)));
        all.filter(|(_, _, gate)| gate.row().is_some() || gate.usage().active_runs > 0)
    }

    pub(crate) fn has_gates(&self, group: &NodeGroup) -> bool {
        self.groups.contains_key(group)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.groups.is_empty()
    }

    /// Whether any gate of the node group lets a TaskTracker start a run.
    pub fn has_startable_runs(&self, group: &NodeGroup) -> bool {
        self.with_runs.contains_key(group)
    }

    /// The earliest time at which a `Tick` or the advance pass has work.
    pub(super) fn next_due(&self, paused: &PauseIndex) -> Option<Timestamp> {
        if self.with_workflows.iter().any(|(group, _)| !paused.covers(group)) {
            return Some(Timestamp::ZERO);
        }
        self.timers.first().map(|(at, ..)| *at)
    }

    /// The timers that have expired at `now`.
    pub(crate) fn due(&self, now: Timestamp) -> impl Iterator<Item = (&NodeGroup, &GateName, GateTimer)> {
        self.timers.iter().take_while(move |(at, ..)| *at <= now).flat_map(move |(_, group, name)| {
            let timers = self.get(group, name).into_iter().flat_map(move |gate| gate.due(now));
            timers.map(move |timer| (group, name, timer))
        })
    }

    /// The most urgent ready workflow that its gate lets start.
    pub(super) fn first_workflow(&self, paused: &PauseIndex) -> Option<ReadyRank> {
        let open = self.with_workflows.iter().filter(|(group, _)| !paused.covers(group));
        open.filter_map(|(group, name)| self.get(group, name)?.next_run(|lane| lane.is_workflow)).min()
    }

    /// All ready workflows that have a gate, including blocked ones.
    pub(crate) fn ready_workflows(&self) -> impl Iterator<Item = RunId> {
        self.groups.values().flat_map(BTreeMap::values).flat_map(GateState::ready_workflows)
    }

    /// Updates the index after a run changed from `old` to `new`.
    #[inline]
    pub(super) fn update_run(&mut self, run: RunId, old: Option<&ActiveRun>, new: Option<&ActiveRun>) {
        let is_gated = |live: &&ActiveRun| live.extension.gate.is_some();
        match (old.filter(is_gated), new.filter(is_gated)) {
            (None, None) => {}
            (Some(old), Some(new)) if !old.shares_gate_key_with(new) => {
                self.replace_run(run, Some(old), None);
                self.replace_run(run, None, Some(new));
            }
            (old, new) => self.replace_run(run, old, new),
        }
    }

    pub(super) fn update_gate(&mut self, group: &NodeGroup, name: &GateName, row: Option<&Arc<GateRow>>) {
        self.edit(group, name, |gate| gate.set_row(row.cloned()));
    }

    pub(super) fn update_key(&mut self, id: &GateKeyId, row: Option<&Arc<GateKeyRow>>) {
        self.edit(&id.node_group, &id.gate, |gate| gate.set_key_row(&id.key, row.cloned()));
    }

    /// Both states of the run, if there are two, have the same gate and key.
    fn replace_run(&mut self, run: RunId, old: Option<&ActiveRun>, new: Option<&ActiveRun>) {
        let Some(live) = old.or(new) else { return };
        let Some(gate) = live.extension.gate.as_deref() else { return };
        self.edit(&live.node_group, &gate.name, |state| state.replace_run(&gate.key, run, old, new));
    }

    /// Changes a gate, updates the sets that list it, and leaves no empty state behind.
    fn edit(&mut self, group: &NodeGroup, name: &GateName, change: impl FnOnce(&mut GateState)) {
        let gates = self.groups.entry(group.clone()).or_default();
        let gate = gates.entry(name.clone()).or_default();
        let before = Summary::of(gate);
        change(gate);
        let after = Summary::of(gate);
        if gate.is_empty() {
            gates.remove(name);
            if gates.is_empty() {
                self.groups.remove(group);
            }
        }
        if before.timer != after.timer {
            if let Some(at) = before.timer {
                self.timers.remove(&(at, group.clone(), name.clone()));
            }
            self.timers.extend(after.timer.map(|at| (at, group.clone(), name.clone())));
        }
        if before.has_workflows != after.has_workflows {
            set_member(&mut self.with_workflows, (group.clone(), name.clone()), after.has_workflows);
        }
        if before.has_runs != after.has_runs {
            let names = self.with_runs.entry(group.clone()).or_default();
            set_member(names, name.clone(), after.has_runs);
            if names.is_empty() {
                self.with_runs.remove(group);
            }
        }
    }
}

impl Summary {
    fn of(gate: &GateState) -> Summary {
        Summary {
            timer: gate.next_timer(),
            has_runs: gate.open_lanes().any(|(lane, _)| !lane.is_workflow),
            has_workflows: gate.has_open_workflow_lane(),
        }
    }
}

impl ActiveRun {
    /// Whether both runs have the same gate and key.
    pub(crate) fn shares_gate_key_with(&self, other: &ActiveRun) -> bool {
        let gates = self.extension.gate.as_ref().zip(other.extension.gate.as_ref());
        self.node_group == other.node_group && gates.is_some_and(|(one, other)| one.is_same_key(other))
    }
}

fn set_member<T: Ord>(set: &mut BTreeSet<T>, value: T, is_member: bool) {
    if is_member {
        set.insert(value);
    } else {
        set.remove(&value);
    }
}
