//! Cluster initialization, membership changes and leadership transfer, as requested by an operator or a
//! shutdown.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use openraft::{ChangeMembers, ServerState};
use raftsman_domain::SystemClock;
use raftsman_state_machine::schema::level;
use raftsman_storage::{Node, NodeId};
use tokio_util::sync::CancellationToken;

use super::core::{MembershipChange, RaftCore};
use super::error::{Member, MembershipError};
use super::identity::{IdentityError, PeerIdentity};
use super::leadership::Leader;
use super::node::RaftNode;
use super::pb;
use super::status::{NodeMetrics, Role, is_joint};
use super::transport::convert;
use super::transport::dial::Dial;
use super::transport::peers::{CallError, Peers};

/// The information that a node returns about itself in a handshake.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HandshakeInfo {
    pub member: Member,
    pub cluster: Option<String>,
    /// Whether the node already has a log, which means that it is or was a cluster member.
    pub initialized: bool,
    pub version: String,
    /// The highest feature level that the node's binary supports.
    pub feature_level_max: u32,
}

impl RaftNode {
    /// Performs a handshake with the node at `address`, which checks that it does not belong to another
    /// cluster. If `expected` is set, the node must have that id.
    ///
    /// # Errors
    /// If the node does not respond, or rejects the handshake.
    pub async fn handshake(
        &self,
        address: &str,
        expected: Option<NodeId>,
        timeout: Duration,
    ) -> Result<HandshakeInfo, CallError> {
        handshake(&self.shared.peers, address, expected, timeout).await
    }

    /// Creates a new cluster with these voters, which must include this node. Call it once, on one node. If
    /// the node crashes after storing the cluster id but before writing the log, the call may be repeated
    /// with the same id.
    ///
    /// # Errors
    /// If this node already has a log or another cluster id, or is not in `members`.
    pub async fn initialize(&self, cluster: &str, members: Vec<Member>) -> Result<(), MembershipError> {
        if self.identity().cluster().is_some_and(|known| known != cluster) || self.awaits_repair().is_some() {
            return Err(MembershipError::AlreadyInitialized);
        }
        if !members.iter().any(|member| member.id == self.id()) {
            // Check this before storing the cluster id, because a node with an id can never join another
            // cluster.
            return Err(MembershipError::Rejected(format!("node {} is not among the members", self.id())));
        }
        self.identity().join(cluster).map_err(|error| match error {
            IdentityError::WrongCluster { .. } => MembershipError::AlreadyInitialized,
            other => MembershipError::Rejected(other.to_string()),
        })?;
        let members: BTreeMap<NodeId, Node> =
            members.into_iter().map(|member| (member.id, member.node)).collect();
        self.shared.core.initialize(members).await.map_err(MembershipError::from)
    }

    /// Adds a learner, which receives the log but does not vote. Returns when the change is committed,
    /// without waiting for the learner to catch up.
    ///
    /// # Errors
    /// If this node is not the leader, or another change is in progress.
    pub async fn add_learner(&self, member: Member) -> Result<(), MembershipError> {
        self.shared.core.add_learner(member.id, member.node).await.map_err(MembershipError::from)
    }

    /// Promotes a learner that has caught up to a voter.
    ///
    /// # Errors
    /// If the node lags or is not a member, or as for [`RaftNode::add_learner`].
    pub async fn promote(&self, node: NodeId) -> Result<(), MembershipError> {
        self.check_caught_up(node)?;
        let change = ChangeMembers::AddVoterIds(BTreeSet::from([node]));
        self.change_members(change).await
    }

    fn check_caught_up(&self, node: NodeId) -> Result<(), MembershipError> {
        let metrics = self.leader_metrics()?;
        let max = self.shared.config.promote_lag_max;
        if metrics.voters.iter().any(|voter| voter.id == node) {
            return Ok(());
        }
        if !metrics.learners.iter().any(|learner| learner.id == node) {
            return Err(MembershipError::UnknownNode(node));
        }
        let matched = metrics.matched.get(&node).copied().unwrap_or(0);
        let lag = metrics.last_log_index.saturating_sub(matched);
        if lag > max { Err(MembershipError::Lagging { node, lag, max }) } else { Ok(()) }
    }

    /// Removes a voter or a learner. To remove the leader, transfer leadership first.
    ///
    /// # Errors
    /// If the node is not a member or is the last voter, or as for [`RaftNode::add_learner`].
    pub async fn remove(&self, node: NodeId) -> Result<(), MembershipError> {
        let metrics = self.leader_metrics()?;
        let among = |members: &[Member]| members.iter().any(|member| member.id == node);
        let ids = BTreeSet::from([node]);
        let change = match (among(&metrics.voters), among(&metrics.learners)) {
            (true, _) => ChangeMembers::RemoveVoters(ids),
            (false, true) => ChangeMembers::RemoveNodes(ids),
            (false, false) => return Err(MembershipError::UnknownNode(node)),
        };
        self.change_members(change).await
    }

    async fn change_members(&self, change: MembershipChange) -> Result<(), MembershipError> {
        self.shared.core.change_membership(change).await.map_err(|error| match error.into() {
            // A voter change takes two entries. If only the second was rejected, the next leader completes it.
            MembershipError::NotLeader { .. } => MembershipError::Unknown,
            other => other,
        })
    }

    /// Transfers leadership to another voter, and returns once that voter leads. A transfer to this node is a
    /// no-op.
    ///
    /// # Errors
    /// If this node is not the leader, or the target is not a voter or is not elected within the election
    /// timeout.
    pub async fn transfer_leader(&self, to: NodeId) -> Result<(), MembershipError> {
        let metrics = self.leader_metrics()?;
        if !metrics.voters.iter().any(|voter| voter.id == to) {
            return Err(MembershipError::UnknownNode(to));
        }
        // openraft would reject all writes while waiting for this node to be elected again.
        if to == self.id() {
            return Ok(());
        }
        self.shared.core.trigger_transfer(to).await.map_err(|_| MembershipError::Stopped)?;
        self.wait_until_leader(to).await
    }

    /// Returns the leader, unless it is this node and has lost its majority, or another node and is silent.
    pub fn live_leader(&self) -> Option<Leader> {
        let leader = self.shared.leadership.borrow().leader.clone()?;
        let is_live = if leader.id == self.id() { self.has_quorum() } else { !self.is_leader_silent() };
        is_live.then_some(leader)
    }

    /// Whether this follower has had no message from its leader for so long that a majority would have replaced
    /// it. Without a majority, pre-votes fail and the term stays, so Raft keeps naming the last leader.
    pub fn is_leader_silent(&self) -> bool {
        let since = self.shared.leadership.borrow().since;
        let known_for = self.shared.peers.local_clock.monotonic().saturating_duration_since(since);
        let silence = self.time_since_leader_contact().map_or(known_for, |silence| silence.min(known_for));
        silence > 2 * Duration::from(self.shared.config.election_timeout_max)
    }

    /// Returns the metrics if this node is the leader. A follower's view of the membership may be stale.
    fn leader_metrics(&self) -> Result<NodeMetrics, MembershipError> {
        let metrics = self.metrics();
        if metrics.role == Role::Leader {
            return Ok(metrics);
        }
        let leader = self.shared.leadership.borrow().leader.clone();
        let leader = leader.map(|leader| Member { id: leader.id, node: leader.node });
        Err(MembershipError::NotLeader { leader })
    }

    async fn wait_until_leader(&self, to: NodeId) -> Result<(), MembershipError> {
        let timeout = self.election_time_max();
        let mut leadership = self.leadership();
        let leads = leadership.wait_for(|seen| seen.leader.as_ref().is_some_and(|leader| leader.id == to));
        match tokio::time::timeout(timeout, leads).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) => Err(MembershipError::Stopped),
            Err(_) => Err(MembershipError::TransferFailed { to, within: timeout }),
        }
    }

    /// Transfers leadership to the best successor before a shutdown. Without a successor, the other nodes
    /// elect a leader after this one exits.
    pub async fn transfer_before_shutdown(&self) {
        self.shared.health.is_stopping.store(true, Ordering::Relaxed);
        if self.metrics().role != Role::Leader {
            return;
        }
        let Some(to) = self.live_successor().await else { return };
        if let Err(error) = self.transfer_leader(to).await {
            raftsman_log::warn!(%error, "leadership transfer failed; stopping anyway");
        }
    }
}

/// Asks the node at `address` who it is. The caller needs no running node, and the call changes nothing.
///
/// # Errors
/// If the node does not respond, or rejects the connection.
pub async fn identify(
    dial: Arc<dyn Dial>,
    address: &str,
    timeout: Duration,
) -> Result<HandshakeInfo, CallError> {
    let outsider = PeerIdentity::new(0, Node::default(), None, Box::new(|_| Ok(())));
    handshake(&Peers::new(outsider, Arc::new(SystemClock), dial), address, None, timeout).await
}

/// See [`RaftNode::handshake`]. It uses a new connection, and the timeout starts after the DNS lookup.
pub(super) async fn handshake(
    peers: &Peers,
    address: &str,
    expected: Option<NodeId>,
    timeout: Duration,
) -> Result<HandshakeInfo, CallError> {
    let request = pb::HandshakeRequest {
        cluster_id: peers.identity.cluster().unwrap_or_default(),
        node_id: peers.identity.id,
        node: Some(convert::node_out(&peers.identity.node)),
        expected_id: expected.unwrap_or(0),
        expected_address: address.to_owned(),
    };
    let to = expected.unwrap_or(0);
    peers.dialer().resolve(address).await;
    let mut client = peers.uncached_client(address);
    let response = peers.call(to, timeout, client.handshake(peers.request(to, request))).await?;
    let node = response.node.map(convert::node_in).unwrap_or_default();
    Ok(HandshakeInfo {
        member: Member { id: response.node_id, node },
        cluster: Some(response.cluster_id).filter(|id| !id.is_empty()),
        initialized: response.initialized,
        version: response.version,
        feature_level_max: response.feature_level_max.max(level::FIRST),
    })
}

/// How often the leader checks for an unfinished joint consensus. It completes one that it sees in two
/// consecutive checks.
const JOINT_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Completes abandoned voter changes while this node is the leader.
///
/// A voter change takes two entries (joint consensus), and the requester or the leader may fail after the
/// first. Until the second entry, both the old and the new voters must agree, so the loss of one node may
/// cost the majority.
pub(super) async fn complete_joint_consensus(core: Arc<dyn RaftCore>, stop: CancellationToken) {
    let mut ticker = tokio::time::interval(JOINT_CHECK_INTERVAL);
    let mut seen = None;
    loop {
        tokio::select! {
            _ = ticker.tick() => {}
            () = stop.cancelled() => return,
        }
        let metrics = core.metrics();
        let stored = &metrics.membership_config;
        let leads = metrics.state == ServerState::Leader;
        let joint_log_id = stored.log_id().filter(|_| leads && is_joint(stored.membership()));
        if joint_log_id.is_some() && joint_log_id == seen {
            // An empty change makes openraft write the second entry.
            let ending = core.change_membership(ChangeMembers::AddVoterIds(BTreeSet::new()));
            let ended = tokio::select! {
                ended = ending => ended,
                () = stop.cancelled() => return,
            };
            match ended {
                Ok(()) => raftsman_log::info!("completed an unfinished membership change"),
                Err(error) => {
                    raftsman_log::info!(%error, "failed to complete an unfinished membership change")
                }
            }
        }
        seen = joint_log_id;
    }
}
