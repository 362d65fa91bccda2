//! Which node groups are paused, when each pause ends, and how many schedules are suspended.

use std::collections::{BTreeMap, BTreeSet};

use raftsman_domain::{JobId, NodeGroup, Timestamp};

use crate::schema::pause::ClusterPause;
use crate::schema::row::{PeriodicRow, Recurrence, Row};

/// What a pause applies to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Paused {
    Cluster(ClusterPause),
    Group(NodeGroup),
    Job(JobId),
}

#[derive(Debug, Default, PartialEq, Eq)]
pub struct PauseIndex {
    /// The node groups that have their own pause.
    groups: BTreeSet<NodeGroup>,
    /// While all node groups are paused: those that have been resumed one by one.
    all_except: Option<BTreeSet<NodeGroup>>,
    ends: BTreeSet<(Timestamp, Paused)>,
    suspended_schedules: BTreeMap<NodeGroup, u64>,
}

impl PauseIndex {
    /// Whether the node group has its own pause, or the pause of all groups covers it.
    pub fn covers(&self, group: &NodeGroup) -> bool {
        self.groups.contains(group)
            || self.all_except.as_ref().is_some_and(|resumed| !resumed.contains(group))
    }

    /// The node groups that have their own pause.
    pub fn groups(&self) -> impl Iterator<Item = &NodeGroup> {
        self.groups.iter()
    }

    /// The number of suspended cron and repeat jobs in each node group that has any.
    pub fn suspended_schedules(&self) -> &BTreeMap<NodeGroup, u64> {
        &self.suspended_schedules
    }

    /// The jobs whose suspension has an end, in the order of these ends.
    pub fn suspension_ends(&self) -> impl Iterator<Item = (Timestamp, JobId)> {
        self.ends
            .iter()
            .filter_map(|(at, paused)| if let Paused::Job(job) = paused { Some((*at, *job)) } else { None })
    }

    pub(crate) fn next_end(&self) -> Option<Timestamp> {
        self.ends.first().map(|(at, _)| *at)
    }

    /// The pauses that are over at `now`, in the order of their ends.
    pub(crate) fn ended(&self, now: Timestamp) -> impl Iterator<Item = &(Timestamp, Paused)> {
        self.ends.iter().take_while(move |(at, _)| *at <= now)
    }

    pub(super) fn update(&mut self, paused: Paused, old: Option<&Row>, new: Option<&Row>) {
        let [old, new] =
            [old, new].map(|row| if let Some(Row::Paused(hold)) = row { Some(hold) } else { None });
        if let Some(until) = old.and_then(|hold| hold.until()) {
            self.ends.remove(&(until, paused.clone()));
        }
        if let Some(until) = new.and_then(|hold| hold.until()) {
            self.ends.insert((until, paused.clone()));
        }
        match paused {
            Paused::Group(group) if new.is_some() => _ = self.groups.insert(group),
            Paused::Group(group) => _ = self.groups.remove(&group),
            Paused::Cluster(ClusterPause::Groups) => {
                self.all_except = new.map(|hold| hold.extension.resumed_groups.clone());
            }
            Paused::Cluster(ClusterPause::Alarms) | Paused::Job(_) => {}
        }
    }

    pub(super) fn insert_periodic(&mut self, row: &PeriodicRow) {
        if is_suspended_schedule(row) {
            *self.suspended_schedules.entry(row.node_group.clone()).or_default() += 1;
        }
    }

    pub(super) fn remove_periodic(&mut self, row: &PeriodicRow) {
        if is_suspended_schedule(row)
            && let Some(count) = self.suspended_schedules.get_mut(&row.node_group)
        {
            *count -= 1;
            if *count == 0 {
                self.suspended_schedules.remove(&row.node_group);
            }
        }
    }
}

fn is_suspended_schedule(row: &PeriodicRow) -> bool {
    row.suspended && !row.extension.on_demand && !matches!(row.recurrence, Recurrence::Stopped { .. })
}
