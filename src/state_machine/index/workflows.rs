//! Indexes the active runs of workflows: those that can start, those that wait for children, and those children.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use raftsman_domain::{NodeGroup, Position, RunId, Timestamp};

use super::queued_children::QueuedChildren;
use super::ready::ReadyRank;
use crate::index::pauses::PauseIndex;
use crate::schema::row::{ActiveRun, ActiveState};

#[derive(Debug, Default, PartialEq, Eq)]
pub struct WorkflowIndex {
    /// The workflows that are ready to start and have no gate, by priority and due time.
    ready: BTreeMap<NodeGroup, BTreeSet<(i32, Timestamp, RunId)>>,
    /// The runs that wait for their children.
    parents: BTreeMap<NodeGroup, BTreeSet<RunId>>,
    /// The parents for which the advance pass has work, in the order in which it serves them.
    queue: BTreeSet<(Position, RunId)>,
    deadlines: BTreeSet<(Timestamp, RunId)>,
    /// Pairs of a parent and one of its active children.
    children: BTreeSet<(RunId, RunId)>,
    pub(crate) queued_children: QueuedChildren,
}

impl WorkflowIndex {
    /// Updates the index after a run changed from `old` to `new`.
    pub(crate) fn update(&mut self, run: RunId, old: Option<&ActiveRun>, new: Option<&ActiveRun>) {
        self.queued_children.update(old, new);
        let parent = |live: Option<&ActiveRun>| Some(live?.extension.child.as_ref()?.parent);
        match (parent(old), parent(new)) {
            (None, Some(parent)) => _ = self.children.insert((parent, run)),
            (Some(parent), None) => _ = self.children.remove(&(parent, run)),
            (Some(_), Some(_)) | (None, None) => {}
        }
        if let Some(old) = old.filter(|old| old.extension.is_workflow) {
            self.remove(run, old);
        }
        if let Some(new) = new.filter(|new| new.extension.is_workflow) {
            self.insert(run, new);
        }
    }

    fn insert(&mut self, run: RunId, live: &ActiveRun) {
        let group = live.node_group.clone();
        match &live.state {
            ActiveState::Ready { .. } if live.extension.gate.is_some() => {}
            ActiveState::Ready { .. } => {
                self.ready.entry(group).or_default().insert((live.priority, live.queue_time(), run));
            }
            ActiveState::Parent(state) => {
                self.parents.entry(group).or_default().insert(run);
                self.queue.extend(state.queued.map(|position| (position, run)));
                self.deadlines.extend(state.deadline.map(|deadline| (deadline, run)));
            }
            ActiveState::Waiting { .. } | ActiveState::Suspended { .. } | ActiveState::Executing { .. } => {}
        }
    }

    fn remove(&mut self, run: RunId, live: &ActiveRun) {
        match &live.state {
            ActiveState::Ready { .. } => {
                remove_from_group(
                    &mut self.ready,
                    &live.node_group,
                    &(live.priority, live.queue_time(), run),
                );
            }
            ActiveState::Parent(state) => {
                remove_from_group(&mut self.parents, &live.node_group, &run);
                if let Some(position) = state.queued {
                    self.queue.remove(&(position, run));
                }
                if let Some(deadline) = state.deadline {
                    self.deadlines.remove(&(deadline, run));
                }
            }
            ActiveState::Waiting { .. } | ActiveState::Suspended { .. } | ActiveState::Executing { .. } => {}
        }
    }

    /// Returns the run that the advance pass serves in this turn. Starting workflows and continuing them alternate, so
    /// that neither starves the other. `gated` returns the first workflow that a gate lets start.
    pub(crate) fn next(
        &self,
        now: Timestamp,
        paused: &PauseIndex,
        turn: usize,
        gated: impl Fn() -> Option<ReadyRank>,
    ) -> Option<RunId> {
        let timed_out = self.deadlines.first().filter(|(deadline, _)| *deadline <= now).map(|(_, run)| *run);
        let queued = || self.first_queued();
        let ready = || self.first_ready(paused).into_iter().chain(gated()).min().map(|(_, _, run)| run);
        timed_out.or_else(|| {
            if turn.is_multiple_of(2) { queued().or_else(ready) } else { ready().or_else(queued) }
        })
    }

    /// The earliest time at which the advance pass has work.
    pub(crate) fn next_due(&self, paused: &PauseIndex) -> Option<Timestamp> {
        if !self.queue.is_empty() || self.first_ready(paused).is_some() {
            return Some(Timestamp::ZERO);
        }
        self.deadlines.first().map(|(deadline, _)| *deadline)
    }

    /// The parent that has waited longest for its turn.
    pub(crate) fn first_queued(&self) -> Option<RunId> {
        self.queue.first().map(|(_, run)| *run)
    }

    fn first_ready(&self, paused: &PauseIndex) -> Option<ReadyRank> {
        let open = self.ready.iter().filter(|(group, _)| !paused.covers(group));
        open.filter_map(|(_, ranks)| ranks.first()).min().copied()
    }

    /// The workflows without a gate that are ready and have not started, in all node groups.
    pub(crate) fn ready(&self) -> impl Iterator<Item = RunId> {
        self.ready.values().flatten().map(|(_, _, run)| *run)
    }

    /// The runs that wait for their children, by node group.
    pub fn parents(&self) -> &BTreeMap<NodeGroup, BTreeSet<RunId>> {
        &self.parents
    }

    /// The number of runs of a node group that wait for their children.
    pub fn parents_in(&self, group: &NodeGroup) -> usize {
        self.parents.get(group).map_or(0, BTreeSet::len)
    }

    /// Whether any workflow has an active child.
    pub(crate) fn has_children(&self) -> bool {
        !self.children.is_empty()
    }

    /// Returns the active children of a run that come after `after`, in the order of their creation.
    pub fn children_after(&self, parent: RunId, after: RunId) -> impl Iterator<Item = RunId> {
        let rest = self.children.range((Bound::Excluded((parent, after)), Bound::Unbounded));
        rest.take_while(move |(of, _)| *of == parent).map(|(_, child)| *child)
    }
}

fn remove_from_group<T: Ord>(groups: &mut BTreeMap<NodeGroup, BTreeSet<T>>, group: &NodeGroup, value: &T) {
    if let Some(values) = groups.get_mut(group) {
        values.remove(value);
        if values.is_empty() {
            groups.remove(group);
        }
    }
}
