//! Measures what gates cost the JobTrackers in CPU time and memory. README.md describes the method.
//!
//! - `--binary PATH`: the `raftsman` binary to measure. Defaults to the benchmark's own code.
//! - `--baseline PATH`: the binary with which plain jobs are compared. Without it, that comparison is skipped.
//! - `--only LIST`: a comma-separated selection of `plain`, `keys`, `blocked` and `memory`. Defaults to all.
//! - `--rounds N` and `--jobs N`: the rounds of `plain` and `blocked`, and the jobs of each measurement in a round.
//! - `--backlog N`: the number of active keys, and of blocked runs. `--backlog-rounds N`: the rounds of `keys`.
//!
//! The output ends with one line of JSON. The benchmark fails if a measure exceeds its limit.

#[allow(dead_code, reason = "each benchmark uses a part of the harness")]
mod harness;

use anyhow::Context as _;
use bytes::Bytes;
use harness::job_cost::{
    GROUP, await_succeeded, job_us, jobtrackers_cpu_us, median, start_tasktracker, start_with, submit,
};
use harness::load::Load;
use harness::usage::memory_bytes;
use harness::{BenchCluster, option, pause};
use raftsman::client::{GateLimits, Submit};
use raftsman::tasktracker::RawRun;
use raftsman::{JobContext, JobResult, RawRunner};
use serde_json::json;

const MEASUREMENTS: [&str; 4] = ["plain", "keys", "blocked", "memory"];
const GATE: &str = "bench";
/// It is as long as the other keys, so that the rows of all runs have the same size.
const FULL_KEY: &str = "key-always-full";
/// The same as in the `workflows` benchmark.
const PAYLOAD_BYTES: usize = 100;
/// A cluster counts as idle once its JobTrackers use less CPU time than this in a second.
const IDLE_CPU_US: u64 = 100_000;
/// Bounds the wait for compactions and snapshots after a backlog was submitted.
const SETTLE_SECONDS_MAX: u32 = 30;

fn main() -> anyhow::Result<()> {
    harness::run(bench)
}

struct Options {
    binary: String,
    baseline: String,
    only: String,
    rounds: u32,
    jobs: u64,
    backlog: u64,
    backlog_rounds: u32,
}

impl Options {
    fn parse() -> anyhow::Result<Options> {
        let options = Options {
            binary: option("--binary", String::new())?,
            baseline: option("--baseline", String::new())?,
            only: option("--only", MEASUREMENTS.join(","))?,
            rounds: option("--rounds", 3)?,
            jobs: option("--jobs", 50_000)?,
            backlog: option("--backlog", 1_000_000)?,
            backlog_rounds: option("--backlog-rounds", 1)?,
        };
        anyhow::ensure!(
            options.rounds > 0 && options.jobs > 0 && options.backlog > 0 && options.backlog_rounds > 0,
            "--rounds, --jobs, --backlog and --backlog-rounds must be at least 1"
        );
        for name in options.only.split(',') {
            anyhow::ensure!(
                MEASUREMENTS.contains(&name),
                "--only has {name:?}; choose from {MEASUREMENTS:?}"
            );
        }
        Ok(options)
    }

    fn selects(&self, measurement: &str) -> bool {
        self.only.split(',').any(|name| name == measurement)
    }
}

/// One value per round. A skipped measurement has none.
#[derive(Default)]
struct Samples {
    against_baseline: Vec<f64>,
    baseline_spread: Vec<f64>,
    gated_against_plain: Vec<f64>,
    blocked_against_free: Vec<f64>,
    many_keys_bytes: Vec<f64>,
    one_key_bytes: Vec<f64>,
}

async fn bench() -> anyhow::Result<()> {
    let (options, mut samples) = (Options::parse()?, Samples::default());
    if options.selects("plain") && !options.baseline.is_empty() {
        plain_jobs(&options, &mut samples).await?;
    }
    if options.selects("keys") || options.selects("memory") {
        many_keys(&options, &mut samples).await?;
    }
    if options.selects("blocked") || options.selects("memory") {
        one_full_key(&options, &mut samples).await?;
    }
    report(&options, &samples)
}

fn report(options: &Options, samples: &Samples) -> anyhow::Result<()> {
    let memory = median(&samples.many_keys_bytes).zip(median(&samples.one_key_bytes));
    let key_bytes = memory.map(|(many, one)| (many - one) / options.backlog as f64);
    let measures: [(&str, Option<f64>, Option<f64>); 5] = [
        ("plain_job_against_baseline", median(&samples.against_baseline), None),
        ("baseline_spread", median(&samples.baseline_spread), None),
        ("gated_job_against_plain_job", median(&samples.gated_against_plain), Some(2.0)),
        ("job_beside_blocked_runs", median(&samples.blocked_against_free), Some(1.1)),
        ("bytes_per_active_key", key_bytes, Some(500.0)),
    ];
    let mut summary = json!({
        "bench": "gates", "rounds": options.rounds, "jobs": options.jobs,
        "backlog": options.backlog, "backlog_rounds": options.backlog_rounds,
    });
    let mut exceeded = Vec::new();
    for (name, value, limit) in measures {
        let shown = value.map_or("skipped".to_owned(), |value| format!("{value:.3}"));
        let note = limit.map_or(String::new(), |limit| format!(" (at most {limit})"));
        println!("{name:<32}{shown}{note}");
        summary[name] = json!(value);
        if value.zip(limit).is_some_and(|(value, limit)| value > limit) {
            exceeded.push(name);
        }
    }
    println!("{summary}");
    anyhow::ensure!(exceeded.is_empty(), "these measures exceed their limits: {exceeded:?}");
    Ok(())
}

async fn plain_jobs(options: &Options, samples: &mut Samples) -> anyhow::Result<()> {
    for round in 1..=options.rounds {
        let before = plain_job_us(&options.baseline, options.jobs).await?;
        let plain = plain_job_us(&options.binary, options.jobs).await?;
        let after = plain_job_us(&options.baseline, options.jobs).await?;
        println!("round {round}: {plain:.1} us per plain job, baseline {before:.1} and {after:.1}");
        samples.against_baseline.push(2.0 * plain / (before + after));
        samples.baseline_spread.push(before.max(after) / before.min(after) - 1.0);
    }
    Ok(())
}

async fn plain_job_us(build: &str, jobs: u64) -> anyhow::Result<f64> {
    let (cluster, _tracker) = start_with(build, Runner).await?;
    job_us(&cluster, &plain_load(&cluster), jobs).await
}

/// Submits a backlog with one key per run before any TaskTracker exists, so that all keys are active at once.
async fn many_keys(options: &Options, samples: &mut Samples) -> anyhow::Result<()> {
    for round in 1..=options.backlog_rounds {
        let cluster = gated_cluster(&options.binary).await?;
        let backlog =
            Backlog::fill(&cluster, &plain_load(&cluster).with_options(on_own_key), options.backlog).await?;
        let keys = cluster.client.get_gate(GROUP, GATE).await?.gate.unwrap_or_default().active_keys;
        anyhow::ensure!(keys == backlog.runs, "the gate has {keys} active keys instead of {}", backlog.runs);
        println!("round {round}: {:.0} bytes per JobTracker with {keys} keys", backlog.memory_bytes);
        samples.many_keys_bytes.push(backlog.memory_bytes);
        if options.selects("keys") {
            let gated = backlog.drain_us(cluster).await?;
            let cluster = BenchCluster::of_build(&options.binary).await?;
            let backlog = Backlog::fill(&cluster, &plain_load(&cluster), options.backlog).await?;
            let plain = backlog.drain_us(cluster).await?;
            println!("round {round}: {gated:.1} us per gated job, {plain:.1} us per plain job");
            samples.gated_against_plain.push(gated / plain);
        }
    }
    Ok(())
}

/// Alternates between a cluster with a backlog on a full key and one without it. Both run the same jobs on other keys.
async fn one_full_key(options: &Options, samples: &mut Samples) -> anyhow::Result<()> {
    let blocked = gated_cluster(&options.binary).await?;
    on_full_key(blocked.client.submit_raw("hold", "").node_group(GROUP), 0).await?;
    let load = plain_load(&blocked).with_options(on_full_key);
    let backlog = Backlog::fill(&blocked, &load, options.backlog).await?;
    println!("{:.0} bytes per JobTracker with {} runs on one key", backlog.memory_bytes, backlog.runs);
    samples.one_key_bytes.push(backlog.memory_bytes);
    if !options.selects("blocked") {
        return Ok(());
    }
    let free = gated_cluster(&options.binary).await?;
    on_full_key(free.client.submit_raw("hold", "").node_group(GROUP), 0).await?;
    let _trackers = [start_tasktracker(&blocked, Runner), start_tasktracker(&free, Runner)];
    // The load continues its numbering, so that no task id repeats one of the backlog.
    let blocked_load = load.with_options(on_own_key);
    let free_load = plain_load(&free).with_options(on_own_key);
    // Round 0 is a warm-up, because only one of the clusters has handled jobs so far.
    for round in 0..=options.rounds {
        let without = job_us(&free, &free_load, options.jobs).await?;
        let with = job_us(&blocked, &blocked_load, options.jobs).await?;
        if round > 0 {
            println!(
                "round {round}: {with:.1} us per job beside the blocked runs, {without:.1} without them"
            );
            samples.blocked_against_free.push(with / without);
        }
    }
    let ready = blocked.client.get_gate(GROUP, GATE).await?.gate.unwrap_or_default().ready_runs;
    anyhow::ensure!(ready == backlog.runs, "{ready} runs stayed blocked instead of {}", backlog.runs);
    Ok(())
}

/// Ready runs in a cluster without a TaskTracker.
struct Backlog {
    runs: u64,
    /// The JobTrackers' CPU time before the first submit.
    cpu_before_us: u64,
    /// The median resident memory of the JobTrackers.
    memory_bytes: f64,
}

impl Backlog {
    async fn fill(cluster: &BenchCluster, load: &Load, runs: u64) -> anyhow::Result<Backlog> {
        let cpu_before_us = jobtrackers_cpu_us(cluster)?;
        let runs = submit(load, runs).await?;
        settle(cluster).await?;
        let mut sizes = Vec::new();
        for node in &cluster.jobtrackers {
            sizes.push(memory_bytes(node.process.pid())? as f64);
        }
        Ok(Backlog {
            runs,
            cpu_before_us,
            memory_bytes: median(&sizes).context("the cluster has no JobTracker")?,
        })
    }

    /// Executes the runs, stops the cluster, and returns the CPU time per job from its submit to its committed result.
    async fn drain_us(self, cluster: BenchCluster) -> anyhow::Result<f64> {
        let _tracker = start_tasktracker(&cluster, Runner);
        await_succeeded(&cluster, self.runs).await?;
        Ok((jobtrackers_cpu_us(&cluster)? - self.cpu_before_us) as f64 / self.runs as f64)
    }
}

/// Waits until the background work that follows many submits has ended.
async fn settle(cluster: &BenchCluster) -> anyhow::Result<()> {
    for _ in 0..SETTLE_SECONDS_MAX {
        let before = jobtrackers_cpu_us(cluster)?;
        pause(1_000).await;
        if jobtrackers_cpu_us(cluster)? - before < IDLE_CPU_US {
            return Ok(());
        }
    }
    println!(
        "the JobTrackers are still busy after {SETTLE_SECONDS_MAX} s; the next figures include that work"
    );
    Ok(())
}

async fn gated_cluster(build: &str) -> anyhow::Result<BenchCluster> {
    let cluster = BenchCluster::of_build(build).await?;
    cluster.client.set_gate(GROUP, GATE, GateLimits::new().concurrency(1)).await?;
    Ok(cluster)
}

fn plain_load(cluster: &BenchCluster) -> Load {
    Load::on(&cluster.client, GROUP).with_payloads_of(PAYLOAD_BYTES)
}

fn on_own_key(job: Submit, number: u64) -> Submit {
    job.gate(GATE).gate_key(format!("key-{number:011}"))
}

/// The priority puts these runs ahead of all others.
fn on_full_key(job: Submit, _number: u64) -> Submit {
    job.gate(GATE).gate_key(FULL_KEY).priority(1)
}

/// `hold` keeps its permit forever, and every other kind does nothing.
struct Runner;

impl RawRunner for Runner {
    fn run_raw(&self, context: JobContext, _payload: Bytes) -> RawRun<'_> {
        match context.kind() {
            "hold" => Box::pin(std::future::pending::<JobResult<Bytes>>()),
            _ => Box::pin(std::future::ready(Ok(Bytes::new()))),
        }
    }
}
