//! Tests retention cleanup. The leader scans its own disk for old runs and replicates the result of the scan
//! through the log.

use std::path::Path;

use futures_util::future::join_all;
use futures_util::{StreamExt, stream};
use raftsman::JobClient;
use raftsman::domain::{JobId, NodeGroup, Position, TaskId};
use raftsman::jobtracker::leader::AdmissionQueue;
use raftsman::jobtracker::{JobTracker, NodeOptions};
use raftsman::protocol::pb;
use raftsman::protocol::pb::cluster_service_client::ClusterServiceClient;
use raftsman::state_machine::schema::command::{
    Cancel, JobIdRange, JobRef, Purge, PurgedTaskKeys, RequestKey,
};
use raftsman::state_machine::{Command, StateMachine};
use raftsman_test_kit::wait;

use crate::support::cluster::Cluster;
use crate::support::raw_grpc::job;
use crate::support::sdk::{Double, SdkTracker, client};

const JOBS: u64 = 600;
const RETAINED: u64 = 100;
/// With many more concurrent calls, an unoptimised node on a busy machine misses the client's deadlines.
const IN_FLIGHT: usize = 50;

async fn run(jobs: &JobClient, count: u64) {
    let run = async |number| {
        let job = jobs.submit(Double { number }).await.expect("the job is accepted");
        wait::within("the result", job.result::<u64>()).await.expect("the job succeeds")
    };
    stream::iter(0..count).map(run).buffered(IN_FLIGHT).count().await;
}

async fn set_finished_runs_max(cluster: &Cluster, runs: u64) {
    set_limit(cluster, "finished_runs_max", runs).await;
}

async fn set_limit(cluster: &Cluster, name: &str, value: u64) {
    let changes = vec![pb::LimitChange { name: name.into(), value }];
    let mut limits = ClusterServiceClient::new(cluster.channel(0).await);
    limits
        .set_limits(pb::SetLimitsRequest { changes, ..Default::default() })
        .await
        .expect("the limit is set");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_purges_the_runs_above_the_limit() {
    let cluster = Cluster::of(1).await;
    let (tracker, jobs) = (SdkTracker::of(&cluster), client(&cluster).await);
    run(&jobs, JOBS).await;
    tracker.stop().await;
    drop(jobs);
    // The restart flushes all runs to disk.
    let cluster = Cluster::on(cluster.stop_and_keep_dirs().await.remove(0), "n1").await;

    let mut log = cluster.nodes[0].tail_log(0, true).expect("the node has a log");
    set_finished_runs_max(&cluster, RETAINED).await;
    let purge = async {
        loop {
            let applied = log.next().await.expect("the log is readable").expect("the stream continues");
            for envelope in applied.entry.iter().flat_map(|entry| &entry.commands) {
                if let Command::Purge(purge) = &envelope.command {
                    return purge.clone();
                }
            }
        }
    };
    // An idle leader scans every ten seconds.
    let purge = wait::within("a purge", purge).await;
    assert_eq!(purge.jobs.iter().map(|range| u64::from(range.jobs)).sum::<u64>(), JOBS - RETAINED);
    let counts = client(&cluster).await.count_jobs("trade").await.expect("the jobs are counted");
    assert_eq!(counts.total.expect("there is a total").finished, RETAINED);
    assert_eq!(cluster.nodes[0].read(|machine| machine.check()).expect("the disk works"), []);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn idle_node_frees_purged_history_and_keeps_its_log_until_the_disk_is_low() {
    const MIB: u64 = 1 << 20;
    let cluster = Cluster::of(1).await;
    let (node, mut jobs) = (&cluster.nodes[0], cluster.jobs(0).await);
    let mut payload = vec![0; MIB as usize / 2];
    fastrand::fill(&mut payload);
    for task in (0..48).map(|number| format!("scan-{number}")) {
        let job = pb::Job { payload: payload.clone().into(), ..job(&task) };
        jobs.submit(pb::SubmitRequest { jobs: vec![job], idempotency: None }).await.unwrap();
        let job = JobRef::Key(NodeGroup::new("trade").unwrap(), TaskId::new(task).unwrap());
        let cancel = Command::Cancel(Cancel {
            request: RequestKey::None,
            job,
            reason: String::new(),
            rejects_approval: false,
        });
        node.command(AdmissionQueue::Completion, cancel, wait::TIMEOUT).await.unwrap();
    }
    node.raft().trigger_snapshot().await.unwrap();
    wait::until_async("a snapshot", async || node.raft().metrics().snapshot_index > 0).await;
    let dir = &node.options().data_dir.clone();
    assert!(tree_bytes(dir) > 60 * MIB);

    set_limit(&cluster, "finished_bytes_max", MIB).await;
    let log_bytes = || tree_bytes(&dir.join("log"));
    wait::until_async("the state to shrink", async || tree_bytes(dir) < log_bytes() + 12 * MIB).await;
    drop(jobs);
    let data = cluster.stop_and_keep_dirs().await.remove(0);
    assert!(log_bytes() > 20 * MIB);

    let cluster = Cluster::on_with(data, "n1", |options| options.disk_free_min_percent = 101).await;
    wait::until_async("the log to shrink", async || tree_bytes(dir) < 12 * MIB).await;
    let cluster = Cluster::on(cluster.stop_and_keep_dirs().await.remove(0), "n1").await;
    assert!(!cluster.nodes[0].found_damage());
    assert_eq!(cluster.nodes[0].read(StateMachine::check).unwrap(), []);
    cluster.stop().await;
}

/// Adds up the sizes of all files, of which any may be deleted concurrently.
fn tree_bytes(path: &Path) -> u64 {
    match std::fs::read_dir(path) {
        Ok(entries) => entries.flatten().map(|entry| tree_bytes(&entry.path())).sum(),
        Err(_) => path.metadata().map_or(0, |file| file.len()),
    }
}

/// Returns the index and the digest of each of the next purge entries. The subscription starts before the
/// future is polled.
fn digests_after_purges(node: &JobTracker, entries: usize) -> impl Future<Output = Vec<(u64, u64)>> {
    let mut log = node.tail_log(0, true).expect("the node has a log");
    async move {
        let mut digests = Vec::new();
        while digests.len() < entries {
            let applied = log.next().await.expect("the log is readable").expect("the stream continues");
            let mut commands = applied.entry.iter().flat_map(|entry| &entry.commands);
            if commands.any(|it| matches!(it.command, Command::Purge(_))) {
                digests.push((
                    applied.log_id.index,
                    applied.outcome.expect("the entry was applied during the subscription").digest,
                ));
            }
        }
        digests
    }
}

/// Starts three replicas. The first keeps almost none of the writes since a scan in memory, and the last
/// keeps several seconds of them.
async fn replicas_with_different_write_buffers() -> Cluster {
    const BUFFER_BYTES: [usize; 3] = [1, 32 << 10, 16 << 20];
    let tune = |node: usize, mut options: NodeOptions| {
        options.flush.seal_bytes = BUFFER_BYTES[node];
        options
    };
    let cluster = Cluster::uninitialised_with(BUFFER_BYTES.len(), tune).await;
    cluster.init().await;
    cluster
}

fn assert_replicas_agree(cluster: &Cluster, digests: &[Vec<(u64, u64)>]) {
    for (node, of_node) in cluster.nodes.iter().zip(digests) {
        assert_eq!(*of_node, digests[0]);
        assert_eq!(node.read(StateMachine::check).expect("the disk works"), []);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn replicas_purge_identically_while_jobs_run() {
    let cluster = replicas_with_different_write_buffers().await;
    set_finished_runs_max(&cluster, RETAINED).await;
    let digests = join_all(cluster.nodes.iter().map(|node| digests_after_purges(node, 3)));

    let (tracker, jobs) = (SdkTracker::of(&cluster), client(&cluster).await);
    let load = async {
        loop {
            run(&jobs, JOBS).await;
        }
    };
    let digests = tokio::select! {
        digests = wait::within("three purges", digests) => digests,
        () = load => unreachable!("the load never ends"),
    };
    tracker.stop().await;
    assert_replicas_agree(&cluster, &digests);
    cluster.stop().await;
}

/// The leader proposes its own scans too quickly for them to become stale, so the test builds the purge
/// itself.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn stale_purge_has_the_same_result_whether_a_replica_trusts_or_rereads_it() {
    const OLD: u32 = 600;
    const NEW: u64 = 8;
    let cluster = replicas_with_different_write_buffers().await;
    let (tracker, jobs) = (SdkTracker::of(&cluster), client(&cluster).await);
    let old = async |number: u32| {
        let job = jobs.submit(Double { number: 1 }).task_id(format!("old-{number}")).await;
        job.expect("the job is accepted").result::<u64>().await.expect("the job succeeds")
    };
    stream::iter(0..OLD).map(old).buffered(IN_FLIGHT).count().await;
    let as_of_index = cluster
        .nodes
        .iter()
        .map(|node| node.with_state(StateMachine::applied_index))
        .max()
        .expect("the cluster has three nodes");
    let group = NodeGroup::new("trade").expect("a name");
    let [from, to] = ["old-", "old."].map(|task| TaskId::new(task).expect("a name"));
    let purge = Purge {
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
    tracker.stop().await;

    let digests = join_all(cluster.nodes.iter().map(|node| digests_after_purges(node, 1)));
    set_finished_runs_max(&cluster, NEW).await;
    cluster.nodes[0]
        .command(AdmissionQueue::Completion, Command::Purge(purge), wait::TIMEOUT)
        .await
        .expect("the entry is applied");
    assert_replicas_agree(&cluster, &wait::within("all replicas to apply the purge", digests).await);
    let counts = jobs.count_jobs("trade").await.expect("the jobs are counted");
    assert_eq!(counts.total.expect("there is a total").finished, NEW);
    cluster.stop().await;
}
