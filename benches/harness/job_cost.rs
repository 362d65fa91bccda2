//! Measures the CPU time that the JobTrackers spend per job, with a TaskTracker in the benchmark's own process.

use raftsman::{RawRunner, TaskTracker};
use raftsman_test_kit::wait::Wait;
use tokio_util::task::AbortOnDropHandle;

use crate::load::{CALLERS, Load};
use crate::{BenchCluster, timeout_for, try_until};

pub const GROUP: &str = "bench";
/// The slots of the TaskTracker. It equals the number of concurrent submits.
const SLOTS: u32 = CALLERS as u32;

/// Starts a TaskTracker that runs until the handle is dropped.
pub fn start_tasktracker(cluster: &BenchCluster, runner: impl RawRunner + 'static) -> AbortOnDropHandle<()> {
    let builder = TaskTracker::builder(GROUP)
        .addresses(cluster.addresses())
        .identity("w1")
        .concurrency(SLOTS)
        .register_any(runner);
    AbortOnDropHandle::new(tokio::spawn(async move {
        builder.run_until(std::future::pending()).await.expect("the TaskTracker keeps running");
    }))
}

/// Passes `jobs` more jobs of `load` through the cluster, and returns the CPU time per job from submit to committed result.
pub async fn job_us(cluster: &BenchCluster, load: &Load, jobs: u64) -> anyhow::Result<f64> {
    let (succeeded_before, cpu_before) = (succeeded(cluster).await?, cluster.cpu_us()?);
    let count = submit(load, jobs).await?;
    await_succeeded(cluster, succeeded_before + count).await?;
    Ok((cluster.cpu_us()? - cpu_before) as f64 / count as f64)
}

/// Submits at least `jobs` more jobs, and returns their exact number.
pub async fn submit(load: &Load, jobs: u64) -> anyhow::Result<u64> {
    let before = load.count();
    for submitted in load.submit_all(CALLERS, before + jobs).join_all().await {
        submitted?;
    }
    Ok(load.count() - before)
}

pub async fn await_succeeded(cluster: &BenchCluster, jobs: u64) -> anyhow::Result<()> {
    let wait = Wait::new("all jobs to succeed").timeout(timeout_for(jobs));
    try_until(wait, async || Ok(succeeded(cluster).await? >= jobs)).await
}

async fn succeeded(cluster: &BenchCluster) -> anyhow::Result<u64> {
    let counts = cluster.client.count_jobs(GROUP).await?.total.unwrap_or_default();
    anyhow::ensure!(counts.failed + counts.dead == 0, "some jobs did not succeed: {counts:?}");
    Ok(counts.succeeded)
}
