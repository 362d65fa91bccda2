//! Tests that a node with corrupted files counts toward no quorum until a leader has repaired it.
//! `jst damage` tests random corruption on real processes.

use std::fs;
use std::net::{Ipv4Addr, TcpListener};
use std::path::Path;
use std::time::Duration;

use raftsman::api;
use raftsman::domain::{Clock, Millis, SystemClock};
use raftsman::jobtracker::backup::{self, DataDirCheckError, Recovery};
use raftsman::jobtracker::{JobTracker, NodeOptions};
use raftsman::protocol::pb::cluster_service_client::ClusterServiceClient;
use raftsman::protocol::pb::job_service_client::JobServiceClient;
use raftsman::protocol::{Reason, RpcError, pb};
use raftsman::storage::{DataDir, DataDirError};
use tempfile::TempDir;
use tokio::time::{sleep, timeout};
use tonic::transport::Channel;

use crate::health_and_metrics::get;
use crate::jobs::job;

/// Several election timeouts: what must not happen would happen within it. A slow machine cannot fail such a check.
const OBSERVED_FOR: Duration = Duration::from_secs(3);

/// A cluster whose nodes keep their addresses when they restart.
struct RestartableCluster {
    options: Vec<NodeOptions>,
    running: Vec<Option<JobTracker>>,
    _dir: TempDir,
}

impl RestartableCluster {
    async fn cluster_of(count: usize) -> RestartableCluster {
        let dir = tempfile::tempdir().expect("a temporary directory");
        // Nothing else uses this address, so no port is taken while its node is down.
        let ip = Ipv4Addr::new(127, fastrand::u8(1..255), fastrand::u8(..), fastrand::u8(1..255));
        let ports: Vec<_> =
            (0..2 * count).map(|_| TcpListener::bind((ip, 0)).expect("a free port")).collect();
        let address = |port: usize| ports[port].local_addr().expect("it is bound").to_string();
        let options = (0..count).map(|node| NodeOptions {
            listen_client: address(2 * node),
            listen_peer: address(2 * node + 1),
            disk_free_min_percent: 0,
            drain: Duration::from_millis(100),
            ..NodeOptions::on_loopback(format!("n{node}"), dir.path().join(node.to_string()))
        });
        let mut nodes =
            RestartableCluster { options: options.collect(), running: vec![None; count], _dir: dir };
        drop(ports);
        for node in 0..count {
            nodes.start(node).await;
        }
        let addresses = nodes.options.iter().map(|options| options.listen_peer.clone()).collect();
        let request = pb::InitRequest { addresses, ..Default::default() };
        ClusterServiceClient::new(nodes.channel(0)).init(request).await.expect("the cluster is created");
        nodes
    }

    async fn start(&mut self, node: usize) {
        let (tracker, port) = JobTracker::start(self.options[node].clone()).await.expect("it starts");
        tokio::spawn(api::serve(tracker.clone(), port));
        self.running[node] = Some(tracker);
    }

    async fn stop(&mut self, node: usize) {
        let Some(tracker) = self.running[node].take() else { return };
        tracker.shutdown().await;
        drop(tracker);
        let is_locked = || matches!(DataDir::open_existing(self.dir(node)), Err(DataDirError::Locked(_)));
        until(async || !is_locked()).await;
    }

    async fn stop_all(&mut self) {
        for node in 0..self.running.len() {
            self.stop(node).await;
        }
    }

    fn dir(&self, node: usize) -> &Path {
        &self.options[node].data_dir
    }

    fn tracker(&self, node: usize) -> &JobTracker {
        self.running[node].as_ref().expect("it is running")
    }

    fn channel(&self, node: usize) -> Channel {
        let address = format!("http://{}", self.options[node].listen_client);
        Channel::from_shared(address).expect("an address").connect_lazy()
    }

    fn leader(&self) -> Option<usize> {
        self.running.iter().position(|node| node.as_ref().is_some_and(|node| node.leader().is_some()))
    }

    async fn elected(&self) -> usize {
        loop {
            until(async || self.leader().is_some()).await;
            if let Some(leader) = self.leader() {
                return leader;
            }
        }
    }

    async fn repaired(&self, node: usize) {
        until(async || self.tracker(node).raft().awaits_repair().is_none()).await;
    }

    async fn submit(&self, via: usize, task: &str) {
        let request = pb::SubmitRequest { jobs: vec![job(task)], idempotency: None };
        until(async || JobServiceClient::new(self.channel(via)).submit(request.clone()).await.is_ok()).await;
    }

    /// The task ids in a node's own tables, by a linearizable read.
    async fn tasks(&self, node: usize) -> Result<Vec<String>, RpcError> {
        let listed =
            JobServiceClient::new(self.channel(node)).list_jobs(pb::ListJobsRequest::default()).await?;
        Ok(listed.into_inner().jobs.into_iter().filter_map(|job| Some(job.spec?.task_id)).collect())
    }

    async fn has(&self, node: usize, tasks: &[&str]) {
        let mut found = None;
        until(async || {
            found = self.tasks(node).await.ok();
            found.is_some()
        })
        .await;
        assert_eq!(found.expect("it was read"), tasks);
    }

    /// Flips one bit of the entry with this task id.
    fn damage_entry(&self, node: usize, task: &str) {
        for file in fs::read_dir(self.dir(node).join("log")).expect("it has a log") {
            let path = file.expect("a file").path();
            let mut bytes = fs::read(&path).expect("it is readable");
            if let Some(at) = bytes.windows(task.len()).position(|window| window == task.as_bytes()) {
                bytes[at] ^= 1;
                return fs::write(path, bytes).expect("it is writable");
            }
        }
        panic!("{task} is in no file of the log");
    }
}

async fn until(mut holds: impl AsyncFnMut() -> bool) {
    let holds = async {
        while !holds().await {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(Duration::from_secs(90), holds).await.expect("the condition holds in the end");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_damaged_node_elects_no_leader_that_lacks_acknowledged_jobs() {
    let mut nodes = RestartableCluster::cluster_of(3).await;
    let (intact, damaged, lagging) = (0, 1, 2);
    nodes.submit(lagging, "job-1").await;
    nodes.stop(lagging).await;
    nodes.submit(intact, "job-2").await;
    nodes.stop_all().await;
    nodes.damage_entry(damaged, "job-2");
    for _ in 0..2 {
        let found = backup::check_data_dir(nodes.dir(damaged)).await;
        assert!(
            matches!(found, Err(DataDirCheckError::Damaged(_))),
            "doctor reports it each time: {found:?}"
        );
    }

    nodes.start(damaged).await;
    nodes.stop(damaged).await;
    nodes.start(damaged).await;
    nodes.start(lagging).await;
    assert!(timeout(OBSERVED_FOR, nodes.elected()).await.is_err(), "it votes, after its own restart");
    assert!(nodes.dir(damaged).join("damaged/log/CURRENT").exists());

    nodes.start(intact).await;
    nodes.repaired(damaged).await;
    assert!(!nodes.dir(damaged).join("damaged").exists());
    nodes.stop(intact).await;
    nodes.submit(damaged, "job-3").await;
    nodes.has(damaged, &["job-1", "job-2", "job-3"]).await;
    nodes.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_commits_and_reads_nothing_with_a_damaged_node_alone() {
    let mut nodes = RestartableCluster::cluster_of(3).await;
    nodes.submit(0, "job-1").await;
    nodes.has(1, &["job-1"]).await;
    let leader = nodes.elected().await;
    let (damaged, absent) = ((leader + 1) % 3, (leader + 2) % 3);
    nodes.stop(damaged).await;
    nodes.stop(absent).await;
    fs::remove_dir_all(nodes.dir(damaged).join("log")).expect("it has a log");
    nodes.start(damaged).await;

    let (write, read) = (nodes.submit(leader, "job-2"), nodes.has(leader, &[]));
    let either = timeout(OBSERVED_FOR, futures_util::future::select(Box::pin(write), Box::pin(read)));
    assert!(either.await.is_err(), "the damaged node was part of a quorum");
    let rejected = nodes.tasks(damaged).await.expect_err("its tables are empty");
    assert_eq!(rejected.reason, Reason::NotLeader, "{rejected}");
    let address = nodes.tracker(damaged).client_addr();
    assert!(get(address, "/metrics").await.1.contains("\nraftsman_disk_repair_pending 1"));
    assert!(get(address, "/readyz").await.1.contains("waiting for a repair"));
    until(async || {
        let status = ClusterServiceClient::new(nodes.channel(leader)).status(pb::StatusRequest {}).await;
        let members = status.expect("the leader responds").into_inner().nodes;
        members.iter().any(|member| member.repairing && member.note.contains("log's database is missing"))
    })
    .await;

    nodes.start(absent).await;
    nodes.repaired(damaged).await;
    nodes.submit(damaged, "job-2").await;
    nodes.has(damaged, &["job-1", "job-2"]).await;
    let metrics = get(address, "/metrics").await.1;
    assert!(metrics.contains("\nraftsman_disk_repair_pending 0") && metrics.contains("_damage_found 1"));
    nodes.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_lost_its_term_is_repaired_only_when_every_other_voter_responds() {
    let mut nodes = RestartableCluster::cluster_of(5).await;
    let (damaged, absent) = (3, 4);
    nodes.submit(damaged, "job-1").await;
    nodes.stop(absent).await;
    for lost in [&["log/CURRENT"][..], &["log/CURRENT", "synced"]] {
        nodes.stop(damaged).await;
        lost.iter().for_each(|file| fs::remove_file(nodes.dir(damaged).join(file)).expect("it is there"));
        nodes.start(damaged).await;
        if lost.contains(&"synced") {
            let early = timeout(OBSERVED_FOR, nodes.repaired(damaged)).await;
            assert!(early.is_err(), "it may have voted for the absent node");
            nodes.start(absent).await;
        }
        nodes.repaired(damaged).await;
        nodes.has(damaged, &["job-1"]).await;
    }
    nodes.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_majority_the_node_names_recover_which_keeps_what_is_readable() {
    let mut nodes = RestartableCluster::cluster_of(1).await;
    for task in ["job-1", "job-2", "job-3"] {
        nodes.submit(0, task).await;
    }
    nodes.stop(0).await;
    nodes.damage_entry(0, "job-3");
    fs::remove_dir_all(nodes.dir(0).join("state")).expect("it has a state");
    nodes.options[0].raft.repair_timeout = Millis::new(100);
    nodes.start(0).await;
    let error = nodes.tracker(0).raft().repair_timed_out().await.to_string();
    assert!(error.contains("raftsman cluster recover"), "{error}");
    let init =
        pb::InitRequest { addresses: vec![nodes.options[0].listen_peer.clone()], ..Default::default() };
    let again = ClusterServiceClient::new(nodes.channel(0)).init(init).await;
    assert!(again.map_or(true, |made| made.get_ref().already), "an init must not create an empty cluster");
    nodes.stop(0).await;

    drop(Recovery::prepare(nodes.dir(0)).await.expect("a dry run"));
    let recovery = Recovery::prepare(nodes.dir(0)).await.expect("the dry run has changed nothing");
    assert!(recovery.damage().is_some_and(|damage| damage.contains("lost synced entries")));
    recovery.begin(SystemClock.wall()).await.expect("it begins a new cluster");
    nodes.start(0).await;
    assert!(!nodes.tracker(0).found_damage());
    nodes.submit(0, "job-4").await;
    nodes.has(0, &["job-1", "job-2", "job-4"]).await;
    nodes.stop_all().await;
}
