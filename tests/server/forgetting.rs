//! The leader finds old runs on its disk by itself, and the log carries what it found.

use std::time::Duration;

use futures_util::future::join_all;
use raftsman::JobClient;
use raftsman::jobtracker::{JobTracker, NodeOptions};
use raftsman::machine::Command;
use raftsman::wire::pb;
use raftsman::wire::pb::cluster_service_client::ClusterServiceClient;

use crate::cluster::Cluster;
use crate::sdk::{Agent, Double, client};

const JOBS: u64 = 600;
const KEPT: u64 = 100;
/// An idle leader looks every ten seconds.
const PATIENCE: Duration = Duration::from_secs(60);

async fn run(jobs: &JobClient, count: u64) {
    let run = async |number| {
        let job = jobs.submit(Double { number }).await.expect("it is accepted");
        job.result::<u64>().await.expect("it succeeds")
    };
    join_all((0..count).map(run)).await;
}

async fn keep(cluster: &Cluster, runs: u64) {
    let changes = vec![pb::LimitChange { name: "finished_runs_max".into(), value: runs }];
    let mut limits = ClusterServiceClient::new(cluster.channel(0).await);
    limits.set_limits(pb::SetLimitsRequest { changes, ..Default::default() }).await.expect("it is set");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn runs_that_are_too_many_go_as_the_leader_found_them() {
    let cluster = Cluster::of(1).await;
    let (agent, jobs) = (Agent::of(&cluster), client(&cluster).await);
    run(&jobs, JOBS).await;
    agent.stop().await;
    drop(jobs);
    // Then all is on disk.
    let cluster = Cluster::on(cluster.leave().await.remove(0), "n1").await;

    let mut log = cluster.nodes[0].tail_log(0, true).expect("it has a log");
    keep(&cluster, KEPT).await;
    let found = async {
        loop {
            let applied = log.next().await.expect("it can be read").expect("it is followed");
            for command in applied.entry.iter().flat_map(|entry| &entry.commands) {
                if let Command::Forget(found) = command {
                    return found.clone();
                }
            }
        }
    };
    let found = tokio::time::timeout(PATIENCE, found).await.expect("the leader searches");
    assert_eq!(found.jobs.iter().map(|stretch| u64::from(stretch.jobs)).sum::<u64>(), JOBS - KEPT);
    let counts = client(&cluster).await.count_jobs("trade").await.expect("they are counted");
    assert_eq!(counts.total.expect("there is a total").finished, KEPT);
    assert_eq!(cluster.nodes[0].read(|machine| machine.check()).expect("the disk works"), []);
    cluster.stop().await;
}

/// The index and the digest of each of the next entries that forget what the leader found. It listens from the call on.
fn digests_after_forgetting(node: &JobTracker, entries: usize) -> impl Future<Output = Vec<(u64, u64)>> {
    let mut log = node.tail_log(0, true).expect("it has a log");
    async move {
        let mut digests = Vec::new();
        while digests.len() < entries {
            let applied = log.next().await.expect("it can be read").expect("it is followed");
            let mut commands = applied.entry.iter().flat_map(|entry| &entry.commands);
            if commands.any(|command| matches!(command, Command::Forget(_))) {
                digests.push((applied.log_id.index, applied.outcome.expect("it was heard").digest));
            }
        }
        digests
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replicas_forget_the_same_while_jobs_run_whatever_each_has_in_memory() {
    // The first one has next to nothing in memory that could show what was written since the search.
    const LAYER_BYTES: [usize; 3] = [1, 32 << 10, 256 << 10];
    let tune = |node: usize, mut options: NodeOptions| {
        options.flush.seal_bytes = LAYER_BYTES[node];
        options
    };
    let cluster = Cluster::unmade_with(LAYER_BYTES.len(), tune).await;
    cluster.init().await;
    keep(&cluster, KEPT).await;
    let digests = join_all(cluster.nodes.iter().map(|node| digests_after_forgetting(node, 3)));

    let (agent, jobs) = (Agent::of(&cluster), client(&cluster).await);
    let load = async {
        loop {
            run(&jobs, JOBS).await;
        }
    };
    let digests = tokio::select! {
        digests = tokio::time::timeout(PATIENCE, digests) => digests.expect("the leader searches"),
        () = load => unreachable!("it has no end"),
    };
    agent.stop().await;
    for (node, of_node) in cluster.nodes.iter().zip(&digests) {
        assert_eq!(*of_node, digests[0]);
        assert_eq!(node.read(|machine| machine.check()).expect("the disk works"), []);
    }
    cluster.stop().await;
}
