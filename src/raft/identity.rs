//! This node's identity and cluster id, and the check that a peer request reached the intended node.
//!
//! Every request between JobTrackers names the cluster, the sender and the recipient. A node rejects requests
//! for other recipients: after an address was reassigned or a data directory was wiped, it must not accept
//! votes or entries meant for another node id. A node without a cluster joins the cluster of the first leader
//! or candidate that addresses it by its id, and persists that choice.

use std::sync::Arc;

use parking_lot::Mutex;
use raftsman_storage::{Node, NodeId};
use tonic::metadata::{AsciiMetadataValue, MetadataMap};
use tonic::{Code, Status};

/// The maximum length of a cluster id, which is sent as gRPC metadata.
const CLUSTER_CHARS_MAX: usize = 64;

const CLUSTER: &str = "raftsman-cluster";
const FROM: &str = "raftsman-from";
const TO: &str = "raftsman-to";

/// Stores the cluster's id durably before it is used; called at most once.
pub type PersistClusterId = Box<dyn Fn(&str) -> std::io::Result<()> + Send + Sync>;

/// This node's id, addresses and cluster id, as its peers see them.
pub struct PeerIdentity {
    pub id: NodeId,
    pub node: Node,
    cluster: Mutex<Option<String>>,
    persist: PersistClusterId,
}

/// The reason why a peer request failed the identity check. The messages are written for operators.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum IdentityError {
    #[error(
        "this is node {is}, not node {meant}; check whether its data directory was wiped or \
         its address was reassigned"
    )]
    WrongNode { is: NodeId, meant: NodeId },
    #[error(
        "this node belongs to cluster {is}, not to {theirs}; if it was recovered, see `raftsman help sites`; otherwise, to \
         move it, give it an empty data directory"
    )]
    WrongCluster { is: String, theirs: String },
    #[error("invalid cluster id {0:?}: expected 1 to {CLUSTER_CHARS_MAX} letters, digits or hyphens")]
    InvalidClusterId(String),
    #[error(
        "this node advertises {is}, but was contacted at {used}; correct one of the two addresses \
     in the configuration"
    )]
    WrongAddress { is: String, used: String },
    #[error("node {0} received a request from its own id; two nodes share a data directory or an id")]
    DuplicateNodeId(NodeId),
    #[error("request metadata {0} is missing or invalid")]
    MissingMetadata(&'static str),
    #[error("failed to store the cluster id: {0}")]
    PersistFailed(String),
}

impl From<IdentityError> for Status {
    fn from(error: IdentityError) -> Status {
        Status::new(Code::FailedPrecondition, error.to_string())
    }
}

/// The cluster, the sender and the recipient of a request, as carried in its gRPC metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Envelope {
    /// Empty for a node without a cluster.
    pub(super) cluster: String,
    pub(super) from: NodeId,
    pub(super) to: NodeId,
}

impl std::fmt::Debug for PeerIdentity {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("PeerIdentity").field("id", &self.id).field("node", &self.node).finish_non_exhaustive()
    }
}

impl PeerIdentity {
    /// Creates the identity. `cluster` is the stored cluster id, if there is one.
    pub fn new(
        id: NodeId,
        node: Node,
        cluster: Option<String>,
        persist: PersistClusterId,
    ) -> Arc<PeerIdentity> {
        Arc::new(PeerIdentity { id, node, cluster: Mutex::new(cluster), persist })
    }

    pub fn cluster(&self) -> Option<String> {
        self.cluster.lock().clone()
    }

    /// Joins a cluster permanently.
    ///
    /// # Errors
    /// If this node belongs to another cluster, or the id is invalid or cannot be stored.
    pub fn join(&self, cluster: &str) -> Result<(), IdentityError> {
        let mut mine = self.cluster.lock();
        match mine.as_deref() {
            Some(is) if is == cluster => Ok(()),
            Some(is) => Err(IdentityError::WrongCluster { is: is.to_owned(), theirs: cluster.to_owned() }),
            None => {
                check_cluster(cluster)?;
                (self.persist)(cluster).map_err(|error| IdentityError::PersistFailed(error.to_string()))?;
                *mine = Some(cluster.to_owned());
                Ok(())
            }
        }
    }

    /// Checks the envelope of a Raft request. A node without a cluster joins the sender's cluster.
    pub(super) fn check_request(&self, metadata: &MetadataMap) -> Result<Envelope, IdentityError> {
        let envelope = Envelope::read(metadata)?;
        if envelope.from == self.id {
            return Err(IdentityError::DuplicateNodeId(self.id));
        }
        if envelope.to != self.id {
            return Err(IdentityError::WrongNode { is: self.id, meant: envelope.to });
        }
        if !envelope.cluster.is_empty() {
            self.join(&envelope.cluster)?;
        }
        Ok(envelope)
    }

    /// Checks a handshake, which may come from a node without a cluster. It has no side effects.
    pub(super) fn check_handshake(
        &self,
        cluster: &str,
        expected: NodeId,
        address: &str,
    ) -> Result<(), IdentityError> {
        if expected != 0 && expected != self.id {
            return Err(IdentityError::WrongNode { is: self.id, meant: expected });
        }
        if let Some(is) = self.cluster().filter(|is| !cluster.is_empty() && is != cluster) {
            return Err(IdentityError::WrongCluster { is, theirs: cluster.to_owned() });
        }
        if !address.is_empty() && address != self.node.peer_addr {
            return Err(IdentityError::WrongAddress {
                is: self.node.peer_addr.clone(),
                used: address.to_owned(),
            });
        }
        Ok(())
    }

    pub(super) fn envelope(&self, to: NodeId) -> Envelope {
        Envelope { cluster: self.cluster().unwrap_or_default(), from: self.id, to }
    }
}

impl Envelope {
    pub(super) fn write(&self, metadata: &mut MetadataMap) {
        let cluster = self.cluster.parse().expect("the cluster id was validated when the node joined");
        metadata.insert(CLUSTER, cluster);
        metadata.insert(FROM, number(self.from));
        metadata.insert(TO, number(self.to));
    }

    pub(super) fn read(metadata: &MetadataMap) -> Result<Envelope, IdentityError> {
        let text = |name: &'static str| {
            metadata
                .get(name)
                .and_then(|value| value.to_str().ok())
                .ok_or(IdentityError::MissingMetadata(name))
        };
        let number = |name| text(name)?.parse().map_err(|_| IdentityError::MissingMetadata(name));
        Ok(Envelope { cluster: text(CLUSTER)?.to_owned(), from: number(FROM)?, to: number(TO)? })
    }
}

fn check_cluster(id: &str) -> Result<(), IdentityError> {
    let allowed = id.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
    let is_valid = allowed && !id.is_empty() && id.len() <= CLUSTER_CHARS_MAX;
    if is_valid { Ok(()) } else { Err(IdentityError::InvalidClusterId(id.to_owned())) }
}

fn number(value: u64) -> AsciiMetadataValue {
    value.to_string().parse().expect("digits are ASCII")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(cluster: Option<&str>) -> Arc<PeerIdentity> {
        let address = Node { name: "n1".into(), peer_addr: "n1:5871".into(), client_addr: "n1:5870".into() };
        PeerIdentity::new(1, address, cluster.map(str::to_owned), Box::new(|_| Ok(())))
    }

    fn call(cluster: &str, from: u64, to: u64) -> MetadataMap {
        let mut metadata = MetadataMap::new();
        Envelope { cluster: cluster.to_owned(), from, to }.write(&mut metadata);
        metadata
    }

    fn other_cluster() -> IdentityError {
        IdentityError::WrongCluster { is: "river".into(), theirs: "sea".into() }
    }

    #[test]
    fn request_for_another_node_is_rejected() {
        let error =
            node(Some("river")).check_request(&call("river", 2, 9)).expect_err("the request is for node 9");
        assert_eq!(error, IdentityError::WrongNode { is: 1, meant: 9 });
        assert!(error.to_string().contains("wiped"), "the message must name the likely cause: {error}");
    }

    #[test]
    fn request_from_another_cluster_is_rejected() {
        let error = node(Some("river")).check_request(&call("sea", 2, 1));
        assert_eq!(error, Err(other_cluster()));
    }

    #[test]
    fn node_without_cluster_joins_first_caller_permanently() {
        let node = node(None);
        assert!(node.check_request(&call("", 2, 1)).is_ok(), "a sender without a cluster must be accepted");
        assert_eq!(node.cluster(), None);
        assert!(node.check_request(&call("river", 2, 1)).is_ok());
        assert_eq!(node.cluster().as_deref(), Some("river"));
        assert_eq!(node.join("sea"), Err(other_cluster()));
    }

    #[test]
    fn cluster_is_not_joined_if_its_id_cannot_be_stored() {
        let fails = Box::new(|_: &str| Err(std::io::Error::other("disk full")));
        let node = PeerIdentity::new(1, Node::default(), None, fails);
        assert_eq!(node.join("river"), Err(IdentityError::PersistFailed("disk full".into())));
        assert_eq!(node.cluster(), None);
    }

    #[test]
    fn invalid_cluster_id_is_rejected() {
        for id in ["", "a b", "line\nbreak", &"x".repeat(65)] {
            assert_eq!(node(None).join(id), Err(IdentityError::InvalidClusterId(id.to_owned())));
        }
    }

    #[test]
    fn request_without_metadata_or_from_own_id_is_rejected() {
        assert_eq!(
            node(None).check_request(&MetadataMap::new()),
            Err(IdentityError::MissingMetadata("raftsman-cluster"))
        );
        assert_eq!(node(None).check_request(&call("", 1, 1)), Err(IdentityError::DuplicateNodeId(1)));
    }

    #[test]
    fn handshake_distinguishes_wrong_id_cluster_and_address() {
        let node = node(Some("river"));
        assert_eq!(node.check_handshake("", 0, ""), Ok(()));
        assert_eq!(node.check_handshake("river", 1, "n1:5871"), Ok(()));
        assert_eq!(node.check_handshake("river", 2, ""), Err(IdentityError::WrongNode { is: 1, meant: 2 }));
        assert_eq!(node.check_handshake("sea", 0, ""), Err(other_cluster()));
        let address = IdentityError::WrongAddress { is: "n1:5871".into(), used: "n2:5871".into() };
        assert_eq!(node.check_handshake("river", 1, "n2:5871"), Err(address));
    }
}
