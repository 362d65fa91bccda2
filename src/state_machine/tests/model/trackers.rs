//! Models TaskTracker sessions and the deletion of node groups.

use raftsman_domain::{Identity, NodeGroup, SessionId};

use super::{Job, Model, Run, State, Tracker};
use crate::schema::command::{ReclaimReason, TrackerOnline};
use crate::schema::reply::{Rejection, Reply};

impl Model {
    pub(super) fn online(&mut self, online: &TrackerOnline) -> SessionId {
        let key = (online.node_group.clone(), online.identity.clone());
        let known = self.trackers.get(&key).map(|it| (it.session, it.online, it.start, it.since));
        let (session, since) = match known {
            Some((session, true, start, since)) if start == online.incarnation => (session, since),
            Some(_) | None => (SessionId(self.next_id()), self.now),
        };
        if known.is_none_or(|(old, ..)| old != session) {
            if let Some((old, true, ..)) = known {
                self.event(&key, old, false);
                self.coverage("replaced session");
            }
            self.event(&key, session, true);
        }
        if let Some((old, ..)) = known.filter(|(old, ..)| *old != session) {
            for execution in self.executions_of(old) {
                if online.held_executions.contains(&execution) {
                    let run = self.run_of_execution(execution).expect("the execution belongs to a run");
                    self.run_mut(run).expect("the execution belongs to a run").state =
                        State::Executing(execution, session);
                    self.coverage("taken over");
                } else {
                    self.reclaim(execution, ReclaimReason::TrackerRestarted);
                }
            }
        }
        let (start, capacity, kinds) = (online.incarnation, online.capacity, online.kinds.clone());
        let is_same_session = known.is_some_and(|(old, ..)| old == session);
        let (drained, slots) = self.trackers.get(&key).map_or((None, None), |it| (it.drained, it.slots));
        // A restarted process stays drained, but does not have to exit.
        let drained = drained.map(|leave| leave && is_same_session);
        let tracker = Tracker { session, start, online: true, since, capacity, kinds, drained, slots };
        self.trackers.insert(key, tracker);
        session
    }

    pub(super) fn offline(&mut self, session: SessionId) -> Reply {
        let now = self.now;
        let found = self.trackers.iter_mut().find(|(_, it)| it.session == session && it.online);
        let Some((node, tracker)) = found else {
            return Reply::Rejected(Rejection::UnknownSession(session));
        };
        (tracker.online, tracker.since) = (false, now);
        let node = node.clone();
        self.event(&node, session, false);
        for execution in self.executions_of(session) {
            self.reclaim(execution, ReclaimReason::TrackerSilent);
        }
        Reply::Done
    }

    fn event(&mut self, node: &(NodeGroup, Identity), session: SessionId, connected: bool) {
        self.next_id();
        self.events.push((self.now, node.clone(), session, connected));
    }

    pub(super) fn delete_group(&mut self, group: &NodeGroup) -> Reply {
        let trackers = || self.trackers.iter().filter(|((of, _), _)| of == group);
        let online = trackers().filter(|(_, it)| it.online).count() as u64;
        // A run that was executed before its job moved stays in the old group.
        let runs: Vec<&Run> = self.jobs.values().flat_map(|job| job.runs.values()).collect();
        let of_group = |run: &&&Run| run.group == *group;
        let live_runs = runs.iter().filter(of_group).filter(|run| run.is_active()).count();
        let jobs: Vec<&Job> = self.jobs.values().filter(|job| job.spec.node_group == *group).collect();
        let active = (live_runs + jobs.iter().filter(|job| job.recurrence.is_some()).count()) as u64;
        let retained = runs.iter().filter(of_group).filter(|run| !run.is_active()).count() as u64
            + self.deleted_runs.get(group).copied().unwrap_or_default();
        if online + active + retained > 0 || !jobs.is_empty() {
            self.coverage("group in use");
            return Reply::Rejected(Rejection::GroupInUse {
                node_group: group.clone(),
                active,
                retained,
                online,
            });
        }
        if !self.groups.contains(group) && trackers().next().is_none() {
            return Reply::Rejected(Rejection::UnknownGroup(group.clone()));
        }
        self.counts.remove(group);
        self.pauses.delete_group(group);
        self.trackers.retain(|(of, _), _| of != group);
        self.groups.remove(group);
        self.coverage("group deleted");
        Reply::Done
    }
}
