//! Detects a leader that is frozen, cut off or without power. Its host rejects no connection, so only its silence shows it.
//!
//! Three conditions must hold, which takes one and a half election timeouts:
//!
//! 1. This node has received nothing from the leader for half a timeout.
//! 2. The leader then fails to answer a probe within a whole timeout. The probe involves neither Raft nor the disk, so a
//!    leader that is merely busy answers it. So does a healthy leader after this node itself was paused.
//! 3. A majority of the voters has received nothing from it for a timeout. A follower that is cut off alone therefore
//!    disturbs nobody, as with a pre-vote.

use std::collections::BTreeSet;
use std::time::Duration;

use raftsman_storage::NodeId;

use super::FastFailover;
use crate::leadership::Leader;
use crate::pb;
use crate::transport::peers::ConnectionKind;

impl FastFailover {
    /// Returns when all three conditions hold.
    pub(super) async fn wait_for_silence(&self, leader: &Leader) {
        loop {
            let silence = self.silence_of(leader);
            if silence < self.timeout / 2 {
                tokio::time::sleep(self.timeout / 2 - silence).await;
            } else if self.answers_probe(leader).await {
                tokio::time::sleep(self.timeout / 2).await;
            } else if self.silence_of(leader) >= self.timeout
                && self.majority_agrees(leader, self.timeout).await
            {
                return;
            }
        }
    }

    /// A leader that this node has never heard from, as after a restart, is left to the election timers.
    fn silence_of(&self, leader: &Leader) -> Duration {
        self.health.contact.silence_of(leader.term, self.peers.local_clock.monotonic()).unwrap_or_default()
    }

    /// Opens a watch stream. A failure counts only at the end of the timeout, because the connection may just have broken.
    async fn answers_probe(&self, leader: &Leader) -> bool {
        let probing = async {
            let mut client = self.peers.client(leader.id, &leader.node.peer_addr, ConnectionKind::Watch);
            while client.watch(self.peers.request(leader.id, pb::WatchRequest {})).await.is_err() {
                tokio::time::sleep(self.timeout / 4).await;
            }
        };
        tokio::time::timeout(self.timeout, probing).await.is_ok()
    }

    /// Returns whether this node and the voters that have not heard from the leader for `silence` are a majority.
    pub(super) async fn majority_agrees(&self, leader: &Leader, silence: Duration) -> bool {
        let membership = self.core.metrics().membership_config.membership().clone();
        let mut responses = self.poll_voters(Some(leader.id), 2 * self.step()).await;
        responses.retain(|_, response| Duration::from_millis(response.leader_silence_ms) >= silence);
        let agreeing: BTreeSet<NodeId> = responses.into_keys().chain([self.me()]).collect();
        // During a membership change there are two sets of voters.
        let mut configurations = membership.get_joint_config().iter();
        configurations.all(|voters| 2 * voters.intersection(&agreeing).count() > voters.len())
    }
}
