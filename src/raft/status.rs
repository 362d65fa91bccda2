//! A node's Raft status for `cluster status` and metrics, in plain types that do not expose openraft.

use std::collections::BTreeMap;
use std::time::Duration;

use openraft::metrics::RaftMetrics;
use openraft::{Instant as _, ServerState};
use raftsman_domain::{Timestamp, build_commit};
use raftsman_state_machine::schema::level;
use raftsman_storage::{LogId, Membership, NodeId, Types};

use super::error::Member;
use super::forward::Digest;
use super::health::{DiskHealth, Fitness, millis};
use super::pb;

/// A node's current Raft role.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    Learner,
    Follower,
    Candidate,
    Leader,
    Stopped,
}

/// This node's Raft status.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeMetrics {
    pub id: NodeId,
    pub role: Role,
    pub term: u64,
    pub leader: Option<NodeId>,
    pub last_log_index: u64,
    pub committed_index: u64,
    pub applied_index: u64,
    /// 0 if there is no snapshot.
    pub snapshot_index: u64,
    pub purged_index: u64,
    /// On a leader, the time since a majority last acknowledged it. This is the only field that reveals a
    /// partitioned leader.
    pub time_since_quorum_ack: Option<Duration>,
    pub voters: Vec<Member>,
    pub learners: Vec<Member>,
    /// Whether a voter change is in joint consensus, which requires majorities of both the old and the new
    /// voters.
    pub is_joint_consensus: bool,
    /// On a leader, the highest index known to be replicated on each other member.
    pub matched: BTreeMap<NodeId, u64>,
    /// On a leader, the time since each other member last responded.
    pub time_since_ack: BTreeMap<NodeId, Duration>,
}

/// The Raft status that another node reported.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerStatus {
    pub id: NodeId,
    pub role: Role,
    pub term: u64,
    pub leader: Option<NodeId>,
    pub last_log_index: u64,
    pub committed_index: u64,
    pub applied_index: u64,
    pub snapshot_index: u64,
    pub fitness: Fitness,
    /// Zero from releases that do not report it.
    pub disk: DiskHealth,
    pub digest: Digest,
    pub version: String,
    /// Empty from releases that do not report it.
    pub build_commit: String,
    /// The highest feature level that the node's binary supports.
    pub feature_level_max: u32,
    pub uptime: Duration,
    pub wall: Timestamp,
    /// The damage for which the node is awaiting repair, if any.
    pub damage: Option<String>,
}

fn index(id: Option<&LogId>) -> u64 {
    id.map_or(0, |id| id.index)
}

fn role(metrics: &RaftMetrics<Types>) -> Role {
    if metrics.running_state.is_err() {
        return Role::Stopped;
    }
    match metrics.state {
        ServerState::Learner => Role::Learner,
        ServerState::Follower => Role::Follower,
        ServerState::Candidate => Role::Candidate,
        ServerState::Leader => Role::Leader,
        ServerState::Shutdown => Role::Stopped,
    }
}

pub(super) fn is_joint(membership: &Membership) -> bool {
    membership.get_joint_config().len() > 1
}

/// Returns the time since a majority last acknowledged this leader. `None` on other nodes.
pub(super) fn time_since_quorum_ack(metrics: &RaftMetrics<Types>) -> Option<Duration> {
    metrics.last_quorum_acked.map(|acked| acked.elapsed())
}

impl NodeMetrics {
    /// Returns whether this node considers itself the leader, but no majority has acknowledged it within the
    /// timeout. Another node may lead by now.
    pub fn has_lost_quorum(&self, timeout: Duration) -> bool {
        self.role == Role::Leader
            && self.voters.len() > 1
            && self.time_since_quorum_ack.is_some_and(|time_since_ack| time_since_ack > timeout)
    }

    pub(super) fn from_openraft(metrics: &RaftMetrics<Types>) -> NodeMetrics {
        let membership = metrics.membership_config.membership();
        let member = |id: NodeId| Some(Member { id, node: membership.get_node(&id)?.clone() });
        let time_since_ack = metrics.heartbeat.iter().flatten();
        let matched = metrics.replication.iter().flatten();
        NodeMetrics {
            id: metrics.id,
            role: role(metrics),
            term: metrics.current_term,
            leader: metrics.current_leader,
            last_log_index: metrics.last_log_index.unwrap_or(0),
            committed_index: index(metrics.local_committed.as_ref()),
            applied_index: index(metrics.last_applied.as_ref()),
            snapshot_index: index(metrics.snapshot.as_ref()),
            purged_index: index(metrics.purged.as_ref()),
            time_since_quorum_ack: time_since_quorum_ack(metrics),
            voters: membership.voter_ids().filter_map(member).collect(),
            learners: membership.non_write_voter_ids().filter_map(member).collect(),
            is_joint_consensus: is_joint(membership),
            matched: matched.map(|(id, log_id)| (*id, index(log_id.as_ref()))).collect(),
            time_since_ack: time_since_ack
                .filter_map(|(id, acked)| Some((*id, (*acked)?.elapsed())))
                .collect(),
        }
    }

    pub(super) fn to_wire(&self, digest: Digest, uptime: Duration, wall_ms: u64) -> pb::PeerStatusResponse {
        pb::PeerStatusResponse {
            wall_ms,
            node_id: self.id,
            role: role_out(self.role).into(),
            term: self.term,
            leader_id: self.leader.unwrap_or(0),
            last_log_index: self.last_log_index,
            commit_index: self.committed_index,
            applied_index: self.applied_index,
            snapshot_index: self.snapshot_index,
            disk_low: false,
            disk: None,
            fitness: None,
            damage: String::new(),
            digest: digest.value,
            digest_index: digest.index,
            admin_secret_hash: Default::default(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            build_commit: build_commit().to_owned(),
            uptime_ms: millis(uptime),
            feature_level_max: level::NEWEST,
        }
    }
}

fn role_out(role: Role) -> pb::Role {
    match role {
        Role::Learner => pb::Role::Learner,
        Role::Follower => pb::Role::Follower,
        Role::Candidate => pb::Role::Candidate,
        Role::Leader => pb::Role::Leader,
        Role::Stopped => pb::Role::Stopped,
    }
}

impl From<pb::PeerStatusResponse> for PeerStatus {
    /// A role that this version does not know is reported as stopped.
    fn from(status: pb::PeerStatusResponse) -> PeerStatus {
        let role = match status.role() {
            pb::Role::Learner => Role::Learner,
            pb::Role::Follower => Role::Follower,
            pb::Role::Candidate => Role::Candidate,
            pb::Role::Leader => Role::Leader,
            pb::Role::Stopped | pb::Role::Unspecified => Role::Stopped,
        };
        PeerStatus {
            id: status.node_id,
            role,
            term: status.term,
            leader: Some(status.leader_id).filter(|id| *id != 0),
            last_log_index: status.last_log_index,
            committed_index: status.commit_index,
            applied_index: status.applied_index,
            snapshot_index: status.snapshot_index,
            fitness: Fitness::from_wire(status.fitness.clone().unwrap_or_default()),
            disk: DiskHealth::from_wire(status.disk.unwrap_or_default()),
            digest: Digest { index: status.digest_index, value: status.digest },
            version: status.version,
            build_commit: status.build_commit,
            feature_level_max: status.feature_level_max.max(level::FIRST),
            uptime: Duration::from_millis(status.uptime_ms),
            wall: Timestamp::from_millis(status.wall_ms),
            damage: Some(status.damage).filter(|damage| !damage.is_empty()),
        }
    }
}
