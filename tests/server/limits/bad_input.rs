//! Tests that invalid input gets a clear error and that the node keeps running.

use raftsman::protocol::pb;
use raftsman_test_kit::wait;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::support::cluster::Cluster;
use crate::support::raw_grpc::job;

async fn problems(cluster: &Cluster, change: impl FnOnce(&mut pb::Job)) -> String {
    let mut job = job("bad");
    change(&mut job);
    let response =
        cluster.jobs(0).await.submit(pb::SubmitRequest { jobs: vec![job], idempotency: None }).await;
    let result = response.expect("each job has its own result").into_inner().results.remove(0);
    assert_eq!(result.outcome(), pb::SubmitOutcome::Refused);
    let refusal = result.refusal.expect("a rejected job has a reason");
    let problem = |v: &pb::FieldViolation| match v.problem.split_once(" fires after ") {
        Some((before, after)) => {
            format!("{}: {before} fires after NOW{}", v.field, &after[after.find(';').unwrap_or(0)..])
        }
        None => format!("{}: {}", v.field, v.problem),
    };
    refusal.violations.iter().map(problem).collect::<Vec<_>>().join("\n")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_job_is_rejected_with_the_field_and_the_fix() {
    let cluster = Cluster::of(1).await;
    let cron = |expression: &str, zone: &str| {
        let cron =
            pb::CronSchedule { expression: expression.into(), time_zone: zone.into(), ..Default::default() };
        Some(pb::job::Schedule::Cron(cron))
    };
    let repeat = pb::RepeatSchedule {
        interval: Some(prost_types::Duration::default()),
        count: None,
        first_time: None,
        fixed_delay: None,
        count_runs: None,
    };
    let retry = pb::RetryPolicy { retries_max: -1, backoff: None };
    let all = [
        problems(&cluster, |job| job.payload = vec![0; 2 << 20].into()).await,
        problems(&cluster, |job| job.schedule = cron("every tuesday", "")).await,
        problems(&cluster, |job| job.schedule = cron("0 0 0 31 2 ?", "")).await,
        problems(&cluster, |job| job.schedule = cron("0 0 0 * * ?", "Mars/Olympus")).await,
        problems(&cluster, |job| job.schedule = Some(pb::job::Schedule::Repeat(repeat))).await,
        problems(&cluster, |job| job.retry = Some(retry)).await,
        problems(&cluster, |job| job.task_id = "a\nb".into()).await,
        problems(&cluster, |job| job.need_feedback = true).await,
    ];
    expect_test::expect_file!["bad_input.txt"].assert_eq(&all.join("\n"));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_survives_a_connection_that_sends_garbage() {
    let cluster = Cluster::of(1).await;
    for address in [cluster.nodes[0].client_addr(), cluster.nodes[0].peer_addr()] {
        for garbage in [
            &b"\x00\xff\x00\xff garbage \r\n\r\n"[..],
            b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\xff\xff\xff\xff\xff\xff",
        ] {
            let mut socket =
                tokio::net::TcpStream::connect(address).await.expect("the node accepts connections");
            socket.write_all(garbage).await.expect("the socket is writable");
            // The node may respond with an error, or close or reset the connection. It only has to keep running.
            let _maybe_closed = socket.shutdown().await;
            let _maybe_reset =
                wait::within("the connection to close", socket.read_to_end(&mut Vec::new())).await;
        }
    }
    let request = pb::SubmitRequest { jobs: vec![job("after")], idempotency: None };
    let response = cluster.jobs(0).await.submit(request).await.expect("the node still runs").into_inner();
    assert_eq!(response.results[0].outcome(), pb::SubmitOutcome::Accepted);
    cluster.stop().await;
}
