//! Starts a cluster of real nodes in temporary directories.

use std::path::Path;

use raftsman::api;
use raftsman::domain::{Clock, Millis, SystemClock};
use raftsman::jobtracker::backup::{self, MissedPolicy, SnapshotSummary};
use raftsman::jobtracker::{JobTracker, NodeOptions};
use raftsman::protocol::pb;
use raftsman::protocol::pb::cluster_service_client::ClusterServiceClient;
use raftsman::protocol::pb::job_service_client::JobServiceClient;
use raftsman::raft::RaftConfig;
use raftsman::storage::{DataDir, DataDirError};
use raftsman_test_kit::wait;
use tempfile::TempDir;
use tokio_util::sync::DropGuard;
use tonic::transport::Channel;

pub(crate) struct Cluster {
    pub(crate) nodes: Vec<JobTracker>,
    /// Dropped before the directories, because a running node reports damage if its files are deleted.
    stop_guards: Vec<DropGuard>,
    _dirs: Vec<TempDir>,
}

impl Cluster {
    /// Starts `count` nodes and initialises them as one cluster.
    pub(crate) async fn of(count: usize) -> Cluster {
        let cluster = Cluster::uninitialised(count).await;
        assert!(!cluster.init().await.already);
        cluster
    }

    pub(crate) async fn at_feature_level(count: usize, feature_level: u32) -> Cluster {
        let cluster = Cluster::uninitialised(count).await;
        let request = pb::InitRequest { feature_level, ..cluster.init_request() };
        assert!(!cluster.send_init(0, request).await.already);
        cluster
    }

    /// Starts a cluster whose nodes have the options that `change` sets.
    pub(crate) async fn with(count: usize, change: impl Fn(&mut NodeOptions)) -> Cluster {
        let tune = |_, mut options| {
            change(&mut options);
            options
        };
        let cluster = Cluster::uninitialised_with(count, tune).await;
        assert!(!cluster.init().await.already);
        cluster
    }

    /// Starts `count` nodes without initialising a cluster.
    pub(crate) async fn uninitialised(count: usize) -> Cluster {
        Cluster::uninitialised_with(count, |_, options| options).await
    }

    /// Starts uninitialised nodes. `tune` receives the zero-based index and the options of each node.
    pub(crate) async fn uninitialised_with(
        count: usize,
        tune: impl Fn(usize, NodeOptions) -> NodeOptions,
    ) -> Cluster {
        let mut cluster = Cluster { nodes: Vec::new(), stop_guards: Vec::new(), _dirs: Vec::new() };
        for n in 1..=count {
            let dir = tempfile::tempdir().expect("a temporary directory");
            let options = tune(n - 1, test_options(&format!("n{n}"), dir.path()));
            cluster.start(options, dir).await;
        }
        cluster
    }

    /// Starts one node on an existing data directory.
    pub(crate) async fn on(dir: TempDir, name: &str) -> Cluster {
        Cluster::on_with(dir, name, |_| ()).await
    }

    /// Like [`Cluster::on`], with changed options.
    pub(crate) async fn on_with(dir: TempDir, name: &str, change: impl FnOnce(&mut NodeOptions)) -> Cluster {
        let mut cluster = Cluster { nodes: Vec::new(), stop_guards: Vec::new(), _dirs: Vec::new() };
        // A single node cannot lose an election to another, and the default timers elect it sooner.
        let mut options = NodeOptions { raft: RaftConfig::default(), ..test_options(name, dir.path()) };
        change(&mut options);
        cluster.start(options, dir).await;
        cluster
    }

    async fn start(&mut self, options: NodeOptions, dir: TempDir) {
        let (node, port) = JobTracker::start(options).await.expect("the node starts");
        tokio::spawn(api::serve(node.clone(), port));
        self.stop_guards.push(node.stopping().clone().drop_guard());
        self.nodes.push(node);
        self._dirs.push(dir);
    }

    /// Stops all nodes, and returns their data directories once these are unlocked.
    pub(crate) async fn stop_and_keep_dirs(mut self) -> Vec<TempDir> {
        for node in self.nodes.drain(..) {
            wait::within("the shutdown", node.shutdown()).await;
        }
        for dir in &self._dirs {
            wait_until_unlocked(dir.path()).await;
        }
        std::mem::take(&mut self._dirs)
    }

    /// Initialises the cluster through the first node.
    pub(crate) async fn init(&self) -> pb::InitResponse {
        self.init_at(0).await
    }

    /// Initialises the cluster through the given node.
    pub(crate) async fn init_at(&self, node: usize) -> pb::InitResponse {
        self.send_init(node, self.init_request()).await
    }

    /// Returns the request that creates a cluster of all nodes.
    pub(crate) fn init_request(&self) -> pb::InitRequest {
        let addresses = self.nodes.iter().map(|node| node.peer_addr().to_string()).collect();
        pb::InitRequest { addresses, ..Default::default() }
    }

    async fn send_init(&self, node: usize, request: pb::InitRequest) -> pb::InitResponse {
        let mut client = ClusterServiceClient::new(self.channel(node).await);
        client.init(request).await.expect("the cluster is created").into_inner()
    }

    pub(crate) async fn channel(&self, node: usize) -> Channel {
        let address = format!("http://{}", self.nodes[node].client_addr());
        Channel::from_shared(address)
            .expect("an address")
            .connect()
            .await
            .expect("the node accepts connections")
    }

    pub(crate) async fn jobs(&self, node: usize) -> JobServiceClient<Channel> {
        JobServiceClient::new(self.channel(node).await)
    }

    pub(crate) async fn leader(&self) -> usize {
        self.leader_among(&vec![true; self.nodes.len()]).await
    }

    /// Waits until one of the nodes that are marked in `candidates` is the leader, and returns its index.
    pub(crate) async fn leader_among(&self, candidates: &[bool]) -> usize {
        let leads = |n: &usize| candidates[*n] && self.nodes[*n].leader().is_some();
        wait::until_async("a leader", async || (0..self.nodes.len()).find(leads)).await
    }

    pub(crate) async fn stop(self) {
        for node in &self.nodes {
            wait::within("the shutdown", node.shutdown()).await;
        }
    }
}

/// Returns options under which a busy machine causes no election or reclaim, and a full disk rejects no job.
fn test_options(name: &str, dir: &Path) -> NodeOptions {
    let mut options = NodeOptions::on_loopback(name, dir);
    options.raft.election_timeout_min = Millis::from_secs(2);
    options.raft.election_timeout_max = Millis::from_secs(3);
    options.sessions.stop_working_after = wait::TIMEOUT;
    options.sessions.reclaim_after = 2 * wait::TIMEOUT;
    options.disk_free_min_percent = 0;
    options
}

/// Waits until the tasks of a stopped node have released its data directory.
pub(crate) async fn wait_until_unlocked(dir: &Path) {
    let is_unlocked = async || !matches!(DataDir::open_existing(dir), Err(DataDirError::Locked(_)));
    wait::until_async("the data directory to be unlocked", is_unlocked).await;
}

/// Restores a snapshot into a new cluster of one node, and checks that a second restore there is rejected.
pub(crate) async fn restore(file: &Path, summary: &SnapshotSummary, missed: MissedPolicy) -> Cluster {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let options = NodeOptions::on_loopback("r1", dir.path());
    let restored = backup::restore(file, summary, &options, (SystemClock.wall(), missed)).await;
    let restored = restored.expect("the snapshot is restored");
    assert_ne!(restored.cluster_id, summary.head.cluster_id);
    let again = backup::restore(file, summary, &options, (SystemClock.wall(), missed)).await;
    let rejected = again.expect_err("the directory is in use").to_string();
    assert!(rejected.contains("is already a JobTracker data directory"), "{rejected}");
    let cluster = Cluster::on(dir, "r1").await;
    cluster.leader().await;
    cluster
}
