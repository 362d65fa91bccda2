//! Models the pauses of node groups and of the cluster, and the ends of all pauses and suspensions.

use std::collections::{BTreeMap, BTreeSet};

use raftsman_domain::{JobId, Millis, NodeGroup, Timestamp};

use super::Model;
use crate::schema::pause::{ClusterPause, PauseCluster};
use crate::schema::reply::{OperationReply, Reply};

/// The end of each pause. [`Timestamp::MAX`] stands for none.
#[derive(Debug, Default)]
pub(in crate::tests) struct Pauses {
    pub(in crate::tests) groups: BTreeMap<NodeGroup, Timestamp>,
    /// The pause of all groups, with the groups that were resumed one by one.
    pub(in crate::tests) all: Option<(Timestamp, BTreeSet<NodeGroup>)>,
    /// Only the suspensions that have an end.
    pub(in crate::tests) jobs: BTreeMap<JobId, Timestamp>,
}

impl Pauses {
    pub(super) fn covers(&self, group: &NodeGroup) -> bool {
        self.groups.contains_key(group)
            || self.all.as_ref().is_some_and(|(_, resumed)| !resumed.contains(group))
    }

    pub(super) fn pause_group(&mut self, group: &NodeGroup, until: Timestamp) -> Reply {
        let end = self.groups.entry(group.clone()).or_insert(Timestamp::ZERO);
        Reply::Changed(std::mem::replace(end, until.max(*end)) < until)
    }

    pub(super) fn resume_group(&mut self, group: &NodeGroup) -> Reply {
        let was_paused = self.covers(group);
        self.groups.remove(group);
        self.all.iter_mut().for_each(|(_, resumed)| _ = resumed.insert(group.clone()));
        Reply::Changed(was_paused)
    }

    pub(super) fn delete_group(&mut self, group: &NodeGroup) {
        self.groups.remove(group);
        self.all.iter_mut().for_each(|(_, resumed)| _ = resumed.remove(group));
    }
}

impl Model {
    pub(super) fn pause_cluster(&mut self, command: &PauseCluster) -> Reply {
        let until = command.until.unwrap_or(Timestamp::MAX);
        if command.scope == ClusterPause::Alarms {
            return Reply::Changed(self.alarms.silence_all(self.now, until));
        }
        let until = self.pauses.all.as_ref().map_or(until, |(old, _)| until.max(*old));
        let new = Some((until, BTreeSet::new()));
        Reply::Changed(std::mem::replace(&mut self.pauses.all, new.clone()) != new)
    }

    pub(super) fn resume_cluster(&mut self, scope: ClusterPause) -> Reply {
        Reply::Changed(match scope {
            ClusterPause::Groups => self.pauses.all.take().is_some(),
            ClusterPause::Alarms => self.alarms.all_silenced.take().is_some(),
        })
    }

    pub(super) fn suspend_until(&mut self, id: JobId, until: Option<Timestamp>) -> Reply {
        let reply = self.suspend(id);
        let lengthens = self.pauses.jobs.get(&id).is_some_and(|old| until.is_none_or(|new| new > *old));
        match reply {
            Reply::Operation(OperationReply::Suspended(_)) => {}
            Reply::Operation(OperationReply::AlreadySuspended(_)) if lengthens => {
                self.next_id();
                self.coverage("suspension lengthened");
            }
            _ => return reply,
        }
        self.pauses.jobs.remove(&id);
        self.pauses.jobs.extend(until.map(|until| (id, until)));
        Reply::Operation(OperationReply::Suspended(id))
    }

    /// Forgets the ends of suspensions that are over for another reason.
    pub(super) fn settle_suspensions(&mut self) {
        self.pauses.jobs.retain(|id, _| self.jobs.get(id).is_some_and(|job| job.suspended));
    }

    pub(super) fn lift_ended_pauses(&mut self) {
        let now = self.now;
        let groups = self.pauses.groups.extract_if(.., |_, until| *until <= now).count();
        (0..groups).for_each(|_| self.coverage("pause of a group ended"));
        if self.pauses.all.take_if(|(until, _)| *until <= now).is_some() {
            self.coverage("pause of all groups ended");
        }
        if self.alarms.all_silenced.take_if(|silence| silence.end <= now).is_some() {
            self.coverage("silence of all alarms ended");
        }
        self.settle_suspensions();
        let ended = self.pauses.jobs.extract_if(.., |_, until| *until <= now);
        for (until, id) in BTreeSet::from_iter(ended.map(|(id, until)| (until, id))) {
            self.lift_suspension(id, until - Millis::new(1));
            self.coverage("suspension ended");
        }
    }
}
