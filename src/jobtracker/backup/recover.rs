//! Recovers from the loss of a majority's disks: a surviving node starts a new cluster from its own data.

use std::net::ToSocketAddrs;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use raftsman_domain::Timestamp;
use raftsman_net::tls::Dialer;
use raftsman_raft::{TlsDial, identify};
use raftsman_state_machine::IdFloor;
use raftsman_storage::new_cluster::{BootstrapError, KnownCluster, StoppedNode};
use raftsman_storage::{DataDir, DataDirError, Successor, blocking};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::NodeOptions;
use crate::node::peer_dialer;

/// The timeout for connecting to another node.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// The reason why a recovery did not take place.
#[derive(Debug, thiserror::Error)]
pub enum RecoverError {
    #[error(transparent)]
    Disk(#[from] BootstrapError),
    #[error(
        "{reachable} other voters of cluster {cluster_id} are reachable ({names}) and form a \
         majority with this node, so no recovery is needed; start this node normally, or power them off first if they hang"
    )]
    MajorityAvailable { reachable: usize, cluster_id: String, names: String },
}

/// A stopped node from which a new cluster can be started.
#[derive(Debug)]
pub struct Recovery {
    node: StoppedNode,
    known: KnownCluster,
}

/// The consequences of a recovery, for the operator to confirm.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecoveryImpact {
    /// The old cluster.
    pub cluster_id: String,
    /// The surviving node.
    pub node: String,
    /// The voters that are left behind.
    pub others: Vec<String>,
    /// Any log entries after this index are lost.
    pub last_index: u64,
    /// The term of that entry. Of two logs, the one with the higher term is newer, whatever their indexes.
    pub last_term: u64,
    pub time: Timestamp,
}

impl Recovery {
    /// Opens a stopped node and checks that the other voters are really unreachable.
    ///
    /// # Errors
    /// Fails if the disk cannot be read or a majority is still available.
    pub async fn prepare(dir: &Path) -> Result<Recovery, RecoverError> {
        Recovery::prepare_with(dir, None).await
    }

    /// Like [`Recovery::prepare`], with the node's TLS settings for asking the other voters who they are.
    ///
    /// # Errors
    /// Fails if the disk cannot be read or a majority is still available.
    pub async fn prepare_with(dir: &Path, options: Option<&NodeOptions>) -> Result<Recovery, RecoverError> {
        let dial = Arc::new(TlsDial(
            options.and_then(|options| peer_dialer(options).ok()).unwrap_or_else(Dialer::plain),
        ));
        let node = StoppedNode::open_or_salvage(dir).await?;
        let known = node.cluster()?;
        let others = known.voters.iter().filter(|(id, _)| **id != known.node_id);
        let probes = others.map(async |(id, other)| {
            match identify(dial.clone(), &other.peer_addr, CONNECT_TIMEOUT).await {
                // An emptied node has the same address, but another id.
                Ok(found) => (found.member.id == *id
                    && found.cluster.is_none_or(|cluster| cluster == known.cluster_id))
                .then(|| other.name.clone()),
                // It may be a voter that is frozen or requires TLS, and recovering beside it could create two clusters.
                Err(_) => is_reachable(&other.peer_addr).await.then(|| {
                    format!("{} [identity not confirmed; stop it if it has lost its data]", other.name)
                }),
            }
        });
        let names: Vec<String> = join_all(probes).await.into_iter().flatten().collect();
        // Neither a learner nor a damaged node counts towards a majority.
        let can_vote = known.voters.contains_key(&known.node_id) && node.damage().is_none();
        let alive = names.len() + usize::from(can_vote);
        if names.is_empty() || alive * 2 <= known.voters.len() {
            return Ok(Recovery { node, known });
        }
        let (reachable, names) = (names.len(), names.join(", "));
        Err(RecoverError::MajorityAvailable { reachable, cluster_id: known.cluster_id, names })
    }

    /// Describes the damage, if only a part of the node's files could be salvaged.
    pub fn damage(&self) -> Option<&str> {
        self.node.damage()
    }

    pub fn impact(&self) -> RecoveryImpact {
        let name = |id| self.known.voters.get(&id).map(|node| node.name.clone()).unwrap_or_default();
        let others = self.known.voters.keys().filter(|id| **id != self.known.node_id);
        RecoveryImpact {
            cluster_id: self.known.cluster_id.clone(),
            node: match self.known.node.name.as_str() {
                "" => self.known.node_id.to_string(),
                name => name.to_owned(),
            },
            others: others.map(|id| name(*id)).collect(),
            last_index: self.known.last_index,
            last_term: self.known.last_term,
            time: self.known.time,
        }
    }

    /// Makes the node the first member of a new cluster and returns that cluster's id.
    ///
    /// # Errors
    /// Fails on a disk error. The recovery can then be retried.
    pub async fn begin(self, floor: impl Into<IdFloor>) -> Result<String, RecoverError> {
        Ok(self.node.bootstrap_new_cluster(floor.into()).await?.cluster_id)
    }
}

/// A stopped node that does not serve because of a recovery.
#[derive(Debug)]
pub struct SupersededNode {
    data_dir: DataDir,
    pub successor: Successor,
}

impl SupersededNode {
    /// Returns `None` if the node has not found a recovery.
    ///
    /// # Errors
    /// Fails if the data directory is in use or cannot be read.
    pub fn open(dir: &Path) -> Result<Option<SupersededNode>, DataDirError> {
        let data_dir = DataDir::open_existing(dir)?;
        Ok(data_dir.successor().map(|successor| SupersededNode { data_dir, successor }))
    }

    /// Makes the node ignore its successor.
    ///
    /// # Errors
    /// Fails if the data directory cannot be written.
    pub fn reinstate(mut self) -> Result<(), DataDirError> {
        self.data_dir.set_successor(Successor { is_overruled: true, ..self.successor })
    }
}

/// Returns whether `address` accepts TCP connections.
async fn is_reachable(address: &str) -> bool {
    let address = address.to_owned();
    let found = blocking(move || address.to_socket_addrs().map(Vec::from_iter)).await;
    let Ok(Ok(addresses)) = found else { return false };
    matches!(timeout(CONNECT_TIMEOUT, TcpStream::connect(&addresses[..])).await, Ok(Ok(_)))
}
