//! Measures the whole path of a job through three replicas: submit, fsync on a majority, dispatch, execution,
//! completion and acknowledgement.
//!
//! Three JobTrackers, one TaskTracker with a FailStore, and the client run as separate processes on loopback,
//! with default settings and real data directories. Run history, client sessions and fsync before each
//! acknowledgement are enabled. At the end, the benchmark checks every job against the run history and prints
//! one line of JSON.
//!
//! Options:
//!
//! - `--seconds N` and `--callers N` set the duration and the number of concurrent submits.
//! - `--only peak` measures only the peak throughput.
//! - `--only sweep` measures latency against throughput.
//! - `--only worst` measures the peak with large payloads and with many node groups.
//! - `--after N` runs N jobs before the measurement starts.
//! - `--kept N` lowers the retention to N finished runs. N must exceed the number of measured jobs, because
//!   each of them is looked up.

#[allow(dead_code, reason = "each benchmark uses a part of the harness")]
mod harness;

use std::time::Duration;

use harness::job_starts::Start;
use harness::load::{CALLERS, Load, PAYLOAD_BYTES, Submitted};
use harness::percentiles::Times;
use harness::usage::{cpu_us, machine_busy_us};
use harness::verification::{Verdict, verify};
use harness::write_stats::WriteStats;
use harness::{BenchCluster, TaskTracker, pause};
use tokio::time::MissedTickBehavior;

const SECONDS: u64 = 6;
/// Jobs before the measured ones, so that connections, sessions and allocators are warm.
const WARM_UP: Duration = Duration::from_millis(1_500);
/// Unloaded: one job at a time.
const TRICKLE_JOBS: usize = 1_000;
const TRICKLE_EVERY: Duration = Duration::from_millis(5);
/// What `--only` may name; without it there are the first three.
const PHASES: [&str; 5] = ["unloaded", "peak", "half", "sweep", "worst"];
/// The payloads of the worst cases up to the largest that is allowed, and how many bytes of them may be under way.
const PAYLOADS: [usize; 6] = [PAYLOAD_BYTES, 1 << 10, 8 << 10, 64 << 10, 256 << 10, 1 << 20];
const UNDER_WAY_BYTES: usize = 32 << 20;
/// Node groups that have a job each, beside the one that is measured.
const GROUPS: [usize; 4] = [0, 1_000, 10_000, 100_000];
/// The points of the sweep, of the peak.
const SWEEP_PERCENT: [u32; 6] = [5, 10, 25, 50, 70, 90];

fn main() -> anyhow::Result<()> {
    harness::run(bench)
}

async fn bench() -> anyhow::Result<()> {
    let callers = harness::option("--callers", CALLERS)?;
    let seconds = harness::option("--seconds", SECONDS)?;
    let only = harness::option("--only", String::new())?;
    anyhow::ensure!(
        only.is_empty() || PHASES.contains(&only.as_str()),
        "--only {only}: there is {}",
        PHASES.join(", ")
    );
    let wanted = |phase: &str| only.is_empty() || only == phase;
    let after = harness::option("--after", 0)?;
    let mut stage = BenchCluster::set().await?;
    let mut right = true;
    let passed = Load::on(&stage.client, "passed");
    stage.pass(&passed, "passed", after).await?;
    let mut json = vec![harness::title("end_to_end")];
    if wanted("unloaded") {
        let latency = unloaded(&mut stage).await?;
        latency.print("unloaded, one job every 5 ms");
        right &= latency.verdict.is_right();
        json.extend(latency.json("unloaded"));
    }
    if wanted("peak") || wanted("half") || only == "sweep" {
        let load = Load::on(&stage.client, "peak");
        let peak = peak(&mut stage, load, "peak", callers, Duration::from_secs(seconds)).await?;
        peak.print(callers);
        right &= peak.verdict.is_right();
        json.extend(peak.json());
        if wanted("half") {
            let rate = peak.jobs_per_second() / 2.0;
            let latency = at_rate(&mut stage, "half", rate, Duration::from_secs(seconds)).await?;
            latency.print("at half of the peak");
            right &= latency.verdict.is_right();
            json.extend(latency.json("half"));
        }
        if only == "sweep" {
            let curve = sweep(&mut stage, peak.jobs_per_second(), Duration::from_secs(seconds)).await?;
            right &= curve.iter().all(|point| point.latency.verdict.is_right());
            draw(&curve);
            let points = curve.iter().map(|point| {
                let latency = point.latency.json("at").join(",");
                format!("{{\"jobs_per_second\":{:.0},{latency}}}", point.jobs_per_s)
            });
            json.push(format!("\"sweep\":[{}]", points.collect::<Vec<_>>().join(",")));
        }
    }
    if only == "worst" {
        let (curves, worst_is_right) = worst(&mut stage, callers, Duration::from_secs(seconds)).await?;
        right &= worst_is_right;
        json.extend(curves);
    }
    println!("{{{}}}", json.join(","));
    anyhow::ensure!(right, "a promise was broken: see LOST and DOUBLED above");
    Ok(())
}

/// The results for one group of jobs.
struct RunResult {
    submitted: Vec<Submitted>,
    starts: Vec<Start>,
    verdict: Verdict,
}

/// Waits for the rest, then checks.
async fn finish(
    stage: &BenchCluster,
    group: &str,
    tracker: TaskTracker,
    submitted: Vec<Submitted>,
) -> anyhow::Result<RunResult> {
    let starts = tracker.end()?;
    let verdict = verify(&stage.client, group, &submitted, &starts).await?;
    Ok(RunResult { submitted, starts, verdict })
}

/// One job at a time, one every `every`.
async fn trickle(load: &Load, jobs: usize, every: Duration) -> Vec<Submitted> {
    let mut beat = tokio::time::interval(every);
    beat.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut done = Vec::with_capacity(jobs);
    for _ in 0..jobs {
        beat.tick().await;
        done.push(load.submit().await);
    }
    done
}

struct Latency {
    ack: Times,
    start: Times,
    verdict: Verdict,
}

impl Latency {
    fn of(run: RunResult) -> Latency {
        let acked = run.submitted.iter().filter_map(|one| Some(one.acked.as_ref().ok()? - one.at_ns));
        let ack = Times::of_ns(acked);
        let mut at = vec![0; run.submitted.iter().map(|one| one.job + 1).max().unwrap_or(0) as usize];
        run.submitted.iter().for_each(|one| at[one.job as usize] = one.at_ns);
        let started = |start: &Start| start.at_ns.saturating_sub(at[start.job as usize]);
        Latency { ack, start: Times::of_ns(run.starts.iter().map(started)), verdict: run.verdict }
    }

    fn print(&self, what: &str) {
        println!("{what}");
        println!("  submit to ack    {}", self.ack);
        println!("  submit to start  {}", self.start);
        self.verdict.report();
    }

    fn json(&self, prefix: &str) -> Vec<String> {
        let one = |name: &str, times: &Times| {
            let [p50, p99, p999] = [50.0, 99.0, 99.9].map(|percent| times.percentile(percent));
            format!("\"{prefix}_{name}_ms\":{{\"p50\":{p50:.3},\"p99\":{p99:.3},\"p999\":{p999:.3}}}")
        };
        vec![one("ack", &self.ack), one("start", &self.start)]
    }
}

async fn unloaded(stage: &mut BenchCluster) -> anyhow::Result<Latency> {
    let group = "unloaded";
    let mut tracker = stage.tasktracker(group)?;
    let load = Load::on(&stage.client, group);
    let mut submitted = trickle(&load, 100, TRICKLE_EVERY).await;
    let warm = submitted.len() as u64;
    submitted.extend(trickle(&load, TRICKLE_JOBS, TRICKLE_EVERY).await);
    tracker.drain(submitted.len() as u64)?;
    let mut run = finish(stage, group, tracker, submitted).await?;
    run.submitted.retain(|one| one.job >= warm);
    run.starts.retain(|start| start.job >= warm);
    Ok(Latency::of(run))
}

/// The latency at one constant job rate.
struct SweepPoint {
    jobs_per_s: f64,
    latency: Latency,
}

async fn sweep(stage: &mut BenchCluster, peak: f64, time: Duration) -> anyhow::Result<Vec<SweepPoint>> {
    let mut curve = Vec::new();
    for percent in SWEEP_PERCENT {
        let jobs_per_s = peak * f64::from(percent) / 100.0;
        let latency = at_rate(stage, &format!("at{percent}"), jobs_per_s, time).await?;
        latency.print(&format!("at {percent} % of the peak, {jobs_per_s:.0} jobs/s"));
        curve.push(SweepPoint { jobs_per_s, latency });
    }
    Ok(curve)
}

/// The peak far from what is usual: its curve over the size of payloads, and over the number of other node groups.
async fn worst(
    stage: &mut BenchCluster,
    callers: usize,
    time: Duration,
) -> anyhow::Result<(Vec<String>, bool)> {
    let (mut of_payloads, mut of_groups, mut right) = (Vec::new(), Vec::new(), true);
    for bytes in PAYLOADS {
        let (group, callers) = (format!("payloads{bytes}"), callers.min(UNDER_WAY_BYTES / bytes));
        let load = Load::on(&stage.client, &group).with_payloads_of(bytes);
        let peak = peak(stage, load, &group, callers, time).await?;
        let rate = peak.jobs_per_second();
        let mb_per_s = rate * bytes as f64 / 1e6;
        println!("payloads of {bytes} bytes: {rate:.0} jobs/s, {mb_per_s:.1} MB/s, {callers} under way");
        right &= peak.verdict.is_right();
        of_payloads.push(format!("[{bytes},{rate:.0}]"));
    }
    let mut others = 0;
    for groups in GROUPS {
        let names: Vec<String> = (others..groups).map(|group| format!("other{group}")).collect();
        if !names.is_empty() {
            let jobs = names.len() as u64;
            let ended = Load::over(&stage.client, names).submit_all(callers, jobs).join_all().await;
            ended.into_iter().collect::<anyhow::Result<Vec<()>>>()?;
        }
        others = groups;
        let group = format!("among{groups}");
        let peak = peak(stage, Load::on(&stage.client, &group), &group, callers, time).await?;
        let rate = peak.jobs_per_second();
        println!("among {groups} other node groups: {rate:.0} jobs/s");
        right &= peak.verdict.is_right();
        of_groups.push(format!("[{groups},{rate:.0}]"));
    }
    let curve =
        |name: &str, points: Vec<String>| format!("\"jobs_per_second_by_{name}\":[{}]", points.join(","));
    Ok((vec![curve("payload_bytes", of_payloads), curve("other_groups", of_groups)], right))
}

/// As a chart that Markdown viewers draw.
fn draw(curve: &[SweepPoint]) {
    let list = |value: &dyn Fn(&SweepPoint) -> f64| {
        curve.iter().map(|point| format!("{:.1}", value(point))).collect::<Vec<_>>().join(", ")
    };
    let most = curve.iter().map(|point| point.latency.start.percentile(99.0)).fold(1.0, f64::max);
    println!("```mermaid");
    println!("xychart-beta");
    println!("  title \"Submit to start against throughput: p50 and p99\"");
    println!("  x-axis \"1,000 jobs/s\" [{}]", list(&|point| point.jobs_per_s / 1000.0));
    println!("  y-axis \"ms\" 0 --> {most:.0}");
    println!("  line [{}]", list(&|point| point.latency.start.percentile(50.0)));
    println!("  line [{}]", list(&|point| point.latency.start.percentile(99.0)));
    println!("```");
}

async fn at_rate(
    stage: &mut BenchCluster,
    group: &str,
    jobs_per_s: f64,
    time: Duration,
) -> anyhow::Result<Latency> {
    let mut tracker = stage.tasktracker(group)?;
    let load = Load::on(&stage.client, group);
    let warm_up = load.flow(jobs_per_s, tokio::time::sleep(WARM_UP)).await;
    let warm = warm_up.len() as u64;
    let mut submitted = load.flow(jobs_per_s, tokio::time::sleep(time)).await;
    submitted.extend(warm_up);
    tracker.drain(submitted.len() as u64)?;
    let mut run = finish(stage, group, tracker, submitted).await?;
    run.submitted.retain(|one| one.job >= warm);
    run.starts.retain(|start| start.job >= warm);
    Ok(Latency::of(run))
}

struct Peak {
    jobs: u64,
    /// From the first submit to the last acknowledged submit, and to the last acknowledged completion.
    submitting: Duration,
    whole: Duration,
    cpu_us: Vec<(String, u64)>,
    others_cores: f64,
    writes: WriteStats,
    verdict: Verdict,
}

impl Peak {
    fn jobs_per_second(&self) -> f64 {
        self.jobs as f64 / self.whole.as_secs_f64()
    }

    fn print(&self, callers: usize) {
        let (whole, submitting) = (self.whole.as_secs_f64(), self.submitting.as_secs_f64());
        println!("peak, {callers} submits under way");
        println!(
            "  {} jobs in {whole:.2} s: {:.0} jobs/s from submit to acknowledged completion; \
             submits alone {:.0}/s",
            self.jobs,
            self.jobs_per_second(),
            self.jobs as f64 / submitting
        );
        for (name, us) in &self.cpu_us {
            println!("  {name:<12} {:6.1} us of processor time a job", *us as f64 / self.jobs as f64);
        }
        let sum: u64 = self.cpu_us.iter().map(|(_, us)| us).sum();
        println!("  {:<12} {:6.1} us", "all", sum as f64 / self.jobs as f64);
        println!("  others on this machine used {:.2} cores meanwhile", self.others_cores);
        let WriteStats { syncs, log_bytes, rows, disk_bytes, entries } = self.writes;
        let [log, rows, disk] = [log_bytes, rows, disk_bytes].map(|all| self.a_job_and_replica(all));
        println!(
            "  a job and JobTracker: {rows:.2} rows to the database, {log:.0} bytes of log, {disk:.0} to disk"
        );
        println!(
            "  {:.0} jobs an entry, {:.0} a sync; {:.0} syncs/s of each JobTracker",
            self.jobs as f64 / entries as f64,
            1.0 / self.a_job_and_replica(syncs),
            self.a_job_and_replica(syncs) * self.jobs_per_second()
        );
        self.verdict.report();
    }

    fn a_job_and_replica(&self, all: u64) -> f64 {
        all as f64 / self.jobs as f64 / 3.0
    }

    fn json(&self) -> Vec<String> {
        let WriteStats { syncs, log_bytes, rows, disk_bytes, entries } = self.writes;
        let each = |all| self.a_job_and_replica(all);
        let us = |(name, us): &(String, u64)| format!("\"{name}\":{:.1}", *us as f64 / self.jobs as f64);
        let cpu: Vec<String> = self.cpu_us.iter().map(us).collect();
        vec![
            format!("\"jobs_per_second\":{:.0}", self.jobs_per_second()),
            format!("\"jobs\":{}", self.jobs),
            format!("\"cpu_us_a_job\":{{{}}}", cpu.join(",")),
            format!("\"others_cores\":{:.2}", self.others_cores),
            format!("\"rows_a_job\":{:.3},\"log_bytes_a_job\":{:.1}", each(rows), each(log_bytes)),
            format!("\"disk_bytes_a_job\":{:.1},\"syncs_a_job\":{:.5}", each(disk_bytes), each(syncs)),
            format!("\"jobs_an_entry\":{:.1}", self.jobs as f64 / entries as f64),
            format!("\"lost\":{},\"doubled\":{}", self.verdict.lost.len(), self.verdict.doubled.len()),
        ]
    }
}

async fn peak(
    stage: &mut BenchCluster,
    load: Load,
    group: &str,
    callers: usize,
    time: Duration,
) -> anyhow::Result<Peak> {
    // The group's own tracker of each part, so that "all of it is acknowledged" is the tracker's drain.
    let mut tracker = stage.tasktracker("warm-up")?;
    let warm_up = Load::on(&stage.client, "warm-up").saturate(callers, WARM_UP).await;
    tracker.drain(warm_up.len() as u64)?;
    drop(tracker);
    let mut tracker = stage.tasktracker(group)?;
    pause(500).await;
    let mut processes: Vec<(String, u32)> =
        stage.jobtrackers.iter().map(|node| (node.process.name.clone(), node.process.pid())).collect();
    processes.push(("tasktracker".into(), tracker.process.pid()));
    processes.push(("client".into(), std::process::id()));
    let used = || processes.iter().map(|(_, pid)| cpu_us(*pid)).collect::<Result<Vec<_>, _>>();
    let (before, busy_before, written) = (used()?, machine_busy_us()?, stage.writes().await?);
    let submitted = load.saturate(callers, time).await;
    let jobs = submitted.len() as u64;
    let drained = tracker.drain(jobs)?;
    let (after, busy, writes) = (used()?, machine_busy_us()? - busy_before, stage.writes().await? - written);
    let began = submitted.iter().map(|one| one.at_ns).min().unwrap_or(0);
    let acked = submitted.iter().filter_map(|one| one.acked.clone().ok()).max().unwrap_or(began);
    let whole = Duration::from_nanos(drained - began);
    let cpu: Vec<u64> = after.iter().zip(before).map(|(after, before)| after - before).collect();
    let own: u64 = cpu.iter().sum();
    let others_cores = busy.saturating_sub(own) as f64 / 1e6 / whole.as_secs_f64();
    let leader = stage.client.view().leader.map(|leader| leader.name).unwrap_or_default();
    let names = processes.into_iter().map(|(name, _)| match name == leader {
        true => format!("{name} (leads)"),
        false => name,
    });
    let cpu_us = names.zip(cpu).collect();
    let run = finish(stage, group, tracker, submitted).await?;
    let submitting = Duration::from_nanos(acked - began);
    Ok(Peak { jobs, submitting, whole, cpu_us, others_cores, writes, verdict: run.verdict })
}
