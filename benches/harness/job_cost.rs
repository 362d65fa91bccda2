//! Measures the CPU time that the JobTrackers spend per job, with a TaskTracker in the benchmark's own process.

use raftsman::{RawRunner, TaskTracker};
use tokio_util::task::AbortOnDropHandle;

use super::load::{CALLERS, Load};
use super::usage::cpu_us;
use super::{BenchCluster, client_addresses, pause};

pub(crate) const GROUP: &str = "bench";
/// The slots of the TaskTracker. It equals the number of concurrent submits.
pub(crate) const SLOTS: u32 = CALLERS as u32;

/// Starts a cluster and a TaskTracker, and waits until a first job of the kind `noop` has succeeded.
pub(crate) async fn start_with(
    build: &str,
    runner: impl RawRunner + 'static,
) -> anyhow::Result<(BenchCluster, AbortOnDropHandle<()>)> {
    let cluster = BenchCluster::of_build(build).await?;
    let tracker = start_tasktracker(&cluster, runner);
    cluster.client.submit_raw("noop", "").node_group(GROUP).await?.wait(None).await?;
    Ok((cluster, tracker))
}

/// Starts a TaskTracker that runs until the handle is dropped.
pub(crate) fn start_tasktracker(
    cluster: &BenchCluster,
    runner: impl RawRunner + 'static,
) -> AbortOnDropHandle<()> {
    let builder = TaskTracker::builder(GROUP)
        .addresses(client_addresses(&cluster.jobtrackers))
        .identity("w1")
        .concurrency(SLOTS)
        .register_any(runner);
    AbortOnDropHandle::new(tokio::spawn(async move {
        builder.run_until(std::future::pending()).await.expect("the TaskTracker keeps running");
    }))
}

/// Passes `jobs` more jobs of `load` through the cluster, and returns the CPU time per job from submit to committed result.
pub(crate) async fn job_us(cluster: &BenchCluster, load: &Load, jobs: u64) -> anyhow::Result<f64> {
    let (succeeded_before, cpu_before) = (succeeded(cluster).await?, jobtrackers_cpu_us(cluster)?);
    let made = submit(load, jobs).await?;
    await_succeeded(cluster, succeeded_before + made).await?;
    Ok((jobtrackers_cpu_us(cluster)? - cpu_before) as f64 / made as f64)
}

/// Submits at least `jobs` more jobs, and returns their exact number.
pub(crate) async fn submit(load: &Load, jobs: u64) -> anyhow::Result<u64> {
    let before = load.made();
    for submitted in load.submit_all(CALLERS, before + jobs).join_all().await {
        submitted?;
    }
    Ok(load.made() - before)
}

pub(crate) async fn await_succeeded(cluster: &BenchCluster, jobs: u64) -> anyhow::Result<()> {
    while succeeded(cluster).await? < jobs {
        pause(100).await;
    }
    Ok(())
}

async fn succeeded(cluster: &BenchCluster) -> anyhow::Result<u64> {
    let counts = cluster.client.count_jobs(GROUP).await?.total.unwrap_or_default();
    anyhow::ensure!(counts.failed + counts.dead == 0, "some jobs did not succeed: {counts:?}");
    Ok(counts.succeeded)
}

pub(crate) fn jobtrackers_cpu_us(cluster: &BenchCluster) -> anyhow::Result<u64> {
    cluster.jobtrackers.iter().map(|node| cpu_us(node.process.pid())).sum()
}

pub(crate) fn median(values: &[f64]) -> Option<f64> {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let upper = sorted.get(sorted.len() / 2)?;
    Some((sorted[(sorted.len() - 1) / 2] + upper) / 2.0)
}
