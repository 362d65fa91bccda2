//! Measures a cluster in its steady state, in which a node group has reached its retention limit and purges
//! one run for each run that finishes.
//!
//! The benchmark first measures the peak throughput of a new cluster for five seconds. It then runs 25% more
//! jobs than are retained (`--retained N`). Finally it runs `--rounds N` rounds of `--seconds N` at each load in
//! `--percent 100,50,70`. A load is a percentage of the peak: 100 means as fast as the cluster accepts jobs,
//! and more than 100 means a client that does not wait. `--peak JOBS_PER_SECOND` replaces the measured peak.
//!
//! Each round reports its latency and whether the disk or the host stalled. The benchmark fails if a job does
//! not start exactly once or an election occurs. It ends with one line of JSON that holds the mean rate and
//! the worst round of each load.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use raftsman::protocol::pb;
use raftsman::protocol::pb::monitor_service_client::MonitorServiceClient;
use raftsman::state_machine::schema::limits::Limits;
use raftsman_benches::clock::monotonic_ns;
use raftsman_benches::disk_probe::{DiskProbe, DiskStalls};
use raftsman_benches::job_starts::Start;
use raftsman_benches::load::{CALLERS, Load, Submitted};
use raftsman_benches::percentiles::Times;
use raftsman_benches::usage::{disk_bytes, host_steal_us};
use raftsman_benches::{BenchCluster, Worker, option, pause};
use serde_json::json;

const GROUP: &str = "steady";
const PEAK: Duration = Duration::from_secs(5);
/// Compactions can be 20 s apart, and a round must include several.
const SECONDS: u64 = 60;

fn main() -> anyhow::Result<()> {
    raftsman_benches::run(&["--seconds", "--rounds", "--percent", "--peak", "--secure"], bench())
}

async fn bench() -> anyhow::Result<()> {
    let retained = option("--retained", Limits::default().finished_runs_max)?;
    let time = Duration::from_secs(option("--seconds", SECONDS)?);
    let rounds = option("--rounds", 1_usize)?;
    let percents = option("--percent", "100,50,70".to_owned())?;
    let percents: Vec<u32> =
        percents.split(',').map(str::parse).collect::<Result<_, _>>().context("invalid --percent")?;
    let cluster = BenchCluster::start().await?;
    let term = |cluster: &BenchCluster| cluster.client.view().leader.map_or(0, |leader| leader.term);
    let (load, first_term) = (Load::on(&cluster.client, GROUP), term(&cluster));
    // This round warms up connections, sessions and allocators.
    Round::measure(&cluster, &load, None, PEAK / 3).await?;
    let new = Round::measure(&cluster, &load, None, PEAK).await?;
    new.print("peak of the new cluster");
    // A fixed peak lets two builds be compared under the same load.
    let peak = option("--peak", new.jobs_per_second)?;
    cluster.fill_history(&load, GROUP, retained * 5 / 4).await?;
    let mut summary = json!({ "bench": "steady_state", "peak_jobs_per_second": new.jobs_per_second });
    for percent in percents {
        let rate = (percent != 100).then(|| peak * f64::from(percent) / 100.0);
        let (mut jobs_per_second, mut p50, mut p99) = (0.0, 0.0_f64, 0.0_f64);
        for _ in 0..rounds {
            let round = Round::measure(&cluster, &load, rate, time).await?;
            let achieved = 100.0 * round.jobs_per_second / peak;
            round.print(&format!("steady state at {percent}% of the peak ({achieved:.0}% achieved)"));
            jobs_per_second += round.jobs_per_second / rounds as f64;
            (p50, p99) = (p50.max(round.start.percentile(50.0)), p99.max(round.start.percentile(99.0)));
        }
        summary["percent"][percent.to_string()] =
            json!({ "jobs_per_second": jobs_per_second, "start_ms": { "p50": p50, "p99": p99 } });
    }
    println!("{summary}");
    ensure!(term(&cluster) == first_term, "an election occurred during the benchmark");
    Ok(())
}

/// The results of one period at a constant load. Each round starts its own TaskTracker.
struct Round {
    jobs_per_second: f64,
    start: Times,
    /// This field and the next are means over the JobTrackers.
    cpu_us_per_job: f64,
    bytes_per_job: f64,
    disk_mib: u64,
    retained: u64,
    stalls: DiskStalls,
    /// The hypervisor's steal time, as a percentage of one core.
    stolen_percent: f64,
    slowest: Option<pb::SlowEntry>,
}

impl Round {
    /// Without a rate, it submits as fast as the cluster accepts jobs.
    async fn measure(
        cluster: &BenchCluster,
        load: &Load,
        rate: Option<f64>,
        time: Duration,
    ) -> anyhow::Result<Round> {
        let mut worker = Worker::start(cluster, GROUP)?;
        // The TaskTracker opens its session before the measurement starts.
        pause(300).await;
        let cpu_before = cluster.cpu_us()?;
        let stolen_before = host_steal_us()?;
        let (written, probe, began) = (cluster.writes().await?, DiskProbe::start()?, monotonic_ns());
        let submitted = match rate {
            Some(rate) => load.at_rate(rate, tokio::time::sleep(time)).await?,
            None => load.saturate(CALLERS, time).await,
        };
        submitted.iter().try_for_each(|submit| submit.acked.clone().map(drop).map_err(anyhow::Error::msg))?;
        let elapsed = Duration::from_nanos(worker.drain(submitted.len() as u64).await? - began);
        let (stalls, cpu_after) = (probe.end()?, cluster.cpu_us()?);
        let stolen_percent = 100.0 * (host_steal_us()? - stolen_before) as f64 / elapsed.as_micros() as f64;
        let per_job = |all: u64| all as f64 / submitted.len() as f64 / cluster.jobtrackers.len() as f64;
        Ok(Round {
            jobs_per_second: submitted.len() as f64 / elapsed.as_secs_f64(),
            cpu_us_per_job: per_job(cpu_after - cpu_before),
            bytes_per_job: per_job((cluster.writes().await? - written).disk_bytes),
            disk_mib: disk_bytes(&cluster.jobtrackers[0].dir) >> 20,
            retained: cluster
                .client
                .count_jobs(GROUP)
                .await?
                .total
                .context("the response has no total")?
                .finished,
            stalls,
            stolen_percent,
            slowest: slowest(cluster, elapsed).await?,
            start: start_latencies(&submitted, &worker.finish().await?)?,
        })
    }

    fn print(&self, label: &str) {
        let Round {
            jobs_per_second, start, cpu_us_per_job, bytes_per_job, disk_mib, retained, stalls, ..
        } = self;
        println!("{label}: {jobs_per_second:.0} jobs/s");
        println!("  submit to start  {start}");
        println!("  per job, each JobTracker used {cpu_us_per_job:.1} us and wrote {bytes_per_job:.0} bytes");
        println!("  {retained} runs are retained in {disk_mib} MiB");
        println!("  {stalls}; steal time was {:.1}% of a core", self.stolen_percent);
        if let Some(entry) = &self.slowest {
            let elapsed = entry.took.and_then(|elapsed| Duration::try_from(elapsed).ok()).unwrap_or_default();
            println!("  the slowest entry took {elapsed:.0?}; its longest phase was: {}", entry.longest);
        }
    }
}

/// Returns each job's time from submit to start. It fails unless every job started exactly once.
fn start_latencies(submitted: &[Submitted], starts: &[Start]) -> anyhow::Result<Times> {
    ensure!(starts.len() == submitted.len(), "{} jobs started {} times", submitted.len(), starts.len());
    let mut submitted: Vec<(u64, u64)> = submitted.iter().map(|submit| (submit.job, submit.at_ns)).collect();
    let mut started: Vec<(u64, u64)> = starts.iter().map(|start| (start.job, start.at_ns)).collect();
    submitted.sort_unstable();
    started.sort_unstable();
    ensure!(
        submitted.iter().zip(&started).all(|(submit, start)| submit.0 == start.0),
        "the started jobs differ from the submitted jobs"
    );
    Ok(Times::of_ns(submitted.iter().zip(&started).map(|(submit, start)| start.1.saturating_sub(submit.1))))
}

/// Returns the first entry of `raftsman monitor slow`, or `None` if there is none or the request fails.
async fn slowest(cluster: &BenchCluster, last: Duration) -> anyhow::Result<Option<pb::SlowEntry>> {
    let mut monitor = MonitorServiceClient::connect(cluster.jobtrackers[0].url()).await?;
    let slow = monitor.list_slow_entries(pb::ListSlowEntriesRequest { last: Some(last.try_into()?) }).await;
    Ok(slow.ok().and_then(|slow| slow.into_inner().entries.into_iter().next()))
}
