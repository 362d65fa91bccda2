//! Tests that a node with corrupted files counts toward no quorum until a leader has repaired it.
//! `jst damage` tests random corruption on real processes.

use std::fs;
use std::path::Path;
use std::time::Duration;

use raftsman::api;
use raftsman::domain::{Clock, Millis, SystemClock};
use raftsman::jobtracker::backup::{self, DataDirCheckError, Recovery};
use raftsman::jobtracker::{JobTracker, NodeOptions};
use raftsman::protocol::pb::cluster_service_client::ClusterServiceClient;
use raftsman::protocol::pb::job_service_client::JobServiceClient;
use raftsman::protocol::{Reason, RpcError, pb};
use raftsman_test_kit::{ports, wait};
use tempfile::TempDir;
use tokio::time::timeout;
use tonic::transport::Channel;

use crate::support::cluster::wait_until_unlocked;
use crate::support::raw_grpc::job;
use crate::support::raw_http::get_text;

/// How long a test watches for an event that must not occur. It covers several election timeouts, and a slow
/// machine cannot fail such a check.
const OBSERVED_FOR: Duration = Duration::from_secs(3);

/// A cluster whose nodes keep their addresses when they restart.
struct RestartableCluster {
    options: Vec<NodeOptions>,
    running: Vec<Option<JobTracker>>,
    _dir: TempDir,
}

impl Drop for RestartableCluster {
    /// A running node would report damage when its directory is deleted.
    fn drop(&mut self) {
        self.running.iter().flatten().for_each(|node| node.stopping().cancel());
    }
}

impl RestartableCluster {
    async fn cluster_of(count: usize) -> RestartableCluster {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let options = (0..count).map(|node| NodeOptions {
            listen_client: ports::reserve("127.0.0.1").to_string(),
            listen_peer: ports::reserve("127.0.0.1").to_string(),
            disk_free_min_percent: 0,
            drain: Duration::from_millis(100),
            ..NodeOptions::on_loopback(format!("n{node}"), dir.path().join(node.to_string()))
        });
        let mut nodes =
            RestartableCluster { options: options.collect(), running: vec![None; count], _dir: dir };
        for node in 0..count {
            nodes.start(node).await;
        }
        let addresses = nodes.options.iter().map(|options| options.listen_peer.clone()).collect();
        let request = pb::InitRequest { addresses, ..Default::default() };
        ClusterServiceClient::new(nodes.channel(0)).init(request).await.expect("the cluster is created");
        nodes
    }

    async fn start(&mut self, node: usize) {
        let (tracker, port) = JobTracker::start(self.options[node].clone()).await.expect("the node starts");
        tokio::spawn(api::serve(tracker.clone(), port));
        self.running[node] = Some(tracker);
    }

    async fn stop(&mut self, node: usize) {
        let Some(tracker) = self.running[node].take() else { return };
        tracker.shutdown().await;
        drop(tracker);
        wait_until_unlocked(self.dir(node)).await;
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
        self.running[node].as_ref().expect("the node is running")
    }

    fn channel(&self, node: usize) -> Channel {
        let address = format!("http://{}", self.options[node].listen_client);
        Channel::from_shared(address).expect("an address").connect_lazy()
    }

    fn leader(&self) -> Option<usize> {
        self.running.iter().position(|node| node.as_ref().is_some_and(|node| node.leader().is_some()))
    }

    async fn wait_for_leader(&self) -> usize {
        wait::until_async("a leader", async || self.leader()).await
    }

    async fn wait_for_repair(&self, node: usize) {
        wait::until_async("the repair", async || self.tracker(node).raft().awaits_repair().is_none()).await;
    }

    async fn submit(&self, via: usize, task: &str) {
        let request = pb::SubmitRequest { jobs: vec![job(task)], idempotency: None };
        wait::until_async("the submit to succeed", async || {
            JobServiceClient::new(self.channel(via)).submit(request.clone()).await
        })
        .await;
    }

    /// The task ids in a node's own tables, by a linearizable read.
    async fn tasks(&self, node: usize) -> Result<Vec<String>, RpcError> {
        let listed =
            JobServiceClient::new(self.channel(node)).list_jobs(pb::ListJobsRequest::default()).await?;
        Ok(listed.into_inner().jobs.into_iter().filter_map(|job| Some(job.spec?.task_id)).collect())
    }

    async fn assert_tasks(&self, node: usize, tasks: &[&str]) {
        assert_eq!(wait::until_async("a linearizable read", async || self.tasks(node).await).await, tasks);
    }

    /// Flips one bit of the entry with this task id.
    fn damage_entry(&self, node: usize, task: &str) {
        for file in fs::read_dir(self.dir(node).join("log")).expect("the node has a log") {
            let path = file.expect("a file").path();
            let mut bytes = fs::read(&path).expect("the file is readable");
            if let Some(at) = bytes.windows(task.len()).position(|window| window == task.as_bytes()) {
                bytes[at] ^= 1;
                return fs::write(path, bytes).expect("the file is writable");
            }
        }
        panic!("{task} is in no file of the log");
    }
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
            "every check reports the damage: {found:?}"
        );
    }

    nodes.start(damaged).await;
    nodes.stop(damaged).await;
    nodes.start(damaged).await;
    nodes.start(lagging).await;
    assert!(
        timeout(OBSERVED_FOR, nodes.wait_for_leader()).await.is_err(),
        "the damaged node voted after a restart"
    );
    assert!(nodes.dir(damaged).join("damaged/log/CURRENT").exists());

    nodes.start(intact).await;
    nodes.wait_for_repair(damaged).await;
    assert!(!nodes.dir(damaged).join("damaged").exists());
    nodes.stop(intact).await;
    nodes.submit(damaged, "job-3").await;
    nodes.assert_tasks(damaged, &["job-1", "job-2", "job-3"]).await;
    nodes.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_commits_and_reads_nothing_with_a_damaged_node_alone() {
    let mut nodes = RestartableCluster::cluster_of(3).await;
    nodes.submit(0, "job-1").await;
    nodes.assert_tasks(1, &["job-1"]).await;
    let leader = nodes.wait_for_leader().await;
    let (damaged, absent) = ((leader + 1) % 3, (leader + 2) % 3);
    nodes.stop(damaged).await;
    nodes.stop(absent).await;
    fs::remove_dir_all(nodes.dir(damaged).join("log")).expect("the node has a log");
    nodes.start(damaged).await;

    let (write, read) = (nodes.submit(leader, "job-2"), nodes.assert_tasks(leader, &[]));
    let either = timeout(OBSERVED_FOR, futures_util::future::select(Box::pin(write), Box::pin(read)));
    assert!(either.await.is_err(), "the damaged node was part of a quorum");
    let rejected = nodes.tasks(damaged).await.expect_err("the damaged node has no data");
    assert_eq!(rejected.reason, Reason::NotLeader, "{rejected}");
    let address = nodes.tracker(damaged).client_addr();
    assert!(get_text(address, "/metrics").await.1.contains("\nraftsman_disk_repair_pending 1"));
    assert!(get_text(address, "/readyz").await.1.contains("waiting for a repair"));
    wait::until_async("the leader to report the damage", async || {
        let status = ClusterServiceClient::new(nodes.channel(leader)).status(pb::StatusRequest {}).await;
        let members = status.expect("the leader responds").into_inner().nodes;
        members.iter().any(|member| member.repairing && member.note.contains("log's database is missing"))
    })
    .await;

    nodes.start(absent).await;
    nodes.wait_for_repair(damaged).await;
    nodes.submit(damaged, "job-2").await;
    nodes.assert_tasks(damaged, &["job-1", "job-2"]).await;
    let metrics = get_text(address, "/metrics").await.1;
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
        lost.iter().for_each(|file| fs::remove_file(nodes.dir(damaged).join(file)).expect("the file exists"));
        nodes.start(damaged).await;
        if lost.contains(&"synced") {
            let early = timeout(OBSERVED_FOR, nodes.wait_for_repair(damaged)).await;
            assert!(early.is_err(), "the damaged node may have voted for the absent one");
            nodes.start(absent).await;
        }
        nodes.wait_for_repair(damaged).await;
        nodes.assert_tasks(damaged, &["job-1"]).await;
    }
    nodes.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_majority_the_node_suggests_recover_which_keeps_readable_entries() {
    let mut nodes = RestartableCluster::cluster_of(1).await;
    for task in ["job-1", "job-2", "job-3"] {
        nodes.submit(0, task).await;
    }
    nodes.stop(0).await;
    nodes.damage_entry(0, "job-3");
    fs::remove_dir_all(nodes.dir(0).join("state")).expect("the node has a state directory");
    nodes.options[0].raft.repair_timeout = Millis::new(100);
    nodes.start(0).await;
    let error =
        wait::within("the repair to time out", nodes.tracker(0).raft().repair_timed_out()).await.to_string();
    assert!(error.contains("raftsman cluster recover"), "{error}");
    let init =
        pb::InitRequest { addresses: vec![nodes.options[0].listen_peer.clone()], ..Default::default() };
    let again = ClusterServiceClient::new(nodes.channel(0)).init(init).await;
    assert!(
        again.map_or(true, |created| created.get_ref().already),
        "an init must not create an empty cluster"
    );
    nodes.stop(0).await;

    drop(Recovery::prepare(nodes.dir(0)).await.expect("a dry run"));
    let recovery = Recovery::prepare(nodes.dir(0)).await.expect("the dry run has changed nothing");
    assert!(recovery.damage().is_some_and(|damage| damage.contains("lost synced entries")));
    recovery.begin(SystemClock.wall()).await.expect("the recovery creates a new cluster");
    nodes.start(0).await;
    assert!(!nodes.tracker(0).found_damage());
    nodes.submit(0, "job-4").await;
    nodes.assert_tasks(0, &["job-1", "job-2", "job-4"]).await;
    nodes.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recovery_keeps_linked_directories_on_their_disk() {
    let disk = tempfile::tempdir().expect("a temporary directory");
    let mut nodes = RestartableCluster::cluster_of(1).await;
    nodes.submit(0, "job-1").await;
    nodes.stop(0).await;
    for name in ["log", "state"] {
        fs::rename(nodes.dir(0).join(name), disk.path().join(name)).expect("the directory is moved");
        std::os::unix::fs::symlink(disk.path().join(name), nodes.dir(0).join(name)).expect("a link");
    }
    fs::remove_file(disk.path().join("log/CURRENT")).expect("the node has a log");
    let recovery = Recovery::prepare(nodes.dir(0)).await.expect("the state is intact");
    recovery.begin(SystemClock.wall()).await.expect("the recovery creates a new cluster");
    nodes.start(0).await;
    nodes.assert_tasks(0, &["job-1"]).await;
    assert!(nodes.dir(0).join("log").is_symlink() && nodes.dir(0).join("state").is_symlink());
    nodes.stop_all().await;
}
