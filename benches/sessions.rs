//! Measures the cost of many TaskTracker sessions: while idle, under load, and when the leader is killed.
//!
//! It runs three JobTrackers with default settings and `--trackers N` SDK TaskTrackers, spread over
//! `--processes N` processes and 100 node groups. Each TaskTracker has its own session and heartbeat. The
//! benchmark reports the time until all are online, and whether any session was dropped. It measures the
//! memory and CPU time of each process for `--seconds N`, both idle and at `--rate JOBS_PER_SECOND`. At the
//! end, it checks every job against the run history and prints one line of JSON.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Context as _;
use raftsman::JobClient;
use raftsman::protocol::pb;
use raftsman::protocol::pb::node_service_client::NodeServiceClient;
use raftsman_benches::leader_faults::kill;
use raftsman_benches::load::Load;
use raftsman_benches::percentiles::Times;
use raftsman_benches::usage::{cpu_us, host_busy_us, memory_bytes};
use raftsman_benches::verification::verify;
use raftsman_benches::{BenchCluster, Worker, option, pause};
use raftsman_test_kit::wait::Wait;
use serde_json::{Value, json};
use tokio::time::Instant;

const TRACKERS: u32 = 10_000;
const PROCESSES: u32 = 4;
const GROUPS: u32 = 100;
const SECONDS: u64 = 60;
const JOBS_PER_SECOND: f64 = 200.0;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(300);
/// This is longer than a session lasts without heartbeats.
const PAUSE_AFTER_KILL: Duration = Duration::from_secs(20);
const PAGE_ROWS: i32 = 1_000;
/// Each TaskTracker needs one connection in every JobTracker, and three in its own process.
const OPEN_FILES: u64 = 60_000;

fn main() -> anyhow::Result<()> {
    raise_open_files()?;
    raftsman_benches::run(&["--trackers", "--processes", "--seconds", "--rate"], bench())
}

fn raise_open_files() -> anyhow::Result<()> {
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
    let limit = getrlimit(Resource::Nofile);
    let raised = Rlimit {
        current: Some(limit.maximum.map_or(OPEN_FILES, |maximum| maximum.min(OPEN_FILES))),
        ..limit
    };
    setrlimit(Resource::Nofile, raised).context("cannot raise the limit of open files")
}

async fn bench() -> anyhow::Result<()> {
    let trackers = option("--trackers", TRACKERS)?;
    let processes = option("--processes", PROCESSES)?;
    let time = Duration::from_secs(option("--seconds", SECONDS)?);
    let rate = option("--rate", JOBS_PER_SECOND)?;
    let mut cluster = BenchCluster::start().await?;
    let began = Instant::now();
    let share = trackers.div_ceil(processes);
    let ranges = (0..processes).map(|number| number * share..trackers.min((number + 1) * share));
    let mut workers = ranges
        .map(|numbers| Worker::start_fleet(&cluster, numbers, GROUPS))
        .collect::<Result<Vec<_>, _>>()?;
    for worker in &mut workers {
        worker.wait_for_fleet(share).await?;
    }
    let sessions = wait_until_online(&cluster.client, trackers as usize).await?;
    let ramp = began.elapsed();
    println!("{trackers} TaskTrackers are online after {:.1} s", ramp.as_secs_f64());
    pause(5_000).await;
    let idle = ProcessUsage::during(&cluster, &workers, tokio::time::sleep(time)).await?;
    idle.print("idle");
    let groups = (0..GROUPS).map(|number| format!("g{number}")).collect();
    let load = Load::over(&cluster.client, groups);
    let submitter = load.at_rate(rate, tokio::time::sleep(time));
    let busy = ProcessUsage::during(&cluster, &workers, tokio::time::sleep(time)).await?;
    let submitted = submitter.await?;
    busy.print(&format!("{rate} jobs/s"));
    let acked = submitted.iter().filter_map(|submit| Some(submit.acked.as_ref().ok()? - submit.at_ns));
    let acked = Times::of_ns(acked);
    println!("  submit to ack    {acked}");
    let dropped_under_load = dropped(&cluster.client, &sessions).await?;
    kill(&mut cluster).await?;
    tokio::time::sleep(PAUSE_AFTER_KILL).await;
    let dropped_after_kill = dropped(&cluster.client, &sessions).await?;
    println!(
        "dropped sessions: {dropped_under_load} under load, {dropped_after_kill} after the leader was killed"
    );
    let mut starts = Vec::new();
    for worker in workers {
        starts.extend(worker.finish().await?);
    }
    let verdict = verify(&cluster.client, "", &submitted, &starts).await?;
    verdict.report();
    verdict.check()?;
    let summary = json!({
        "bench": "sessions", "trackers": trackers, "online_seconds": ramp.as_secs_f64(), "idle": idle.json(),
        "busy": busy.json(), "jobs_per_second": rate, "ack_ms": acked.json(),
        "dropped_under_load": dropped_under_load, "dropped_after_kill": dropped_after_kill,
    });
    println!("{summary}");
    anyhow::ensure!(dropped_under_load == 0 && dropped_after_kill == 0, "sessions were dropped");
    Ok(())
}

/// Waits until `wanted` TaskTrackers are online, and returns their session ids by identity.
async fn wait_until_online(client: &JobClient, wanted: usize) -> anyhow::Result<BTreeMap<String, String>> {
    // Listing can time out while thousands of TaskTrackers connect, so errors do not end the wait.
    let all_online = async || {
        let sessions = sessions(client).await?;
        anyhow::ensure!(sessions.len() == wanted, "{} of {wanted} are online", sessions.len());
        Ok(sessions)
    };
    let wait =
        Wait::new("all TaskTrackers to connect").timeout(CONNECT_TIMEOUT).pause_max(Duration::from_secs(2));
    Ok(wait.until_async(all_online).await?)
}

/// Counts the TaskTrackers whose session has ended or been replaced.
async fn dropped(client: &JobClient, before: &BTreeMap<String, String>) -> anyhow::Result<usize> {
    let now = sessions(client).await?;
    Ok(before.iter().filter(|(identity, session)| now.get(*identity) != Some(session)).count())
}

async fn sessions(client: &JobClient) -> anyhow::Result<BTreeMap<String, String>> {
    let mut sessions = BTreeMap::new();
    let mut request = pb::ListNodesRequest {
        r#type: pb::NodeType::Tasktracker.into(),
        online_only: true,
        page_size: PAGE_ROWS,
        ..pb::ListNodesRequest::default()
    };
    loop {
        let call = async |channel, request| NodeServiceClient::new(channel).list_nodes(request).await;
        let page = client.read(request.clone(), call).await?;
        sessions.extend(page.nodes.into_iter().map(|node| (node.identity, node.id)));
        if page.next_page_token.is_empty() {
            return Ok(sessions);
        }
        request.page_token = page.next_page_token;
    }
}

/// The average CPU usage of each process in cores, and its final memory usage.
struct ProcessUsage {
    by_process: Vec<(String, f64, u64)>,
    other_cores: f64,
}

impl ProcessUsage {
    async fn during(
        cluster: &BenchCluster,
        workers: &[Worker],
        work: impl Future<Output = ()>,
    ) -> anyhow::Result<ProcessUsage> {
        let processes = cluster.processes(workers);
        let used = || processes.iter().map(|(_, pid)| cpu_us(*pid)).collect::<Result<Vec<_>, _>>();
        let (began, before, busy_before) = (Instant::now(), used()?, host_busy_us()?);
        work.await;
        let (after, busy, wall) = (used()?, host_busy_us()? - busy_before, began.elapsed().as_secs_f64());
        let cores: Vec<f64> =
            after.iter().zip(before).map(|(after, before)| (after - before) as f64 / 1e6 / wall).collect();
        let own: f64 = cores.iter().sum();
        let other_cores = (busy as f64 / 1e6 / wall - own).max(0.0);
        let by_process = processes
            .into_iter()
            .zip(cores)
            .map(|((name, pid), cores)| Ok((name, cores, memory_bytes(pid)?)));
        Ok(ProcessUsage { by_process: by_process.collect::<anyhow::Result<_>>()?, other_cores })
    }

    fn print(&self, label: &str) {
        println!("{label}");
        for (name, cores, memory) in &self.by_process {
            println!("  {name:<12} {cores:6.3} of a core, {:6} MiB", memory >> 20);
        }
        println!("  other processes used {:.2} cores", self.other_cores);
    }

    fn json(&self) -> Value {
        self.by_process
            .iter()
            .map(|(name, cores, memory)| (name, json!({ "cores": cores, "memory_mib": memory >> 20 })))
            .collect()
    }
}
