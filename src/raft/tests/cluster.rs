//! Starts, kills and restarts real nodes in this process.

use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use raftsman_domain::{Identity, Millis, SystemClock};
use raftsman_net::listener::ConnectionLimiter;
use raftsman_net::tls::Port;
use raftsman_state_machine::schema::command::ClientOpen;
use raftsman_state_machine::{Applied, Command, Envelope, LogEntry};
use raftsman_storage::{Node, NodeId, StateOptions, StateStore, Store};
use raftsman_test_kit::{ports, wait};
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::runtime::Runtime;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tracing::Dispatch;
use tracing::subscriber::NoSubscriber;

use super::super::transport::server;
use super::super::transport::server::ServeError;
use super::super::{
    Digest, ForwardError, ForwardTarget, Forwarded, Member, NotApplied, PeerIdentity, ProposeError,
    RaftConfig, RaftNode, RaftSetup,
};
use super::partition::{PartitionDial, TestNetwork};

/// The timeout of every wait in these tests. It is far longer than any step needs, but still reports a hang
/// quickly.
pub(super) const TIMEOUT: Duration = Duration::from_secs(20);

/// Returns the settings for a test that keeps using one leader. With the defaults, a stall of one second ends the
/// leader's lease, so that it rejects proposals and may be replaced.
pub(super) fn stable_leader() -> RaftConfig {
    RaftConfig {
        election_timeout_min: Millis::from_secs(5),
        election_timeout_max: Millis::from_secs(6),
        ..RaftConfig::default()
    }
}

/// A Raft node with storage and a peer port, but without the rest of a JobTracker.
pub(super) struct TestNode {
    pub(super) member: Member,
    pub(super) node: RaftNode,
    pub(super) state: StateStore,
    stop: CancellationToken,
    serving: Option<JoinHandle<Result<(), ServeError>>>,
    runtime: Option<Runtime>,
    dir: Option<TempDir>,
}

/// Proposes the commands that are forwarded to it.
struct Target {
    node: RaftNode,
    state: StateStore,
}

impl ForwardTarget for Target {
    fn forward(
        &self,
        _: crate::ForwardedCaller,
        envelope: Envelope,
        _: Duration,
    ) -> BoxFuture<'static, Result<Forwarded, ForwardError>> {
        let term = self.node.leadership().borrow().term;
        let proposed = self.node.propose(LogEntry::new(self.node.now(), [envelope]));
        Box::pin(async move {
            match proposed.await {
                Ok(Applied { index, mut replies, .. }) => {
                    Ok(Forwarded { index, term, reply: replies.pop().expect("one command yields one reply") })
                }
                Err(error @ ProposeError::Unknown) => {
                    Err(ForwardError::Unknown { reason: error.to_string() })
                }
                Err(error @ (ProposeError::NotLeader { .. } | ProposeError::Stopped)) => {
                    Err(ForwardError::NotApplied {
                        cause: NotApplied::LeaderUnavailable,
                        reason: error.to_string(),
                    })
                }
            }
        })
    }

    fn expect_relayed_request(&self, _: u64, _: IpAddr) {}

    fn digest(&self) -> Digest {
        let machine = self.state.machine().read();
        Digest { index: machine.applied_index(), value: machine.digest() }
    }
}

impl TestNode {
    fn start(
        dir: TempDir,
        address: &str,
        network: &Arc<TestNetwork>,
        config: RaftConfig,
        subscriber: Dispatch,
    ) -> TestNode {
        // The subscriber stays set until the thread ends.
        let subscribe = move || std::mem::forget(tracing::dispatcher::set_default(&subscriber));
        let mut builder = tokio::runtime::Builder::new_multi_thread();
        let runtime = builder.worker_threads(2).on_thread_start(subscribe).enable_all().build();
        let runtime = runtime.expect("failed to build the runtime");
        let (member, node, state, stop, serving) = runtime.block_on(async {
            let store =
                Store::open(dir.path(), StateOptions::production()).expect("failed to open the store");
            let id = store.data_dir.node_id();
            let listener = TcpListener::bind(address).await.expect("failed to bind the peer port");
            let address = listener.local_addr().expect("the listener is bound").to_string();
            network.register(&address, id);
            let node = Node { name: format!("n{id}"), peer_addr: address, client_addr: String::new() };
            let member = Member { id, node: node.clone() };
            let dial = Arc::new(PartitionDial { from: id, network: network.clone() });
            let Store { log, state, data_dir } = store;
            let cluster = data_dir.cluster_id();
            // The callback owns the data directory, so its lock is held as long as the node lives.
            let data_dir = Mutex::new(data_dir);
            let persist =
                move |cluster: &str| data_dir.lock().join_cluster(cluster).map_err(std::io::Error::other);
            let identity = PeerIdentity::new(id, node, cluster, Box::new(persist));
            let setup = RaftSetup { config, identity, clock: Arc::new(SystemClock), dial, repair: None };
            let node = RaftNode::start(setup, log, state.state_machine(), state.clone())
                .await
                .expect("failed to start Raft");
            let target = Arc::new(Target { node: node.clone(), state: state.clone() });
            let stop = CancellationToken::new();
            let connection_limit = ConnectionLimiter::new("JobTrackers", 256, TIMEOUT);
            let serving = tokio::spawn(server::serve(
                listener,
                Port::plain(),
                connection_limit,
                node.clone(),
                target,
                stop.clone(),
            ));
            (member, node, state, stop, serving)
        });
        let (serving, runtime, dir) = (Some(serving), Some(runtime), Some(dir));
        TestNode { member, node, state, stop, serving, runtime, dir }
    }

    pub(super) fn id(&self) -> NodeId {
        self.member.id
    }

    pub(super) fn digest(&self) -> Digest {
        let machine = self.state.machine().read();
        Digest { index: machine.applied_index(), value: machine.digest() }
    }

    /// Simulates a process crash: the sockets close without any shutdown messages. Returns immediately; the
    /// result is used to wait for the node's threads.
    pub(super) fn kill(mut self) -> KilledNode {
        let runtime = self.runtime.take().expect("the node is running");
        let ending = Some(Shutdown::of(runtime));
        let dir = self.dir.take().expect("the node has a directory");
        KilledNode { address: self.member.node.peer_addr.clone(), dir, ending }
    }

    /// Simulates SIGTERM: transfers leadership, then closes the peer port and all its streams.
    pub(super) async fn stop_gracefully(&mut self) {
        self.node.shutdown().await;
        self.stop.cancel();
        let serving = self.serving.take().expect("the node is stopped only once");
        let served =
            tokio::time::timeout(TIMEOUT, serving).await.expect("open streams must not delay the shutdown");
        served.expect("the server must not panic").expect("the listener must not fail");
    }
}

impl Drop for TestNode {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            drop(Shutdown::of(runtime));
        }
    }
}

/// Shuts a node's runtime down in the background. Dropping this waits for the end, because RocksDB aborts a process
/// that exits while another thread is closing a database.
struct Shutdown(Option<std::thread::JoinHandle<()>>);

impl Shutdown {
    fn of(runtime: Runtime) -> Shutdown {
        Shutdown(Some(std::thread::spawn(move || runtime.shutdown_timeout(TIMEOUT))))
    }
}

impl Drop for Shutdown {
    fn drop(&mut self) {
        if let Some(thread) = self.0.take() {
            thread.join().expect("the node's threads must exit");
        }
    }
}

/// The address and the data directory of a killed node, for restarting it.
pub(super) struct KilledNode {
    address: String,
    ending: Option<Shutdown>,
    dir: TempDir,
}

impl KilledNode {
    /// Makes the node restart on a different port.
    pub(super) fn with_new_port(mut self) -> KilledNode {
        self.address = ports::reserve("127.0.0.1").to_string();
        self
    }

    fn wait_for_exit(&mut self) {
        self.ending = None;
    }

    /// Returns a copy of the node's data directory.
    pub(super) fn backup(&mut self) -> TempDir {
        self.wait_for_exit();
        let copy = tempfile::tempdir().expect("failed to create a temporary directory");
        copy_files(self.dir.path(), copy.path());
        copy
    }

    /// Replaces the node's data directory with `backup`.
    pub(super) fn restore(&mut self, backup: TempDir) {
        self.wait_for_exit();
        self.dir = backup;
    }
}

fn copy_files(from: &Path, to: &Path) {
    for entry in std::fs::read_dir(from).expect("failed to list the directory") {
        let entry = entry.expect("failed to read a directory entry");
        let to = to.join(entry.file_name());
        if entry.file_type().expect("failed to read the file type").is_dir() {
            std::fs::create_dir(&to).expect("failed to create the directory");
            copy_files(&entry.path(), &to);
        } else {
            std::fs::copy(entry.path(), to).expect("failed to copy the file");
        }
    }
}

/// Nodes and the network between them.
pub(super) struct Cluster {
    pub(super) network: Arc<TestNetwork>,
    pub(super) nodes: Vec<TestNode>,
    config: RaftConfig,
    /// Receives the log events of the nodes.
    subscriber: Dispatch,
}

impl Cluster {
    /// Starts a cluster of `count` voters and waits until all of them know its first leader.
    pub(super) async fn start(count: usize, config: RaftConfig) -> Cluster {
        let mut cluster = Cluster::empty(config, Dispatch::new(NoSubscriber::new()));
        for _ in 0..count {
            cluster.add_node();
        }
        cluster.initialize().await;
        cluster.leader().await;
        // An election needs only a majority, and a follower learns the leader's address from the first entry.
        let knows_leader = |node: &TestNode| {
            let leader = node.node.leadership().borrow().leader.clone();
            leader.is_some_and(|leader| !leader.node.peer_addr.is_empty())
        };
        wait::until_async("all nodes to know the leader", async || cluster.nodes.iter().all(knows_leader))
            .await;
        cluster
    }

    pub(super) fn empty(config: RaftConfig, subscriber: Dispatch) -> Cluster {
        Cluster { network: TestNetwork::new(), nodes: Vec::new(), config, subscriber }
    }

    /// Makes all nodes voters of a new cluster.
    pub(super) async fn initialize(&self) {
        let members = self.nodes.iter().map(|node| node.member.clone()).collect();
        let initialized = self.nodes[0].node.initialize("test-cluster", members).await;
        initialized.expect("failed to initialize the cluster");
    }

    /// Starts a node that has not joined a cluster, and returns its index.
    pub(super) fn add_node(&mut self) -> usize {
        let dir = tempfile::tempdir().expect("failed to create a temporary directory");
        let (network, config) = (self.network.clone(), self.config.clone());
        let subscriber = self.subscriber.clone();
        let address = ports::reserve("127.0.0.1").to_string();
        self.nodes
            .push(outside_runtime(move || TestNode::start(dir, &address, &network, config, subscriber)));
        self.nodes.len() - 1
    }

    pub(super) fn restart(&mut self, killed: KilledNode) {
        let KilledNode { address, dir, ending } = killed;
        let (network, config) = (self.network.clone(), self.config.clone());
        let subscriber = self.subscriber.clone();
        self.nodes.push(outside_runtime(move || {
            drop(ending);
            TestNode::start(dir, &address, &network, config, subscriber)
        }));
    }

    /// Waits for a leader that has applied the first entry of its term, and returns the leader's position in
    /// `nodes`.
    pub(super) async fn leader(&self) -> usize {
        self.leader_among(|_| true).await
    }

    pub(super) async fn leader_among(&self, wanted: impl Fn(NodeId) -> bool) -> usize {
        let waiting =
            self.nodes.iter().enumerate().filter(|(_, node)| wanted(node.id())).map(|(at, node)| {
                let mut leadership = node.node.leadership();
                Box::pin(async move {
                    // A stopped node never becomes the leader.
                    match leadership.wait_for(|seen| seen.am_leader).await {
                        Ok(_) => at,
                        Err(_) => std::future::pending().await,
                    }
                })
            });
        let first = futures_util::future::select_all(waiting);
        tokio::time::timeout(TIMEOUT, first).await.expect("a leader must be elected").0
    }

    /// Proposes an entry on the current leader and returns its index. Rejected or lost proposals are retried.
    pub(super) async fn apply(&self, name: &str) -> u64 {
        wait::until_async("the entry to be applied", async || {
            let leader = &self.nodes[self.leader().await];
            leader.node.propose(entry(leader, name)).await.map(|applied| applied.index)
        })
        .await
    }

    /// Waits until all nodes have applied `index`, and asserts that their digests are equal.
    pub(super) async fn assert_converged(&self, index: u64) {
        for node in &self.nodes {
            node.node.wait_applied(index, TIMEOUT).await.expect("the node must catch up");
        }
        let digests: Vec<Digest> = self.nodes.iter().map(TestNode::digest).collect();
        assert!(digests.iter().all(|digest| *digest == digests[0]), "{digests:?}");
    }
}

/// Runs `work` on a new thread, because a runtime cannot be started inside another one.
fn outside_runtime<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    std::thread::scope(|scope| scope.spawn(work).join().expect("failed to start the node"))
}

pub(super) fn command(name: &str) -> Command {
    Command::ClientOpen(ClientOpen { identity: Identity::new(name).expect("the name is a valid identity") })
}

pub(super) fn entry(node: &TestNode, name: &str) -> LogEntry {
    LogEntry::new(node.node.now(), [command(name)])
}

/// Runs a test scenario on a runtime that is separate from those of the nodes.
pub(super) fn run_scenario(scenario: impl Future<Output = ()>) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.expect("failed to build the runtime").block_on(scenario);
}
