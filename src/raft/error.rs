//! The errors of Raft operations, classified by how the caller can react.

use std::fmt;
use std::time::Duration;

use openraft::errors::{
    ChangeMembershipError, ClientWriteError, ForwardToLeader, InitializeError, LinearizableReadError,
    RaftError,
};
use raftsman_domain::FieldError;
use raftsman_storage::{Node, NodeId, Types};

use super::core::WriteError;

/// A cluster member's id, name and addresses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    pub id: NodeId,
    pub node: Node,
}

impl fmt::Display for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.node.name, self.id)
    }
}

/// Describes the current leader, for use in a "not the leader" message.
fn leader_hint(leader: &Option<Member>) -> String {
    leader
        .as_ref()
        .map_or_else(|| "no leader is known".to_owned(), |leader| format!("the leader is {leader}"))
}

/// The reason why a proposal returned no result.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// The entry was not proposed, so it was definitely not applied. Retry at the leader, which may be
    /// unknown during an election. A leader that has not reached a majority for a long time also returns this
    /// error.
    #[error("this node is not the leader; {}", leader_hint(.leader))]
    NotLeader { leader: Option<Member> },
    /// The entry was proposed, but leadership was lost before it was committed. It may or may not be applied.
    #[error("leadership was lost before the proposal was committed; its outcome is unknown")]
    Unknown,
    /// The entry was not proposed, because Raft has stopped.
    #[error("Raft has stopped on this node")]
    Stopped,
}

/// The reason why a linearizable read failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    #[error("this node is not the leader; {}", leader_hint(.leader))]
    NotLeader { leader: Option<Member> },
    #[error("no majority confirmed that this node is still the leader")]
    NoQuorum,
    #[error("cannot get the read index from the leader: {0}")]
    Leader(String),
    #[error("index {index} was not applied within {within:?}")]
    Behind { index: u64, within: Duration },
    #[error("Raft has stopped on this node")]
    Stopped,
}

/// The reason why a membership change or a leadership transfer failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MembershipError {
    #[error("this node is not the leader; {}", leader_hint(.leader))]
    NotLeader { leader: Option<Member> },
    /// The caller should retry shortly.
    #[error("another membership change is in progress; retry shortly")]
    InProgress,
    #[error("node {0} is not a member")]
    UnknownNode(NodeId),
    #[error(
        "learner {node} is {lag} entries behind, and promotion allows at most {max}; wait for it \
     to catch up"
    )]
    Lagging { node: NodeId, lag: u64, max: u64 },
    #[error("node {to} did not become the leader within {within:?}")]
    TransferFailed { to: NodeId, within: Duration },
    /// The change may still take effect.
    #[error("leadership was lost before the change was committed; its outcome is unknown")]
    Unknown,
    #[error("the cluster is already initialized")]
    AlreadyInitialized,
    #[error("membership change rejected: {0}")]
    Rejected(String),
    #[error("Raft has stopped on this node")]
    Stopped,
}

/// The reason why Raft failed to start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error("invalid Raft configuration: {}", .0.iter().map(ToString::to_string).collect::<Vec<_>>().join("; "))]
    Config(Vec<FieldError>),
    #[error("cannot start Raft: {0}")]
    Storage(String),
}

/// Why a forwarded command was not proposed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NotApplied {
    /// The target node is not the leader, is unreachable, or cannot decode the command.
    LeaderUnavailable,
    /// The leader is overloaded.
    Busy { retry_after: Duration },
    /// The leader, or every possible majority, is short of disk space.
    DiskLow,
    /// The caller's token was revoked or has expired.
    TokenEnded,
}

/// The reason why a command that was forwarded to the leader returned no reply.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ForwardError {
    /// The command was definitely not applied, and never will be.
    #[error("not applied: {reason}")]
    NotApplied { cause: NotApplied, reason: String },
    /// The command may or may not have been applied.
    #[error("the outcome is unknown: {reason}")]
    Unknown { reason: String },
}

fn member(forward: ForwardToLeader<Types>) -> Option<Member> {
    Some(Member { id: forward.leader_id?, node: forward.leader_node? })
}

impl From<ClientWriteError<Types>> for ProposeError {
    /// openraft returns `ForwardToLeader` only for an entry that it did not append. An entry that was
    /// appended and then lost is reported as discarded.
    fn from(error: ClientWriteError<Types>) -> ProposeError {
        match error {
            ClientWriteError::ForwardToLeader(forward) => ProposeError::NotLeader { leader: member(forward) },
            ClientWriteError::LogEntryDiscarded(_)
            | ClientWriteError::ChangeMembershipError(_)
            | ClientWriteError::PreconditionFailed(_) => ProposeError::Unknown,
        }
    }
}

impl From<RaftError<Types, LinearizableReadError<Types>>> for ReadError {
    fn from(error: RaftError<Types, LinearizableReadError<Types>>) -> ReadError {
        match error {
            RaftError::APIError(LinearizableReadError::ForwardToLeader(forward)) => {
                ReadError::NotLeader { leader: member(forward) }
            }
            RaftError::APIError(LinearizableReadError::QuorumNotEnough(_)) => ReadError::NoQuorum,
            RaftError::Fatal(_) => ReadError::Stopped,
        }
    }
}

impl From<WriteError> for MembershipError {
    fn from(error: WriteError) -> MembershipError {
        let error = match error {
            RaftError::APIError(error) => error,
            RaftError::Fatal(_) => return MembershipError::Stopped,
        };
        match error {
            ClientWriteError::ForwardToLeader(forward) => {
                MembershipError::NotLeader { leader: member(forward) }
            }
            ClientWriteError::LogEntryDiscarded(_) => MembershipError::Unknown,
            ClientWriteError::ChangeMembershipError(
                ChangeMembershipError::InProgress(_) | ChangeMembershipError::UncommittedLeaderLog(_),
            )
            | ClientWriteError::PreconditionFailed(_) => MembershipError::InProgress,
            ClientWriteError::ChangeMembershipError(ChangeMembershipError::LearnerNotFound(missing)) => {
                MembershipError::UnknownNode(missing.node_id)
            }
            ClientWriteError::ChangeMembershipError(
                error @ (ChangeMembershipError::EmptyMembership(_)
                | ChangeMembershipError::UnsupportedMembershipTransition(_)
                | ChangeMembershipError::NodeMetadataChanged(_)
                | ChangeMembershipError::UnprovenReadWriteIntersection(_)
                | ChangeMembershipError::WriteVoterWithoutReceiveLogs(_)
                | ChangeMembershipError::UserDefined(_)),
            ) => MembershipError::Rejected(error.to_string()),
        }
    }
}

impl From<RaftError<Types, InitializeError<Types>>> for MembershipError {
    fn from(error: RaftError<Types, InitializeError<Types>>) -> MembershipError {
        match error {
            RaftError::APIError(InitializeError::NotAllowed(_)) => MembershipError::AlreadyInitialized,
            RaftError::APIError(
                error @ (InitializeError::NotInMembers(_) | InitializeError::InvalidMembership(_)),
            ) => MembershipError::Rejected(error.to_string()),
            RaftError::Fatal(_) => MembershipError::Stopped,
        }
    }
}
