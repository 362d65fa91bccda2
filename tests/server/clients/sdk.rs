//! Tests the Rust SDK against real nodes: typed jobs, outcomes, cancellation, and a leader that stops while
//! jobs run.

use std::time::Duration;

use raftsman::Retry;
use raftsman::client::CancelResult;
use raftsman::protocol::pb;
use raftsman_test_kit::wait;
use tokio::sync::watch;

use crate::support::cluster::Cluster;
use crate::support::sdk::{Double, EndlessJob, FlakyJob, SdkTracker, client};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn typed_jobs_run_fail_twice_and_are_cancelled() {
    let cluster = Cluster::of(1).await;
    let (tracker, client) = (SdkTracker::of(&cluster), client(&cluster).await);
    let doubled = client.submit(Double { number: 21 }).await.expect("the job is accepted");
    assert_eq!(wait::within("the result", doubled.result::<u64>()).await.expect("the job succeeds"), 42);

    let delay = Retry::fixed(5, Duration::from_millis(1));
    let flaky = client.submit(FlakyJob { failures: 2 }).retry(delay).await.expect("the job is accepted");
    assert_eq!(
        wait::within("the result", flaky.result::<u32>()).await.expect("the third attempt succeeds"),
        3
    );
    let run = client.get(flaky.id()).await.expect("the job is retained").run.expect("the job has a run");
    assert_eq!((run.retries, run.reclaims, run.attempts.len()), (2, 0, 3));

    let endless = client.submit(EndlessJob {}).await.expect("the job is accepted");
    wait::until_async("the job to start", async || {
        let state = client.get(endless.id()).await.expect("the job exists").state();
        assert!(
            matches!(state, pb::JobState::Waiting | pb::JobState::Ready | pb::JobState::Executing),
            "{state:?}"
        );
        state == pb::JobState::Executing
    })
    .await;
    assert!(matches!(endless.cancel().await.expect("the job exists"), CancelResult::CancelRequested { .. }));
    let ended = endless.wait(Some(wait::TIMEOUT)).await.expect("the job ends");
    assert_eq!((ended.done, ended.state()), (true, pb::JobState::Cancelled));

    let later = client
        .submit(Double { number: 1 })
        .run_in(Duration::from_secs(3600))
        .await
        .expect("the job is accepted");
    assert!(matches!(later.cancel().await.expect("the job exists"), CancelResult::Cancelled { .. }));
    assert!(matches!(later.cancel().await.expect("the job exists"), CancelResult::AlreadyFinished { .. }));
    tracker.stop().await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_shutdown_loses_and_duplicates_no_job() {
    let cluster = Cluster::of(3).await;
    let (tracker, client) = (SdkTracker::of(&cluster), client(&cluster).await);
    let submitted = watch::Sender::new(0u32);
    let a_hundred = |submitted: &u32| *submitted >= 100;
    let jobs: Vec<_> = (0..300u64)
        .map(|number| {
            let (client, submitted) = (client.clone(), submitted.clone());
            tokio::spawn(async move {
                // The later submits wait until the leader is about to stop.
                if number >= 100 {
                    submitted.subscribe().wait_for(a_hundred).await.expect("the sender is alive");
                }
                let job = client
                    .submit(Double { number })
                    .task_id(format!("t{number}"))
                    .await
                    .expect("the job is accepted");
                submitted.send_modify(|submitted| *submitted += 1);
                (
                    wait::within("the result", job.result::<u64>()).await.expect("the job succeeds"),
                    job.id().to_owned(),
                )
            })
        })
        .collect();
    wait::until_async("the first hundred submits", async || a_hundred(&submitted.borrow())).await;
    let leader = cluster.leader().await;
    cluster.nodes[leader].shutdown().await;
    for (number, job) in jobs.into_iter().enumerate() {
        let (doubled, id) = job.await.expect("the task does not panic");
        assert_eq!(doubled, 2 * number as u64);
        let request = pb::ListRunsRequest {
            target: Some(pb::list_runs_request::Target::JobId(id)),
            ..pb::ListRunsRequest::default()
        };
        let runs = client.list_runs(request).await.expect("the job exists").runs;
        let attempts: Vec<_> = runs.iter().map(|run| run.attempts.len()).collect();
        assert_eq!(attempts, [1], "the job has one run with one attempt");
    }
    tracker.stop().await;
    cluster.stop().await;
}
