//! Tests the monitoring API from a client's point of view: time series, queues and process statistics.

use std::time::Duration;

use raftsman::protocol::pb;
use raftsman::protocol::pb::monitor_service_client::MonitorServiceClient;
use raftsman::protocol::pb::node_service_client::NodeServiceClient;
use raftsman::protocol::pb::session_request::Message as ClientMessage;
use raftsman::protocol::pb::session_response::Message as ServerMessage;
use raftsman_test_kit::wait;
use tonic::transport::Channel;

use crate::support::cluster::Cluster;
use crate::support::raw_grpc::{RawTracker, hello, job};

/// A short sampling interval, which keeps the tests quick.
const STATS_INTERVAL: Duration = Duration::from_millis(50);

async fn cluster_of(count: usize) -> Cluster {
    let cluster = Cluster::uninitialised_with(count, |_, mut options| {
        options.stats_every = STATS_INTERVAL;
        options
    })
    .await;
    cluster.init().await;
    cluster
}

async fn monitor(cluster: &Cluster, node: usize) -> MonitorServiceClient<Channel> {
    MonitorServiceClient::new(cluster.channel(node).await)
}

/// Returns the sum of a series at one node.
async fn sum(cluster: &Cluster, node: usize, scope: pb::SeriesScope, name: &str) -> u64 {
    let request =
        pb::QuerySeriesRequest { scope: scope.into(), names: vec![name.into()], ..Default::default() };
    let response =
        monitor(cluster, node).await.query_series(request).await.expect("the call succeeds").into_inner();
    assert!(response.read.is_some(), "the response reports its read index");
    response.series[0].points.iter().map(|point| point.value).sum()
}

/// Waits until the sum of a series is at least `least`, and returns it.
async fn wait_for_sum(cluster: &Cluster, node: usize, scope: pb::SeriesScope, name: &str, least: u64) -> u64 {
    wait::until_async(&format!("{name} to reach {least}"), async || {
        Some(sum(cluster, node, scope, name).await).filter(|sum| *sum >= least)
    })
    .await
}

/// Waits until a node group's series reaches this sum, and asserts that it does not exceed it.
async fn assert_sum_reaches(cluster: &Cluster, node: usize, name: &str, wanted: u64) {
    assert_eq!(wait_for_sum(cluster, node, pb::SeriesScope::NodeGroup, name, wanted).await, wanted, "{name}");
}

async fn submit(cluster: &Cluster, node: usize, tasks: &[&str]) {
    let jobs = tasks.iter().map(|task| job(task)).collect();
    let request = pb::SubmitRequest { jobs, idempotency: None };
    cluster.jobs(node).await.submit(request).await.expect("the jobs are accepted");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn series_add_up_to_the_counters_across_a_change_of_leader() {
    let cluster = cluster_of(3).await;
    let first = cluster.leader().await;
    submit(&cluster, first, &["t1", "t2"]).await;
    let mut tracker = RawTracker::attach(cluster.channel(first).await, "trade", 2).await;
    for push in tracker.next_push().await {
        tracker.complete(push.execution, b"").await;
    }
    assert_sum_reaches(&cluster, first, "receiveJobNum", 2).await;
    assert_sum_reaches(&cluster, first, "exeSuccessNum", 2).await;

    // Events after the old leader's last sample are counted in the new leader's first sample.
    let second = (first + 1) % 3;
    submit(&cluster, first, &["t3"]).await;
    cluster.nodes[first].shutdown().await;
    submit(&cluster, second, &["t4", "t5"]).await;
    assert_sum_reaches(&cluster, second, "receiveJobNum", 5).await;
    let request = pb::ListGroupStatsRequest { node_group: "trade".into(), ..Default::default() };
    let response = monitor(&cluster, second)
        .await
        .list_group_stats(request)
        .await
        .expect("the call succeeds")
        .into_inner();
    let [group] = &response.groups[..] else { panic!("one group: {response:?}") };
    assert_eq!((group.received, group.exe_success, group.ready + group.executing), (5, 2, 3), "{group:?}");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_jobtracker_reports_its_process_statistics() {
    let cluster = cluster_of(3).await;
    cluster.leader().await;
    for node in 0..3 {
        wait_for_sum(&cluster, node, pb::SeriesScope::Jobtracker, "memoryBytes", 1).await;
        // The node is queried by name through another node, and directly without a name.
        let name = format!("n{}", node + 1);
        let by_name = pb::GetProcessRequest { identity: name.clone(), ..Default::default() };
        for (target, request) in [((node + 1) % 3, by_name), (node, pb::GetProcessRequest::default())] {
            let response =
                monitor(&cluster, target).await.get_process(request).await.expect("the call succeeds");
            let process = response.into_inner().process.expect("a process");
            assert_eq!((process.identity.as_str(), process.r#type.as_str()), (name.as_str(), "jobtracker"));
            assert!(
                process.memory_bytes > 0 && process.open_files > 0 && process.raft_term > 0,
                "{process:?}"
            );
            assert_eq!(process.version, env!("CARGO_PKG_VERSION"));
        }
    }
    let unknown = pb::GetProcessRequest { identity: "n9".into(), ..Default::default() };
    let rejected = monitor(&cluster, 0).await.get_process(unknown).await.expect_err("no node has that name");
    assert_eq!(rejected.code(), tonic::Code::NotFound, "{rejected:?}");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_reports_its_slowest_entries_with_a_time_breakdown() {
    let cluster = cluster_of(3).await;
    let leader = cluster.leader().await;
    submit(&cluster, leader, &["t1"]).await;
    for node in 0..3 {
        let request = pb::ListSlowEntriesRequest::default();
        let response =
            monitor(&cluster, node).await.list_slow_entries(request).await.expect("the call succeeds");
        let response = response.into_inner();
        assert_eq!(response.jobtracker, format!("n{}", leader + 1));
        let entry = response.entries.first().expect("at least one entry is listed");
        let duration = |duration: Option<prost_types::Duration>| {
            Duration::try_from(duration.expect("the duration is set"))
        };
        let parts =
            [entry.queue, entry.disk, entry.peers, entry.room, entry.apply, entry.answer].map(duration);
        let all: Duration = parts.into_iter().map(|part| part.expect("the duration is valid")).sum();
        assert!(!all.is_zero() && Ok(all) == duration(entry.took), "{entry:?}");
    }
    // A node without a leader must fail instead of returning an empty list. The node is restarted, because
    // the last running node may have received the leadership.
    let alone = Cluster::on(cluster.stop_and_keep_dirs().await.remove(0), "n1").await;
    let result = monitor(&alone, 0).await.list_slow_entries(pb::ListSlowEntriesRequest::default()).await;
    assert_eq!(result.expect_err("there is no leader").code(), tonic::Code::Unavailable);
    alone.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_series_query_names_its_field() {
    let cluster = cluster_of(1).await;
    cluster.leader().await;
    let mut client = monitor(&cluster, 0).await;
    let names = pb::QuerySeriesRequest { names: vec!["jobs".into()], ..Default::default() };
    let step = Some(prost_types::Duration { seconds: 90, nanos: 0 });
    let step = pb::QuerySeriesRequest { step, ..Default::default() };
    for (request, field) in [(names, "names"), (step, "step")] {
        let rejected = client.query_series(request).await.expect_err("the request is invalid");
        assert_eq!(rejected.code(), tonic::Code::InvalidArgument);
        assert!(rejected.message().contains(field), "{}", rejected.message());
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tasktracker_samples_are_acknowledged_and_stored_in_its_own_series() {
    let cluster = cluster_of(1).await;
    cluster.leader().await;
    let mut tracker = RawTracker::attach(cluster.channel(0).await, "trade", 4).await;
    let now = cluster.nodes[0].now().as_millis() / 60_000 * 60;
    let sample = |number: u64, minutes_ago: u64| {
        let seconds = i64::try_from(now - 60 * minutes_ago).expect("a time");
        pb::Sample {
            number,
            minute: Some(prost_types::Timestamp { seconds, nanos: 0 }),
            exe_success: 2 * number,
            memory_bytes: 1 << 20,
            slots: 4,
            ..pb::Sample::default()
        }
    };
    // The second sample is an hour old, as after a network partition. The third is a duplicate.
    let samples = vec![sample(1, 1), sample(2, 60), sample(2, 60)];
    let report = ClientMessage::Samples(pb::Samples { samples });
    tracker.requests.send(crate::support::raw_grpc::message(report)).await.expect("the stream is open");
    loop {
        if let ServerMessage::SamplesAck(ack) = tracker.next().await {
            assert_eq!(ack.up_to, 2);
            break;
        }
    }
    assert_eq!(sum(&cluster, 0, pb::SeriesScope::Tasktracker, "exeSuccessNum").await, 6);
    let request = pb::GetProcessRequest { identity: "w1".into(), ..Default::default() };
    let response =
        monitor(&cluster, 0).await.get_process(request).await.expect("the call succeeds").into_inner();
    let process = response.process.expect("a process");
    let seen = (process.r#type.as_str(), process.node_group.as_str(), process.memory_bytes, process.slots);
    assert_eq!(seen, ("tasktracker", "trade", 1 << 20, 4));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_jobtracker_shows_the_version_host_and_pid_of_a_tasktracker() {
    let cluster = cluster_of(3).await;
    let greeting = pb::Hello { sdk_version: "4.5.6".into(), host: "h1".into(), pid: 77, ..hello("trade", 4) };
    let mut tracker = RawTracker::open(cluster.channel(0).await, greeting).await;
    assert!(matches!(tracker.next().await, ServerMessage::Welcome(_)));
    for node in 0..3 {
        let request = pb::GetProcessRequest { identity: "w1".into(), ..Default::default() };
        let response =
            monitor(&cluster, node).await.get_process(request).await.expect("the call succeeds").into_inner();
        let process = response.process.expect("a process");
        assert_eq!((&process.version[..], &process.host[..], process.pid), ("4.5.6", "h1", 77));
        let mut nodes = NodeServiceClient::new(cluster.channel(node).await);
        let request = pb::ListNodesRequest { identity: "w1".into(), ..Default::default() };
        let shown = nodes.list_nodes(request).await.expect("the call succeeds").into_inner().nodes.remove(0);
        assert_eq!((&shown.version[..], &shown.host[..]), ("4.5.6", "h1"));
    }
    cluster.stop().await;
}
