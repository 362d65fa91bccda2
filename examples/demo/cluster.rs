//! Runs three JobTrackers as child processes on loopback.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, ensure};
use raftsman::JobClient;
use raftsman::protocol::pb;
use raftsman::protocol::pb::cluster_service_client::ClusterServiceClient;
use raftsman_test_kit::wait::Wait;
use raftsman_test_kit::{Log, Process, node, ports};

const JOBTRACKERS: usize = 3;

/// Dropping the cluster kills its JobTrackers.
pub(crate) struct Cluster {
    /// The client addresses, separated by commas.
    pub(crate) addresses: String,
    processes: BTreeMap<String, Process>,
}

impl Cluster {
    /// Starts the JobTrackers, with their data and logs in `directory`.
    pub(crate) fn start(directory: &Path) -> anyhow::Result<Cluster> {
        // Cargo puts examples into a directory next to the binary.
        let demo = std::env::current_exe()?;
        let binary = demo.ancestors().nth(2).context("cannot find the build directory")?.join("raftsman");
        ensure!(binary.is_file(), "{} does not exist; run `make demo`", binary.display());
        // This file and the cleared environment keep out this host's own configuration.
        let config = directory.join("raftsman.toml");
        fs::write(&config, node::CONFIG)?;

        let addresses: Vec<String> =
            (0..2 * JOBTRACKERS).map(|_| ports::reserve("127.0.0.1").to_string()).collect();
        let (clients, peers) = addresses.split_at(JOBTRACKERS);
        let mut processes = BTreeMap::new();
        for (index, (client, peer)) in clients.iter().zip(peers).enumerate() {
            let name = format!("n{}", index + 1);
            let log = Log::at(directory.join(format!("{name}.log")));
            let mut command = Command::new(&binary);
            command.args(["jobtracker", "--node-name", name.as_str()]).arg("--join").arg(peers.join(","));
            command.arg("--listen-client").arg(client).arg("--listen-peer").arg(peer);
            command.arg("--config").arg(&config).arg("--data-dir").arg(directory.join(&name));
            let process = Process::try_spawn(log, command.env_clear())
                .with_context(|| format!("cannot start JobTracker {name}"))?;
            processes.insert(name, process);
        }
        Ok(Cluster { addresses: clients.join(","), processes })
    }

    /// Kills a JobTracker with SIGKILL.
    pub(crate) fn kill(&mut self, name: &str) -> anyhow::Result<()> {
        self.processes.remove(name).with_context(|| format!("{name} is not running"))?.kill();
        Ok(())
    }
}

/// Forms the cluster, like `raftsman cluster init`, and waits until all JobTrackers are up.
pub(crate) async fn initialize(client: &JobClient) -> anyhow::Result<()> {
    let call = async |channel, request| ClusterServiceClient::new(channel).init(request).await;
    client.call(pb::InitRequest::default(), call).await.context("cannot initialize the cluster")?;
    let all_up = async || {
        let nodes = status(client).await?.nodes;
        let up = nodes.iter().filter(|node| node.health() == pb::NodeHealth::Up).count();
        ensure!(up == JOBTRACKERS, "only {up} JobTrackers are up");
        Ok(())
    };
    Ok(Wait::new("all JobTrackers to be up").until_async(all_up).await?)
}

/// Returns the name of the leader.
pub(crate) async fn leader(client: &JobClient) -> anyhow::Result<String> {
    let status = status(client).await?;
    let leader = status.nodes.iter().find(|node| node.node_id == status.leader_id);
    Ok(leader.context("the cluster has no leader")?.name.clone())
}

async fn status(client: &JobClient) -> anyhow::Result<pb::StatusResponse> {
    let call = async |channel, request| ClusterServiceClient::new(channel).status(request).await;
    Ok(client.read(pb::StatusRequest {}, call).await?)
}
