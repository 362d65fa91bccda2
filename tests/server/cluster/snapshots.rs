//! Tests restoring a cluster's state into a new cluster, both from a saved snapshot and from one node's disk.

use std::io::Write as _;

use raftsman::domain::{Clock, SystemClock};
use raftsman::jobtracker::backup::{
    self, DataDirCheckError, Inventory, MissedPolicy, RecoverError, Recovery, SnapshotSummary,
};
use raftsman::protocol::pb;
use raftsman::protocol::pb::access_service_client::AccessServiceClient;
use raftsman::protocol::pb::cluster_service_client::ClusterServiceClient;
use raftsman_test_kit::{ports, wait};
use tempfile::{NamedTempFile, TempDir};

use crate::support::cluster::{Cluster, restore};
use crate::support::raw_grpc::{RawTracker, job};

const AN_HOUR: prost_types::Duration = prost_types::Duration { seconds: 3600, nanos: 0 };

fn in_an_hour(task: &str) -> pb::Job {
    let first_time = SystemClock.wall() + raftsman::domain::Millis::from_secs(3600);
    let schedule = pb::job::Schedule::TriggerTime(raftsman::protocol::timestamp(first_time));
    pb::Job { schedule: Some(schedule), ..job(task) }
}

fn every(task: &str, interval: prost_types::Duration) -> pb::Job {
    let repeat = pb::RepeatSchedule { interval: Some(interval), ..Default::default() };
    pb::Job { schedule: Some(pb::job::Schedule::Repeat(repeat)), ..job(task) }
}

async fn submit(cluster: &Cluster, jobs: Vec<pb::Job>) -> Vec<String> {
    let response = cluster.jobs(0).await.submit(pb::SubmitRequest { jobs, idempotency: None }).await;
    response
        .expect("the job is accepted")
        .into_inner()
        .results
        .into_iter()
        .map(|result| result.job_id)
        .collect()
}

async fn state(cluster: &Cluster, job_id: &str) -> pb::JobState {
    let target = Some(pb::get_job_request::Target::JobId(job_id.to_owned()));
    let found = cluster.jobs(0).await.get_job(pb::GetJobRequest { target, ..Default::default() }).await;
    found.expect("the job exists").into_inner().job.expect("the response has the job").state()
}

/// Saves a snapshot through the public API.
async fn save(cluster: &Cluster, node: usize, stale: bool) -> (NamedTempFile, SnapshotSummary) {
    let mut client = ClusterServiceClient::new(cluster.channel(node).await);
    let parts = client.save_snapshot(pb::SaveSnapshotRequest { stale }).await;
    let mut parts = parts.expect("the snapshot stream opens").into_inner();
    let mut file = NamedTempFile::new().expect("a temporary file");
    while let Some(part) =
        wait::within("the snapshot", parts.message()).await.expect("the snapshot is sent completely")
    {
        file.write_all(&part.data).expect("the disk has room");
    }
    let summary = backup::inspect(file.reopen().expect("the file exists")).expect("the snapshot is intact");
    (file, summary)
}

fn assert_same_tables(tables: &[&str], one: &Inventory, other: &Inventory) {
    for table in tables {
        assert!(one.tables.contains_key(*table), "the table {table} is missing");
        assert_eq!(one.tables.get(*table), other.tables.get(*table), "{table}");
    }
}

/// Adds a new node to the cluster and checks that it reaches the same state as the first node.
async fn assert_new_node_catches_up(cluster: &Cluster) {
    let newcomer = Cluster::uninitialised(1).await;
    let mut client = ClusterServiceClient::new(cluster.channel(0).await);
    let peer_address = newcomer.nodes[0].peer_addr().to_string();
    client.add_node(pb::AddNodeRequest { peer_address, idempotency: None }).await.expect("the node is added");
    let index = cluster.nodes[0].raft().metrics().applied_index;
    let mut joined = ClusterServiceClient::new(newcomer.channel(0).await);
    let request = pb::DigestRequest { at_least_index: index };
    let joined = joined.digest(request).await.expect("the new node receives a snapshot").into_inner();
    let request = pb::DigestRequest { at_least_index: joined.index };
    let original = client.digest(request).await.expect("the node responds").into_inner();
    assert!(original.index != joined.index || original.digest == joined.digest, "{original:?} {joined:?}");
    newcomer.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restored_cluster_has_the_same_jobs_in_its_own_snapshot() {
    let cluster = Cluster::of(1).await;
    let token =
        pb::CreateTokenRequest { name: "shop".into(), role: pb::Role::Admin.into(), ..Default::default() };
    AccessServiceClient::new(cluster.channel(0).await)
        .create_token(token)
        .await
        .expect("the token is created");
    submit(&cluster, (0..500).map(|n| in_an_hour(&format!("t{n}"))).collect()).await;
    submit(&cluster, vec![every("hourly", AN_HOUR)]).await;
    let (file, before) = save(&cluster, 0, false).await;
    assert_eq!(before.content.inventory.queues["trade"].waiting, 500);

    let restored = restore(file.path(), &before, MissedPolicy::RunLate).await;
    let (_, after) = save(&restored, 0, false).await;
    assert_same_tables(&["jobs", "task_ids", "tokens"], &before.content.inventory, &after.content.inventory);
    assert_eq!(after.content.inventory.queues["trade"].waiting, 500);
    assert_eq!(after.head.feature_level, before.head.feature_level);
    assert_new_node_catches_up(&restored).await;
    // Both clusters are running, but they reject each other's nodes.
    let restored_peer = restored.nodes[0].peer_addr().to_string();
    let rejected = cluster.nodes[0].raft().handshake(&restored_peer, None, wait::TIMEOUT).await;
    assert!(rejected.expect_err("the peer is in another cluster").to_string().contains("belongs to cluster"));
    restored.stop().await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn terms_and_ids_rise_when_a_newer_snapshot_is_restored_after_an_older_one() {
    let cluster = Cluster::of(1).await;
    submit(&cluster, vec![in_an_hour("first")]).await;
    let older = save(&cluster, 0, false).await;
    submit(&cluster, vec![in_an_hour("second")]).await;
    let newer = save(&cluster, 0, false).await;
    cluster.stop().await;

    let mut last = (0, raftsman::domain::Position::MIN);
    for (file, summary) in [&older, &newer, &older] {
        let restored = restore(file.path(), summary, MissedPolicy::Skip).await;
        let id = submit(&restored, vec![in_an_hour("new")]).await[0].parse().expect("a job id");
        let term = restored.nodes[0].raft().metrics().term;
        assert!(term > last.0 && id > last.1, "term {term} and id {id} follow {last:?}");
        last = (term, id);
        restored.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restore_runs_missed_jobs_only_on_request_and_raises_fencing_tokens() {
    let cluster = Cluster::of(1).await;
    let mut tracker = RawTracker::attach(cluster.channel(0).await, "trade", 1).await;
    let executing = submit(&cluster, vec![job("executing")]).await.remove(0);
    let old = tracker.next_push().await.remove(0);
    let ready = submit(&cluster, vec![job("ready")]).await.remove(0);
    let often = prost_types::Duration { seconds: 0, nanos: 50_000_000 };
    let others = vec![in_an_hour("later"), every("often", often)];
    let [later, often] = &submit(&cluster, others).await[..] else { panic!("two jobs were submitted") };
    let (file, summary) = save(&cluster, 0, false).await;
    // The old cluster keeps running, as it might after a partial failure.
    assert_eq!(tracker.complete(old.execution, b"").await, pb::CompletedOutcome::Accepted);
    let newest = tracker.next_push().await.remove(0).execution;

    let skipping = restore(file.path(), &summary, MissedPolicy::Skip).await;
    assert_eq!(state(&skipping, &executing).await, pb::JobState::Dead);
    assert_eq!(state(&skipping, &ready).await, pb::JobState::Skipped);
    assert_eq!(state(&skipping, later).await, pb::JobState::Waiting);
    let mut new_tracker = RawTracker::attach(skipping.channel(0).await, "trade", 1).await;
    let push = new_tracker.next_push().await.remove(0);
    assert!(
        push.run_id.starts_with(often.as_str()),
        "only runs that became due after the restore start: {push:?}"
    );
    assert!(push.execution > newest + (1 << 40), "{} must be far above {newest}", push.execution);
    assert_eq!(new_tracker.complete(old.execution, b"").await, pb::CompletedOutcome::Stale);
    drop(new_tracker);

    let late = restore(file.path(), &summary, MissedPolicy::RunLate).await;
    let mut new_tracker = RawTracker::attach(late.channel(0).await, "trade", 100).await;
    let mut awaited = vec![executing, ready];
    wait::until_async("the missed jobs to run", async || {
        for push in new_tracker.next_push().await {
            awaited.retain(|job| !push.run_id.starts_with(job.as_str()));
        }
        awaited.is_empty()
    })
    .await;
    drop((tracker, new_tracker));
    let dirs = skipping.stop_and_keep_dirs().await;
    let found = backup::check_data_dir(dirs[0].path()).await.expect("the data directory is intact");
    assert_eq!(found.violations, [""; 0]);
    late.stop().await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn single_node_recovers_only_when_the_majority_is_unreachable() {
    // The peer ports stay reserved, so that no other test listens on them after the nodes have stopped.
    let cluster =
        Cluster::with(3, |options| options.listen_peer = ports::reserve("127.0.0.1").to_string()).await;
    let id = submit(&cluster, vec![in_an_hour("t1")]).await.remove(0);
    let old = cluster.nodes[0].raft().identity().cluster().expect("the cluster is initialised");
    // Every node must have applied the submit.
    for node in 0..3 {
        let mut client = ClusterServiceClient::new(cluster.channel(node).await);
        let at_least_index = cluster.nodes[cluster.leader().await].raft().metrics().applied_index;
        client.digest(pb::DigestRequest { at_least_index }).await.expect("the node applies the entry");
    }
    let others: Vec<_> = cluster.nodes[1..].iter().map(|node| node.peer_addr()).collect();
    let mut dirs = cluster.stop_and_keep_dirs().await;

    let listener = std::net::TcpListener::bind(others[0]).expect("the stopped node's port is free");
    let rejected = Recovery::prepare(dirs[0].path()).await.expect_err("a majority may still be running");
    assert!(matches!(rejected, RecoverError::MajorityAvailable { .. }), "{rejected}");
    drop(listener);

    let found = Recovery::prepare(dirs[0].path()).await.expect("no peer responds");
    let lost = found.impact();
    assert_eq!((lost.cluster_id.as_str(), lost.node.as_str(), lost.others.len()), (old.as_str(), "n1", 2));
    let new = found.begin(SystemClock.wall()).await.expect("the recovery creates a new cluster");
    let survivor = Cluster::on(dirs.remove(0), "n1").await;
    survivor.leader().await;
    assert_eq!(survivor.nodes[0].raft().identity().cluster(), Some(new.clone()));
    assert_ne!(new, old);
    assert_eq!(state(&survivor, &id).await, pb::JobState::Waiting);
    let next = submit(&survivor, vec![in_an_hour("t2")]).await.remove(0);
    let index = |id: &str| id.split('.').next().and_then(|index| index.parse::<u64>().ok()).expect("an id");
    assert!(index(&next) > index(&id) + 1_000_000_000, "{next} must be far above any lost id");
    assert_new_node_catches_up(&survivor).await;
    survivor.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn data_directory_check_accepts_only_stopped_nodes() {
    let cluster = Cluster::of(3).await;
    submit(&cluster, vec![job("t1"), in_an_hour("t2")]).await;
    let mut access = AccessServiceClient::new(cluster.channel(0).await);
    let token =
        pb::CreateTokenRequest { name: "guest".into(), role: pb::Role::Viewer.into(), ..Default::default() };
    access.create_token(token).await.expect("the token is created");
    let rejected = backup::check_data_dir(&cluster.nodes[0].options().data_dir).await;
    assert!(matches!(rejected, Err(DataDirCheckError::Directory(_))), "the node is running: {rejected:?}");
    let dirs = cluster.stop_and_keep_dirs().await;
    let mut found = Vec::new();
    for dir in &dirs {
        found.push(backup::check_data_dir(dir.path()).await.expect("the data directory is intact"));
    }
    for one in &found {
        assert_eq!(one.violations, [""; 0]);
        let same = found.iter().filter(|other| other.index == one.index);
        assert!(same.into_iter().all(|other| other.digest == one.digest), "{found:?}");
    }
    let empty: TempDir = tempfile::tempdir().expect("a temporary directory");
    let rejected =
        backup::check_data_dir(empty.path()).await.expect_err("the directory is empty").to_string();
    assert!(rejected.contains("it has no node.json"), "{rejected}");
    assert!(
        empty.path().read_dir().expect("the directory exists").next().is_none(),
        "the check creates no files"
    );
}
