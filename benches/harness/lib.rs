//! The harness of the Rust benchmarks. It runs three JobTrackers of a given `raftsman` binary on loopback, with
//! real data directories and default settings. The client runs in the benchmark's process.

pub mod clock;
mod cluster;
pub mod disk_probe;
mod http;
pub mod job_cost;
pub mod job_starts;
pub mod job_stream;
pub mod leader_faults;
pub mod load;
pub mod options;
pub mod percentiles;
pub mod usage;
pub mod verification;
mod worker;
pub mod write_stats;

use std::time::Duration;

pub use cluster::{BenchCluster, JobTracker};
pub use options::option;
use raftsman_test_kit::wait::{self, Wait};
pub use worker::Worker;

/// The `raftsman` binary uses the same allocator.
#[cfg(feature = "jemalloc")]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// The entry point of a cluster benchmark, and of the worker processes that it starts.
///
/// `bench` runs on the main thread. Code that measures latency should run in a spawned task, as the request
/// handlers of an application do, because waking the main thread adds latency.
pub fn run(own_options: &[&str], bench: impl Future<Output = anyhow::Result<()>>) -> anyhow::Result<()> {
    let runtime = raftsman::platform::runtime()?;
    if options::flag(worker::CHILD_FLAG) {
        return runtime.block_on(worker::child_main());
    }
    if !options::is_benchmark_run() {
        return Ok(());
    }
    options::reject_unknown(&[own_options, &["--binary", "--retained", "--concurrency"]].concat())?;
    runtime.block_on(async {
        // Dropping the benchmark kills its processes and removes their data.
        tokio::select! {
            biased;
            () = raftsman::shutdown_signal() => anyhow::bail!("the benchmark was interrupted"),
            result = bench => result,
        }
    })
}

/// Polls until `poll` returns `true`. An error ends the wait at once.
pub async fn try_until(
    wait: Wait<'_>,
    mut poll: impl AsyncFnMut() -> anyhow::Result<bool>,
) -> anyhow::Result<()> {
    wait.until_async(async || poll().await.map(|done| done.then_some(())).transpose()).await?
}

/// Returns a deadline for processing `jobs` jobs. It allows for a rate of only 200 jobs per second.
pub fn timeout_for(jobs: u64) -> Duration {
    wait::TIMEOUT + Duration::from_millis(jobs.saturating_mul(5))
}

/// Sleeps for a fixed time that is part of a measurement's method, such as a warm-up.
pub async fn pause(ms: u64) {
    tokio::time::sleep(Duration::from_millis(ms)).await;
}
