//! Tests retention cleanup. The leader scans its own disk for old runs and replicates the result of the scan
//! through the log.

use std::time::Duration;

use futures_util::future::join_all;
use raftsman::JobClient;
use raftsman::domain::{JobId, NodeGroup, Position, TaskId};
use raftsman::jobtracker::leader::AdmissionQueue;
use raftsman::jobtracker::{JobTracker, NodeOptions};
use raftsman::protocol::pb;
use raftsman::protocol::pb::cluster_service_client::ClusterServiceClient;
use raftsman::state_machine::schema::command::{JobIdRange, Purge, PurgedTaskKeys};
use raftsman::state_machine::{Command, StateMachine};

use crate::sdk::{Double, SdkTracker, client};
use crate::support::cluster::Cluster;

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
    let (agent, jobs) = (SdkTracker::of(&cluster), client(&cluster).await);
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
                if let Command::Purge(found) = command {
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
            if commands.any(|command| matches!(command, Command::Purge(_))) {
                digests.push((applied.log_id.index, applied.outcome.expect("it was heard").digest));
            }
        }
        digests
    }
}

/// The first one has next to nothing in memory that could show what was written since a search, and the last one has seconds of it.
async fn replicas_with_other_layers() -> Cluster {
    const LAYER_BYTES: [usize; 3] = [1, 32 << 10, 16 << 20];
    let tune = |node: usize, mut options: NodeOptions| {
        options.flush.seal_bytes = LAYER_BYTES[node];
        options
    };
    let cluster = Cluster::unmade_with(LAYER_BYTES.len(), tune).await;
    cluster.init().await;
    cluster
}

fn assert_all_the_same(cluster: &Cluster, digests: &[Vec<(u64, u64)>]) {
    for (node, of_node) in cluster.nodes.iter().zip(digests) {
        assert_eq!(*of_node, digests[0]);
        assert_eq!(node.read(StateMachine::check).expect("the disk works"), []);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replicas_forget_the_same_while_jobs_run() {
    let cluster = replicas_with_other_layers().await;
    keep(&cluster, KEPT).await;
    let digests = join_all(cluster.nodes.iter().map(|node| digests_after_forgetting(node, 3)));

    let (agent, jobs) = (SdkTracker::of(&cluster), client(&cluster).await);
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
    assert_all_the_same(&cluster, &digests);
    cluster.stop().await;
}

/// A leader's own search is too quick for that, so the test is the one who searches.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_was_found_some_entries_ago_ends_the_same_whether_it_is_believed_or_read() {
    const OLD: u32 = 600;
    const NEW: u64 = 8;
    let cluster = replicas_with_other_layers().await;
    let (agent, jobs) = (SdkTracker::of(&cluster), client(&cluster).await);
    let old = async |number: u32| {
        let job = jobs.submit(Double { number: 1 }).task_id(format!("old-{number}")).await;
        job.expect("it is accepted").result::<u64>().await.expect("it succeeds")
    };
    join_all((0..OLD).map(old)).await;
    let as_of_index = cluster
        .nodes
        .iter()
        .map(|node| node.with_state(StateMachine::applied_index))
        .max()
        .expect("there are three");
    let group = NodeGroup::new("trade").expect("a name");
    let [from, to] = ["old-", "old."].map(|task| TaskId::new(task).expect("a name"));
    let found = Purge {
        as_of_index,
        runs: vec![(group.clone(), OLD)],
        jobs: vec![JobIdRange {
            from: JobId(Position::MIN),
            to: JobId(Position::new(as_of_index + 1, 0)),
            jobs: OLD,
        }],
        tasks: vec![PurgedTaskKeys { node_group: group, ranges: vec![(from, to)], single_keys: Vec::new() }],
    };
    for _ in 0..NEW {
        run(&jobs, 1).await;
    }
    agent.stop().await;

    let digests = join_all(cluster.nodes.iter().map(|node| digests_after_forgetting(node, 1)));
    keep(&cluster, NEW).await;
    cluster.nodes[0]
        .command(AdmissionQueue::Completion, Command::Purge(found), PATIENCE)
        .await
        .expect("it is applied");
    assert_all_the_same(&cluster, &tokio::time::timeout(PATIENCE, digests).await.expect("all apply it"));
    let counts = jobs.count_jobs("trade").await.expect("they are counted");
    assert_eq!(counts.total.expect("there is a total").finished, NEW);
    cluster.stop().await;
}
