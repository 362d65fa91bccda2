//! Measures what workflows cost the JobTrackers: the CPU time of a plain job against an older build, the CPU time of a
//! child in a small and a large fan-out, and the log entries between two steps. README.md describes the method.
//!
//! - `--baseline PATH`: the binary with which plain jobs are compared. Without it, that comparison is skipped.
//! - `--rounds N`, `--jobs N` (plain jobs per measurement) and `--payload-bytes N`.
//! - `--small N` and `--large N`: the sizes of the fan-outs. `--large 0` skips the large one.
//!
//! The output ends with one line of JSON.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::Context as _;
use bytes::Bytes;
use raftsman::client::Step;
use raftsman::domain::{Item, Position};
use raftsman::protocol::pb;
use raftsman::protocol::pb::cluster_service_client::ClusterServiceClient;
use raftsman::tasktracker::RawRun;
use raftsman::{JobContext, JobResult, RawRunner};
use raftsman_benches::job_cost::{GROUP, SLOTS, job_us, start_with};
use raftsman_benches::load::Load;
use raftsman_benches::percentiles::median;
use raftsman_benches::{BenchCluster, option, options};
use serde_json::{Value, json};

/// A million items of this size fit into the 256 MiB of one workflow.
const PAYLOAD_BYTES: usize = 100;
const CHAIN_STEPS: usize = 10;

fn main() -> anyhow::Result<()> {
    raftsman_benches::run(
        &["--baseline", "--rounds", "--jobs", "--payload-bytes", "--small", "--large"],
        bench(),
    )
}

async fn bench() -> anyhow::Result<()> {
    let (binary, baseline) = (options::binary()?, options::path("--baseline")?);
    let (rounds, jobs) = (option("--rounds", 3_u32)?, option("--jobs", 100_000_u64)?);
    let (small, large) = (option("--small", 100_000_u64)?, option("--large", 1_000_000_u64)?);
    anyhow::ensure!(rounds > 0 && jobs > 0 && small > 0, "--rounds, --jobs and --small must be at least 1");

    let entries = entries_between_steps(&binary).await?;
    println!("log entries from a result to the next dispatch: {entries:?}");
    let (mut plain, mut child) = (Vec::new(), Vec::new());
    let (mut against_baseline, mut spreads, mut against_plain) = (Vec::new(), Vec::new(), Vec::new());
    for round in 1..=rounds {
        let before = baseline_job_us(baseline.as_deref(), jobs).await?;
        let plain_us = plain_job_us(&binary, jobs).await?;
        if let Some((before, after)) = before.zip(baseline_job_us(baseline.as_deref(), jobs).await?) {
            println!("round {round}: baseline {before:.1} and {after:.1} us per job");
            against_baseline.push(2.0 * plain_us / (before + after));
            spreads.push(before.max(after) / before.min(after) - 1.0);
        }
        let small_us = child_us(&binary, small).await?;
        println!("round {round}: {plain_us:.1} us per plain job, {small_us:.1} us per child of {small}");
        plain.push(plain_us);
        child.push(small_us);
        against_plain.push(small_us / plain_us);
    }
    let large_us = if large > 0 { Some(child_us(&binary, large).await?) } else { None };

    let measures = [
        ("plain_job_us", median(&plain)),
        ("plain_job_against_baseline", median(&against_baseline)),
        ("baseline_spread", median(&spreads)),
        ("small_child_us", median(&child)),
        ("small_child_against_plain_job", median(&against_plain)),
        ("large_child_us", large_us),
        ("large_child_against_small", large_us.zip(median(&child)).map(|(large, small)| large / small)),
    ];
    let mut summary = json!({
        "bench": "workflows", "rounds": rounds, "jobs": jobs, "small": small, "large": large,
        "entries_to_next_dispatch": entries,
    });
    for (name, value) in measures {
        println!("{name:<32}{}", value.map_or("skipped".to_owned(), |value| format!("{value:.3}")));
        summary[name] = json!(value);
    }
    println!("{summary}");
    Ok(())
}

async fn baseline_job_us(baseline: Option<&Path>, jobs: u64) -> anyhow::Result<Option<f64>> {
    let Some(baseline) = baseline else { return Ok(None) };
    plain_job_us(baseline, jobs).await.map(Some)
}

/// Returns the JobTrackers' CPU time per plain job, from its submit to its committed result.
async fn plain_job_us(binary: &Path, jobs: u64) -> anyhow::Result<f64> {
    let (cluster, _tracker) = start_with(binary, Runner).await?;
    let load = Load::on(&cluster.client, GROUP).with_payloads_of(option("--payload-bytes", PAYLOAD_BYTES)?);
    job_us(&cluster, &load, jobs).await
}

/// Returns the JobTrackers' CPU time per child of a fan-out, including its item and the reading of its result.
async fn child_us(binary: &Path, children: u64) -> anyhow::Result<f64> {
    let (cluster, _tracker) = start_with(binary, Runner).await?;
    let bytes = option("--payload-bytes", PAYLOAD_BYTES)?;
    let steps = vec![
        Step::new("list", "emit").param("count", children.to_string()).param("bytes", bytes.to_string()),
        Step::new("map", "noop").items_from("list").parallel(SLOTS),
        Step::new("count", "count").after("map"),
    ];
    let cpu_before = cluster.cpu_us()?;
    let job = cluster.client.submit_workflow(steps).node_group(GROUP).await?;
    let counted: u64 = job.result().await?;
    anyhow::ensure!(counted == children, "the reducer read {counted} results instead of {children}");
    Ok((cluster.cpu_us()? - cpu_before) as f64 / children as f64)
}

/// Returns, for each link of a chain, the index of the entry that dispatches a step minus the index of the entry with
/// the previous step's result.
async fn entries_between_steps(binary: &Path) -> anyhow::Result<Vec<u64>> {
    let (cluster, _tracker) = start_with(binary, Runner).await?;
    let step = |number: usize| match Step::new(format!("s{number}"), "noop") {
        first if number == 0 => first,
        next => next.after(format!("s{}", number - 1)),
    };
    let steps: Vec<Step> = (0..CHAIN_STEPS).map(step).collect();
    let job = cluster.client.submit_workflow(steps).node_group(GROUP).await?;
    job.wait(None).await?;
    let mut executions = Vec::new();
    for step in cluster.client.steps(job.id()).await?.steps {
        let child = step.child.context("a step of the chain did not run")?;
        let run = cluster.client.wait(&child.job_id, None).await?.run.context("a child has no run")?;
        executions.push(run.attempts.last().context("a child was not executed")?.execution);
    }
    let results = result_indexes(&cluster).await?;
    let distance = |pair: &[u64]| -> anyhow::Result<u64> {
        let result = results.get(&pair[0]).context("the log lacks the result of a step")?;
        Ok(Position::from_u64(pair[1]).index() - result)
    };
    executions.windows(2).map(distance).collect()
}

/// Returns the index of the log entry with each execution's result.
async fn result_indexes(cluster: &BenchCluster) -> anyhow::Result<BTreeMap<u64, u64>> {
    let mut node = ClusterServiceClient::connect(cluster.jobtrackers[cluster.leader().await?].url()).await?;
    let mut log = node.export_log(pb::ExportLogRequest::default()).await?.into_inner();
    let mut indexes = BTreeMap::new();
    while let Some(entry) = log.message().await? {
        for applied in &entry.commands {
            let command: Value = serde_json::from_str(&applied.command_json)?;
            for result in command["complete"]["results"].as_array().into_iter().flatten() {
                let execution: u64 =
                    result["execution"].as_str().context("a result lacks its execution")?.parse()?;
                indexes.entry(execution).or_insert(entry.index);
            }
        }
    }
    Ok(indexes)
}

/// `emit` emits incompressible items, `count` returns the number of its successful inputs, and `noop` does nothing.
struct Runner;

impl RawRunner for Runner {
    fn run_raw(&self, context: JobContext, _payload: Bytes) -> RawRun<'_> {
        match context.kind() {
            "emit" => Box::pin(emit(context)),
            "count" => Box::pin(count(context)),
            _ => Box::pin(std::future::ready(Ok(Bytes::new()))),
        }
    }
}

async fn emit(context: JobContext) -> JobResult<Bytes> {
    let (count, bytes): (u64, usize) =
        (context.params()["count"].parse()?, context.params()["bytes"].parse()?);
    for number in 0..count {
        let mut payload = vec![0; bytes];
        fastrand::Rng::with_seed(number).fill(&mut payload);
        context.emit_raw(Item { payload: payload.into(), key: String::new() }).await?;
    }
    Ok(Bytes::new())
}

async fn count(context: JobContext) -> JobResult<Bytes> {
    let (mut inputs, mut succeeded) = (context.inputs(), 0_u64);
    while let Some(input) = inputs.next().await? {
        succeeded += u64::from(input.is_success());
    }
    Ok(succeeded.to_string().into())
}
