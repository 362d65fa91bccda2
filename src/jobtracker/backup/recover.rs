//! The way on when the disks of a majority are gone: a node that is left begins a new cluster with what it has.

use std::net::ToSocketAddrs;
use std::path::Path;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::domain::Timestamp;
use crate::machine::IdFloor;
use crate::store::anew::{AnewError, KnownCluster, StoppedNode};
use crate::store::blocking;

/// How long another node may take to take a connection.
const ANSWERS_WITHIN: Duration = Duration::from_secs(2);

/// Why the node is as it was.
#[derive(Debug, thiserror::Error)]
pub enum RecoverError {
    #[error(transparent)]
    Disk(#[from] AnewError),
    #[error(
        "{answer} of the other voters of cluster {cluster_id} answer at their addresses ({names}): with this node they are a \
         majority, so nothing is lost; start it as it was"
    )]
    MajorityLives { answer: usize, cluster_id: String, names: String },
}

/// A stopped node that may begin a new cluster.
#[derive(Debug)]
pub struct Recovery {
    node: StoppedNode,
    known: KnownCluster,
}

/// What is given up by it, for whoever has to agree.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lost {
    /// The old cluster.
    pub cluster_id: String,
    /// The node that goes on.
    pub node: String,
    /// The voters that must never start again.
    pub others: Vec<String>,
    /// Entries after this one are gone, if there were any.
    pub last_index: u64,
    pub time: Timestamp,
}

impl Recovery {
    /// Looks at a stopped node, and at whether the others are really gone.
    ///
    /// # Errors
    /// If its disk cannot be read, or a majority can still be had.
    pub async fn of(dir: &Path) -> Result<Recovery, RecoverError> {
        let node = StoppedNode::open_or_salvage(dir).await?;
        let known = node.cluster()?;
        let others = known.voters.iter().filter(|(id, _)| **id != known.node_id);
        let asked =
            others.map(async |(_, other)| answers(&other.peer_addr).await.then(|| other.name.clone()));
        let names: Vec<String> = join_all(asked).await.into_iter().flatten().collect();
        // A damaged node is part of no majority.
        let alive = names.len() + usize::from(node.damage().is_none());
        if names.is_empty() || alive * 2 <= known.voters.len() {
            return Ok(Recovery { node, known });
        }
        let (answer, names) = (names.len(), names.join(", "));
        Err(RecoverError::MajorityLives { answer, cluster_id: known.cluster_id, names })
    }

    /// The damage, if the node has only what was still readable of its files.
    pub fn damage(&self) -> Option<&str> {
        self.node.damage()
    }

    pub fn lost(&self) -> Lost {
        let name = |id| self.known.voters.get(&id).map(|node| node.name.clone()).unwrap_or_default();
        let others = self.known.voters.keys().filter(|id| **id != self.known.node_id);
        Lost {
            cluster_id: self.known.cluster_id.clone(),
            node: name(self.known.node_id),
            others: others.map(|id| name(*id)).collect(),
            last_index: self.known.last_index,
            time: self.known.time,
        }
    }

    /// Makes it the first node of a new cluster; gives the cluster's id.
    ///
    /// # Errors
    /// If the disk fails. It may be tried again.
    pub async fn begin(self, floor: impl Into<IdFloor>) -> Result<String, RecoverError> {
        Ok(self.node.begin_anew(floor.into()).await?.cluster_id)
    }
}

/// Whether anybody takes connections there.
async fn answers(address: &str) -> bool {
    let address = address.to_owned();
    let found = blocking(move || address.to_socket_addrs().map(Vec::from_iter)).await;
    let Ok(Ok(addresses)) = found else { return false };
    matches!(timeout(ANSWERS_WITHIN, TcpStream::connect(&addresses[..])).await, Ok(Ok(_)))
}
