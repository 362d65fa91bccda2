//! Publishes the current leader through a watch channel.
//!
//! This node counts as the leader only once the first entry of its term is applied. Until then its tables may
//! lack entries that earlier leaders committed, so no decision may be based on them. A partitioned leader
//! still appears as the leader here until it learns of a newer one. Use `RaftNode::time_since_quorum_ack` to
//! detect that case.

use std::time::Instant;

use openraft::ServerState;
use openraft::alias::{StoredMembershipOf, WatchReceiverOf};
use openraft::async_runtime::WatchReceiver;
use openraft::metrics::RaftServerMetrics;
use raftsman_storage::{LogId, Node, NodeId, Types};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::core::RaftCore;
use super::health::Health;
use super::transport::peers::Peers;

/// The leader of a term.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Leader {
    pub id: NodeId,
    pub node: Node,
    pub term: u64,
}

/// This node's view of the current leadership.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Leadership {
    pub leader: Option<Leader>,
    /// Whether this node is the leader and has applied the first entry of its term.
    pub am_leader: bool,
    /// The highest term seen.
    pub term: u64,
    /// The monotonic time at which the other fields last changed.
    pub since: Instant,
}

impl Leadership {
    pub(super) fn unknown(since: Instant) -> Leadership {
        Leadership { leader: None, am_leader: false, term: 0, since }
    }

    fn has_same_state(&self, other: &Leadership) -> bool {
        (&self.leader, self.am_leader, self.term) == (&other.leader, other.am_leader, other.term)
    }
}

/// Derives the leadership from openraft's metrics. Pure.
fn observe(metrics: &RaftServerMetrics<Types>, applied: Option<&LogId>, since: Instant) -> Leadership {
    let term = metrics.vote.leader_id.term;
    let leading = metrics.state == ServerState::Leader;
    // After a restart, a former leader's stored vote still names it as the leader, although it no longer
    // leads.
    let leader = metrics.current_leader.filter(|id| *id != metrics.id || leading);
    let node = |id| metrics.membership_config.membership().get_node(&id).cloned().unwrap_or_default();
    let first_entry_applied = applied.is_some_and(|applied| applied.leader_id.term == term);
    Leadership {
        leader: leader.map(|id| Leader { id, node: node(id), term }),
        am_leader: leading && leader == Some(metrics.id) && first_entry_applied,
        term,
        since,
    }
}

/// Updates the watch channel until Raft stops, and passes membership changes to the peer connections and the
/// cluster clock.
pub(super) async fn publish_changes(
    core: std::sync::Arc<dyn RaftCore>,
    peers: std::sync::Arc<Peers>,
    health: std::sync::Arc<Health>,
    sender: watch::Sender<Leadership>,
    stop: CancellationToken,
) {
    let mut server = core.watch_server();
    let mut applied = core.watch_applied();
    let (mut vote, mut elected_term) = (health.vote.clone(), health.elected_term.subscribe());
    let mut membership = None;
    loop {
        let metrics = server.borrow_watched().clone();
        if membership.as_ref() != Some(&metrics.membership_config) {
            apply_membership(&peers, &metrics.membership_config);
            health.voters.lock().set_members(metrics.membership_config.membership().get_joint_config());
            membership = Some(metrics.membership_config.clone());
        }
        // A task that this change wakes may read the metrics, and must not find an earlier state there.
        core.sync_metrics().await;
        let last_applied = *applied.borrow_and_update();
        let mut seen = observe(&metrics, last_applied.as_ref(), peers.local_clock.monotonic());
        if health.has_term_ended(seen.term) {
            (seen.leader, seen.am_leader) = (None, false);
        }
        let awaits_first_entry = metrics.state == ServerState::Leader && !seen.am_leader;
        publish(&sender, seen);
        tokio::select! {
            is_running = wait_for_change(&mut server, &metrics) => if !is_running { break },
            Ok(()) = vote.changed() => {}
            Ok(()) = elected_term.changed() => {}
            changed = applied.changed(), if awaits_first_entry => if changed.is_err() { break },
            () = stop.cancelled() => break,
        }
    }
    let term = sender.borrow().term;
    publish(&sender, Leadership { term, ..Leadership::unknown(peers.local_clock.monotonic()) });
}

/// Waits for a change other than the time of the last append. Returns `false` if Raft has stopped.
async fn wait_for_change(
    server: &mut WatchReceiverOf<Types, RaftServerMetrics<Types>>,
    old: &RaftServerMetrics<Types>,
) -> bool {
    let summary = |metrics: &RaftServerMetrics<Types>| {
        (metrics.vote, metrics.state, metrics.current_leader, *metrics.membership_config.log_id())
    };
    while summary(&server.borrow_watched()) == summary(old) {
        if server.changed().await.is_err() {
            return false;
        }
    }
    true
}

fn publish(sender: &watch::Sender<Leadership>, seen: Leadership) {
    sender.send_if_modified(|published| {
        let is_changed = !published.has_same_state(&seen);
        if is_changed {
            *published = seen;
        }
        is_changed
    });
}

fn apply_membership(peers: &Peers, stored: &StoredMembershipOf<Types>) {
    let membership = stored.membership();
    peers.clock.set_voters(membership.get_joint_config().clone());
    if !membership.get_joint_config().is_empty() {
        peers.set_members(membership.nodes().map(|(id, node)| (*id, node.peer_addr.clone())).collect());
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};
    use std::sync::Arc;

    use raftsman_domain::{Clock, SystemClock};
    use raftsman_storage::types::log_id;
    use raftsman_storage::{Membership, StoredMembership, Vote};

    use super::*;

    fn metrics(state: ServerState, leader: Option<NodeId>, vote: Vote) -> RaftServerMetrics<Types> {
        let nodes =
            BTreeMap::from([(1, Node::default()), (2, Node { name: "n2".into(), ..Node::default() })]);
        let membership =
            Membership::new(vec![BTreeSet::from([1, 2])], nodes).expect("the membership is valid");
        let stored = Arc::new(StoredMembership::new(None, membership));
        RaftServerMetrics {
            id: 1,
            vote,
            state,
            current_leader: leader,
            last_leader_contact: None,
            membership_config: stored.clone(),
            committed_membership_config: stored,
        }
    }

    fn seen(state: ServerState, leader: Option<NodeId>, vote: Vote, applied: Option<LogId>) -> Leadership {
        observe(&metrics(state, leader, vote), applied.as_ref(), SystemClock.monotonic())
    }

    #[test]
    fn a_new_leader_does_not_lead_before_the_first_entry_of_its_term_is_applied() {
        let vote = Vote::new_committed(4, 1);
        assert!(!seen(ServerState::Leader, Some(1), vote, None).am_leader);
        assert!(!seen(ServerState::Leader, Some(1), vote, Some(log_id(3, 9))).am_leader);
        let leads = seen(ServerState::Leader, Some(1), vote, Some(log_id(4, 10)));
        assert!(leads.am_leader);
        assert_eq!(leads.leader.map(|leader| (leader.id, leader.term)), Some((1, 4)));
    }

    #[test]
    fn follower_reports_leader_and_its_node_details() {
        let follows = seen(ServerState::Follower, Some(2), Vote::new_committed(4, 2), Some(log_id(4, 10)));
        assert!(!follows.am_leader);
        assert_eq!(follows.leader.map(|leader| leader.node.name), Some("n2".to_owned()));
    }

    #[test]
    fn a_leader_that_restarted_does_not_lead() {
        let restarted = seen(ServerState::Follower, Some(1), Vote::new_committed(4, 1), Some(log_id(4, 10)));
        assert_eq!((restarted.leader, restarted.am_leader, restarted.term), (None, false, 4));
    }
}
