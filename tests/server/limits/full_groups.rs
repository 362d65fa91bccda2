//! Tests that a full node group neither delays nor fails a JobClient's submits to other node groups.

use std::time::Duration;

use futures_util::future::join_all;
use raftsman::client::{JobClient, JobRef, Submit};
use raftsman::protocol::pb::cluster_service_client::ClusterServiceClient;
use raftsman::protocol::{Reason, pb};
use raftsman_test_kit::wait;

use crate::support::child_process::Server;
use crate::support::raw_http::get_text;

/// The number of waiting runs at which a node group is full.
const WAITING_MAX: usize = 300;

async fn connect(server: &Server, timeout: Duration) -> JobClient {
    let builder = JobClient::builder().addresses(server.address.to_string()).request_timeout(timeout);
    builder.connect().await.expect("the node accepts connections")
}

fn job(client: &JobClient, group: &str) -> Submit {
    client.submit_raw("k", "").node_group(group)
}

async fn set_waiting_max(client: &JobClient, value: usize) {
    let changes = vec![pb::LimitChange { name: "group_waiting_max".into(), value: value as u64 }];
    let call = async |via, request| ClusterServiceClient::new(via).set_limits(request).await;
    client
        .call(pb::SetLimitsRequest { changes, ..Default::default() }, call)
        .await
        .expect("the request is valid");
}

/// A server whose node group `full` rejects new jobs.
async fn with_full_group() -> Server {
    let server = Server::start(&[]).await;
    let client = connect(&server, wait::TIMEOUT).await;
    let filled = client.submit_all((0..WAITING_MAX).map(|_| job(&client, "full"))).await;
    assert!(filled.iter().all(Result::is_ok));
    set_waiting_max(&client, WAITING_MAX).await;
    let probe = async || {
        let task_id = format!("probe-{}", fastrand::u64(..));
        let jobs = vec![pb::Job { node_group: "full".into(), ..crate::support::raw_grpc::job(&task_id) }];
        let address = format!("http://{}", server.address);
        let mut raw = pb::job_service_client::JobServiceClient::connect(address)
            .await
            .expect("the node accepts connections");
        raw.submit(pb::SubmitRequest { jobs, idempotency: None }).await
    };
    wait::until_async("the group to become full", async || probe().await.is_err()).await;
    server
}

async fn accepted_submit_calls(server: &Server) -> usize {
    let metrics = get_text(server.address, "/metrics").await.1;
    let is_counted = |line: &&str| {
        line.starts_with("raftsman_calls_total")
            && line.contains("Submit\"")
            && line.to_lowercase().contains("\"ok\"")
    };
    metrics.lines().filter(is_counted).filter_map(|line| line.rsplit(' ').next()?.parse::<usize>().ok()).sum()
}

#[tokio::test]
async fn concurrent_submits_pass_a_full_group_and_are_still_batched() {
    let server = with_full_group().await;
    let client = connect(&server, 20 * wait::TIMEOUT).await;
    let calls_before = accepted_submit_calls(&server).await;
    // More than the client's queue holds, and more batches than it has requests in flight.
    let mut blocked: Vec<_> = (0..9000).map(|_| tokio::spawn(job(&client, "full").into_future())).collect();
    for _ in 0..70 {
        let client = client.clone();
        blocked.push(tokio::spawn(async move { client.submit_all([job(&client, "full")]).await.remove(0) }));
    }
    let others = (0..200).map(|n| tokio::spawn(job(&client, ["a", "b"][n % 2]).into_future()));
    let others = wait::within("the submits to other groups", join_all(others)).await;
    assert!(others.into_iter().all(|submitted| submitted.expect("the task does not panic").is_ok()));
    let calls = accepted_submit_calls(&server).await - calls_before;
    assert!((2..50).contains(&calls), "{calls} calls for 200 submits");

    // The cluster remembers the last 1,024 sequence numbers of a client. The blocked submits must outlast that window.
    let cancels = join_all((0..1100).map(|_| client.cancel(JobRef::task("a", "unknown")))).await;
    assert!(cancels.iter().all(Result::is_ok));
    set_waiting_max(&client, 100_000).await;
    for submitted in wait::within("the blocked submits", join_all(blocked)).await {
        submitted.expect("the task does not panic").expect("the group has room now");
    }
}

#[tokio::test]
async fn submit_all_fails_only_the_jobs_of_a_full_group() {
    let server = with_full_group().await;
    let client = connect(&server, Duration::from_secs(5)).await;
    let results = client.submit_all(["a", "full", "b", "a"].map(|group| job(&client, group))).await;
    let mut groups = Vec::new();
    for result in results {
        groups.push(match result {
            Ok(job) => {
                Ok(client.get(job.id()).await.expect("the job exists").spec.unwrap_or_default().node_group)
            }
            Err(error) => Err(error.reason()),
        });
    }
    assert!(matches!(groups.remove(1), Err(Some(Reason::Busy | Reason::DeadlineExceeded))));
    assert_eq!(groups, ["a", "b", "a"].map(|group| Ok(group.to_owned())));
    let counters = client.counters();
    assert_eq!((counters.submit_success, counters.submit_failed), (3, 1));
}
