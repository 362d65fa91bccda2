//! Tracks how long each ready run that is pinned to a TaskTracker may wait for it.

use std::collections::{BTreeMap, BTreeSet};

use raftsman_domain::{Identity, Millis, NodeGroup, RunId, Timestamp};

use super::trackers::{Member, Requirement, TrackerIndex};
use crate::schema::row::{ActiveRun, ActiveState};

/// How long a pinned run waits for a TaskTracker that cannot execute it. That is enough for a restart.
pub(crate) const PIN_GRACE: Millis = Millis::from_secs(60);

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct PinIndex {
    runs: BTreeMap<(NodeGroup, Identity), BTreeMap<RunId, PinnedRun>>,
    /// The runs whose TaskTracker cannot execute them, by the time at which they are given up.
    deadlines: BTreeSet<(Timestamp, RunId)>,
}

#[derive(Debug, PartialEq, Eq)]
struct PinnedRun {
    required: Requirement,
    ready_since: Timestamp,
    deadline: Option<Timestamp>,
}

impl PinIndex {
    pub(super) fn next_deadline(&self) -> Option<Timestamp> {
        self.deadlines.first().map(|(deadline, _)| *deadline)
    }

    pub(super) fn expired(&self, now: Timestamp) -> impl Iterator<Item = RunId> {
        self.deadlines.iter().take_while(move |(deadline, _)| *deadline <= now).map(|(_, run)| *run)
    }

    /// Adds a run if it is ready and pinned.
    pub(super) fn insert(&mut self, run: RunId, live: &ActiveRun, trackers: &TrackerIndex) {
        let (Some(route), ActiveState::Ready { since }) = (live.dispatch_route(), &live.state) else {
            return;
        };
        let Some(pin) = &route.pin else { return };
        let mut pinned = PinnedRun { required: Requirement::of(live), ready_since: *since, deadline: None };
        pinned.deadline = pinned.deadline_with(trackers.get(&live.node_group, pin));
        self.deadlines.extend(pinned.deadline.map(|deadline| (deadline, run)));
        self.runs.entry((live.node_group.clone(), pin.clone())).or_default().insert(run, pinned);
    }

    pub(super) fn remove(&mut self, run: RunId, live: &ActiveRun) {
        let Some(pin) = live.dispatch_route().and_then(|route| route.pin.as_ref()) else { return };
        let key = (live.node_group.clone(), pin.clone());
        let Some(runs) = self.runs.get_mut(&key) else { return };
        if let Some(deadline) = runs.remove(&run).and_then(|pinned| pinned.deadline) {
            self.deadlines.remove(&(deadline, run));
        }
        if runs.is_empty() {
            self.runs.remove(&key);
        }
    }

    /// Recomputes the deadlines of a TaskTracker's runs after its row or its labels changed.
    pub(super) fn refresh(&mut self, group: &NodeGroup, identity: &Identity, trackers: &TrackerIndex) {
        let Some(runs) = self.runs.get_mut(&(group.clone(), identity.clone())) else { return };
        for (run, pinned) in runs {
            if let Some(deadline) = pinned.deadline {
                self.deadlines.remove(&(deadline, *run));
            }
            pinned.deadline = pinned.deadline_with(trackers.get(group, identity));
            self.deadlines.extend(pinned.deadline.map(|deadline| (deadline, *run)));
        }
    }
}

impl PinnedRun {
    /// The time counts from when the TaskTracker went away, so that a rolling broadcast does not wait again for each
    /// TaskTracker that left long ago.
    fn deadline_with(&self, member: Option<&Member>) -> Option<Timestamp> {
        let Some((member, row)) = member.and_then(|member| Some((member, member.row.as_ref()?))) else {
            return Some(self.ready_since + PIN_GRACE);
        };
        let offline = (!row.is_online()).then_some(row.since);
        let drained = row.drained.as_ref().map(|drained| drained.hold.since);
        let unsuitable = (!member.meets(&self.required)).then_some(row.since.max(self.ready_since));
        [offline, drained, unsuitable].into_iter().flatten().min().map(|since| since + PIN_GRACE)
    }
}
