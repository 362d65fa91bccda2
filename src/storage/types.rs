//! Raftsman's type configuration for openraft: entry payloads, apply results and node descriptions.
//!
//! openraft's serde support is disabled, so that its internal formats cannot reach the disk or the network by
//! accident. Only `encoding` converts these types to stored bytes. Leader ids follow standard Raft, with at
//! most one leader per term, so the term alone orders leaders. That choice is part of the stored format.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use raftsman_state_machine::LogEntry;
use raftsman_state_machine::schema::codec::{self, CodecError};

pub use raftsman_state_machine::Applied;

openraft::declare_raft_types!(
    /// Raftsman's choice of openraft's types.
    pub Types:
        D = Proposal,
        R = Applied,
        NodeId = NodeId,
        Node = Node,
        LeaderId = openraft::impls::leader_id_std::LeaderId<Self::Term, Self::NodeId>,
        AsyncRuntime = Runtime,
);

#[cfg(not(feature = "simulation"))]
type Runtime = openraft::TokioRuntime;
/// The Tokio runtime with a random number generator that the simulation can seed.
#[cfg(feature = "simulation")]
type Runtime = super::seeded_runtime::SeededRuntime;

/// A random id per data directory. A wiped directory is a new node.
pub type NodeId = u64;
pub type LogId = openraft::alias::LogIdOf<Types>;
pub type Vote = openraft::alias::VoteOf<Types>;
pub type Entry = openraft::alias::EntryOf<Types>;
pub type Payload = openraft::alias::PayloadOf<Types>;
pub type Membership = openraft::Membership<NodeId, Node>;
pub type StoredMembership = openraft::alias::StoredMembershipOf<Types>;
pub type SnapshotMeta = openraft::alias::SnapshotMetaOf<Types>;

/// A JobTracker's name and addresses. They are part of the membership, so the log replicates them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Node {
    pub name: String,
    /// Where the other JobTrackers connect, `host:port`.
    pub peer_addr: String,
    /// Where JobClients and TaskTrackers connect, `host:port`.
    pub client_addr: String,
}

/// A state machine entry in both encoded and decoded form, so that each conversion happens only once. The log
/// and replication share the bytes, and `apply` shares the decoded entry.
#[derive(Clone, PartialEq, Eq)]
pub struct Proposal {
    bytes: Bytes,
    entry: Arc<LogEntry>,
}

impl Proposal {
    pub fn new(entry: LogEntry) -> Proposal {
        Proposal { bytes: codec::encode_entry(&entry), entry: Arc::new(entry) }
    }

    /// # Errors
    /// If the bytes are not exactly one entry in a supported format.
    pub fn from_bytes(bytes: Bytes) -> Result<Proposal, CodecError> {
        let entry = Arc::new(codec::decode_entry(bytes.clone())?);
        Ok(Proposal { bytes, entry })
    }

    /// Returns the encoded entry, as it is stored in the log and sent to peers.
    pub fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    pub fn entry(&self) -> &Arc<LogEntry> {
        &self.entry
    }
}

impl fmt::Debug for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl fmt::Display for Proposal {
    /// Shows only sizes and the timestamp, because openraft logs entries and job payloads are user data.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} commands, {} bytes, at {}", self.entry.commands.len(), self.bytes.len(), self.entry.at)
    }
}

impl From<LogEntry> for Proposal {
    fn from(entry: LogEntry) -> Proposal {
        Proposal::new(entry)
    }
}

/// The log position `index` of the leader of `term`.
pub fn log_id(term: u64, index: u64) -> LogId {
    LogId::new_term_index(term, index)
}
