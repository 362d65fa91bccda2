//! Asks the members whether one of them has been recovered into another cluster.
//!
//! `cluster recover` cannot tell the lost nodes, so they have to ask when they return.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use parking_lot::Mutex;

use super::error::Member;
use super::node::RaftNode;
use super::pb;
use super::status::Role;

/// How often a starting node looks whether Raft has loaded the membership.
const MEMBERSHIP_POLL: Duration = Duration::from_millis(2);

/// What this node reports in a handshake.
#[derive(Debug, Default)]
pub(super) struct Lineage {
    pub(super) predecessors: Mutex<Vec<String>>,
    is_serving: AtomicBool,
}

/// The responses of the other members.
#[derive(Debug, Default)]
pub struct MemberSurvey {
    /// The members that belong to a cluster which was recovered from this one: that cluster's id and the member's name.
    pub successors: Vec<(String, String)>,
    /// Whether the leader of this cluster has responded.
    pub has_leader: bool,
    /// The predecessors of this cluster, if a member knows of any.
    pub predecessors: Vec<String>,
}

impl RaftNode {
    /// Sets the ids of the clusters from which this one was recovered.
    pub fn set_predecessors(&self, predecessors: Vec<String>) {
        *self.shared.lineage.predecessors.lock() = predecessors;
    }

    /// From now on, this node counts as a leader in the surveys of others. A node that may still stop must not reassure them.
    pub fn begin_serving(&self) {
        self.shared.lineage.is_serving.store(true, Ordering::Relaxed);
    }

    /// A restarted leader resumes its role without an election, so the role alone proves nothing.
    pub(super) fn serves_as_leader(&self) -> bool {
        let metrics = self.metrics();
        let is_followed = metrics.voters.len() == 1
            || metrics.time_since_quorum_ack.is_some_and(|age| age <= self.election_time_max());
        self.shared.lineage.is_serving.load(Ordering::Relaxed) && metrics.role == Role::Leader && is_followed
    }

    /// Asks all other voters and learners, until all have responded, `is_enough` holds, or the timeout has passed.
    pub async fn survey_members(
        &self,
        timeout: Duration,
        is_enough: impl Fn(&MemberSurvey) -> bool,
    ) -> MemberSurvey {
        let mut survey = MemberSurvey::default();
        let Some(own) = self.identity().cluster().filter(|_| self.awaits_repair().is_none()) else {
            return survey;
        };
        let asking = async {
            let members = self.other_members().await;
            let mut calls = FuturesUnordered::from_iter(members.iter().map(|member| self.ask(member)));
            while !is_enough(&survey)
                && let Some(response) = calls.next().await
            {
                let Some(response) = response else { continue };
                if response.cluster_id == own {
                    survey.has_leader |= response.leads;
                    if response.predecessors.len() > survey.predecessors.len() {
                        survey.predecessors = response.predecessors;
                    }
                } else if response.predecessors.contains(&own) {
                    survey.successors.push((response.cluster_id, response.node.unwrap_or_default().name));
                }
            }
        };
        // A member that stays silent counts for nothing.
        let _ = tokio::time::timeout(timeout, asking).await;
        survey
    }

    async fn other_members(&self) -> Vec<Member> {
        loop {
            let metrics = self.metrics();
            if !metrics.voters.is_empty() {
                return metrics
                    .voters
                    .into_iter()
                    .chain(metrics.learners)
                    .filter(|it| it.id != self.id())
                    .collect();
            }
            tokio::time::sleep(MEMBERSHIP_POLL).await;
        }
    }

    /// The handshake names no cluster and no recipient, so that any node at the member's address accepts it.
    async fn ask(&self, member: &Member) -> Option<pb::HandshakeResponse> {
        let peers = &self.shared.peers;
        let address = peers.address(member.id, &member.node.peer_addr);
        let request = peers.request(0, pb::HandshakeRequest::default());
        peers.uncached_client(&address).handshake(request).await.ok().map(tonic::Response::into_inner)
    }
}
