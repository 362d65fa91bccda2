//! Measures what gates cost the JobTrackers in CPU time and memory. README.md describes the method.
//!
//! - `--only LIST`: a comma-separated selection of `keys`, `blocked`, `memory`, `tripped` and `baseline`. Defaults to all.
//! - `--baseline OLD`: the binary of an earlier release. Without it, `baseline` is skipped.
//! - `--rounds N` and `--jobs N`: the rounds of `blocked`, `tripped` and `baseline`, and the jobs of each measurement in a round.
//! - `--backlog N`: the number of active keys, and of blocked runs. `--backlog-rounds N`: the rounds of `keys`.
//!
//! The output ends with one line of JSON. The benchmark fails if a measure exceeds its limit.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context as _;
use bytes::Bytes;
use raftsman::client::{Breaker, GateLimits, Submit};
use raftsman::tasktracker::RawRun;
use raftsman::{JobContext, JobError, JobResult, RawRunner, Retry};
use raftsman_benches::job_cost::{GROUP, await_succeeded, job_us, start_tasktracker, submit};
use raftsman_benches::load::Load;
use raftsman_benches::percentiles::median;
use raftsman_benches::usage::memory_bytes;
use raftsman_benches::{BenchCluster, option, options, pause, timeout_for, try_until};
use raftsman_test_kit::wait::Wait;
use serde_json::json;

const MEASUREMENTS: [&str; 5] = ["keys", "blocked", "memory", "tripped", "baseline"];
const TRIPPED_KEYS: u64 = 10_000;
const GATE: &str = "bench";
/// This key is as long as the others, so that the rows of all runs have the same size.
const FULL_KEY: &str = "key-always-full";
/// The `workflows` benchmark uses the same size.
const PAYLOAD_BYTES: usize = 100;
/// A cluster counts as idle once its JobTrackers use less CPU time than this in a second.
const IDLE_CPU_US: u64 = 100_000;
/// Bounds the wait for compactions and snapshots after a backlog was submitted.
const SETTLE_SECONDS_MAX: u32 = 30;

fn main() -> anyhow::Result<()> {
    raftsman_benches::run(
        &["--only", "--rounds", "--jobs", "--backlog", "--backlog-rounds", "--baseline"],
        bench(),
    )
}

struct Options {
    only: String,
    rounds: u32,
    jobs: u64,
    backlog: u64,
    backlog_rounds: u32,
    baseline: Option<PathBuf>,
}

impl Options {
    fn parse() -> anyhow::Result<Options> {
        let options = Options {
            only: option("--only", MEASUREMENTS.join(","))?,
            rounds: option("--rounds", 3)?,
            jobs: option("--jobs", 50_000)?,
            backlog: option("--backlog", 1_000_000)?,
            backlog_rounds: option("--backlog-rounds", 1)?,
            baseline: options::path("--baseline")?,
        };
        anyhow::ensure!(
            options.rounds > 0 && options.jobs > 0 && options.backlog > 0 && options.backlog_rounds > 0,
            "--rounds, --jobs, --backlog and --backlog-rounds must be at least 1"
        );
        anyhow::ensure!(
            options.only != "baseline" || options.baseline.is_some(),
            "--only baseline needs --baseline"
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
    gated_against_plain: Vec<f64>,
    blocked_against_free: Vec<f64>,
    many_keys_bytes: Vec<f64>,
    one_key_bytes: Vec<f64>,
    tripped_against_free: Vec<f64>,
    new_against_baseline: Vec<f64>,
}

async fn bench() -> anyhow::Result<()> {
    let (options, mut samples) = (Options::parse()?, Samples::default());
    if options.selects("keys") || options.selects("memory") {
        many_keys(&options, &mut samples).await?;
    }
    if options.selects("blocked") || options.selects("memory") {
        one_full_key(&options, &mut samples).await?;
    }
    if options.selects("tripped") {
        samples.tripped_against_free = beside_tripped_keys(&options).await?;
    }
    if let Some(baseline) = &options.baseline
        && options.selects("baseline")
    {
        samples.new_against_baseline = against_baseline(&options, baseline).await?;
    }
    report(&options, &samples)
}

fn report(options: &Options, samples: &Samples) -> anyhow::Result<()> {
    let memory = median(&samples.many_keys_bytes).zip(median(&samples.one_key_bytes));
    let key_bytes = memory.map(|(many, submit)| (many - submit) / options.backlog as f64);
    let measures = [
        ("gated_job_against_plain_job", median(&samples.gated_against_plain), 2.0),
        ("job_beside_blocked_runs", median(&samples.blocked_against_free), 1.1),
        ("bytes_per_active_key", key_bytes, 500.0),
        ("job_beside_tripped_keys", median(&samples.tripped_against_free), 1.1),
        ("gated_job_against_baseline", median(&samples.new_against_baseline), 1.03),
    ];
    let mut summary = json!({
        "bench": "gates", "rounds": options.rounds, "jobs": options.jobs,
        "backlog": options.backlog, "backlog_rounds": options.backlog_rounds,
    });
    let mut exceeded = Vec::new();
    for (name, value, limit) in measures {
        let shown = value.map_or("skipped".to_owned(), |value| format!("{value:.3}"));
        println!("{name:<32}{shown} (at most {limit})");
        summary[name] = json!(value);
        if value.is_some_and(|value| value > limit) {
            exceeded.push(name);
        }
    }
    println!("{summary}");
    anyhow::ensure!(exceeded.is_empty(), "these measures exceed their limits: {exceeded:?}");
    Ok(())
}

/// Submits a backlog with one key per run before any TaskTracker exists, so that all keys are active at once.
async fn many_keys(options: &Options, samples: &mut Samples) -> anyhow::Result<()> {
    for round in 1..=options.backlog_rounds {
        let cluster = gated_cluster().await?;
        let backlog =
            Backlog::fill(&cluster, &plain_load(&cluster).with_options(on_own_key), options.backlog).await?;
        let keys = cluster.client.get_gate(GROUP, GATE).await?.gate.unwrap_or_default().active_keys;
        anyhow::ensure!(keys == backlog.runs, "the gate has {keys} active keys instead of {}", backlog.runs);
        println!("round {round}: {:.0} bytes per JobTracker with {keys} keys", backlog.memory_bytes);
        samples.many_keys_bytes.push(backlog.memory_bytes);
        if options.selects("keys") {
            let gated = backlog.drain_us(cluster).await?;
            let cluster = BenchCluster::start().await?;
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
    let blocked = gated_cluster().await?;
    on_full_key(blocked.client.submit_raw("hold", "").node_group(GROUP), 0).await?;
    let load = plain_load(&blocked).with_options(on_full_key);
    let backlog = Backlog::fill(&blocked, &load, options.backlog).await?;
    println!("{:.0} bytes per JobTracker with {} runs on one key", backlog.memory_bytes, backlog.runs);
    samples.one_key_bytes.push(backlog.memory_bytes);
    if !options.selects("blocked") {
        return Ok(());
    }
    let free = gated_cluster().await?;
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

/// Compares a cluster in which many keys have tripped with one in which none has. No probe is due during the measurement.
async fn beside_tripped_keys(options: &Options) -> anyhow::Result<Vec<f64>> {
    let hour = Duration::from_secs(3600);
    let limits = GateLimits::new().concurrency(1).breaker(Breaker::new(2).probe(hour, hour));
    let (tripped, free) = (BenchCluster::start().await?, BenchCluster::start().await?);
    for cluster in [&tripped, &free] {
        cluster.client.set_gate(GROUP, GATE, limits.clone()).await?;
    }
    // Each key has two runs, whose failures trip it. Both are ready again after their backoff. Their task ids sort before
    // those of the load. Otherwise only this cluster would read the disk for each submit, as for task ids that do not ascend.
    let failing = |number| {
        let job = tripped.client.submit_raw("fail", "").node_group(GROUP).priority(1);
        job.task_id(format!("-{number:08}"))
            .retry(Retry::fixed(100, Duration::from_secs(5)))
            .gate(GATE)
            .gate_key(format!("off-{:011}", number / 2))
    };
    for submitted in tripped.client.submit_all((0..2 * TRIPPED_KEYS).map(failing)).await {
        submitted?;
    }
    let _trackers = [start_tasktracker(&tripped, Runner), start_tasktracker(&free, Runner)];
    let are_tripped = async || -> anyhow::Result<bool> {
        let gate = tripped.client.get_gate(GROUP, GATE).await?.gate.unwrap_or_default();
        Ok((gate.tripped_keys, gate.ready_runs) == (TRIPPED_KEYS, 2 * TRIPPED_KEYS))
    };
    try_until(Wait::new("all keys to trip").timeout(timeout_for(2 * TRIPPED_KEYS)), &are_tripped).await?;
    let ratios = alternate(options, [("beside tripped keys", &tripped), ("without them", &free)]).await?;
    anyhow::ensure!(are_tripped().await?, "the keys did not stay tripped");
    Ok(ratios)
}

/// Compares the cost of a gate without a breaker with its cost in an earlier release.
async fn against_baseline(options: &Options, baseline: &Path) -> anyhow::Result<Vec<f64>> {
    let (new, old) = (gated_cluster().await?, BenchCluster::start_with(baseline).await?);
    old.client.set_gate(GROUP, GATE, GateLimits::new().concurrency(1)).await?;
    let _trackers = [start_tasktracker(&new, Runner), start_tasktracker(&old, Runner)];
    alternate(options, [("with this binary", &new), ("with the baseline", &old)]).await
}

/// Runs the same gated jobs in both clusters, which take turns in going first. Returns the ratio of the first cluster's CPU
/// time to the second's, for each round after a warm-up.
async fn alternate(options: &Options, clusters: [(&str, &BenchCluster); 2]) -> anyhow::Result<Vec<f64>> {
    let with_retries =
        |job: Submit, number| on_own_key(job, number).retry(Retry::fixed(3, Duration::from_secs(1)));
    let loads = clusters.map(|(_, cluster)| plain_load(cluster).with_options(with_retries));
    let mut ratios = Vec::new();
    for round in 0..=options.rounds {
        let mut us = [0.0; 2];
        for side in if round % 2 == 0 { [0, 1] } else { [1, 0] } {
            us[side] = job_us(clusters[side].1, &loads[side], options.jobs).await?;
        }
        if round > 0 {
            println!(
                "round {round}: {:.1} us per job {}, {:.1} {}",
                us[0], clusters[0].0, us[1], clusters[1].0
            );
            ratios.push(us[0] / us[1]);
        }
    }
    Ok(ratios)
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
        let cpu_before_us = cluster.cpu_us()?;
        let runs = submit(load, runs).await?;
        settle(cluster).await?;
        let mut sizes = Vec::new();
        for node in &cluster.jobtrackers {
            sizes.push(memory_bytes(node.process.id())? as f64);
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
        Ok((cluster.cpu_us()? - self.cpu_before_us) as f64 / self.runs as f64)
    }
}

/// Waits until the background work that follows many submits has ended.
async fn settle(cluster: &BenchCluster) -> anyhow::Result<()> {
    for _ in 0..SETTLE_SECONDS_MAX {
        let before = cluster.cpu_us()?;
        pause(1_000).await;
        if cluster.cpu_us()? - before < IDLE_CPU_US {
            return Ok(());
        }
    }
    println!(
        "the JobTrackers are still busy after {SETTLE_SECONDS_MAX} s; the next figures include that work"
    );
    Ok(())
}

async fn gated_cluster() -> anyhow::Result<BenchCluster> {
    let cluster = BenchCluster::start().await?;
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

/// `hold` keeps its permit forever, `fail` asks for a retry, and every other kind does nothing.
struct Runner;

impl RawRunner for Runner {
    fn run_raw(&self, context: JobContext, _payload: Bytes) -> RawRun<'_> {
        match context.kind() {
            "hold" => Box::pin(std::future::pending::<JobResult<Bytes>>()),
            "fail" => Box::pin(std::future::ready(Err(JobError::later("the endpoint is down")))),
            _ => Box::pin(std::future::ready(Ok(Bytes::new()))),
        }
    }
}
