//! Finds the clusters that a recovery has split from this one, by asking the present and the former members.
//!
//! `cluster recover` cannot tell the lost nodes, so each side has to ask the other.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use parking_lot::Mutex;
use raftsman_storage::Predecessors;

use super::node::RaftNode;
use super::pb;
use super::status::Role;

/// How often a starting node looks whether Raft has loaded the membership.
const MEMBERSHIP_POLL: Duration = Duration::from_millis(2);

/// What this node reports in a handshake.
#[derive(Debug, Default)]
pub(super) struct Lineage {
    pub(super) predecessors: Mutex<Predecessors>,
    is_serving: AtomicBool,
}

/// The responses of the other nodes.
#[derive(Debug, Default)]
pub struct MemberSurvey {
    /// The nodes of clusters that were recovered from this one.
    pub successors: Vec<Rival>,
    /// The leader of a cluster from which this one was recovered, or of another successor of that cluster.
    pub former_leader: Option<Rival>,
    /// Whether the leader of this cluster has responded.
    pub has_leader: bool,
    /// The predecessors of this cluster, if a member knows of any.
    pub predecessors: Predecessors,
}

/// A node of another cluster that has the same jobs.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Rival {
    pub cluster_id: String,
    pub node: String,
}

impl MemberSurvey {
    fn record(&mut self, own: &String, predecessors: &[String], response: pb::HandshakeResponse) {
        let pb::HandshakeResponse {
            cluster_id, node, leads, predecessors: cluster_ids, former_members, ..
        } = response;
        let is_related = cluster_ids.iter().chain([&cluster_id]).any(|id| predecessors.contains(id));
        let rival = Rival { cluster_id, node: node.unwrap_or_default().name };
        if rival.cluster_id == *own {
            self.has_leader |= leads;
            if !cluster_ids.is_empty() {
                self.predecessors =
                    Predecessors { cluster_ids, former_members: former_members.into_iter().collect() };
            }
        } else if cluster_ids.contains(own) {
            self.successors.push(rival);
        } else if leads && is_related {
            self.former_leader = Some(rival);
        }
    }
}

impl RaftNode {
    pub fn set_predecessors(&self, predecessors: Predecessors) {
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

    /// Asks the other voters and learners, and the former members, until all have responded, `is_enough` holds, or the timeout has passed.
    pub async fn survey_members(
        &self,
        timeout: Duration,
        is_enough: impl Fn(&MemberSurvey) -> bool,
    ) -> MemberSurvey {
        let mut survey = MemberSurvey::default();
        let Some(own) = self.identity().cluster().filter(|_| self.awaits_repair().is_none()) else {
            return survey;
        };
        let Predecessors { cluster_ids, former_members: mut addresses } =
            self.shared.lineage.predecessors.lock().clone();
        let asking = async {
            addresses.extend(self.member_addresses().await);
            addresses.remove(&self.identity().node.peer_addr);
            let mut calls = FuturesUnordered::from_iter(addresses.iter().map(|address| self.ask(address)));
            while !is_enough(&survey)
                && let Some(response) = calls.next().await
            {
                if let Some(response) = response {
                    survey.record(&own, &cluster_ids, response);
                }
            }
        };
        // A node that stays silent counts for nothing.
        let _ = tokio::time::timeout(timeout, asking).await;
        survey
    }

    async fn member_addresses(&self) -> BTreeSet<String> {
        loop {
            let metrics = self.metrics();
            if !metrics.voters.is_empty() {
                let others = metrics.voters.iter().chain(&metrics.learners).filter(|it| it.id != self.id());
                return others.map(|it| self.shared.peers.address(it.id, &it.node.peer_addr)).collect();
            }
            tokio::time::sleep(MEMBERSHIP_POLL).await;
        }
    }

    /// The handshake names no cluster and no recipient, so that any node at the address accepts it.
    async fn ask(&self, address: &str) -> Option<pb::HandshakeResponse> {
        let peers = &self.shared.peers;
        let request = peers.request(0, pb::HandshakeRequest::default());
        peers.uncached_client(address).handshake(request).await.ok().map(tonic::Response::into_inner)
    }
}
