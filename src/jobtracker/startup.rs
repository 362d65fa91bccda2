//! Starts a JobTracker: binds its ports, builds the node and spawns all of its tasks.

#[cfg(feature = "server")]
use std::net::SocketAddr;

#[cfg(feature = "server")]
use futures_util::future::BoxFuture;
#[cfg(feature = "server")]
use raftsman_platform::FileShares;
#[cfg(feature = "server")]
use raftsman_raft::transport::server;
use raftsman_storage::OnFatal;
#[cfg(feature = "server")]
use tokio::net::TcpListener;
use tokio::sync::watch;

use super::alarm;
use super::background::{
    disk_guard, level_floor, log_compaction, quota_refresh, state_compaction, stats_reporter,
};
use super::leader::{self, LeaderContext, LeaderHandle};
#[cfg(feature = "server")]
use super::node::{Certificates, ClientPort, peer_dialer};
use super::node::{
    JobTracker, ListenAddresses, NodeEnvironment, NodeError, NodeOptions, PeerPort, TaskInputs,
};
#[cfg(feature = "server")]
use super::{auth, backup, traces};

impl JobTracker {
    /// Opens the data directory and starts Raft. The client port is bound, but the caller must serve it.
    ///
    /// # Errors
    /// Fails if a port is in use, the data directory cannot be used, Raft cannot start, or a recovery has replaced the cluster.
    #[cfg(feature = "server")]
    pub fn start(options: NodeOptions) -> BoxFuture<'static, Result<(JobTracker, ClientPort), NodeError>> {
        // Without the box, every calling crate would compile the whole node again; see docs/decisions/code.md.
        Box::pin(JobTracker::bind_and_start(options))
    }

    #[cfg(feature = "server")]
    async fn bind_and_start(mut options: NodeOptions) -> Result<(JobTracker, ClientPort), NodeError> {
        let may_connect = usize::try_from(FileShares::now().clients).unwrap_or(usize::MAX);
        options.connections.max = options.connections.max.min(may_connect);
        let (client_port, client_addr) = bind(&options.listen_client).await?;
        let (peer_port, peer_addr) = bind(&options.listen_peer).await?;
        let addresses = ListenAddresses { client: client_addr, peer: peer_addr };
        let peer_dialer = peer_dialer(&options)?;
        let environment = NodeEnvironment::production(peer_dialer.clone());
        let (tracker, port, inputs) = JobTracker::assemble(options, addresses, environment).await?;
        let limiter = tracker.peer_connections().clone();
        let certificates = Certificates::start(&tracker, peer_dialer)?;
        tracker.start_member_lookups();
        let (client_tls, peer_tls) = (certificates.client_port, certificates.peer_port);
        tokio::spawn(async move {
            if let Err(error) =
                server::serve(peer_port, peer_tls, limiter, port.raft, port.target, port.stop).await
            {
                raftsman_log::error!(%error, "the peer port closed");
            }
        });
        // Raft already runs, so that nodes which start together can answer each other. But nothing is dispatched or served yet.
        if let Err(error) = tracker.check_for_successor().await {
            tracker.stop_without_serving().await;
            return Err(error);
        }
        tracker.start_tasks(inputs);
        Ok((tracker, ClientPort { listener: client_port, tls: client_tls }))
    }

    /// Like [`JobTracker::start`], in the given environment. The caller must serve the peer port.
    ///
    /// # Errors
    /// Fails if the data directory cannot be used or Raft cannot start.
    pub async fn start_in(
        options: NodeOptions,
        addresses: ListenAddresses,
        environment: NodeEnvironment,
    ) -> Result<(JobTracker, PeerPort), NodeError> {
        let (tracker, port, inputs) = JobTracker::assemble(options, addresses, environment).await?;
        tracker.start_tasks(inputs);
        Ok((tracker, port))
    }

    fn start_tasks(&self, inputs: TaskInputs) {
        let TaskInputs { log, context, published, on_fatal } = inputs;
        self.spawn(log_compaction::compact_log(self.clone(), log));
        self.spawn(lead(self.clone(), context, published, on_fatal));
        self.spawn(level_floor::raise(self.clone()));
        self.spawn(stats_reporter::report(self.clone()));
        self.spawn(disk_guard::watch(self.clone()));
        self.spawn(state_compaction::watch(self.clone()));
        self.spawn(quota_refresh::watch(self.clone()));
        alarm::start(self);
        #[cfg(feature = "server")]
        self.spawn(backup::schedule::run(self.clone()));
        #[cfg(feature = "server")]
        traces::start(self);
        #[cfg(feature = "server")]
        auth::authenticate::start(self);
    }
}

/// Runs the leader's loop whenever this node is the leader. If Raft stops unexpectedly, the node would keep
/// serving requests without taking part in the cluster, so it exits in order to be restarted.
async fn lead(
    tracker: JobTracker,
    context: LeaderContext,
    published: watch::Sender<Option<LeaderHandle>>,
    on_fatal: OnFatal,
) {
    let led = leader::run(context, published).await;
    if let Err(error) = led {
        on_fatal(&error.to_string());
    } else if !tracker.stopping().is_cancelled() {
        let why = tracker.raft().fault().unwrap_or_else(|| "the Raft task was stopped".to_owned());
        on_fatal(&format!("consensus ended: {why}"));
    }
}

#[cfg(feature = "server")]
async fn bind(address: &str) -> Result<(TcpListener, SocketAddr), NodeError> {
    let failed = |error| NodeError::Listen { address: address.to_owned(), error };
    let listener = TcpListener::bind(address).await.map_err(failed)?;
    let bound = listener.local_addr().map_err(failed)?;
    Ok((listener, bound))
}
