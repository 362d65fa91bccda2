//! Tests that a bulk operation is applied exactly once to each selected job, even if the leader changes.

use futures_util::future::join_all;
use raftsman::protocol::pb::selection_service_client::SelectionServiceClient;
use raftsman::protocol::pb::{self, Idempotency, JobAct};
use raftsman::protocol::{Reason, RpcError};
use tonic::transport::Channel;

use crate::support::cluster::Cluster;
use crate::support::raw_grpc::job;

type Selections = SelectionServiceClient<Channel>;

async fn selections(cluster: &Cluster, node: usize) -> Selections {
    SelectionServiceClient::new(cluster.channel(node).await)
}

/// Submits numbered jobs that are not due during the test.
async fn submit(cluster: &Cluster, count: usize) -> Vec<String> {
    let cron = pb::CronSchedule { expression: "0 0 0 1 1 ?".into(), ..pb::CronSchedule::default() };
    let yearly =
        |n| pb::Job { schedule: Some(pb::job::Schedule::Cron(cron.clone())), ..job(&format!("t{n}")) };
    let request = pb::SubmitRequest { jobs: (0..count).map(yearly).collect(), idempotency: None };
    let response = cluster.jobs(0).await.submit(request).await.expect("the call succeeds").into_inner();
    response.results.into_iter().map(|result| result.job_id).collect()
}

async fn select(client: &mut Selections, filter: pb::ListJobsRequest) -> Vec<String> {
    let request = pb::SelectJobsRequest { filter: Some(filter), ..Default::default() };
    let response = client.select_jobs(request).await.expect("the call succeeds").into_inner();
    assert!(!response.more);
    response.ids
}

fn step(act: JobAct, ids: &[String], name: &str) -> pb::ActOnJobsRequest {
    let idempotency = Some(Idempotency { request_id: name.into(), ..Idempotency::default() });
    pb::ActOnJobsRequest { act: act.into(), ids: ids.to_vec(), idempotency, ..Default::default() }
}

fn in_group(group: &str) -> pb::ListJobsRequest {
    pb::ListJobsRequest { node_group: group.into(), ..Default::default() }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn bulk_action_applies_once_to_each_job_across_a_leader_change() {
    // A step has more operations than a node runs at once. All steps must fit within the node's deadline for a call,
    // even in an unoptimised build.
    const STEP: usize = 260;
    const STEPS: usize = 3;
    let cluster = Cluster::of(3).await;
    let jobs = submit(&cluster, 2_500).await;
    let leader = cluster.leader().await;
    let (follower, other) = ((leader + 1) % 3, (leader + 2) % 3);
    let selected = select(&mut selections(&cluster, follower).await, in_group("trade")).await;
    assert_eq!(selected, jobs);

    let steps: Vec<_> = selected.chunks(STEP).take(STEPS).enumerate().collect();
    let steps = steps.iter().map(|(n, ids)| step(JobAct::Trigger, ids, &format!("s{n}")));
    let steps: Vec<pb::ActOnJobsRequest> = steps.collect();
    let client = selections(&cluster, follower).await;
    let in_flight = join_all(steps.iter().map(|step| {
        let (mut client, step) = (client.clone(), step.clone());
        async move { client.act_on_jobs(step).await }
    }));
    let (responses, ()) = tokio::join!(in_flight, cluster.nodes[leader].shutdown());
    let done = |response: Result<tonic::Response<pb::ActOnJobsResponse>, tonic::Status>| {
        let response = response.expect("a leader change only delays the response").into_inner();
        (response.done, response.refused)
    };
    for response in responses {
        assert_eq!(done(response), (STEP as u64, Vec::new()));
    }
    // A client that has lost a response retries at another node.
    let mut other_client = selections(&cluster, other).await;
    for step in steps {
        assert_eq!(done(other_client.act_on_jobs(step).await), (STEP as u64, Vec::new()));
    }
    let ready = pb::ListJobsRequest { queue: pb::Queue::Ready.into(), ..in_group("trade") };
    let runs = select(&mut other_client, ready).await;
    assert_eq!(runs.len(), STEP * STEPS, "each job was triggered once");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bulk_action_reports_rejected_jobs_and_applies_to_the_rest() {
    let cluster = Cluster::of(1).await;
    let mut client = selections(&cluster, 0).await;
    let jobs = submit(&cluster, 4).await;
    let mut act = async |act, ids: &[String], name: &str| client.act_on_jobs(step(act, ids, name)).await;
    act(JobAct::Cancel, &jobs[1..2], "first").await.expect("the call succeeds");
    let unknown = "999999.0".to_owned();
    let ids = [&jobs[..], std::slice::from_ref(&unknown)].concat();
    let response = act(JobAct::Suspend, &ids, "second").await.expect("the call succeeds").into_inner();
    let rejections: Vec<_> =
        response.refused.iter().map(|one| (&one.id, &one.outcome[..], &one.message[..])).collect();
    assert_eq!(response.done, 3);
    let expected = [
        (&jobs[1], "ALREADY_FINISHED", "had already finished"),
        (&unknown, "NOT_FOUND", "does not exist or has expired"),
    ];
    assert_eq!(rejections, expected);

    let error_of = async |response: Result<tonic::Response<pb::ActOnJobsResponse>, tonic::Status>| {
        RpcError::from(response.expect_err("the request is invalid"))
    };
    let mismatch = error_of(act(JobAct::Resume, &ids, "second").await).await;
    assert_eq!(mismatch.reason, Reason::IdempotencyMismatch);
    let run = vec![format!("{}/0", jobs[0])];
    for (action, ids, problem) in [
        (JobAct::Unspecified, &jobs, "act: is missing"),
        (JobAct::Cancel, &run, "which is not the id of a job"),
        (JobAct::Terminate, &jobs, "which is not the id of a run"),
        (JobAct::Cancel, &vec![jobs[0].clone(); 1_001], "1001 ids; at most 1000"),
    ] {
        let error = error_of(act(action, ids, "third").await).await;
        assert_eq!(error.reason, Reason::InvalidArgument);
        assert!(error.message.contains(problem), "{}", error.message);
    }
    cluster.stop().await;
}
