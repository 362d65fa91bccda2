//! Detects that this node was removed from the cluster while it is still running.
//!
//! The leader often stops replicating to a removed node before the node receives the entry that removes it.
//! The node would continue as a follower with stale tables: it would keep callers waiting for entries that
//! never arrive, and accept tokens that were revoked since. The leader therefore rejects requests made on
//! behalf of a non-member, and reports the removal when the node polls it. Only a leader of the current or a
//! later term is trusted, because a follower may not know about a new member yet.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use raftsman_storage::{Node, NodeId, StoredMembership};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::core::RaftCore;
use super::fast_failover::request_election_state;
use super::health::Health;
use super::pb;
use super::transport::peers::Peers;

/// How often each voter is polled for its election state. Polling also keeps connections open and clock
/// readings fresh, so that both are ready when they are needed.
pub(super) const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Tracks whether the leader has reported that this node is not a member. The node may be added again later.
#[derive(Debug, Default)]
pub(super) struct RemovalTracker(watch::Sender<RemovalState>);

#[derive(Debug, Default)]
struct RemovalState {
    leader_contacts: u64,
    is_removed: bool,
}

impl RemovalTracker {
    pub(super) fn is_removed(&self) -> bool {
        self.0.borrow().is_removed
    }

    pub(super) async fn removed(&self) {
        self.0.subscribe().wait_for(|state| state.is_removed).await.expect("self owns the sender");
    }

    /// Clears the removed flag, because a leader sends entries and heartbeats only to members.
    pub(super) fn record_leader_contact(&self) {
        self.0.send_if_modified(|state| {
            *state = RemovalState { leader_contacts: state.leader_contacts + 1, is_removed: false };
            // No task waits for the flag to be cleared, so skip the notification.
            false
        });
    }

    fn leader_contacts(&self) -> u64 {
        self.0.borrow().leader_contacts
    }

    /// Marks this node as removed, unless a leader has contacted it since the poll started. The argument is
    /// the contact count at the start of the poll.
    fn mark_removed(&self, leader_contacts: u64) {
        let is_newly_removed = self.0.send_if_modified(|state| {
            state.leader_contacts == leader_contacts && !std::mem::replace(&mut state.is_removed, true)
        });
        if is_newly_removed {
            raftsman_log::warn!(
                "this node was removed from the cluster and rejects all requests; it can be stopped"
            );
        }
    }
}

/// Polls the other voters once per [`POLL_INTERVAL`], to measure round trips, to learn their health and to detect
/// this node's removal.
pub(super) async fn poll_voters(
    core: Arc<dyn RaftCore>,
    peers: Arc<Peers>,
    health: Arc<Health>,
    removal: Arc<RemovalTracker>,
    stop: CancellationToken,
) {
    let mut ticker = health.ticker(POLL_INTERVAL);
    loop {
        tokio::select! {
            _ = ticker.tick() => {}
            () = stop.cancelled() => return,
        }
        let (metrics, leader_contacts) = (core.metrics(), removal.leader_contacts());
        let others = other_voters(&metrics.membership_config, peers.identity.id);
        let polls = others.iter().map(|(id, node)| async {
            let sent = peers.local_clock.monotonic();
            let response = request_election_state(&peers, *id, &node.peer_addr, POLL_INTERVAL).await;
            health.voters.lock().record_poll(*id, response.as_ref().ok());
            let Ok(response) = response.inspect_err(|error| peers.log_failure(*id, error)) else { return };
            peers.log_success(*id);
            peers
                .round_trips
                .lock()
                .record(*id, peers.local_clock.monotonic().saturating_duration_since(sent));
            if let Some(vote) = response.vote.filter(|vote| vote.committed) {
                health.record_elected_term(vote.term);
            }
            if reports_removal(&response, metrics.current_term) {
                removal.mark_removed(leader_contacts);
            }
        });
        tokio::select! {
            _ = join_all(polls) => {}
            () = stop.cancelled() => return,
        }
    }
}

fn reports_removal(response: &pb::StandingResponse, own_term: u64) -> bool {
    response.leads_without_you && response.vote.as_ref().is_some_and(|vote| vote.term >= own_term)
}

fn other_voters(stored: &StoredMembership, me: NodeId) -> Vec<(NodeId, Node)> {
    let membership = stored.membership();
    let voters = membership.voter_ids().filter(|id| *id != me);
    voters.filter_map(|id| Some((id, membership.get_node(&id)?.clone()))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removal_reported_by_leader_of_earlier_term_is_ignored() {
        let response = |leads_without_you, term| pb::StandingResponse {
            leads_without_you,
            vote: Some(pb::Ballot { term, ..pb::Ballot::default() }),
            ..pb::StandingResponse::default()
        };
        assert!(reports_removal(&response(true, 4), 4) && reports_removal(&response(true, 5), 4));
        assert!(!reports_removal(&response(true, 3), 4) && !reports_removal(&response(false, 4), 4));
    }

    #[test]
    fn stale_removal_response_is_ignored() {
        let removal = RemovalTracker::default();
        let contacts = removal.leader_contacts();
        removal.mark_removed(contacts);
        assert!(removal.is_removed());
        removal.record_leader_contact();
        removal.mark_removed(contacts);
        assert!(!removal.is_removed(), "a later contact from the leader must override the stale response");
    }
}
