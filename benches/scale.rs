//! Measures the capacity of a cluster with `--waiting N` waiting runs, `--crons N` cron jobs that are not
//! due, `--due N` runs that become due in the same second, and `--backlog N` ready runs that a TaskTracker
//! then drains. `--kept N` retains only N finished runs, so that purging starts during the drain.
//!
//! Three JobTrackers with default settings run as separate processes on loopback. The benchmark first checks
//! that there is enough disk space. It reports the insert rate, memory and disk usage per job and node, idle
//! CPU time, the times until a killed leader is replaced and until it serves again, the start delay of the
//! due runs, and the drain rate in the first and last tenth. The output ends with one line of JSON.

#[allow(dead_code, reason = "each benchmark uses a part of the harness")]
mod harness;

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::Context as _;
use bytes::Bytes;
use harness::BenchCluster;
use harness::clock::monotonic_ns;
use harness::leader_faults::{caught_up, leader, signal};
use harness::load::payload;
use harness::percentiles::Times;
use harness::usage::{cpu_us, disk_bytes, disk_free_bytes, machine_busy_us, memory_bytes};
use raftsman::JobClient;
use raftsman::client::Submit;
use raftsman::domain::{Clock as _, Millis, SystemClock};
use raftsman::protocol::pb;
use raftsman::protocol::pb::cluster_service_client::ClusterServiceClient;
use raftsman::state_machine::schema::limits::Limits;
use rustix::process::Signal;
use tokio::task::JoinSet;
use tokio::time::Instant;

const WAITING: u64 = 1_000_000;
const CRONS: u64 = 1_000_000;
const DUE: u64 = 100_000;
const BACKLOG: u64 = 1_000_000;
/// Jobs of one call, and calls under way.
const BATCH: u64 = 500;
const CALLS: u64 = 16;
/// Far enough that nothing of it falls due here.
const IN_A_MONTH: Duration = Duration::from_secs(30 * 24 * 3600);
/// Three JobTrackers use less than this while nothing is due.
const QUIET_CORES: f64 = 0.1;
/// Enough to insert what falls due then.
const UNTIL_DUE: Duration = Duration::from_secs(20);
const LOOK_FOR: Duration = Duration::from_secs(15);
/// What a job may take on one disk, with the log, a snapshot that is being written, and what is not compacted yet.
const DISK_A_JOB: u64 = 2_000;
const MIB: f64 = 1_048_576.0;

fn main() -> anyhow::Result<()> {
    harness::run(bench)
}

async fn bench() -> anyhow::Result<()> {
    let waiting = harness::option("--waiting", WAITING)?;
    let crons = harness::option("--crons", CRONS)?;
    let due = harness::option("--due", DUE)?;
    let backlog = harness::option("--backlog", BACKLOG)?;
    let kept = harness::option("--kept", Limits::default().finished_runs_max)?;
    let (needed, free) =
        ((waiting + crons + due + backlog) * DISK_A_JOB * 3, disk_free_bytes(&std::env::temp_dir())?);
    anyhow::ensure!(needed < free, "this needs {} GB of free disk, there are {}", needed >> 30, free >> 30);
    let mut stage = BenchCluster::set().await?;
    let mut json = vec![harness::title("scale")];
    let empty = IdleCpu::look(&stage).await?;
    empty.print("an empty cluster");
    json.push(format!("\"idle_empty_cores\":{:.4}", empty.cores));
    if waiting > 0 {
        json.extend(hold(&mut stage, waiting, "waiting", &empty).await?);
    }
    if crons > 0 {
        json.extend(hold(&mut stage, crons, "crons", &empty).await?);
    }
    if due > 0 {
        json.extend(fall_due(&mut stage, due).await?);
    }
    if backlog > 0 {
        keep_finished(&stage.client, kept).await?;
        json.extend(drain(&mut stage, backlog).await?);
    }
    println!("{{{}}}", json.join(","));
    Ok(())
}

/// Inserts, and tells what holding it costs.
async fn hold(
    stage: &mut BenchCluster,
    jobs: u64,
    what: &'static str,
    empty: &IdleCpu,
) -> anyhow::Result<Vec<String>> {
    let before = NodeFootprint::of(stage)?;
    let rate = insert(&stage.client, jobs, what, move |submit, _| match what {
        "crons" => submit.cron("0 0 1 1 *", "UTC"),
        _ => submit.run_in(IN_A_MONTH),
    })
    .await?;
    println!("{jobs} {what}: {rate:.0} jobs/s inserted");
    let idle = IdleCpu::look(stage).await?;
    idle.print("  nothing is due");
    let after = NodeFootprint::of(stage)?;
    let each = |after: u64, before: u64| after.saturating_sub(before) as f64 / jobs as f64;
    let (memory, disk) = (each(after.memory, before.memory), each(after.disk, before.disk));
    println!(
        "  the largest node has {:.0} MiB of memory and {:.0} MiB on disk: {memory:.0} and {disk:.0} B a job",
        after.memory as f64 / MIB,
        after.disk as f64 / MIB
    );
    let (successor_ms, serves_ms) = restart_of_the_leader(stage).await?;
    println!("  a killed leader: {successor_ms:.0} ms until the next acknowledged submit");
    println!("  it serves again {serves_ms:.0} ms after its start");
    Ok(vec![
        format!("\"{what}\":{jobs}"),
        format!("\"{what}_inserted_per_second\":{rate:.0}"),
        format!("\"{what}_memory_mib\":{:.0}", after.memory as f64 / MIB),
        format!("\"{what}_memory_bytes_a_job\":{memory:.0}"),
        format!("\"{what}_disk_bytes_a_job\":{disk:.0}"),
        format!("\"{what}_idle_cores\":{:.4}", idle.cores),
        format!("\"{what}_idle_cores_above_empty\":{:.4}", idle.cores - empty.cores),
        format!("\"{what}_successor_ms\":{successor_ms:.0}"),
        format!("\"{what}_serves_again_ms\":{serves_ms:.0}"),
    ])
}

/// A job with a task id and payload of its number.
fn job(client: &JobClient, group: &str, number: u64) -> Submit {
    client.submit_raw("noop", payload(number)).node_group(group).task_id(format!("{number:09}"))
}

/// Submits so many jobs in batches; jobs a second.
async fn insert(
    client: &JobClient,
    jobs: u64,
    group: &'static str,
    schedule: impl Fn(Submit, u64) -> Submit + Copy + Send + Sync + 'static,
) -> anyhow::Result<f64> {
    let began = Instant::now();
    let mut calls = JoinSet::new();
    for lane in 0..CALLS {
        let client = client.clone();
        calls.spawn(async move {
            for first in (lane * BATCH..jobs).step_by(usize::try_from(CALLS * BATCH).expect("small")) {
                let batch = (first..(first + BATCH).min(jobs)).map(|n| schedule(job(&client, group, n), n));
                client.submit_all(batch).await.into_iter().collect::<Result<Vec<_>, _>>()?;
            }
            anyhow::Ok(())
        });
    }
    calls.join_all().await.into_iter().collect::<anyhow::Result<Vec<()>>>()?;
    Ok(jobs as f64 / began.elapsed().as_secs_f64())
}

/// The memory and disk usage of the node that uses the most.
struct NodeFootprint {
    memory: u64,
    disk: u64,
}

impl NodeFootprint {
    fn of(stage: &BenchCluster) -> anyhow::Result<NodeFootprint> {
        let nodes = &stage.jobtrackers;
        let memory =
            nodes.iter().map(|node| memory_bytes(node.process.pid())).collect::<Result<Vec<_>, _>>()?;
        let disk = nodes.iter().map(|node| disk_bytes(&node.place.dir)).max().unwrap_or(0);
        Ok(NodeFootprint { memory: memory.into_iter().max().unwrap_or(0), disk })
    }
}

/// The CPU usage of all JobTrackers without any requests, in cores.
struct IdleCpu {
    cores: f64,
    others: f64,
}

impl IdleCpu {
    async fn look(stage: &BenchCluster) -> anyhow::Result<IdleCpu> {
        quiet(stage).await?;
        IdleCpu::during(stage, LOOK_FOR).await
    }

    async fn during(stage: &BenchCluster, time: Duration) -> anyhow::Result<IdleCpu> {
        let used =
            || stage.jobtrackers.iter().map(|node| cpu_us(node.process.pid())).sum::<anyhow::Result<u64>>();
        let (before, busy_before, began) = (used()?, machine_busy_us()?, Instant::now());
        tokio::time::sleep(time).await;
        let (own, busy) = (used()? - before, machine_busy_us()? - busy_before);
        let us = began.elapsed().as_secs_f64() * 1e6;
        Ok(IdleCpu { cores: own as f64 / us, others: busy.saturating_sub(own) as f64 / us })
    }

    fn print(&self, what: &str) {
        println!(
            "{what}: {:.2} % of a core for all three, others used {:.2} cores",
            self.cores * 100.0,
            self.others
        );
    }
}

/// Waits until what was inserted last is written behind, and a cron job's first instants are planned.
async fn quiet(stage: &BenchCluster) -> anyhow::Result<()> {
    let began = Instant::now();
    while IdleCpu::during(stage, Duration::from_secs(5)).await?.cores > QUIET_CORES {}
    println!("  quiet after {:.0} s", began.elapsed().as_secs_f64());
    Ok(())
}

/// Kills the leader and starts it again; the times until the cluster and until the node itself serve, in ms.
async fn restart_of_the_leader(stage: &mut BenchCluster) -> anyhow::Result<(f64, f64)> {
    let at = leader(stage).await?;
    signal(&stage.jobtrackers[at], Signal::KILL)?;
    let killed = monotonic_ns();
    let probe = stage.client.submit_raw("noop", Bytes::new()).node_group("probe").run_in(IN_A_MONTH);
    let answered = probe.await.context("the successor takes a job")?;
    let successor = (monotonic_ns() - killed) as f64 / 1e6;
    // A process with much memory is long in dying, which is none of the others' business.
    stage.jobtrackers[at].process.child.wait()?;
    let started = monotonic_ns();
    stage.jobtrackers[at].process = stage.jobtrackers[at].place.start()?;
    let mut node =
        ClusterServiceClient::connect(format!("http://{}", stage.jobtrackers[at].place.client)).await?;
    node.digest(pb::DigestRequest { at_least_index: answered.log_index() }).await?;
    let serves = (monotonic_ns() - started) as f64 / 1e6;
    caught_up(&stage.client).await?;
    Ok((successor, serves))
}

async fn fall_due(stage: &mut BenchCluster, jobs: u64) -> anyhow::Result<Vec<String>> {
    let group = "due";
    let mut tracker = stage.tasktracker(group)?;
    // One clock for all: wall time is monotonic time plus this.
    let wall_ns = || i128::from(SystemClock.wall().as_millis()) * 1_000_000;
    let second = SystemClock.wall() + Millis::from(UNTIL_DUE);
    let offset = wall_ns() - i128::from(monotonic_ns());
    let due_at = move |number: u64| second + Millis::new(number * 1_000 / jobs);
    let rate =
        insert(&stage.client, jobs, group, move |submit, number| submit.run_at(due_at(number))).await?;
    anyhow::ensure!(SystemClock.wall() < second, "the insert took longer than {UNTIL_DUE:?}");
    println!("{jobs} due in one second ({rate:.0} jobs/s inserted)");
    tracker.drain(jobs)?;
    let starts = tracker.end()?;
    let distinct: BTreeSet<u64> = starts.iter().map(|start| start.job).collect();
    let late =
        |at_ns: u64, job: u64| i128::from(at_ns) + offset - i128::from(due_at(job).as_millis()) * 1_000_000;
    // The wall clock is read in milliseconds.
    let early = starts.iter().filter(|start| late(start.at_ns, start.job) < -1_000_000).count();
    let lateness = starts.iter().map(|start| u64::try_from(late(start.at_ns, start.job)).unwrap_or(0));
    let times = Times::of_ns(lateness);
    let (missed, doubled) = (jobs - distinct.len() as u64, starts.len() - distinct.len());
    println!("  late             {times}\n  early {early}, missed {missed}, doubled {doubled}");
    let [p50, p99] = [50.0, 99.0].map(|percent| times.percentile(percent));
    anyhow::ensure!(early == 0 && missed == 0 && doubled == 0, "a promise was broken");
    Ok(vec![format!(
        "\"due\":{jobs},\"late_ms\":{{\"p50\":{p50:.1},\"p99\":{p99:.1},\"max\":{:.1}}},\"early\":0,\"missed\":0,\
         \"doubled\":0",
        times.max()
    )])
}

/// How many finished runs a node group keeps.
async fn keep_finished(client: &JobClient, runs: u64) -> anyhow::Result<()> {
    let changes = vec![pb::LimitChange { name: "finished_runs_max".into(), value: runs }];
    let set = async |via, request| ClusterServiceClient::new(via).set_limits(request).await;
    client.call(pb::SetLimitsRequest { changes, ..Default::default() }, set).await?;
    Ok(())
}

async fn drain(stage: &mut BenchCluster, jobs: u64) -> anyhow::Result<Vec<String>> {
    let group = "backlog";
    let rate = insert(&stage.client, jobs, group, |submit, _| submit).await?;
    println!("a backlog of {jobs} ({rate:.0} jobs/s inserted)");
    quiet(stage).await?;
    let mut tracker = stage.tasktracker(group)?;
    tracker.drain(jobs)?;
    let mut starts = tracker.end()?;
    starts.sort_by_key(|start| start.at_ns);
    let tenth = (starts.len() / 10).max(1);
    let rate_of = |part: &[harness::job_starts::Start]| match part {
        [first, .., last] => part.len() as f64 * 1e9 / (last.at_ns - first.at_ns) as f64,
        _ => f64::NAN,
    };
    let all = rate_of(&starts);
    let tenths = starts.chunks_exact(tenth).map(|part| format!("{:.0}", rate_of(part)));
    let tenths = tenths.collect::<Vec<_>>().join(",");
    println!("  drained at {all:.0} jobs/s; by tenths {tenths}");
    let doubled = starts.len() as u64 - jobs;
    anyhow::ensure!(doubled == 0, "{doubled} started more than once");
    Ok(vec![format!("\"backlog\":{jobs},\"drained_per_second\":{all:.0},\"by_tenths\":[{tenths}]")])
}
