//! A node that was removed and still runs.
//!
//! The leader stops calling it, often before it has heard of its removal, and so it goes on as a follower whose tables stand
//! still: it would keep callers waiting for entries that never come, and let in tokens that were revoked since. So the leader
//! does nothing on its behalf, and tells it so when it keeps in touch. Only a leader judges, and none of an earlier term: a
//! follower may not have heard of a new member yet.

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

/// How often each voter is asked how it stands, so that connections are warm and clocks heard before they are needed.
const KEEP_IN_TOUCH: Duration = Duration::from_secs(1);

/// Whether this node was told that it is no member. It may be added again.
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
        self.0.subscribe().wait_for(|heard| heard.is_removed).await.expect("the sender lives in self");
    }

    /// A leader sends entries and heartbeats to members alone.
    pub(super) fn leader_called(&self) {
        self.0.send_if_modified(|heard| {
            *heard = Heard { leader_calls: heard.leader_calls + 1, is_removed: false };
            // Nobody waits for this.
            false
        });
    }

    fn leader_calls(&self) -> u64 {
        self.0.borrow().leader_calls
    }

    /// The answer to a question that was asked after so many calls of a leader; one more call outdates it.
    fn left_out(&self, leader_calls: u64) {
        let is_news = self.0.send_if_modified(|heard| {
            heard.leader_calls == leader_calls && !std::mem::replace(&mut heard.is_removed, true)
        });
        if is_news {
            tracing::warn!("this node was removed from the cluster and refuses all calls; it can be stopped");
        }
    }
}

/// See [`KEEP_IN_TOUCH`].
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
            // Whoever does not answer is not heard, which is all that this is for.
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
        let asked = belonging.leader_calls();
        belonging.left_out(asked);
        assert!(belonging.is_removed());
        belonging.leader_called();
        belonging.left_out(asked);
        assert!(!belonging.is_removed(), "it was added again meanwhile");
    }
}
