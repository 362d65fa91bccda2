//! Tests pauses that end by themselves, and the pause of all node groups.

use raftsman::protocol::pb;
use raftsman::protocol::pb::node_service_client::NodeServiceClient;

use crate::support::cluster::Cluster;
use crate::support::raw_grpc::{RawTracker, job};
use crate::support::raw_http::get_text;

fn after(seconds: i64) -> Option<pb::PauseEnd> {
    Some(pb::PauseEnd { end: Some(pb::pause_end::End::After(prost_types::Duration { seconds, nanos: 0 })) })
}

async fn submit(cluster: &Cluster, node: usize, spec: pb::Job) -> String {
    let request = pb::SubmitRequest { jobs: vec![spec], idempotency: None };
    let response = cluster.jobs(node).await.submit(request).await.expect("the job is accepted").into_inner();
    response.results[0].job_id.clone()
}

fn suspend(job: &str, end: Option<pb::PauseEnd>) -> pb::SuspendRequest {
    let target = Some(pb::suspend_request::Target::JobId(job.to_owned()));
    pb::SuspendRequest { target, end, by: "ann".into(), ..Default::default() }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn next_leader_lifts_the_pauses_whose_leader_has_stopped() {
    let cluster = Cluster::of(3).await;
    let first = cluster.leader().await;
    let mut nodes = NodeServiceClient::new(cluster.channel(first).await);
    let id = submit(&cluster, first, job("payout")).await;
    cluster.jobs(first).await.suspend(suspend(&id, after(1))).await.expect("the job is suspended");
    let own = pb::PauseGroupRequest { node_group: "trade".into(), end: after(1), ..Default::default() };
    nodes.pause_group(own).await.expect("the group is paused");
    let all = pb::PauseAllGroupsRequest { end: after(2), ..Default::default() };
    let paused = nodes.pause_all_groups(all).await.expect("all groups are paused").into_inner();
    let until = paused.hold.and_then(|hold| hold.until_time).expect("the pause has an end");
    cluster.nodes[first].shutdown().await;

    let second = cluster.leader_among(&[0, 1, 2].map(|node| node != first)).await;
    let mut tracker = RawTracker::attach(cluster.channel(second).await, "trade", 1).await;
    assert_eq!(tracker.next_push().await[0].job_id, id);
    let mut nodes = NodeServiceClient::new(cluster.channel(second).await);
    let left =
        nodes.list_pauses(pb::ListPausesRequest::default()).await.expect("the node responds").into_inner();
    assert!(left.all_groups.is_none() && left.groups.is_empty() && left.jobs.is_empty(), "{left:?}");
    let now = left.read.and_then(|read| read.time).expect("the read has a time");
    assert!((now.seconds, now.nanos) >= (until.seconds, until.nanos), "the job started before the end");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn metrics_name_each_pause_until_it_is_lifted() {
    let cluster = Cluster::of(1).await;
    cluster.leader().await;
    let mut nodes = NodeServiceClient::new(cluster.channel(0).await);
    let (by, reason) = ("ann".into(), "the \"new\" disk".into());
    let own = pb::PauseGroupRequest { node_group: "trade".into(), by, reason, ..Default::default() };
    nodes.pause_group(own).await.expect("the group is paused");
    let all = pb::PauseAllGroupsRequest { end: after(3600), ..Default::default() };
    nodes.pause_all_groups(all).await.expect("all groups are paused");
    let cron = pb::CronSchedule { expression: "@yearly".into(), ..Default::default() };
    let id =
        submit(&cluster, 0, pb::Job { schedule: Some(pb::job::Schedule::Cron(cron)), ..job("close") }).await;
    cluster.jobs(0).await.suspend(suspend(&id, None)).await.expect("the job is suspended");

    let (_, metrics) = get_text(cluster.nodes[0].client_addr(), "/metrics").await;
    for sample in [
        r#"raftsman_paused_seconds{scope="group",node_group="trade",by="ann",reason="the \"new\" disk"}"#,
        r#"raftsman_pause_end_timestamp_seconds{scope="all_groups""#,
        r#"raftsman_suspended_schedules{node_group="trade"} 1"#,
    ] {
        assert!(metrics.contains(sample), "{sample} is not in {metrics}");
    }
    nodes.resume_all_groups(pb::ResumeAllGroupsRequest::default()).await.expect("the pause is lifted");
    let (_, metrics) = get_text(cluster.nodes[0].client_addr(), "/metrics").await;
    assert!(!metrics.contains("scope=\"all_groups\""), "{metrics}");
    cluster.stop().await;
}
