//! Tests restoring a cluster's state into a new cluster, both from a saved snapshot and from one node's disk.

use std::io::Write as _;
use std::path::Path;
use std::time::Duration;

use raftsman::domain::{Clock, SystemClock};
use raftsman::jobtracker::NodeOptions;
use raftsman::jobtracker::backup::{
    self, DataDirCheckError, Inventory, MissedPolicy, RecoverError, Recovery, SnapshotSummary,
};
use raftsman::protocol::pb;
use raftsman::protocol::pb::access_service_client::AccessServiceClient;
use raftsman::protocol::pb::cluster_service_client::ClusterServiceClient;
use tempfile::{NamedTempFile, TempDir};

use crate::jobs::{RawTracker, job};
use crate::support::cluster::Cluster;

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
    let answer = cluster.jobs(0).await.submit(pb::SubmitRequest { jobs, idempotency: None }).await;
    answer.expect("it is accepted").into_inner().results.into_iter().map(|result| result.job_id).collect()
}

async fn state(cluster: &Cluster, job_id: &str) -> pb::JobState {
    let target = Some(pb::get_job_request::Target::JobId(job_id.to_owned()));
    let found = cluster.jobs(0).await.get_job(pb::GetJobRequest { target, ..Default::default() }).await;
    found.expect("it is known").into_inner().job.expect("it is told").state()
}

/// A snapshot as any program gets it.
async fn save(cluster: &Cluster, node: usize, stale: bool) -> (NamedTempFile, SnapshotSummary) {
    let mut client = ClusterServiceClient::new(cluster.channel(node).await);
    let parts = client.save_snapshot(pb::SaveSnapshotRequest { stale }).await;
    let mut parts = parts.expect("it is saved").into_inner();
    let mut file = NamedTempFile::new().expect("a temporary file");
    while let Some(part) = parts.message().await.expect("it is saved to its end") {
        file.write_all(&part.data).expect("there is room");
    }
    let summary = backup::inspect(file.reopen().expect("it is there")).expect("it is whole");
    (file, summary)
}

pub(crate) async fn restore(file: &Path, summary: &SnapshotSummary, missed: MissedPolicy) -> Cluster {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let options = NodeOptions::on_loopback("r1", dir.path());
    let restored = backup::restore(file, summary, &options, (SystemClock.wall(), missed)).await;
    let restored = restored.expect("it is restored");
    assert_ne!(restored.cluster_id, summary.head.cluster_id);
    let again = backup::restore(file, summary, &options, (SystemClock.wall(), missed)).await;
    let refused = again.expect_err("there is a node").to_string();
    assert!(refused.contains("is already a JobTracker data directory"), "{refused}");
    let cluster = Cluster::on(dir, "r1").await;
    cluster.leader().await;
    cluster
}

fn same(tables: &[&str], one: &Inventory, other: &Inventory) {
    for table in tables {
        assert!(one.tables.contains_key(*table), "there is a table {table}");
        assert_eq!(one.tables.get(*table), other.tables.get(*table), "{table}");
    }
}

/// Adds a new node to the first one of a cluster, and waits until both have the same.
async fn grow(cluster: &Cluster) {
    let newcomer = Cluster::unmade(1).await;
    let mut client = ClusterServiceClient::new(cluster.channel(0).await);
    let peer_address = newcomer.nodes[0].peer_addr().to_string();
    client.add_node(pb::AddNodeRequest { peer_address, idempotency: None }).await.expect("it is let in");
    let index = cluster.nodes[0].raft().metrics().applied_index;
    let mut there = ClusterServiceClient::new(newcomer.channel(0).await);
    let request = pb::DigestRequest { at_least_index: index };
    let there = there.digest(request).await.expect("it gets a snapshot").into_inner();
    let request = pb::DigestRequest { at_least_index: there.index };
    let here = client.digest(request).await.expect("it answers").into_inner();
    assert!(here.index != there.index || here.digest == there.digest, "{here:?} {there:?}");
    newcomer.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restored_cluster_has_the_same_jobs_and_its_own_snapshot_says_so() {
    let cluster = Cluster::of(1).await;
    let token =
        pb::CreateTokenRequest { name: "shop".into(), role: pb::Role::Admin.into(), ..Default::default() };
    AccessServiceClient::new(cluster.channel(0).await).create_token(token).await.expect("it is made");
    submit(&cluster, (0..500).map(|n| in_an_hour(&format!("t{n}"))).collect()).await;
    submit(&cluster, vec![every("hourly", AN_HOUR)]).await;
    let (file, before) = save(&cluster, 0, false).await;
    assert_eq!(before.content.inventory.queues["trade"].waiting, 500);

    let restored = restore(file.path(), &before, MissedPolicy::RunLate).await;
    let (_, after) = save(&restored, 0, false).await;
    same(&["jobs", "task_ids", "tokens"], &before.content.inventory, &after.content.inventory);
    assert_eq!(after.content.inventory.queues["trade"].waiting, 500);
    assert_eq!(after.head.feature_level, before.head.feature_level);
    grow(&restored).await;
    // Neither lets the other in, though both run.
    let there = restored.nodes[0].peer_addr().to_string();
    let refused = cluster.nodes[0].raft().handshake(&there, None, Duration::from_secs(5)).await;
    assert!(refused.expect_err("it is of another cluster").to_string().contains("belongs to cluster"));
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
async fn nothing_of_the_past_runs_unless_asked_and_fencing_tokens_go_on_above_all() {
    let cluster = Cluster::of(1).await;
    let mut tracker = RawTracker::attach(cluster.channel(0).await, "trade", 1).await;
    let executing = submit(&cluster, vec![job("executing")]).await.remove(0);
    let old = tracker.next_push().await.remove(0);
    let ready = submit(&cluster, vec![job("ready")]).await.remove(0);
    let often = prost_types::Duration { seconds: 0, nanos: 50_000_000 };
    let others = vec![in_an_hour("later"), every("often", often)];
    let [later, often] = &submit(&cluster, others).await[..] else { panic!("two were submitted") };
    let (file, summary) = save(&cluster, 0, false).await;
    // The old cluster goes on, as one that is not quite dead might.
    assert_eq!(tracker.complete(old.execution, b"").await, pb::CompletedOutcome::Accepted);
    let newest = tracker.next_push().await.remove(0).execution;

    let skipping = restore(file.path(), &summary, MissedPolicy::Skip).await;
    assert_eq!(state(&skipping, &executing).await, pb::JobState::Dead);
    assert_eq!(state(&skipping, &ready).await, pb::JobState::Skipped);
    assert_eq!(state(&skipping, later).await, pb::JobState::Waiting);
    let mut its = RawTracker::attach(skipping.channel(0).await, "trade", 1).await;
    let push = its.next_push().await.remove(0);
    assert!(push.run_id.starts_with(often.as_str()), "only what fell due since: {push:?}");
    assert!(push.execution > newest + (1 << 40), "{} is far above {newest}", push.execution);
    assert_eq!(its.complete(old.execution, b"").await, pb::CompletedOutcome::Stale);
    drop(its);

    let late = restore(file.path(), &summary, MissedPolicy::RunLate).await;
    let mut its = RawTracker::attach(late.channel(0).await, "trade", 100).await;
    let mut awaited = vec![executing, ready];
    while !awaited.is_empty() {
        for push in its.next_push().await {
            awaited.retain(|job| !push.run_id.starts_with(job.as_str()));
        }
    }
    drop((tracker, its));
    let dirs = skipping.leave().await;
    let found = backup::check_data_dir(dirs[0].path()).await.expect("it is whole");
    assert_eq!(found.violations, [""; 0]);
    late.stop().await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_node_goes_on_when_the_others_are_gone_for_good_and_not_before() {
    let cluster = Cluster::of(3).await;
    let id = submit(&cluster, vec![in_an_hour("t1")]).await.remove(0);
    let old = cluster.nodes[0].raft().identity().cluster().expect("it is made");
    // Each has heard that it is committed.
    for node in 0..3 {
        let mut client = ClusterServiceClient::new(cluster.channel(node).await);
        let at_least_index = cluster.nodes[cluster.leader().await].raft().metrics().applied_index;
        client.digest(pb::DigestRequest { at_least_index }).await.expect("it applies it");
    }
    let others: Vec<_> = cluster.nodes[1..].iter().map(|node| node.peer_addr()).collect();
    let mut dirs = cluster.leave().await;

    let somebody = std::net::TcpListener::bind(others[0]).expect("it was left");
    let refused = Recovery::prepare(dirs[0].path()).await.expect_err("a majority may live");
    assert!(matches!(refused, RecoverError::MajorityAvailable { .. }), "{refused}");
    drop(somebody);

    let found = Recovery::prepare(dirs[0].path()).await.expect("nobody answers");
    let lost = found.impact();
    assert_eq!((lost.cluster_id.as_str(), lost.node.as_str(), lost.others.len()), (old.as_str(), "n1", 2));
    let new = found.begin(SystemClock.wall()).await.expect("it begins");
    let survivor = Cluster::on(dirs.remove(0), "n1").await;
    survivor.leader().await;
    assert_eq!(survivor.nodes[0].raft().identity().cluster(), Some(new.clone()));
    assert_ne!(new, old);
    assert_eq!(state(&survivor, &id).await, pb::JobState::Waiting);
    let next = submit(&survivor, vec![in_an_hour("t2")]).await.remove(0);
    let index = |id: &str| id.split('.').next().and_then(|index| index.parse::<u64>().ok()).expect("an id");
    assert!(index(&next) > index(&id) + 1_000_000_000, "{next} is far above what was lost");
    grow(&survivor).await;
    survivor.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_is_stopped_is_looked_through_and_others_are_refused() {
    let cluster = Cluster::of(3).await;
    submit(&cluster, vec![job("t1"), in_an_hour("t2")]).await;
    let mut access = AccessServiceClient::new(cluster.channel(0).await);
    let token =
        pb::CreateTokenRequest { name: "guest".into(), role: pb::Role::Viewer.into(), ..Default::default() };
    access.create_token(token).await.expect("it is made");
    let refused = backup::check_data_dir(&cluster.nodes[0].options().data_dir).await;
    assert!(matches!(refused, Err(DataDirCheckError::Directory(_))), "it runs: {refused:?}");
    let dirs = cluster.leave().await;
    let mut found = Vec::new();
    for dir in &dirs {
        found.push(backup::check_data_dir(dir.path()).await.expect("it is whole"));
    }
    for one in &found {
        assert_eq!(one.violations, [""; 0]);
        let same = found.iter().filter(|other| other.index == one.index);
        assert!(same.into_iter().all(|other| other.digest == one.digest), "{found:?}");
    }
    let nothing: TempDir = tempfile::tempdir().expect("a temporary directory");
    let refused = backup::check_data_dir(nothing.path()).await.expect_err("there is nothing").to_string();
    assert!(refused.contains("it has no node.json"), "{refused}");
    assert!(nothing.path().read_dir().expect("it is there").next().is_none(), "and it stays so");
}
