//! Asks other members for their fitness, and chooses the target of a leadership transfer.

use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::stream::{FuturesOrdered, Stream, StreamExt as _};
use raftsman_domain::Millis;
use raftsman_storage::NodeId;

use super::error::MembershipError;
use super::fast_failover::request_election_state;
use super::health::{Fitness, Space};
use super::node::RaftNode;
use super::pb;
use super::status::NodeMetrics;

/// For this long after one transfer for lack of space, the next one needs a successor with ample space. Disks that hover around
/// the limit would otherwise keep moving the leadership.
const HOLD_DOWN: Duration = Duration::from_secs(15 * 60);

/// A voter that is willing to lead.
struct Successor {
    id: NodeId,
    space: Space,
    is_impaired: bool,
}

impl RaftNode {
    /// Returns the responsive voter with the most replicated entries, other than this node. `None` unless
    /// this node is the leader.
    pub fn best_successor(&self) -> Option<NodeId> {
        successors(&self.metrics(), self.shared.config.election_timeout_min).first().copied()
    }

    /// Returns the best successor that confirms that it can lead, because heartbeats alone miss a node that stopped a moment ago.
    /// A node that is low on disk space is the last resort.
    pub async fn live_successor(&self) -> Option<NodeId> {
        let (mut willing, mut last_resort) = (self.willing_successors(), None);
        while let Some(successor) = willing.next().await {
            if successor.space > Space::Low {
                return Some(successor.id);
            }
            last_resort.get_or_insert(successor.id);
        }
        last_resort
    }

    /// Returns the fit voter to which a leader that is low on disk space should hand over, if there is one.
    /// A disk with at most half of the required space is not hovering around the limit, so the hold-down does not apply to it.
    pub async fn successor_with_space(&self, free_percent: u64, free_min_percent: u64) -> Option<NodeId> {
        let is_held_down = Space::of(free_percent, free_min_percent) > Space::Critical
            && self.shared.health.last_transfer_for_space.lock().is_some_and(|at| at.elapsed() < HOLD_DOWN);
        let (mut willing, mut sufficient) = (self.willing_successors(), None);
        while let Some(Successor { id, space, is_impaired }) = willing.next().await {
            match space {
                Space::Ample if !is_impaired => return Some(id),
                Space::Sufficient if !is_impaired && !is_held_down => sufficient = sufficient.or(Some(id)),
                Space::Ample | Space::Sufficient | Space::Low | Space::Critical => {}
            }
        }
        sufficient
    }

    /// Transfers the leadership for lack of disk space, which starts the hold-down on every voter.
    ///
    /// # Errors
    /// As for [`RaftNode::transfer_leader`].
    pub async fn transfer_for_space(&self, to: NodeId) -> Result<(), MembershipError> {
        let is_transferring = &self.shared.health.is_transferring_for_space;
        is_transferring.store(true, Ordering::Relaxed);
        let transferred = self.transfer_leader(to).await;
        is_transferring.store(false, Ordering::Relaxed);
        transferred
    }

    /// Describes why this leader should not hand over to `member`. Low disk space is no reason if this node is low too.
    pub async fn transfer_obstacle(&self, member: NodeId) -> Option<String> {
        if member == self.id() {
            return None;
        }
        let timeout = self.shared.config.election_timeout_min.into();
        match self.poll_member(member, timeout).await.filter(|(standing, _)| !standing.cannot_vote) {
            None => Some("it does not respond".to_owned()),
            Some((standing, fitness)) if standing.declines_leadership => {
                fitness.problem_ignoring_space().or_else(|| Some("it declines the leadership".to_owned()))
            }
            Some((_, fitness)) => fitness.problem().filter(|_| self.fitness().space > Space::Low),
        }
    }

    /// Returns `None` for a member that does not respond, is shutting down or awaits repair.
    pub async fn fitness_of(&self, member: NodeId, timeout: Duration) -> Option<Fitness> {
        if member == self.id() {
            return Some(self.fitness());
        }
        let (standing, fitness) = self.poll_member(member, timeout).await?;
        (!standing.cannot_vote).then_some(fitness)
    }

    /// Polls the responsive voters concurrently, and yields the one with the longest log first.
    fn willing_successors(&self) -> impl Stream<Item = Successor> + Send + Unpin {
        let timeout = self.shared.config.election_timeout_min;
        let poll = |id| async move {
            let (standing, Fitness { space, .. }) = self.poll_member(id, timeout.into()).await?;
            (!standing.declines_leadership).then_some(Successor {
                id,
                space,
                is_impaired: standing.is_impaired,
            })
        };
        let polls: FuturesOrdered<_> = successors(&self.metrics(), timeout).into_iter().map(poll).collect();
        polls.filter_map(std::future::ready)
    }

    async fn poll_member(&self, id: NodeId, timeout: Duration) -> Option<(pb::StandingResponse, Fitness)> {
        let peer_addr = self.shared.peers.address(id, "");
        let mut standing = request_election_state(&self.shared.peers, id, &peer_addr, timeout).await.ok()?;
        let fitness = Fitness::from_wire(standing.fitness.take().unwrap_or_default());
        Some((standing, fitness))
    }
}

/// Returns the other voters that responded recently, ordered by longest log and then by lowest id. Pure.
fn successors(metrics: &NodeMetrics, response_age_max: Millis) -> Vec<NodeId> {
    let is_responsive = |id: &NodeId| {
        metrics.time_since_ack.get(id).is_some_and(|silence| *silence < Duration::from(response_age_max))
    };
    let others = metrics.voters.iter().map(|voter| voter.id).filter(|id| *id != metrics.id);
    let mut live: Vec<NodeId> = others.filter(is_responsive).collect();
    live.sort_by_key(|id| (std::cmp::Reverse(metrics.matched.get(id).copied()), *id));
    live
}

#[cfg(test)]
mod tests {
    use raftsman_storage::Node;

    use super::*;
    use crate::{Member, Role};

    fn metrics(matched: [(NodeId, u64); 2], silence: [(NodeId, u64); 2]) -> NodeMetrics {
        let member = |id| Member { id, node: Node::default() };
        NodeMetrics {
            id: 1,
            role: Role::Leader,
            term: 1,
            leader: Some(1),
            last_log_index: 9,
            committed_index: 9,
            applied_index: 9,
            snapshot_index: 0,
            purged_index: 0,
            time_since_quorum_ack: None,
            voters: vec![member(1), member(2), member(3)],
            learners: vec![member(4)],
            is_joint_consensus: false,
            matched: matched.into(),
            time_since_ack: silence.into_iter().map(|(id, ms)| (id, Duration::from_millis(ms))).collect(),
        }
    }

    #[test]
    fn successors_are_responsive_voters_with_longest_log_first() {
        let limit = Millis::new(500);
        assert_eq!(successors(&metrics([(2, 9), (3, 9)], [(2, 1), (3, 1)]), limit), [2, 3]);
        assert_eq!(successors(&metrics([(2, 8), (3, 9)], [(2, 1), (3, 1)]), limit), [3, 2]);
        assert_eq!(successors(&metrics([(2, 8), (3, 9)], [(2, 1), (3, 800)]), limit), [2]);
        assert_eq!(successors(&metrics([(2, 8), (3, 9)], [(2, 900), (3, 800)]), limit), [0_u64; 0]);
    }
}
