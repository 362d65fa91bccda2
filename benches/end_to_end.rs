//! Measures the whole path of a job through three replicas: submit, fsync on a majority, dispatch, execution,
//! completion and acknowledgement. It checks every executed job against the run history.
//!
//! - `--only LIST` selects phases. The default is `unloaded,peak,half`.
//!   - `unloaded`: the latency of one job at a time.
//!   - `peak`: the peak throughput, and the CPU time and writes per job.
//!   - `half`: the peak, and then the latency at half of it.
//!   - `payloads`: the peak with payloads of up to 1 MiB.
//!   - `unbatched`: submits per second with one job per request, from 256 callers. These jobs do not run.
//! - `--seconds N` and `--callers N` set the duration of a phase and the number of concurrent batched submits.
//! - `--after N` runs N jobs before the measurement starts.
//! - `--secure` enables tokens, and TLS on both ports. It cannot be combined with `unbatched`.
//!
//! `--retained` must exceed the number of measured jobs, because each of them is looked up.

use std::collections::BTreeMap;
use std::time::Duration;

use raftsman::JobClient;
use raftsman_benches::job_starts::Start;
use raftsman_benches::load::{CALLERS, Load, PAYLOAD_BYTES, Submitted, payload};
use raftsman_benches::percentiles::Times;
use raftsman_benches::usage::{cpu_us, host_busy_us};
use raftsman_benches::verification::verify;
use raftsman_benches::write_stats::WriteStats;
use raftsman_benches::{BenchCluster, Worker, option, pause};
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior};

const PHASES: [&str; 5] = ["unloaded", "peak", "half", "payloads", "unbatched"];
/// Unmeasured jobs run for this long first, to warm up connections, sessions and allocators.
const WARM_UP: Duration = Duration::from_millis(1_500);
/// Each phase has its own node group, which the leader limits until the previous one has been inactive for ten seconds.
const OTHER_GROUPS_INACTIVE_MS: u64 = 10_500;
const UNLOADED_WARM_UP_JOBS: u64 = 100;
const UNLOADED_JOBS: u64 = 1_000;
const UNLOADED_INTERVAL: Duration = Duration::from_millis(5);
/// The last size is the largest that a cluster accepts.
const PAYLOAD_SIZES: [usize; 6] = [PAYLOAD_BYTES, 1 << 10, 8 << 10, 64 << 10, 256 << 10, 1 << 20];
/// Large payloads use fewer callers to stay within this limit.
const IN_FLIGHT_BYTES_MAX: usize = 32 << 20;
const UNBATCHED_CALLERS: usize = 256;
const UNBATCHED_CONNECTIONS: usize = 8;
const ONE_MONTH: Duration = Duration::from_secs(30 * 24 * 3600);

fn main() -> anyhow::Result<()> {
    raftsman_benches::run(&["--only", "--seconds", "--callers", "--after", "--secure"], bench())
}

async fn bench() -> anyhow::Result<()> {
    let callers = option("--callers", CALLERS)?;
    let time = Duration::from_secs(option("--seconds", 6)?);
    let only = option("--only", "unloaded,peak,half".to_owned())?;
    for phase in only.split(',') {
        anyhow::ensure!(
            PHASES.contains(&phase),
            "unknown phase {phase:?}; choose from {}",
            PHASES.join(", ")
        );
    }
    let selects = |phase: &str| only.split(',').any(|name| name == phase);
    let cluster = BenchCluster::start().await?;
    cluster.fill_history(&Load::on(&cluster.client, "history"), "history", option("--after", 0)?).await?;
    let mut summary = json!({ "bench": "end_to_end" });
    if selects("unloaded") {
        summary["unloaded"] = unloaded(&cluster).await?;
    }
    if selects("peak") || selects("half") {
        let peak = Peak::measure(&cluster, "peak", PAYLOAD_BYTES, (callers, time)).await?;
        summary["peak"] = peak.report();
        if selects("half") {
            summary["half"] = at_rate(&cluster, peak.jobs_per_second() / 2.0, time).await?;
        }
    }
    if selects("payloads") {
        for bytes in PAYLOAD_SIZES {
            let callers = callers.min(IN_FLIGHT_BYTES_MAX / bytes);
            let peak = Peak::measure(&cluster, &format!("payloads{bytes}"), bytes, (callers, time)).await?;
            summary["payloads"][bytes.to_string()] = peak.report();
        }
    }
    if selects("unbatched") {
        summary["unbatched"] = unbatched(&cluster, time).await?;
    }
    println!("{summary}");
    Ok(())
}

async fn unloaded(cluster: &BenchCluster) -> anyhow::Result<Value> {
    println!("unloaded, one job every {UNLOADED_INTERVAL:?}");
    let group = "unloaded";
    let (mut worker, load) = (Worker::start(cluster, group)?, Load::on(&cluster.client, group));
    let submitter = tokio::spawn(async move {
        let mut interval = tokio::time::interval(UNLOADED_INTERVAL);
        interval.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut submitted = Vec::new();
        for _ in 0..UNLOADED_WARM_UP_JOBS + UNLOADED_JOBS {
            interval.tick().await;
            submitted.push(load.submit().await);
        }
        submitted
    });
    let submitted = submitter.await?;
    worker.drain(submitted.len() as u64).await?;
    let starts = verified_starts(cluster, group, worker, &submitted).await?;
    Ok(report_latency(&submitted, &starts, UNLOADED_WARM_UP_JOBS))
}

async fn at_rate(cluster: &BenchCluster, jobs_per_second: f64, time: Duration) -> anyhow::Result<Value> {
    println!("a constant load of {jobs_per_second:.0} jobs/s");
    let group = "half";
    let (mut worker, load) = (Worker::start(cluster, group)?, Load::on(&cluster.client, group));
    pause(OTHER_GROUPS_INACTIVE_MS).await;
    let mut submitted = load.at_rate(jobs_per_second, tokio::time::sleep(WARM_UP)).await?;
    let warm_up_jobs = load.count();
    submitted.extend(load.at_rate(jobs_per_second, tokio::time::sleep(time)).await?);
    worker.drain(load.count()).await?;
    let starts = verified_starts(cluster, group, worker, &submitted).await?;
    Ok(report_latency(&submitted, &starts, warm_up_jobs))
}

/// Stops a drained worker, and returns its job starts. It fails if a job was lost or duplicated.
async fn verified_starts(
    cluster: &BenchCluster,
    group: &str,
    worker: Worker,
    submitted: &[Submitted],
) -> anyhow::Result<Vec<Start>> {
    let starts = worker.finish().await?;
    let verdict = verify(&cluster.client, group, submitted, &starts).await?;
    verdict.report();
    verdict.check()?;
    Ok(starts)
}

/// Prints the latency of the jobs after the warm-up, and returns it as JSON.
fn report_latency(submitted: &[Submitted], starts: &[Start], warm_up_jobs: u64) -> Value {
    let measured = || submitted.iter().filter(|submit| submit.job >= warm_up_jobs);
    let submit_times: BTreeMap<u64, u64> = measured().map(|submit| (submit.job, submit.at_ns)).collect();
    let ack = Times::of_ns(measured().filter_map(|submit| Some(submit.acked.as_ref().ok()? - submit.at_ns)));
    let delay = |start: &Start| Some(start.at_ns.saturating_sub(*submit_times.get(&start.job)?));
    let start = Times::of_ns(starts.iter().filter_map(delay));
    println!("  submit to ack    {ack}");
    println!("  submit to start  {start}");
    json!({ "ack_ms": ack.json(), "start_ms": start.json() })
}

/// One measurement at full load.
struct Peak {
    jobs: u64,
    /// The time from the first submit to the last acknowledged completion.
    duration: Duration,
    cpu_us: Vec<(String, u64)>,
    /// The CPU usage of unrelated processes.
    other_cores: f64,
    writes: WriteStats,
}

impl Peak {
    async fn measure(
        cluster: &BenchCluster,
        group: &str,
        payload_bytes: usize,
        (callers, time): (usize, Duration),
    ) -> anyhow::Result<Peak> {
        println!("peak with payloads of {payload_bytes} bytes and {callers} submits in flight");
        // The warm-up has its own worker, because only a drain shows that all results are acknowledged.
        let mut worker = Worker::start(cluster, "warm-up")?;
        let warm_up = Load::on(&cluster.client, "warm-up").saturate(callers, WARM_UP).await;
        worker.drain(warm_up.len() as u64).await?;
        drop(worker);

        let mut worker = Worker::start(cluster, group)?;
        let load = Load::on(&cluster.client, group).with_payloads_of(payload_bytes);
        pause(OTHER_GROUPS_INACTIVE_MS).await;
        let processes = cluster.processes(std::slice::from_ref(&worker));
        let used = || processes.iter().map(|(_, pid)| cpu_us(*pid)).collect::<Result<Vec<_>, _>>();
        let (before, busy_before, writes_before) = (used()?, host_busy_us()?, cluster.writes().await?);
        let submitted = load.saturate(callers, time).await;
        let drained_ns = worker.drain(load.count()).await?;
        let (after, busy) = (used()?, host_busy_us()? - busy_before);
        let writes = cluster.writes().await? - writes_before;
        verified_starts(cluster, group, worker, &submitted).await?;

        let began_ns = submitted.iter().map(|submit| submit.at_ns).min().unwrap_or(0);
        let duration = Duration::from_nanos(drained_ns - began_ns);
        let cpu: Vec<u64> = after.iter().zip(before).map(|(after, before)| after - before).collect();
        let other_cores = busy.saturating_sub(cpu.iter().sum()) as f64 / 1e6 / duration.as_secs_f64();
        let cpu_us = processes.into_iter().map(|(name, _)| name).zip(cpu).collect();
        Ok(Peak { jobs: load.count(), duration, cpu_us, other_cores, writes })
    }

    fn jobs_per_second(&self) -> f64 {
        self.jobs as f64 / self.duration.as_secs_f64()
    }

    /// Prints the figures, and returns them as JSON.
    fn report(&self) -> Value {
        let (jobs, rate) = (self.jobs as f64, self.jobs_per_second());
        println!(
            "  {jobs} jobs in {:.2?}: {rate:.0} jobs/s from submit to acknowledged completion",
            self.duration
        );
        let total = ("total".to_owned(), self.cpu_us.iter().map(|(_, us)| us).sum());
        let mut cpu = BTreeMap::new();
        for (name, us) in self.cpu_us.iter().chain([&total]) {
            println!("  {name:<12} {:6.1} us of CPU time per job", *us as f64 / jobs);
            cpu.insert(name, *us as f64 / jobs);
        }
        println!("  other processes used {:.2} cores", self.other_cores);
        let WriteStats { syncs, log_bytes, rows, disk_bytes, entries } = self.writes;
        let [syncs, log, rows, disk] =
            [syncs, log_bytes, rows, disk_bytes].map(|sum| sum as f64 / jobs / 3.0);
        let jobs_per_entry = jobs / entries as f64;
        println!(
            "  per job, each JobTracker wrote {rows:.2} rows, {log:.0} log bytes and {disk:.0} bytes in all"
        );
        println!("  {jobs_per_entry:.0} jobs per log entry; {:.0} syncs/s per JobTracker", syncs * rate);
        json!({
            "jobs": self.jobs, "jobs_per_second": rate, "cpu_us_per_job": cpu, "other_cores": self.other_cores,
            "rows_per_job": rows, "log_bytes_per_job": log, "disk_bytes_per_job": disk, "syncs_per_job": syncs,
            "jobs_per_entry": jobs_per_entry,
        })
    }
}

async fn unbatched(cluster: &BenchCluster, time: Duration) -> anyhow::Result<Value> {
    let mut clients = Vec::new();
    for _ in 0..UNBATCHED_CONNECTIONS {
        clients.push(JobClient::builder().addresses(cluster.addresses()).connect().await?);
    }
    submit_unbatched(&clients, WARM_UP).await?;
    let used = || anyhow::Ok(cluster.cpu_us()? + cpu_us(std::process::id())?);
    let (before, began) = (used()?, Instant::now());
    let jobs = submit_unbatched(&clients, time).await? as f64;
    let (rate, cpu) = (jobs / began.elapsed().as_secs_f64(), (used()? - before) as f64 / jobs);
    println!("one job per request: {rate:.0} submits/s, {cpu:.1} us of CPU time per submit");
    Ok(json!({ "submits_per_second": rate, "cpu_us_per_submit": cpu }))
}

/// Returns the number of acknowledged submits. Any failed submit is an error.
async fn submit_unbatched(clients: &[JobClient], time: Duration) -> anyhow::Result<u64> {
    let end = Instant::now() + time;
    let mut tasks = JoinSet::new();
    for client in clients.iter().cycle().take(UNBATCHED_CALLERS) {
        let client = client.clone();
        tasks.spawn(async move {
            let mut acknowledged = 0;
            while Instant::now() < end {
                let job = client.submit_raw("noop", payload(acknowledged)).node_group("unbatched");
                // Unlike an awaited submit, `submit_all` sends its own request.
                for result in client.submit_all([job.run_in(ONE_MONTH)]).await {
                    result?;
                    acknowledged += 1;
                }
            }
            anyhow::Ok(acknowledged)
        });
    }
    tasks.join_all().await.into_iter().sum()
}
