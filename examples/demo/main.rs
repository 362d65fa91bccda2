//! `make demo`: runs jobs on a cluster, kills its leader meanwhile, and checks that every job finished once.
//!
//! The three JobTrackers are separate processes. The client and the two TaskTrackers use the SDK in this
//! process. For thorough fault injection, see `jepsen-style-tests`.

mod cluster;

use std::ops::Range;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use raftsman::protocol::pb;
use raftsman::{JobClient, JobContext, JobHandle, JobResult, Payload, TaskTracker, shutdown_signal};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use tempfile::TempDir;
use tokio_util::sync::CancellationToken;

use crate::cluster::Cluster;

const NODE_GROUP: &str = "demo";
const JOBS: usize = 500;
/// Each job takes at least this long, so that some are running when the leader is killed.
const JOB_DURATION: Duration = Duration::from_millis(50);
/// Far longer than the demo takes, even on a small and busy host.
const TIMEOUT: Duration = Duration::from_secs(120);

/// A job that computes the SHA-256 checksum of a text.
#[derive(Serialize, Deserialize)]
struct Checksum {
    text: String,
}

impl Payload for Checksum {
    const KIND: &'static str = "checksum";
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let directory = TempDir::with_prefix("raftsman-demo-").context("cannot create a temporary directory")?;
    let mut cluster = Cluster::start(directory.path())?;
    let result = tokio::select! {
        result = tokio::time::timeout(TIMEOUT, run(&mut cluster, directory.path())) => {
            result.unwrap_or_else(|_| Err(anyhow::anyhow!("the demo did not finish within {TIMEOUT:?}")))
        }
        () = shutdown_signal() => bail!("the demo was interrupted"),
    };
    drop(cluster);
    result
        .with_context(|| format!("the demo failed; its data and logs are in {}", directory.keep().display()))
}

/// Initializes the cluster, and runs two TaskTrackers for as long as the scenario takes.
async fn run(cluster: &mut Cluster, directory: &Path) -> anyhow::Result<()> {
    let addresses = cluster.addresses.clone();
    let client = JobClient::builder().addresses(&addresses).node_group(NODE_GROUP).connect().await?;
    cluster::initialize(&client).await?;
    println!("Started three JobTrackers at {addresses}.");

    let done = CancellationToken::new();
    let scenario = async {
        survive_leader_failure(cluster, &client).await?;
        done.cancel();
        anyhow::Ok(())
    };
    tokio::try_join!(
        run_tasktracker("worker-1", &addresses, directory, &done),
        run_tasktracker("worker-2", &addresses, directory, &done),
        scenario,
    )?;
    Ok(())
}

async fn run_tasktracker(
    identity: &str,
    addresses: &str,
    directory: &Path,
    done: &CancellationToken,
) -> anyhow::Result<()> {
    TaskTracker::builder(NODE_GROUP)
        .addresses(addresses)
        .identity(identity)
        .data_dir(directory.join(identity))
        .concurrency(4)
        .register(checksum)
        .run_until(done.cancelled())
        .await
        .with_context(|| format!("TaskTracker {identity} failed"))
}

async fn checksum(_context: JobContext, job: Checksum) -> JobResult<String> {
    tokio::time::sleep(JOB_DURATION).await;
    Ok(sha256(&job.text))
}

async fn survive_leader_failure(cluster: &mut Cluster, client: &JobClient) -> anyhow::Result<()> {
    let mut jobs = submit(client, 0..JOBS / 2).await?;
    println!("Submitted {} jobs to two TaskTrackers.", jobs.len());

    jobs[JOBS / 10].wait(None).await?;
    let old_leader = cluster::leader(client).await?;
    cluster.kill(&old_leader)?;
    println!("Killed the leader, {old_leader}, while jobs were running.");

    // The client finds the new leader and retries by itself.
    jobs.extend(submit(client, JOBS / 2..JOBS).await?);
    println!("Submitted the other jobs. The new leader is {}.", cluster::leader(client).await?);

    for (number, job) in jobs.iter().enumerate() {
        check(client, number, job).await?;
    }
    println!("All {JOBS} jobs finished exactly once, with the correct result.");
    Ok(())
}

async fn submit(client: &JobClient, numbers: Range<usize>) -> anyhow::Result<Vec<JobHandle>> {
    let submits = numbers
        .map(|number| client.submit(Checksum { text: text(number) }).task_id(format!("text-{number}")));
    let jobs: Result<Vec<_>, _> = client.submit_all(submits).await.into_iter().collect();
    jobs.context("cannot submit the jobs")
}

/// Checks that a job succeeded with the correct result, and that its history has exactly one run.
async fn check(client: &JobClient, number: usize, job: &JobHandle) -> anyhow::Result<()> {
    let result: String = job.result().await?;
    ensure!(result == sha256(&text(number)), "job {} returned the wrong checksum {result}", job.id());

    let target = Some(pb::list_runs_request::Target::JobId(job.id().into()));
    let runs = client.list_runs(pb::ListRunsRequest { target, ..Default::default() }).await?.runs;
    ensure!(runs.len() == 1, "job {} has {} runs instead of one", job.id(), runs.len());
    Ok(())
}

fn text(number: usize) -> String {
    format!("This is text number {number}.")
}

fn sha256(text: &str) -> String {
    Sha256::digest(text).iter().map(|byte| format!("{byte:02x}")).collect()
}
