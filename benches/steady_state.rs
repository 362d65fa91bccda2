//! Measures a cluster in its steady state, in which a node group has reached its retention limit and purges
//! one run for each run that finishes.
//!
//! The benchmark first measures the peak throughput of a new cluster for five seconds. It then runs 25% more
//! jobs than are retained (`--kept N`). Finally it runs `--rounds N` rounds of `--seconds N` at each load in
//! `--percent 100,50,70`. A load is a percentage of the peak: 100 means as fast as the cluster accepts jobs,
//! and more than 100 means a client that does not wait.
//!
//! Each round reports its latency and whether the disk or the host stalled. The benchmark fails if a job does
//! not start exactly once or an election occurs. It ends with one line of JSON that holds the mean rate and
//! the worst round of each load.

#[allow(dead_code, reason = "each benchmark uses a part of the harness")]
mod harness;

use std::time::Duration;

use anyhow::{Context as _, ensure};
use harness::BenchCluster;
use harness::clock::monotonic_ns;
use harness::disk_probe::{DiskProbe, DiskStalls};
use harness::load::{CALLERS, Load, Submitted};
use harness::percentiles::Times;
use harness::usage::{cpu_us, disk_bytes, machine_stolen_us};
use raftsman::protocol::pb;
use raftsman::protocol::pb::monitor_service_client::MonitorServiceClient;
use raftsman::state_machine::schema::limits::Limits;

const GROUP: &str = "aged";
const PEAK: Duration = Duration::from_secs(5);
/// The database merges in waves, and 20 s may lie between two of them.
const SECONDS: u64 = 60;

fn main() -> anyhow::Result<()> {
    harness::run(bench)
}

async fn bench() -> anyhow::Result<()> {
    let kept = harness::option("--kept", Limits::default().finished_runs_max)?;
    let time = Duration::from_secs(harness::option("--seconds", SECONDS)?);
    let rounds = harness::option("--rounds", 1_usize)?;
    let percents = harness::option("--percent", "100,50,70".to_owned())?;
    let percents: Vec<u32> =
        percents.split(',').map(str::parse).collect::<Result<_, _>>().context("--percent")?;
    let mut stage = BenchCluster::set().await?;
    let term = |stage: &BenchCluster| stage.client.view().leader.map_or(0, |leader| leader.term);
    let (load, first_term) = (Load::on(&stage.client, GROUP), term(&stage));
    // So that connections, sessions and allocators are warm.
    Round::of(&mut stage, &load, None, PEAK / 3).await?;
    let new = Round::of(&mut stage, &load, None, PEAK).await?;
    new.print("new, the peak");
    // Two builds are compared under the same load.
    let peak = harness::option("--peak", new.jobs_per_s)?;
    stage.pass(&load, GROUP, kept * 5 / 4).await?;
    let mut json = vec![harness::title("steady_state"), format!("\"jobs_per_second\":{:.0}", new.jobs_per_s)];
    for percent in percents {
        let rate = (percent != 100).then(|| peak * f64::from(percent) / 100.0);
        let (mut jobs_per_s, mut p50, mut p99) = (0.0, 0.0_f64, 0.0_f64);
        for _ in 0..rounds {
            let round = Round::of(&mut stage, &load, rate, time).await?;
            round.print(&format!("aged, {percent} % wanted, {:.0} % done", 100.0 * round.jobs_per_s / peak));
            jobs_per_s += round.jobs_per_s / rounds as f64;
            (p50, p99) = (p50.max(round.start.percentile(50.0)), p99.max(round.start.percentile(99.0)));
        }
        json.push(format!(
            "\"aged_{percent}\":{{\"jobs_per_second\":{jobs_per_s:.0},\"start_ms\":{{\"p50\":{p50:.2},\"p99\":{p99:.2}}}}}"
        ));
    }
    println!("{{{}}}", json.join(","));
    ensure!(term(&stage) == first_term, "there was an election");
    Ok(())
}

/// Some time at one load, with a TaskTracker of its own.
struct Round {
    jobs_per_s: f64,
    start: Times,
    /// Of each JobTracker.
    cpu_us_a_job: f64,
    written_a_job: f64,
    disk_mib: u64,
    kept: u64,
    pauses: DiskStalls,
    /// Of one processor, which the host gave to others.
    stolen_percent: f64,
    slowest: Option<pb::SlowEntry>,
}

impl Round {
    /// Without a rate it is as much as the cluster takes.
    async fn of(
        stage: &mut BenchCluster,
        load: &Load,
        rate: Option<f64>,
        time: Duration,
    ) -> anyhow::Result<Round> {
        let mut tracker = stage.tasktracker(GROUP)?;
        // Its session is not what is measured.
        harness::pause(300).await;
        let cpu =
            |stage: &BenchCluster| stage.jobtrackers.iter().map(|node| cpu_us(node.process.pid())).sum();
        let cpu_before: anyhow::Result<u64> = cpu(stage);
        let stolen_before = machine_stolen_us()?;
        let (written, probe, began) = (stage.writes().await?, DiskProbe::start()?, monotonic_ns());
        let submitted = match rate {
            Some(rate) => load.flow(rate, tokio::time::sleep(time)).await,
            None => load.saturate(CALLERS, time).await,
        };
        submitted.iter().try_for_each(|one| one.acked.clone().map(drop).map_err(anyhow::Error::msg))?;
        let took = Duration::from_nanos(tracker.drain(submitted.len() as u64)? - began);
        let (pauses, cpu_after): (_, anyhow::Result<u64>) = (probe.end()?, cpu(stage));
        let stolen_percent = 100.0 * (machine_stolen_us()? - stolen_before) as f64 / took.as_micros() as f64;
        let a_job = |all: u64| all as f64 / submitted.len() as f64 / stage.jobtrackers.len() as f64;
        Ok(Round {
            jobs_per_s: submitted.len() as f64 / took.as_secs_f64(),
            cpu_us_a_job: a_job(cpu_after? - cpu_before?),
            written_a_job: a_job((stage.writes().await? - written).disk_bytes),
            disk_mib: disk_bytes(&stage.jobtrackers[0].place.dir) >> 20,
            kept: stage.client.count_jobs(GROUP).await?.total.context("there is a total")?.finished,
            pauses,
            stolen_percent,
            slowest: slowest(stage, took).await?,
            start: until_started(&submitted, &tracker.end()?)?,
        })
    }

    fn print(&self, what: &str) {
        let Round { jobs_per_s, start, cpu_us_a_job, written_a_job, disk_mib, kept, pauses, .. } = self;
        println!("{what}: {jobs_per_s:.0} jobs/s");
        println!("  submit to start  {start}");
        println!(
            "  a job takes each JobTracker {cpu_us_a_job:.1} us and writes {written_a_job:.0} bytes; {kept} runs are kept in {disk_mib} MiB"
        );
        println!("  {pauses}; the host took {:.1} % of a processor", self.stolen_percent);
        if let Some(entry) = &self.slowest {
            let took = entry.took.and_then(|took| Duration::try_from(took).ok()).unwrap_or_default();
            println!("  the slowest entry took {took:.0?}, most of it for: {}", entry.longest);
        }
    }
}

fn until_started(submitted: &[Submitted], starts: &[harness::job_starts::Start]) -> anyhow::Result<Times> {
    ensure!(starts.len() == submitted.len(), "{} jobs started {} times", submitted.len(), starts.len());
    let mut submitted: Vec<(u64, u64)> = submitted.iter().map(|one| (one.job, one.at_ns)).collect();
    let mut started: Vec<(u64, u64)> = starts.iter().map(|start| (start.job, start.at_ns)).collect();
    submitted.sort_unstable();
    started.sort_unstable();
    ensure!(submitted.iter().zip(&started).all(|(one, start)| one.0 == start.0), "other jobs started");
    Ok(Times::of_ns(submitted.iter().zip(&started).map(|(one, start)| start.1.saturating_sub(one.1))))
}

/// What `raftsman monitor slow` shows first; a build that does not know the call has none.
async fn slowest(stage: &BenchCluster, last: Duration) -> anyhow::Result<Option<pb::SlowEntry>> {
    let mut monitor =
        MonitorServiceClient::connect(format!("http://{}", stage.jobtrackers[0].place.client)).await?;
    let slow = monitor.list_slow_entries(pb::ListSlowEntriesRequest { last: Some(last.try_into()?) }).await;
    Ok(slow.ok().and_then(|slow| slow.into_inner().entries.into_iter().next()))
}
