//! Closes the local alarms of a removed member, which may be dead or about to be stopped.
//!
//! Every node keeps a recent copy of the other members' local alarms in memory, because any node may lead at the removal. The
//! leader then adds them to its own as recovered, so that they are saved and delivered like those.
//! The same poll copies the leader's delivery errors, so that every node can show them.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use raftsman_domain::Timestamp;
use raftsman_state_machine::schema::alarm::AlarmRow;
use raftsman_state_machine::schema::command::{AlarmChange, AlarmState};
use raftsman_storage::NodeId;

use crate::JobTracker;
use crate::node_state::local_alarms::LocalAlarms;

/// Much shorter than an operator takes to react to an alarm.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

type Copies = BTreeMap<NodeId, LocalAlarms>;

impl JobTracker {
    /// Returns whether this node has copied any alarm of another member. Tests wait for that.
    #[doc(hidden)]
    pub fn has_alarms_of(&self, member: NodeId) -> bool {
        self.alarms()
            .of_members
            .lock()
            .get(&member)
            .is_some_and(|alarms| alarms.unfinished().next().is_some())
    }
}

/// Runs until the node stops.
pub(super) async fn watch(tracker: JobTracker) {
    while tracker.stopping().run_until_cancelled(poll(&tracker)).await.is_some() {}
}

async fn poll(tracker: &JobTracker) {
    tokio::time::sleep(POLL_INTERVAL).await;
    let (raft, metrics) = (tracker.raft(), tracker.raft().metrics());
    let members = [metrics.voters, metrics.learners].concat();
    let mut calls = Vec::new();
    for member in members.iter().filter(|member| member.id != raft.id()) {
        calls.push(async move {
            let (alarms, errors) = raft.local_alarms_of(member, POLL_INTERVAL).await.ok()?;
            if raft.live_leader().is_some_and(|leader| leader.id == member.id) {
                *tracker.alarms().leader_errors.lock() = errors.into_iter().collect();
            }
            Some((member.id, LocalAlarms::decode(alarms)?))
        });
    }
    let responses = join_all(calls).await;
    let copies = &mut *tracker.alarms().of_members.lock();
    copies.extend(responses.into_iter().flatten());

    let is_member = |id: NodeId| members.iter().any(|member| member.id == id);
    let Some(leader) = raft.live_leader().filter(|leader| is_member(leader.id)) else { return };
    let removed: Copies;
    (*copies, removed) = std::mem::take(copies).into_iter().partition(|(id, _)| is_member(*id));
    if leader.id == raft.id() {
        tracker.alarms().leader_errors.lock().clear();
        for alarms in removed.values() {
            tracker.alarms().local.send_modify(|own| close(own, alarms, copies, tracker.now()));
            tracker.alarms().wake_targets();
        }
    }
}

fn close(own: &mut LocalAlarms, removed: &LocalAlarms, members: &Copies, now: Timestamp) {
    for (key, row) in removed.unfinished() {
        // A replacement may have the same name and the same problem. The incident is then still open.
        let has_raised = |alarms: &LocalAlarms| alarms.current().get(key).is_some_and(AlarmRow::is_raised);
        if !has_raised(own) && !members.values().any(has_raised) {
            own.push(key.clone(), row.clone());
            own.apply(AlarmChange { rule: key.0, subject: key.1.clone(), to: AlarmState::Recovered }, now);
        }
    }
}
