//! The environment in which a node runs: a real host or the simulation.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use raftsman_domain::Clock;
#[cfg(feature = "server")]
use raftsman_domain::SystemClock;
#[cfg(feature = "server")]
use raftsman_net::tls::Dialer;
use raftsman_net::tls::Port;
use raftsman_platform::Probe;
#[cfg(feature = "server")]
use raftsman_raft::TlsDial;
use raftsman_raft::{Dial, ForwardTarget, RaftNode};
#[cfg(feature = "server")]
use raftsman_storage::fatal;
use raftsman_storage::{OnFatal, StateOptions, Store, StoreError};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

/// The clock, network, storage and process of a node, either real or simulated.
pub struct NodeEnvironment {
    pub clock: Arc<dyn Clock>,
    /// Connects to the other JobTrackers.
    pub dial: Arc<dyn Dial>,
    pub open: OpenStore,
    /// Called with the reason when the node cannot continue. In production it does not return.
    pub on_fatal: OnFatal,
    /// Measures the process. `None` in the simulation, where a node has no process of its own.
    pub process: Option<Arc<Probe>>,
}

/// Opens the store in a data directory.
pub type OpenStore = Box<dyn FnOnce(&Path, StateOptions) -> Result<Store, StoreError> + Send>;

impl std::fmt::Debug for NodeEnvironment {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("NodeEnvironment")
            .field("clock", &self.clock)
            .field("dial", &self.dial)
            .finish_non_exhaustive()
    }
}

impl NodeEnvironment {
    /// Uses the host's clocks and network, and RocksDB. A disk failure exits the process.
    #[cfg(feature = "server")]
    pub(crate) fn production(peers: Dialer) -> NodeEnvironment {
        NodeEnvironment {
            clock: Arc::new(SystemClock),
            dial: Arc::new(TlsDial(peers)),
            open: Box::new(Store::open_or_repair),
            on_fatal: fatal::abort_process(),
            process: Some(Arc::new(Probe::new(Arc::new(SystemClock)))),
        }
    }
}

/// The addresses on which a node listens.
#[derive(Clone, Copy, Debug)]
pub struct ListenAddresses {
    pub client: SocketAddr,
    pub peer: SocketAddr,
}

/// The handles that [`server::serve`] needs to serve the peer port.
pub struct PeerPort {
    pub raft: RaftNode,
    pub target: Arc<dyn ForwardTarget>,
    pub stop: CancellationToken,
}

impl std::fmt::Debug for PeerPort {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("PeerPort").field("raft", &self.raft).finish_non_exhaustive()
    }
}

/// The listener for clients, which is bound but not served yet.
#[derive(Debug)]
pub struct ClientPort {
    pub listener: TcpListener,
    pub tls: Port,
}
