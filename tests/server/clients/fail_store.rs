//! Tests the FailStore while every JobTracker is temporarily unreachable. No accepted job is lost or run
//! twice, and the order is preserved.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use raftsman::client::{ClientError, FailStoreOptions, JobClient, SubmitOutcome};
use raftsman::protocol::pb;
use raftsman::tasktracker::TaskTracker;
use raftsman::{JobContext, JobResult, Payload};
use raftsman_test_kit::wait;
use serde::{Deserialize, Serialize};
use tokio::sync::{Semaphore, watch};
use tokio_util::sync::CancellationToken;

use crate::support::cluster::Cluster;
use crate::support::tcp_proxy::TcpProxy;

/// The `save_after` for submits during the outage, which keeps the test quick.
const SAVE_SOON: Duration = Duration::from_millis(300);
/// The `save_after` for submits that must be accepted, however busy the machine is.
const SAVE_LATE: Duration = Duration::from_secs(60);

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Step(usize);

impl Payload for Step {
    const KIND: &'static str = "step";
}

/// Starts three JobTrackers that clients and TaskTrackers reach only through proxies.
async fn behind_proxies() -> (Cluster, Arc<watch::Sender<bool>>, String) {
    let open = Arc::new(watch::Sender::new(false));
    let proxies = [TcpProxy::new(&open).await, TcpProxy::new(&open).await, TcpProxy::new(&open).await];
    let cluster = Cluster::uninitialised_with(proxies.len(), |n, mut options| {
        options.advertise_client = Some(proxies[n].address.to_string());
        // Running executions must outlast the outage.
        options.sessions.stop_working_after = Duration::from_secs(120);
        options.sessions.reclaim_after = Duration::from_secs(180);
        options
    })
    .await;
    for (proxy, node) in proxies.iter().zip(&cluster.nodes) {
        proxy.forward_to(node.client_addr());
    }
    assert!(!cluster.init().await.already);
    let addresses: Vec<String> = proxies.iter().map(|proxy| proxy.address.to_string()).collect();
    (cluster, open, addresses.join(","))
}

fn client(addresses: &str, directory: &Path, save_after: Duration) -> Result<JobClient, ClientError> {
    let options = FailStoreOptions::at(directory).save_after(save_after);
    JobClient::builder().addresses(addresses).node_group("trade").fail_store(options).open()
}

/// Opens a FailStore directory once the tasks of its previous client have released it.
async fn reopened(addresses: &str, directory: &Path, save_after: Duration) -> JobClient {
    wait::until_async("the FailStore to be unlocked", async || {
        client(addresses, directory, save_after)
            .inspect_err(|error| assert!(error.to_string().contains("in use"), "{error}"))
    })
    .await
}

async fn submit(client: &JobClient, number: usize) -> SubmitOutcome {
    let submit = client.submit(Step(number)).task_id(format!("t{number:04}"));
    submit.await.expect("the job is accepted or saved").outcome()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn total_outage_loses_duplicates_and_reorders_no_job() {
    let (cluster, open, addresses) = behind_proxies().await;
    let (saves, results) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (release, began) = (Arc::new(Semaphore::new(0)), watch::Sender::new(0));
    let stop = CancellationToken::new();
    let tracker = {
        let (release, began) = (Arc::clone(&release), began.clone());
        let step = move |context: JobContext, step: Step| {
            let release = Arc::clone(&release);
            began.send_modify(|began| *began += 1);
            async move {
                release.acquire().await?.forget();
                context.biz_logger().info(format_args!("step {} is done", step.0));
                JobResult::Ok(step.0)
            }
        };
        let builder = TaskTracker::builder("trade").addresses(&addresses).data_dir(results.path());
        let until = stop.clone();
        tokio::spawn(builder.concurrency(8).register::<Step, _>(step).run_until(until.cancelled_owned()))
    };
    let setup = client(&addresses, saves.path(), SAVE_LATE).expect("the FailStore opens");
    for number in 0..20 {
        assert_eq!(submit(&setup, number).await, SubmitOutcome::Accepted);
    }
    wait::until_async("eight jobs to start", async || *began.borrow() == 8).await;
    drop(setup);
    let first = reopened(&addresses, saves.path(), SAVE_SOON).await;
    // This job opens the connection and the client session, so that the next submits can be in flight.
    submit(&first, 20).await;
    wait::within("the FailStore to drain", first.fail_store_drained()).await;

    open.send_replace(false);
    // Some submits are in flight when the outage begins, so their outcome is unknown.
    let racing: Vec<_> = (21..61).map(|n| first.submit(Step(n)).task_id(format!("t{n:04}"))).collect();
    for submitted in first.submit_all(racing).await {
        assert_eq!(submitted.expect("the job is saved").outcome(), SubmitOutcome::SavedLocally);
    }
    for number in 61..201 {
        assert_eq!(submit(&first, number).await, SubmitOutcome::SavedLocally);
    }
    // The running jobs finish now, so their results also wait for a JobTracker.
    release.add_permits(8);
    drop(first);
    let second = reopened(&addresses, saves.path(), SAVE_SOON).await;
    assert_eq!(second.fail_store_stats().expect("the client has a FailStore").waiting_jobs, 180);
    for number in 201..251 {
        assert_eq!(submit(&second, number).await, SubmitOutcome::SavedLocally);
    }

    open.send_replace(true);
    wait::within("the FailStore to drain", second.fail_store_drained()).await;
    drop(second);
    let third = reopened(&addresses, saves.path(), SAVE_LATE).await;
    assert_eq!(submit(&third, 251).await, SubmitOutcome::Accepted);
    release.add_permits(10_000);
    let request = pb::ListJobsRequest { page_size: 1000, ..Default::default() };
    let jobs = third.list_jobs(request).await.expect("the node responds").jobs;
    let names: Vec<String> = jobs.iter().map(|job| job.spec.clone().unwrap_or_default().task_id).collect();
    assert_eq!(
        names,
        (0..=251).map(|n| format!("t{n:04}")).collect::<Vec<_>>(),
        "each job exists once, in order"
    );
    let mut attempts = BTreeMap::new();
    for job in &jobs {
        let ended = third.wait(&job.job_id, Some(wait::TIMEOUT)).await.expect("the job ends");
        assert_eq!(ended.state(), pb::JobState::Succeeded);
        *attempts.entry(ended.run.unwrap_or_default().attempts.len()).or_insert(0) += 1;
    }
    assert_eq!(attempts, [(1, 252)].into(), "nothing ran twice");
    // The log lines of jobs that finished during the outage were delivered too.
    let request = pb::GetLogsRequest {
        target: Some(pb::get_logs_request::Target::JobId(jobs[0].job_id.clone())),
        ..Default::default()
    };
    let log = third.logs(request).await.expect("the node responds");
    assert!(format!("{log:?}").contains("step 0 is done"), "{log:?}");
    assert!(third.dead_letters().await.expect("the dead letters are readable").is_empty());
    stop.cancel();
    wait::within("the TaskTracker to stop", tracker)
        .await
        .expect("the task does not panic")
        .expect("the TaskTracker drains");
    cluster.stop().await;
}
