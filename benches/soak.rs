//! A soak test that checks for resource growth: it runs mixed jobs for `--minutes N` and kills the leader
//! every minute.
//!
//! Three JobTrackers with default settings, two TaskTrackers and the client run as separate processes on
//! loopback. The load consists of one-shot jobs at `--rate JOBS_PER_SECOND`, and cron and repeating jobs that
//! fire every second. Finished runs are retained for only two minutes, so the stored data should level off.
//! Every one-shot job and every occurrence of a recurring job is checked against the run history.
//!
//! Each minute, the benchmark reports the peak memory and disk usage of each process. After the first third,
//! which is the warm-up, usage must not grow by more than a fixed fraction. TaskTrackers are checked
//! individually and JobTrackers as a sum, because a JobTracker's usage depends on whether it leads. The
//! output ends with one line of JSON.

#[allow(dead_code, reason = "each benchmark uses a part of the harness")]
mod harness;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use bytes::Bytes;
use harness::job_starts::Start;
use harness::leader_faults::kill;
use harness::usage::{disk_bytes, memory_bytes};
use harness::{BenchCluster, TaskTracker};
use parking_lot::Mutex;
use raftsman::protocol::pb;
use raftsman::protocol::pb::cluster_service_client::ClusterServiceClient;
use raftsman::{JobClient, JobHandle};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval};

const MINUTES: u64 = 30;
/// So many that a log is purged, and memory and disk come down, at least once in a third of the time.
const JOBS_PER_S: f64 = 600.0;
/// Of crons and of repeating jobs, each.
const RHYTHMS: u64 = 10;
const GROUP: &str = "steady";
/// How often memory and disk are looked at, and how often in a minute.
const LOOK_EVERY: Duration = Duration::from_secs(5);
const LOOKS_A_MINUTE: u32 = 12;
const KEPT_MS: u64 = 120_000;
/// A one-shot job that has no fate by then is lost.
const FATE_WITHIN: Duration = Duration::from_secs(60);
/// How often the ledgers of the rhythms are read on: well within what is kept.
const READ_EVERY: Duration = Duration::from_secs(20);
const PAGE_ROWS: i32 = 1_000;
/// The straight line through a series may rise by this part of its mean, or by the slack if that is more: an allocator
/// keeps what it has had.
const RISE_MAX: f64 = 0.15;
const SLACK_BYTES: f64 = 16.0 * MIB;
const MIB: f64 = 1_048_576.0;
/// Minutes from which on a series is judged.
const JUDGED_FROM: usize = 12;

fn main() -> anyhow::Result<()> {
    harness::run(bench)
}

async fn bench() -> anyhow::Result<()> {
    let minutes = harness::option("--minutes", MINUTES)?;
    let rate = harness::option("--rate", JOBS_PER_S)?;
    let mut stage = BenchCluster::set().await?;
    keep_shortly(&stage.client).await?;
    let trackers = [stage.tasktracker(GROUP)?, stage.tasktracker(GROUP)?];
    let (stop, stopped) = watch::channel(false);
    let rhythms = RecurringJobs::submit(&stage.client).await?;
    let reading = tokio::spawn(rhythms.read_on(stage.client.clone(), stopped.clone()));
    let one_shots = tokio::spawn(one_shots(stage.client.clone(), rate, stopped));
    let mut series = UsageSeries::default();
    for minute in 1..=minutes {
        series.begin_minute();
        for _ in 0..LOOKS_A_MINUTE {
            tokio::time::sleep(LOOK_EVERY).await;
            series.note(&stage, &trackers)?;
        }
        series.print_last(minute);
        kill(&mut stage).await?;
    }
    // Whoever reads it is still there.
    let _ = stop.send(true);
    let judged = one_shots.await??;
    let instants = reading.await??;
    let mut starts = Vec::new();
    for mut tracker in trackers {
        // What runs may end.
        tracker.drain(0)?;
        starts.extend(tracker.end()?);
    }
    let unexplained = judged.unexplained(&starts);
    println!(
        "one-shot jobs: {} submitted, {} acknowledged, {} lost, {} doubled, {} executed again and explained",
        judged.submitted,
        judged.acknowledged,
        judged.lost.len(),
        unexplained,
        judged.executed_again
    );
    judged.lost.iter().take(5).for_each(|what| println!("  LOST: {what}"));
    println!(
        "instants of crons and repeating jobs: {} ran, {} missed, {} doubled, {} skipped",
        instants.ran, instants.missed, instants.doubled, instants.skipped
    );
    let rising = series.rising();
    rising.iter().for_each(|what| println!("  RISES: {what}"));
    println!(
        "{{{},\"minutes\":{minutes},\"leaders_killed\":{minutes},\"acknowledged\":{},\
         \"lost\":{},\"doubled\":{unexplained},\"instants\":{},\"instants_missed\":{},\"instants_doubled\":{},\
         \"series\":{}}}",
        harness::title("soak"),
        judged.acknowledged,
        judged.lost.len(),
        instants.ran,
        instants.missed + instants.skipped,
        instants.doubled,
        series.json()
    );
    let right = judged.lost.is_empty() && unexplained == 0;
    anyhow::ensure!(
        right && instants.missed + instants.skipped + instants.doubled == 0,
        "a promise was broken"
    );
    anyhow::ensure!(rising.is_empty(), "a series rises");
    Ok(())
}

async fn keep_shortly(client: &JobClient) -> anyhow::Result<()> {
    let changes = vec![pb::LimitChange { name: "finished_retention".into(), value: KEPT_MS }];
    let call = async |via, request| ClusterServiceClient::new(via).set_limits(request).await;
    client.call(pb::SetLimitsRequest { changes, ..Default::default() }, call).await?;
    Ok(())
}

/// The outcomes of the one-shot jobs, according to the run history.
#[derive(Debug, Default)]
struct OneShotCounts {
    submitted: u64,
    acknowledged: u64,
    lost: Vec<String>,
    executed_again: usize,
    /// The executions that the ledger knows, by job number.
    executions: BTreeMap<u64, Vec<u64>>,
}

impl OneShotCounts {
    /// How many executions began that the ledger does not know, or are several that ended with a result.
    fn unexplained(&self, starts: &[Start]) -> usize {
        let known = |start: &&Start| match self.executions.get(&start.job) {
            Some(executions) => executions.contains(&start.fence),
            // A job of another client call, or a rhythm's.
            None => true,
        };
        starts.iter().filter(|start| !known(start)).count()
    }
}

/// Submits at a rate and waits for each job's fate.
async fn one_shots(
    client: JobClient,
    rate: f64,
    stopped: watch::Receiver<bool>,
) -> anyhow::Result<OneShotCounts> {
    let judged = Arc::new(Mutex::new(OneShotCounts::default()));
    let mut beat = interval(Duration::from_secs_f64(1.0 / rate));
    beat.set_missed_tick_behavior(MissedTickBehavior::Burst);
    let mut tasks = JoinSet::new();
    let mut number = 0;
    while !*stopped.borrow() {
        beat.tick().await;
        number += 1;
        let (client, judged) = (client.clone(), Arc::clone(&judged));
        tasks.spawn(async move { one_shot(client, number, &judged).await });
        while tasks.try_join_next().is_some() {}
    }
    tasks.join_all().await;
    Ok(std::mem::take(&mut judged.lock()))
}

async fn one_shot(client: JobClient, number: u64, judged: &Mutex<OneShotCounts>) {
    judged.lock().submitted += 1;
    let submit = client.submit_raw("noop", number.to_le_bytes().to_vec());
    let Ok(job) = submit.node_group(GROUP).task_id(format!("job-{number}")).await else { return };
    judged.lock().acknowledged += 1;
    let fate = fate(&job).await;
    let mut judged = judged.lock();
    match fate {
        Ok(run) => {
            judged.executed_again += run.attempts.len().saturating_sub(1);
            let executions = run.attempts.iter().map(|attempt| attempt.execution).collect();
            judged.executions.insert(number, executions);
        }
        Err(problem) => judged.lost.push(format!("job {number} {}: {problem}", job.id())),
    }
}

/// Its run, if it succeeded and each of its executions but the last one was taken or given back.
async fn fate(job: &JobHandle) -> anyhow::Result<pb::Run> {
    let ended = job.wait(Some(FATE_WITHIN)).await?;
    let run = ended.run.context("it has a run")?;
    anyhow::ensure!(run.state() == pb::RunState::Succeeded, "it is {:?}", run.state());
    let completed = run.attempts.iter().filter(|attempt| attempt.end() == pb::AttemptEnd::Completed).count();
    anyhow::ensure!(completed == 1, "{completed} of its executions have a result");
    Ok(run)
}

/// The jobs that fire every second.
struct RecurringJobs(Vec<JobHandle>);

/// The outcomes of the occurrences of the recurring jobs.
#[derive(Debug, Default)]
struct OccurrenceCounts {
    ran: u64,
    missed: u64,
    doubled: u64,
    skipped: u64,
}

impl RecurringJobs {
    async fn submit(client: &JobClient) -> anyhow::Result<RecurringJobs> {
        let mut jobs = Vec::new();
        for number in 0..RHYTHMS {
            let cron = client.submit_raw("noop", Bytes::new());
            let cron = cron.node_group(GROUP).task_id(format!("cron-{number}"));
            jobs.push(cron.cron("* * * * * ?", "UTC").rely_on_previous_cycle(false).await?);
            let repeat = client.submit_raw("noop", Bytes::new());
            let repeat = repeat.node_group(GROUP).task_id(format!("repeat-{number}"));
            let repeat = repeat.repeat(Duration::from_secs(1), None);
            jobs.push(repeat.rely_on_previous_cycle(false).await?);
        }
        Ok(RecurringJobs(jobs))
    }

    /// Reads the ledgers until it is stopped, then once more.
    async fn read_on(
        self,
        client: JobClient,
        mut stopped: watch::Receiver<bool>,
    ) -> anyhow::Result<OccurrenceCounts> {
        let mut ledgers: Vec<RunHistory> = self.0.iter().map(|job| RunHistory::of(job.id())).collect();
        loop {
            let ended = tokio::time::timeout(READ_EVERY, stopped.wait_for(|stopped| *stopped)).await.is_ok();
            for ledger in &mut ledgers {
                ledger.read_on(&client).await?;
            }
            if ended {
                break;
            }
        }
        let mut instants = OccurrenceCounts::default();
        ledgers.iter().for_each(|ledger| ledger.count(&mut instants));
        Ok(instants)
    }
}

/// The final states of one job's occurrences that have been read so far.
struct RunHistory {
    job_id: String,
    /// Second, state and count, by run.
    fates: BTreeMap<String, (i64, pb::RunState, u64)>,
}

impl RunHistory {
    fn of(job_id: &str) -> RunHistory {
        RunHistory { job_id: job_id.into(), fates: BTreeMap::new() }
    }

    /// Reads every kept run; one that was read before has the same fate still.
    async fn read_on(&mut self, client: &JobClient) -> anyhow::Result<()> {
        let mut page_token = String::new();
        loop {
            let target = Some(pb::list_runs_request::Target::JobId(self.job_id.clone()));
            let request =
                pb::ListRunsRequest { target, page_size: PAGE_ROWS, page_token, ..Default::default() };
            let page = client.list_runs(request).await?;
            for run in page.runs.into_iter().filter(|run| run.end_time.is_some()) {
                let second = run.planned_time.context("a run has an instant")?.seconds;
                let seen = (second, run.state(), run.count);
                let before = self.fates.insert(run.run_id.clone(), seen);
                anyhow::ensure!(
                    before.is_none_or(|before| before == seen),
                    "{} changed its fate",
                    run.run_id
                );
            }
            if page.next_page_token.is_empty() {
                return Ok(());
            }
            page_token = page.next_page_token;
        }
    }

    fn count(&self, into: &mut OccurrenceCounts) {
        let mut by_second: BTreeMap<i64, u64> = BTreeMap::new();
        for (second, state, count) in self.fates.values() {
            *by_second.entry(*second).or_default() += 1;
            match state {
                pb::RunState::Succeeded => into.ran += 1,
                pb::RunState::Skipped => into.skipped += count,
                other => println!("  {} at {second}: {other:?}", self.job_id),
            }
        }
        into.doubled += by_second.values().map(|runs| runs - 1).sum::<u64>();
        if let (Some((first, _)), Some((last, _))) = (by_second.first_key_value(), by_second.last_key_value())
        {
            into.missed += (last - first + 1) as u64 - by_second.len() as u64;
        }
    }
}

/// The peak usage in bytes during each minute, by the name of the resource.
#[derive(Debug, Default)]
struct UsageSeries(BTreeMap<String, Vec<f64>>);

impl UsageSeries {
    fn begin_minute(&mut self) {
        self.0.values_mut().for_each(|series| series.push(0.0));
    }

    fn note(&mut self, stage: &BenchCluster, trackers: &[TaskTracker]) -> anyhow::Result<()> {
        let mut note = |what: String, bytes: u64| {
            let series = self.0.entry(what).or_insert_with(|| vec![0.0]);
            let most = series.last_mut().expect("a minute has begun");
            *most = most.max(bytes as f64);
        };
        for node in &stage.jobtrackers {
            let name = &node.place.name;
            note(format!("{name} memory"), memory_bytes(node.process.pid())?);
            note(format!("{name} disk"), disk_bytes(&node.place.dir));
        }
        for tracker in trackers {
            note(format!("{} memory", tracker.process.name), memory_bytes(tracker.process.pid())?);
        }
        Ok(())
    }

    fn print_last(&self, minute: u64) {
        let last = |(what, series): (&String, &Vec<f64>)| {
            format!("{what} {:.0} MiB", series.last().copied().unwrap_or(0.0) / MIB)
        };
        let all: Vec<String> = self.0.iter().map(last).collect();
        println!("minute {minute:>3}: {}", all.join(", "));
    }

    /// What does not keep its level. Short series have none yet.
    fn rising(&self) -> Vec<String> {
        let rises = |(what, series): (String, Vec<f64>)| {
            let level = series.get(series.len() / 3..).filter(|_| series.len() >= JUDGED_FROM)?;
            let (mean, rise) = line(level);
            println!(
                "  {what}: {:+.1} MiB over {} minutes, mean {:.0} MiB",
                rise / MIB,
                level.len(),
                mean / MIB
            );
            (rise > (mean * RISE_MAX).max(SLACK_BYTES)).then_some(what)
        };
        self.judged().into_iter().filter_map(rises).collect()
    }

    /// The JobTrackers together, each TaskTracker for itself.
    fn judged(&self) -> BTreeMap<String, Vec<f64>> {
        let mut judged: BTreeMap<String, Vec<f64>> = BTreeMap::new();
        for (what, series) in &self.0 {
            let of = match what.strip_prefix('n').and_then(|rest| rest.split_once(' ')) {
                Some((_, kind)) => format!("all JobTrackers' {kind}"),
                None => what.clone(),
            };
            let sum = judged.entry(of).or_insert_with(|| vec![0.0; series.len()]);
            sum.iter_mut().zip(series).for_each(|(sum, bytes)| *sum += bytes);
        }
        judged
    }

    fn json(&self) -> String {
        let one = |(what, series): (&String, &Vec<f64>)| {
            let mib: Vec<String> = series.iter().map(|bytes| format!("{:.0}", bytes / MIB)).collect();
            format!("\"{what} MiB\":[{}]", mib.join(","))
        };
        let all: Vec<String> = self.0.iter().map(one).collect();
        format!("{{{}}}", all.join(","))
    }
}

/// The mean of a series, and how much the straight line of least squares through it rises from its begin to its end.
fn line(series: &[f64]) -> (f64, f64) {
    let count = series.len() as f64;
    let (middle, mean) = ((count - 1.0) / 2.0, series.iter().sum::<f64>() / count);
    let from_middle = |minute: usize| minute as f64 - middle;
    let both: f64 =
        series.iter().enumerate().map(|(minute, bytes)| from_middle(minute) * (bytes - mean)).sum();
    let squares: f64 = (0..series.len()).map(|minute| from_middle(minute).powi(2)).sum();
    (mean, both / squares * count)
}
