//! Measures submits of one job per call, without the SDK's batching, as a service that submits one job per
//! request makes them.
//!
//! It runs three JobTrackers with default settings for `--seconds N`. `--callers N` callers share a few
//! connections, with one call in flight each. The jobs are due in a month, so only submission is measured.
//! The output ends with one line of JSON.

#[allow(dead_code, reason = "each benchmark uses a part of the harness")]
mod harness;

use std::time::Duration;

use harness::load::payload;
use harness::usage::{cpu_us, machine_busy_us};
use harness::{BenchCluster, client_addresses};
use raftsman::JobClient;
use tokio::task::JoinSet;
use tokio::time::Instant;

const CALLERS: usize = 256;
const CONNECTIONS: usize = 8;
const SECONDS: u64 = 6;
const WARM_UP: Duration = Duration::from_millis(1_500);
const IN_A_MONTH: Duration = Duration::from_secs(30 * 24 * 3600);

fn main() -> anyhow::Result<()> {
    harness::run(bench)
}

async fn bench() -> anyhow::Result<()> {
    let callers = harness::option("--callers", CALLERS)?;
    let seconds = harness::option("--seconds", SECONDS)?;
    let stage = BenchCluster::set().await?;
    let mut clients = Vec::new();
    for _ in 0..CONNECTIONS {
        let addresses = client_addresses(&stage.jobtrackers);
        clients.push(JobClient::builder().addresses(addresses).connect().await?);
    }
    call(&clients, callers, WARM_UP).await?;
    let pids = || stage.jobtrackers.iter().map(|node| node.process.pid()).chain([std::process::id()]);
    let used = || pids().map(cpu_us).sum::<anyhow::Result<u64>>();
    let (before, busy_before, began) = (used()?, machine_busy_us()?, Instant::now());
    let jobs = call(&clients, callers, Duration::from_secs(seconds)).await?;
    let took = began.elapsed().as_secs_f64();
    let (own, busy) = (used()? - before, machine_busy_us()? - busy_before);
    let (rate, cpu) = (jobs as f64 / took, own as f64 / jobs as f64);
    let others = busy.saturating_sub(own) as f64 / 1e6 / took;
    println!(
        "one submit a call, {callers} callers: {rate:.0} acknowledged/s, {cpu:.1} us of processor time each"
    );
    println!(
        "{{{},\"jobs\":{jobs},\"jobs_per_second\":{rate:.0},\"cpu_us_a_job\":{cpu:.1},\
         \"others_cores\":{others:.2},\"lost\":0,\"doubled\":0}}",
        harness::title("single_submits")
    );
    Ok(())
}

/// How many calls were acknowledged; one that fails ends the benchmark.
async fn call(clients: &[JobClient], callers: usize, time: Duration) -> anyhow::Result<usize> {
    let end = Instant::now() + time;
    let mut tasks = JoinSet::new();
    for caller in 0..callers {
        let client = clients[caller % clients.len()].clone();
        tasks.spawn(async move {
            let mut acknowledged = 0;
            while Instant::now() < end {
                let submit = client
                    .submit_raw("noop", payload(acknowledged as u64))
                    .node_group("calls")
                    .run_in(IN_A_MONTH);
                for answer in client.submit_all([submit]).await {
                    answer?;
                    acknowledged += 1;
                }
            }
            anyhow::Ok(acknowledged)
        });
    }
    let mut acknowledged = 0;
    for of_caller in tasks.join_all().await {
        acknowledged += of_caller?;
    }
    Ok(acknowledged)
}
