//! Starts a cluster of real nodes in temporary directories.

use std::time::Duration;

use raftsman::api;
use raftsman::jobtracker::{JobTracker, NodeOptions};
use raftsman::protocol::pb;
use raftsman::protocol::pb::cluster_service_client::ClusterServiceClient;
use raftsman::protocol::pb::job_service_client::JobServiceClient;
use raftsman::storage::{DataDir, DataDirError};
use tempfile::TempDir;
use tonic::transport::Channel;

pub(crate) struct Cluster {
    pub(crate) nodes: Vec<JobTracker>,
    _dirs: Vec<TempDir>,
}

impl Cluster {
    /// So many nodes, made one cluster, with a leader.
    pub(crate) async fn of(count: usize) -> Cluster {
        let cluster = Cluster::unmade(count).await;
        assert!(!cluster.init().await.already);
        cluster
    }

    /// The same, at the level at which JobTrackers of the first release can belong to it.
    pub(crate) async fn as_released_first(count: usize) -> Cluster {
        let cluster = Cluster::unmade(count).await;
        let wanted = pb::InitRequest { feature_level: 1, ..cluster.all() };
        assert!(!cluster.make_at(0, wanted).await.already);
        cluster
    }

    /// So many nodes with other options, made one cluster.
    pub(crate) async fn with(count: usize, change: impl Fn(&mut NodeOptions)) -> Cluster {
        let tune = |_, mut options| {
            change(&mut options);
            options
        };
        let cluster = Cluster::unmade_with(count, tune).await;
        assert!(!cluster.init().await.already);
        cluster
    }

    /// So many nodes that are no cluster yet.
    pub(crate) async fn unmade(count: usize) -> Cluster {
        Cluster::unmade_with(count, |_, options| options).await
    }

    /// The same with other options; nodes count from 0.
    pub(crate) async fn unmade_with(
        count: usize,
        tune: impl Fn(usize, NodeOptions) -> NodeOptions,
    ) -> Cluster {
        let mut cluster = Cluster { nodes: Vec::new(), _dirs: Vec::new() };
        for n in 1..=count {
            let dir = tempfile::tempdir().expect("a temporary directory");
            let options = tune(n - 1, NodeOptions::on_loopback(format!("n{n}"), dir.path()));
            cluster.start(options, dir).await;
        }
        cluster
    }

    /// One node on what a directory has.
    pub(crate) async fn on(dir: TempDir, name: &str) -> Cluster {
        let mut cluster = Cluster { nodes: Vec::new(), _dirs: Vec::new() };
        cluster.start(NodeOptions::on_loopback(name, dir.path()), dir).await;
        cluster
    }

    async fn start(&mut self, options: NodeOptions, dir: TempDir) {
        let (node, port) = JobTracker::start(options).await.expect("it starts");
        tokio::spawn(api::serve(node.clone(), port));
        self.nodes.push(node);
        self._dirs.push(dir);
    }

    /// Stops all of them, and gives their directories once nobody uses these.
    pub(crate) async fn leave(mut self) -> Vec<TempDir> {
        for node in self.nodes.drain(..) {
            node.shutdown().await;
        }
        let let_go = async {
            for dir in &self._dirs {
                while let Err(DataDirError::Locked(_)) = DataDir::open_existing(dir.path()) {
                    tokio::time::sleep(Duration::from_millis(20)).await;
                }
            }
        };
        tokio::time::timeout(Duration::from_secs(60), let_go).await.expect("all of a node ends");
        std::mem::take(&mut self._dirs)
    }

    /// Makes them one cluster.
    pub(crate) async fn init(&self) -> pb::InitResponse {
        self.init_at(0).await
    }

    /// The same, asked of another node.
    pub(crate) async fn init_at(&self, node: usize) -> pb::InitResponse {
        self.make_at(node, self.all()).await
    }

    /// Asks for one cluster of all of them.
    pub(crate) fn all(&self) -> pb::InitRequest {
        let addresses = self.nodes.iter().map(|node| node.peer_addr().to_string()).collect();
        pb::InitRequest { addresses, ..Default::default() }
    }

    async fn make_at(&self, node: usize, wanted: pb::InitRequest) -> pb::InitResponse {
        let mut client = ClusterServiceClient::new(self.channel(node).await);
        client.init(wanted).await.expect("it is made").into_inner()
    }

    pub(crate) async fn channel(&self, node: usize) -> Channel {
        let address = format!("http://{}", self.nodes[node].client_addr());
        Channel::from_shared(address).expect("an address").connect().await.expect("it listens")
    }

    pub(crate) async fn jobs(&self, node: usize) -> JobServiceClient<Channel> {
        JobServiceClient::new(self.channel(node).await)
    }

    pub(crate) async fn leader(&self) -> usize {
        self.leader_among(&vec![true; self.nodes.len()]).await
    }

    /// The leader, if it is one of those.
    pub(crate) async fn leader_among(&self, those: &[bool]) -> usize {
        let any = those.iter().position(|is| *is).expect("somebody may lead");
        loop {
            let leads = |n: &usize| those[*n] && self.nodes[*n].leader().is_some();
            if let Some(leader) = (0..self.nodes.len()).find(leads) {
                return leader;
            }
            let mut leadership = self.nodes[any].leadership();
            let _ = tokio::time::timeout(Duration::from_millis(20), leadership.changed()).await;
        }
    }

    pub(crate) async fn stop(self) {
        for node in &self.nodes {
            node.shutdown().await;
        }
    }
}
