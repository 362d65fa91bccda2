//! Tests that a retried submit returns the original result, and that a different request with the same
//! request id is rejected.

use raftsman::protocol::{Reason, RpcError, pb};

use crate::support::cluster::Cluster;
use crate::support::raw_grpc::job;

fn batch(task: &str) -> pb::SubmitRequest {
    let expression = "0 0 0 31 2 ?".into();
    let never = pb::CronSchedule { expression, ..pb::CronSchedule::default() };
    let never = pb::Job { schedule: Some(pb::job::Schedule::Cron(never)), ..job("never") };
    let request_id = "r1".into();
    let idempotency = Some(pb::Idempotency { request_id, ..pb::Idempotency::default() });
    pb::SubmitRequest { jobs: vec![never, job(task)], idempotency }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn retry_replays_the_original_response_and_a_different_request_is_rejected() {
    let cluster = Cluster::of(3).await;
    let mut replayed = Vec::new();
    let mut responses = Vec::new();
    for node in 0..3 {
        let response =
            cluster.jobs(node).await.submit(batch("t1")).await.expect("the call succeeds").into_inner();
        replayed.push(response.committed.expect("the request is committed").replayed);
        responses.push(response.results);
    }
    assert_eq!(replayed, [false, true, true]);
    assert_eq!(responses[0][0].outcome(), pb::SubmitOutcome::Refused);
    assert_eq!(responses[0][1].outcome(), pb::SubmitOutcome::Accepted);
    let ids = |results: &[pb::SubmitResult]| results.iter().map(|one| one.job_id.clone()).collect::<Vec<_>>();
    assert!(responses.iter().all(|again| ids(again) == ids(&responses[0])), "{responses:?}");
    let other =
        cluster.jobs(1).await.submit(batch("t2")).await.expect_err("a different request has used the id");
    assert_eq!(RpcError::from(other).reason, Reason::IdempotencyMismatch);
    cluster.stop().await;
}
