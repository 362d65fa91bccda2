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
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::core::Core;
use super::hand_over::ask_standing;
use super::pb;
use super::peers::Peers;
use crate::store::{Node, NodeId, StoredMembership};

/// How often each voter is polled for its election state. Polling also keeps connections open and clock
/// readings fresh, so that both are ready when they are needed.
const KEEP_IN_TOUCH: Duration = Duration::from_secs(1);

/// Tracks whether the leader has reported that this node is not a member. The node may be added again later.
#[derive(Debug, Default)]
pub(super) struct Belonging(watch::Sender<Heard>);

#[derive(Debug, Default)]
struct Heard {
    leader_calls: u64,
    is_removed: bool,
}

impl Belonging {
    pub(super) fn is_removed(&self) -> bool {
        self.0.borrow().is_removed
    }

    pub(super) async fn removed(&self) {
        self.0.subscribe().wait_for(|heard| heard.is_removed).await.expect("self owns the sender");
    }

    /// Clears the removed flag, because a leader sends entries and heartbeats only to members.
    pub(super) fn leader_called(&self) {
        self.0.send_if_modified(|heard| {
            *heard = Heard { leader_calls: heard.leader_calls + 1, is_removed: false };
            // No task waits for the flag to be cleared, so skip the notification.
            false
        });
    }

    fn leader_calls(&self) -> u64 {
        self.0.borrow().leader_calls
    }

    /// Marks this node as removed, unless a leader has contacted it since the poll started. The argument is
    /// the contact count at the start of the poll.
    fn left_out(&self, leader_calls: u64) {
        let is_news = self.0.send_if_modified(|heard| {
            heard.leader_calls == leader_calls && !std::mem::replace(&mut heard.is_removed, true)
        });
        if is_news {
            tracing::warn!("this node was removed from the cluster and rejects all requests; it can be stopped");
        }
    }
}

/// Polls the other voters once per [`POLL_INTERVAL`], to measure round trips and to detect this node's
/// removal.
pub(super) async fn keep_in_touch(
    core: Arc<dyn Core>,
    peers: Arc<Peers>,
    belonging: Arc<Belonging>,
    stop: CancellationToken,
) {
    let mut beat = tokio::time::interval(KEEP_IN_TOUCH);
    loop {
        tokio::select! {
            _ = beat.tick() => {}
            () = stop.cancelled() => return,
        }
        let (metrics, leader_calls) = (core.metrics(), belonging.leader_calls());
        let others = others(&metrics.membership_config, peers.identity.id);
        let asked = others.iter().map(|(id, node)| async {
            // A failed poll needs no handling: it only yields no sample.
            let sent = peers.own.monotonic();
            let standing = ask_standing(&peers, *id, &node.peer_addr, KEEP_IN_TOUCH).await;
            if standing.is_ok() {
                peers.round_trips.lock().record(*id, peers.own.monotonic().saturating_duration_since(sent));
            }
            if standing.is_ok_and(|standing| leaves_out(&standing, metrics.current_term)) {
                belonging.left_out(leader_calls);
            }
        });
        tokio::select! {
            _ = join_all(asked) => {}
            () = stop.cancelled() => return,
        }
    }
}

fn leaves_out(standing: &pb::StandingResponse, own_term: u64) -> bool {
    standing.leads_without_you && standing.vote.as_ref().is_some_and(|vote| vote.term >= own_term)
}

fn others(stored: &StoredMembership, me: NodeId) -> Vec<(NodeId, Node)> {
    let membership = stored.membership();
    let voters = membership.voter_ids().filter(|id| *id != me);
    voters.filter_map(|id| Some((id, membership.get_node(&id)?.clone()))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leader_of_an_earlier_term_does_not_know_who_belongs() {
        let says = |leads_without_you, term| pb::StandingResponse {
            leads_without_you,
            vote: Some(pb::Ballot { term, ..pb::Ballot::default() }),
            ..pb::StandingResponse::default()
        };
        assert!(leaves_out(&says(true, 4), 4) && leaves_out(&says(true, 5), 4));
        assert!(!leaves_out(&says(true, 3), 4) && !leaves_out(&says(false, 4), 4));
    }

    #[test]
    fn an_answer_that_the_leader_overtook_is_not_believed() {
        let belonging = Belonging::default();
        let contacts = belonging.leader_calls();
        belonging.left_out(contacts);
        assert!(belonging.is_removed());
        belonging.leader_called();
        belonging.left_out(contacts);
        assert!(!belonging.is_removed(), "a later contact from the leader must override the stale response");
    }
}
