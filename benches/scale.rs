//! Measures the capacity of a cluster with `--waiting N` waiting runs, `--crons N` cron jobs that are not
//! due, and `--backlog N` ready runs that a TaskTracker then drains. `--retained N` retains only N finished
//! runs, so that purging starts during the drain.
//!
//! Three JobTrackers with default settings run as separate processes on loopback. The benchmark first checks
//! that there is enough disk space. It reports the insert rate, memory and disk usage per job and node, idle
//! CPU time, the times until a killed leader is replaced and until it serves again, and the drain rate
//! in the first and last tenth. The output ends with one line of JSON.

use std::time::Duration;

use anyhow::Context as _;
use bytes::Bytes;
use raftsman::JobClient;
use raftsman::client::Submit;
use raftsman::protocol::pb;
use raftsman::protocol::pb::cluster_service_client::ClusterServiceClient;
use raftsman_benches::clock::monotonic_ns;
use raftsman_benches::job_starts::Start;
use raftsman_benches::leader_faults::{signal_leader, wait_for_recovery};
use raftsman_benches::load::submit_batches;
use raftsman_benches::usage::{disk_bytes, disk_free_bytes, host_busy_us, memory_bytes};
use raftsman_benches::{BenchCluster, Worker, option, try_until};
use raftsman_test_kit::Signal;
use raftsman_test_kit::wait::Wait;
use serde_json::{Value, json};
use tokio::time::Instant;

const WAITING: u64 = 1_000_000;
const CRONS: u64 = 1_000_000;
const BACKLOG: u64 = 1_000_000;
/// The requests in flight while jobs are inserted.
const CALLS: u64 = 16;
/// Jobs with this delay do not become due during the benchmark.
const ONE_MONTH: Duration = Duration::from_secs(30 * 24 * 3600);
/// Compactions after millions of inserts take minutes.
const IDLE_TIMEOUT: Duration = Duration::from_secs(1_800);
/// Three idle JobTrackers use fewer cores than this.
const IDLE_CORES_MAX: f64 = 0.1;
const IDLE_SAMPLE_TIME: Duration = Duration::from_secs(15);
/// An upper bound per node, which includes the log, a snapshot in progress and uncompacted data.
const DISK_BYTES_PER_JOB: u64 = 2_000;
const MIB: f64 = 1_048_576.0;

fn main() -> anyhow::Result<()> {
    raftsman_benches::run(&["--waiting", "--crons", "--backlog"], bench())
}

async fn bench() -> anyhow::Result<()> {
    let waiting = option("--waiting", WAITING)?;
    let crons = option("--crons", CRONS)?;
    let backlog = option("--backlog", BACKLOG)?;
    let (needed, free) =
        ((waiting + crons + backlog) * DISK_BYTES_PER_JOB * 3, disk_free_bytes(&std::env::temp_dir())?);
    anyhow::ensure!(
        needed < free,
        "the benchmark needs {} GiB of disk, but only {} are free",
        needed >> 30,
        free >> 30
    );
    let mut cluster = BenchCluster::start().await?;
    let empty = IdleCpu::measure(&cluster).await?;
    empty.print("an empty cluster");
    let mut summary = json!({ "bench": "scale", "idle_empty_cores": empty.cores });
    if waiting > 0 {
        summary["waiting"] = measure_stored_jobs(&mut cluster, waiting, "waiting", &empty).await?;
    }
    if crons > 0 {
        summary["crons"] = measure_stored_jobs(&mut cluster, crons, "crons", &empty).await?;
    }
    if backlog > 0 {
        summary["backlog"] = drain(&cluster, backlog).await?;
    }
    println!("{summary}");
    Ok(())
}

/// Inserts jobs that are not due, and reports their cost in memory, disk space, idle CPU time and restart time.
async fn measure_stored_jobs(
    cluster: &mut BenchCluster,
    jobs: u64,
    label: &'static str,
    empty: &IdleCpu,
) -> anyhow::Result<Value> {
    let before = NodeFootprint::of(cluster)?;
    let rate = insert(&cluster.client, jobs, label, move |submit| match label {
        "crons" => submit.cron("0 0 1 1 *", "UTC"),
        _ => submit.run_in(ONE_MONTH),
    })
    .await?;
    println!("{jobs} {label}: {rate:.0} jobs/s inserted");
    let idle = IdleCpu::measure(cluster).await?;
    idle.print("  nothing is due");
    let after = NodeFootprint::of(cluster)?;
    let per_job = |after: u64, before: u64| after.saturating_sub(before) as f64 / jobs as f64;
    let (memory, disk) = (per_job(after.memory, before.memory), per_job(after.disk, before.disk));
    println!(
        "  the largest node uses {:.0} MiB of memory and {:.0} MiB of disk: {memory:.0} and {disk:.0} bytes per job",
        after.memory as f64 / MIB,
        after.disk as f64 / MIB
    );
    let (failover_ms, restart_ms) = restart_leader(cluster).await?;
    println!("  a submit was acknowledged {failover_ms:.0} ms after the leader was killed");
    println!("  the killed node served requests {restart_ms:.0} ms after its restart");
    Ok(json!({
        "jobs": jobs, "inserted_per_second": rate, "memory_mib": after.memory >> 20,
        "memory_bytes_per_job": memory, "disk_bytes_per_job": disk, "idle_cores": idle.cores,
        "idle_cores_above_empty": idle.cores - empty.cores, "failover_ms": failover_ms, "restart_ms": restart_ms,
    }))
}

/// Submits jobs in batches, and returns the rate in jobs per second.
async fn insert(
    client: &JobClient,
    jobs: u64,
    group: &'static str,
    schedule: impl Fn(Submit) -> Submit + Copy + Send + Sync + 'static,
) -> anyhow::Result<f64> {
    let began = Instant::now();
    submit_batches(client, jobs, CALLS, move |job| schedule(job.node_group(group))).await?;
    Ok(jobs as f64 / began.elapsed().as_secs_f64())
}

/// The memory and disk usage of the node that uses the most.
struct NodeFootprint {
    memory: u64,
    disk: u64,
}

impl NodeFootprint {
    fn of(cluster: &BenchCluster) -> anyhow::Result<NodeFootprint> {
        let nodes = &cluster.jobtrackers;
        let memory =
            nodes.iter().map(|node| memory_bytes(node.process.id())).collect::<Result<Vec<_>, _>>()?;
        let disk = nodes.iter().map(|node| disk_bytes(&node.dir)).max().unwrap_or(0);
        Ok(NodeFootprint { memory: memory.into_iter().max().unwrap_or(0), disk })
    }
}

/// The CPU usage of all JobTrackers without any requests, in cores.
struct IdleCpu {
    cores: f64,
    other_cores: f64,
}

impl IdleCpu {
    async fn measure(cluster: &BenchCluster) -> anyhow::Result<IdleCpu> {
        wait_until_idle(cluster).await?;
        IdleCpu::during(cluster, IDLE_SAMPLE_TIME).await
    }

    async fn during(cluster: &BenchCluster, time: Duration) -> anyhow::Result<IdleCpu> {
        let used = || cluster.cpu_us();
        let (before, busy_before, began) = (used()?, host_busy_us()?, Instant::now());
        tokio::time::sleep(time).await;
        let (own, busy) = (used()? - before, host_busy_us()? - busy_before);
        let us = began.elapsed().as_secs_f64() * 1e6;
        Ok(IdleCpu { cores: own as f64 / us, other_cores: busy.saturating_sub(own) as f64 / us })
    }

    fn print(&self, label: &str) {
        println!(
            "{label}: the three JobTrackers used {:.2}% of a core, and other processes {:.2} cores",
            self.cores * 100.0,
            self.other_cores
        );
    }
}

/// Waits until the inserted jobs are flushed and the first occurrences of cron jobs are planned.
async fn wait_until_idle(cluster: &BenchCluster) -> anyhow::Result<()> {
    let began = Instant::now();
    let is_idle =
        async || Ok(IdleCpu::during(cluster, Duration::from_secs(5)).await?.cores <= IDLE_CORES_MAX);
    try_until(Wait::new("the JobTrackers to become idle").timeout(IDLE_TIMEOUT), is_idle).await?;
    println!("  idle after {:.0} s", began.elapsed().as_secs_f64());
    Ok(())
}

/// Kills and restarts the leader. Returns the failover time and the restart time, in milliseconds.
async fn restart_leader(cluster: &mut BenchCluster) -> anyhow::Result<(f64, f64)> {
    let (leader, killed) = signal_leader(cluster, Signal::KILL).await?;
    let probe = cluster.client.submit_raw("noop", Bytes::new()).node_group("probe").run_in(ONE_MONTH);
    let job = probe.await.context("the new leader did not accept a job")?;
    let failover_ms = (monotonic_ns() - killed) as f64 / 1e6;
    // A process with much memory takes long to exit. That time is part of neither measurement.
    let node = &mut cluster.jobtrackers[leader];
    node.process.wait_async().await;
    let started = monotonic_ns();
    node.restart().await?;
    let mut client = ClusterServiceClient::connect(node.url()).await?;
    client.digest(pb::DigestRequest { at_least_index: job.log_index() }).await?;
    let restart_ms = (monotonic_ns() - started) as f64 / 1e6;
    wait_for_recovery(cluster).await?;
    Ok((failover_ms, restart_ms))
}

async fn drain(cluster: &BenchCluster, jobs: u64) -> anyhow::Result<Value> {
    let group = "backlog";
    let rate = insert(&cluster.client, jobs, group, |submit| submit).await?;
    println!("a backlog of {jobs} ({rate:.0} jobs/s inserted)");
    wait_until_idle(cluster).await?;
    let mut worker = Worker::start(cluster, group)?;
    worker.drain(jobs).await?;
    let mut starts = worker.finish().await?;
    starts.sort_by_key(|start| start.at_ns);
    let tenth = (starts.len() / 10).max(1);
    let rate_of = |part: &[Start]| match part {
        [first, .., last] => part.len() as f64 * 1e9 / (last.at_ns - first.at_ns) as f64,
        _ => f64::NAN,
    };
    let overall = rate_of(&starts);
    let tenths: Vec<f64> = starts.chunks_exact(tenth).map(rate_of).collect();
    println!("  drained at {overall:.0} jobs/s; the rates of each tenth were {tenths:.0?}");
    let duplicated = starts.len() as u64 - jobs;
    anyhow::ensure!(duplicated == 0, "{duplicated} jobs started more than once");
    Ok(json!({ "jobs": jobs, "drained_per_second": overall, "per_second_by_tenth": tenths }))
}
