//! Tests the lifecycle of a job in a cluster, using the gRPC protocol directly.

use raftsman::protocol::pb;

use crate::support::cluster::Cluster;
use crate::support::raw_grpc::{RawTracker, job};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn job_lifecycle_works_through_any_of_three_nodes() {
    let cluster = Cluster::of(3).await;
    let leader = cluster.leader().await;
    let follower = (leader + 1) % 3;
    // One follower relays the session, the other receives the submit, and the leader returns the result.
    let mut tracker = RawTracker::attach(cluster.channel(follower).await, "trade", 4).await;
    let mut jobs = cluster.jobs((leader + 2) % 3).await;
    let response = jobs.submit(pb::SubmitRequest { jobs: vec![job("t1")], idempotency: None }).await;
    let response = response.expect("the job is accepted").into_inner();
    assert_eq!(response.results[0].outcome(), pb::SubmitOutcome::Accepted);
    let pushes = tracker.next_push().await;
    assert_eq!((pushes.len(), pushes[0].task_id.as_str(), &pushes[0].payload[..]), (1, "t1", &b"hi"[..]));
    assert_eq!(tracker.complete(pushes[0].execution, b"done").await, pb::CompletedOutcome::Accepted);
    assert_eq!(tracker.complete(pushes[0].execution, b"again").await, pb::CompletedOutcome::Stale);
    let target = Some(pb::wait_request::Target::JobId(response.results[0].job_id.clone()));
    let waited = cluster.jobs(leader).await.wait(pb::WaitRequest { target, timeout: None }).await;
    let waited = waited.expect("the job exists").into_inner();
    assert!(waited.done);
    assert_eq!(
        (waited.state(), &waited.run.expect("the job has a run").result[..]),
        (pb::JobState::Succeeded, &b"done"[..])
    );
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cron_fires_every_second_and_keeps_firing() {
    let cluster = Cluster::of(1).await;
    let mut tracker = RawTracker::attach(cluster.channel(0).await, "trade", 4).await;
    let cron = pb::CronSchedule { expression: "* * * * * ?".into(), ..pb::CronSchedule::default() };
    let mut spec = job("tick");
    spec.schedule = Some(pb::job::Schedule::Cron(cron));
    // Runs may overlap, so that a slow test causes no skipped occurrence.
    spec.rely_on_previous_cycle = Some(false);
    let response =
        cluster.jobs(0).await.submit(pb::SubmitRequest { jobs: vec![spec], idempotency: None }).await;
    let job_id = response.expect("the job is accepted").into_inner().results[0].job_id.clone();
    let mut pushes = Vec::new();
    while pushes.len() < 3 {
        pushes.extend(tracker.next_push().await);
    }
    let mut planned = Vec::new();
    for push in &pushes[..3] {
        planned.push(push.planned_time.expect("the run has a planned time").seconds);
        tracker.complete(push.execution, b"").await;
    }
    assert_eq!(planned, [planned[0], planned[0] + 1, planned[0] + 2]);
    let target = Some(pb::cancel_request::Target::JobId(job_id));
    let cancelled =
        cluster.jobs(0).await.cancel(pb::CancelRequest { target, ..pb::CancelRequest::default() }).await;
    let outcome = cancelled.expect("the job exists").into_inner().outcome();
    assert!(matches!(outcome, pb::CancelOutcome::Cancelled | pb::CancelOutcome::CancelRequested));
    cluster.stop().await;
}
