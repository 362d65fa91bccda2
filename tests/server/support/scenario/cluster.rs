//! The three JobTracker processes that the scenarios share, and the fault that is injected into them.

use std::cell::Cell;

use raftsman::JobClient;
use raftsman::protocol::pb;
use raftsman::protocol::pb::cluster_service_client::ClusterServiceClient;
use raftsman_test_kit::wait;
use tokio::sync::Mutex;

use crate::support::process_cluster::{Node, Processes};
use crate::support::scenario::scenario_timeout;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    None,
    KillLeader,
}

pub(crate) struct SharedCluster {
    /// The client addresses, separated by commas.
    pub(crate) addresses: String,
    client: JobClient,
    fault: Fault,
    nodes: [Node; 3],
    processes: Mutex<Processes>,
    kills: Cell<u32>,
}

/// The scenarios can keep an unoptimised leader busy for longer than the default election timeout, and an unplanned
/// leader change would be a fault that they do not expect. Fast failover still replaces a killed leader at once.
const FLAGS: &str = "--set limits.disk_free_min_percent=0 --set raft.election_timeout_min=3s --set raft.election_timeout_max=4s";

impl SharedCluster {
    pub(crate) async fn start(fault: Fault) -> SharedCluster {
        SharedCluster::with_flags(fault, "").await
    }

    pub(crate) async fn with_flags(fault: Fault, flags: &str) -> SharedCluster {
        let mut processes = Processes::new();
        let mut nodes = Vec::new();
        for name in ["n1", "n2", "n3"] {
            let node = Node { flags: format!("{FLAGS} {flags}"), ..Node::on(name, "127.0.0.1") };
            processes.start(&node).await;
            assert!(!processes.has_exited(&node), "{}", processes.log(&node));
            nodes.push(node);
        }
        let Ok(nodes) = <[Node; 3]>::try_from(nodes) else { unreachable!("three nodes were started") };
        let peers = nodes.iter().map(|node| node.peer.clone()).collect();
        let first = ClusterServiceClient::connect(format!("http://{}", nodes[0].client)).await;
        let init = pb::InitRequest { addresses: peers, ..Default::default() };
        first.expect("the node listens").init(init).await.expect("the cluster is initialised");
        let addresses = nodes.each_ref().map(|node| node.client.as_str()).join(",");
        let client = JobClient::builder().addresses(&addresses).request_timeout(scenario_timeout());
        let client = client.connect().await.expect("the client connects");
        SharedCluster {
            addresses,
            client,
            fault,
            nodes,
            processes: Mutex::new(processes),
            kills: Cell::new(0),
        }
    }

    /// Kills the leader with SIGKILL and restarts it, if that is the cluster's fault. Scenarios that are waiting here at
    /// the same time share one kill.
    pub(crate) async fn inject_fault(&self) {
        if self.fault == Fault::None {
            return;
        }
        let kills_on_arrival = self.kills.get();
        let mut processes = self.processes.lock().await;
        if self.kills.get() > kills_on_arrival {
            return;
        }
        let (leader, term) = self.leader().await;
        self.kills.set(self.kills.get() + 1);
        processes.kill(leader);
        processes.start(leader).await;
        assert!(!processes.has_exited(leader), "{}", processes.log(leader));
        wait::until_async("a new term", async || self.leader().await.1 > term).await;
    }

    pub(crate) async fn set_limit(&self, name: &str, value: u64) {
        let changes = vec![pb::LimitChange { name: name.into(), value }];
        let request = pb::SetLimitsRequest { changes, ..Default::default() };
        let set = async |via, request| ClusterServiceClient::new(via).set_limits(request).await;
        self.client.call(request, set).await.expect("the limit is set");
    }

    /// Returns the leader and its term.
    async fn leader(&self) -> (&Node, u64) {
        wait::until_async("a leader", async || {
            let call = async |via, request| ClusterServiceClient::new(via).status(request).await;
            let status = self.client.read(pb::StatusRequest {}, call).await.expect("the cluster responds");
            let leader = status.nodes.iter().find(|node| node.role() == pb::NodeRole::Leader)?;
            Some((self.nodes.iter().find(|node| node.name == leader.name)?, status.term))
        })
        .await
    }
}
