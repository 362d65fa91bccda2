//! Decides whether this node can serve clients, for `/readyz` and the gRPC health service.

use std::time::Duration;

use raftsman_jobtracker::JobTracker;

/// After this long without contact, the leader may be down or unable to reach this node. Heartbeats arrive
/// several times per second.
const SILENCE_MAX: Duration = Duration::from_secs(5);

/// Returns the reason why the node is not ready, or `None` if it can serve clients.
pub(crate) fn why_not_ready(tracker: &JobTracker) -> Option<String> {
    let (raft, metrics) = (tracker.raft(), tracker.raft().metrics());
    if raft.is_removed() {
        return Some("removed from the cluster".into());
    }
    if let Some(damage) = raft.awaits_repair() {
        return Some(format!("waiting for a repair: {damage}"));
    }
    if let Some(problem) = raft.fitness().problem_ignoring_space() {
        return Some(problem);
    }
    let Some(leader) = tracker.leadership().borrow().leader.clone() else {
        return Some(match () {
            () if tracker.stopping().is_cancelled() => "stopping".into(),
            () if raft.identity().cluster().is_none() => "not part of a cluster yet".into(),
            () => "no leader is known".into(),
        });
    };
    // A restarted node remembers the last leader, which does not prove that the leader can reach it.
    let silence = match leader.id == raft.id() {
        true => raft.time_since_quorum_ack().filter(|_| metrics.voters.len() > 1).unwrap_or_default(),
        false => raft.time_since_leader_contact().unwrap_or(Duration::MAX),
    };
    if tracker.stopping().is_cancelled() {
        Some("stopping".into())
    } else if silence == Duration::MAX {
        Some(format!("the leader, {}, has not contacted this node yet", leader.node.name))
    } else if silence > SILENCE_MAX.max(2 * Duration::from(tracker.options().raft.election_timeout_max)) {
        Some(format!("no contact with the other JobTrackers for {} s", silence.as_secs()))
    } else if !tracker.has_reached_level_floor() {
        Some("waiting for the cluster to raise its feature level".into())
    } else {
        None
    }
}
