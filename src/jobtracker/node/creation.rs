//! What a node knows about the creation of its cluster. A new cluster elects a leader before it reaches its
//! initial feature level, and clients must not mistake that moment for an unfinished upgrade.

use std::sync::Arc;

use tokio::sync::{Mutex, OnceCell};

#[derive(Debug)]
pub struct ClusterCreation {
    /// Held while this node creates the cluster.
    pub lock: Arc<Mutex<()>>,
    /// Set once this node has nothing more to wait for.
    pub finished: OnceCell<()>,
    /// Whether the node already had a cluster id when it started.
    pub precedes_start: bool,
}

impl ClusterCreation {
    pub(super) fn new(precedes_start: bool) -> ClusterCreation {
        ClusterCreation { lock: Arc::default(), finished: OnceCell::new(), precedes_start }
    }

    /// Whether the cluster may still be on its way to its initial feature level.
    pub fn is_pending(&self) -> bool {
        !self.precedes_start && !self.finished.initialized()
    }
}
