//! Runs TaskTrackers in a child process, whose CPU time and memory can be measured separately.
//!
//! The child is the benchmark's own executable. It reads the commands `drain JOBS` and `save` from standard input,
//! responds on standard output, and exits when its input closes. Its jobs only record that they started.

use std::io::Write as _;
use std::ops::Range;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use bytes::Bytes;
use raftsman::tasktracker::RawRun;
use raftsman::{JobContext, RawRunner, TaskTracker};
use raftsman_test_kit::process::isolated_command;
use raftsman_test_kit::wait::{self, Wait};
use raftsman_test_kit::{Log, Process};
use tempfile::TempDir;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use crate::clock::monotonic_ns;
use crate::job_starts::{self, Start, StartRecorder};
use crate::load::job_number;
use crate::{BenchCluster, option, timeout_for};

/// The first argument of a child process.
pub(crate) const CHILD_FLAG: &str = "--worker-process";
const STARTS_FILE: &str = "starts";
/// The default concurrency of a single TaskTracker. Two cores finish this many jobs in a few round trips.
const CONCURRENCY: u32 = 4_000;
const FLEET_CONCURRENCY: u32 = 4;
/// The TaskTrackers of a fleet start one at a time, with this interval.
const FLEET_START_INTERVAL: Duration = Duration::from_millis(20);

/// The parent's handle of a worker process. Dropping it kills the process.
#[derive(Debug)]
pub struct Worker {
    process: Process,
    dir: TempDir,
}

impl Worker {
    /// Starts one TaskTracker with a FailStore.
    pub fn start(cluster: &BenchCluster, group: &str) -> anyhow::Result<Worker> {
        Worker::spawn(cluster, &["single", group, &option("--concurrency", CONCURRENCY)?.to_string()])
    }

    /// Starts a TaskTracker `t{n}` for each of the `numbers`, in the node group `g{n % groups}`.
    pub fn start_fleet(cluster: &BenchCluster, numbers: Range<u32>, groups: u32) -> anyhow::Result<Worker> {
        let [first, end, groups] = [numbers.start, numbers.end, groups].map(|number| number.to_string());
        Worker::spawn(cluster, &["fleet", &first, &end, &groups])
    }

    pub fn pid(&self) -> u32 {
        self.process.id()
    }

    /// Waits until a fleet of at most `size` TaskTrackers has started all of them.
    pub async fn wait_for_fleet(&mut self, size: u32) -> anyhow::Result<()> {
        self.response("fleet started", wait::TIMEOUT + 2 * size * FLEET_START_INTERVAL).await.map(drop)
    }

    /// Waits until a single TaskTracker has started `jobs` distinct jobs and all results are acknowledged.
    /// Returns that time.
    pub async fn drain(&mut self, jobs: u64) -> anyhow::Result<u64> {
        self.send(&format!("drain {jobs}"))?;
        Ok(self.response("drained at", timeout_for(jobs)).await?.parse()?)
    }

    /// Stops the process, and returns all its job starts in order. A single TaskTracker must be drained first.
    pub async fn finish(mut self) -> anyhow::Result<Vec<Start>> {
        self.send("save")?;
        self.response("starts saved", wait::TIMEOUT).await?;
        job_starts::read(&self.dir.path().join(STARTS_FILE))
    }

    fn spawn(cluster: &BenchCluster, args: &[&str]) -> anyhow::Result<Worker> {
        let dir = TempDir::with_prefix("raftsman-bench-")?;
        let mut command = isolated_command(std::env::current_exe()?);
        command.arg(CHILD_FLAG).args(args).current_dir(&dir).stdin(Stdio::piped());
        cluster.set_environment(&mut command);
        Ok(Worker { process: Process::try_spawn(Log::temporary("the worker"), &mut command)?, dir })
    }

    fn send(&mut self, command: &str) -> anyhow::Result<()> {
        let stdin = self.process.child().stdin.as_mut().context("the worker has no standard input")?;
        writeln!(stdin, "{command}")
            .with_context(|| format!("the worker exited:\n{}", self.process.log().tail()))
    }

    /// Waits for a line that starts with `prefix`, and returns the rest of it.
    async fn response(&mut self, prefix: &str, timeout: Duration) -> anyhow::Result<String> {
        let description = format!("the worker to print {prefix:?}");
        let process = &mut self.process;
        // The pause is short, because CPU times are read after the response.
        let wait = Wait::new(&description).timeout(timeout).pause_max(Duration::from_millis(10));
        wait.until_async(async || {
            process.exit_status().is_some() || process.log().find_line(prefix).is_some()
        })
        .await?;
        let log = process.log();
        let line = log.find_line(prefix).with_context(|| format!("the worker exited:\n{}", log.tail()))?;
        Ok(line.trim_start_matches(prefix).trim().to_owned())
    }
}

pub(crate) async fn child_main() -> anyhow::Result<()> {
    let args: Vec<String> = std::env::args().skip(2).collect();
    let starts = Arc::new(StartRecorder::create(&std::env::current_dir()?.join(STARTS_FILE))?);
    match args.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["single", group, concurrency] => run_single(group, concurrency.parse()?, &starts).await?,
        ["fleet", first, end, groups] => {
            run_fleet(first.parse()?..end.parse()?, groups.parse()?, &starts).await?
        }
        _ => anyhow::bail!("invalid worker arguments {args:?}"),
    }
    starts.save()?;
    println!("starts saved");
    Ok(())
}

async fn run_single(group: &str, concurrency: u32, starts: &Arc<StartRecorder>) -> anyhow::Result<()> {
    let mut commands = commands();
    let all_started = async {
        if let Some(command) = commands.recv().await {
            let jobs = command.strip_prefix("drain ").and_then(|jobs| jobs.parse().ok());
            starts.set_target(jobs.expect("the first command is `drain JOBS`"));
            starts.wait_for_target().await;
        }
    };
    TaskTracker::builder(group)
        .data_dir(std::env::current_dir()?)
        .concurrency(concurrency)
        .register_any(RecordingRunner(Arc::clone(starts)))
        .run_until(all_started)
        .await?;
    println!("drained at {}", monotonic_ns());
    // The parent reads this process's CPU time before it sends `save`.
    commands.recv().await;
    Ok(())
}

/// Each TaskTracker has its own session and connections, as it would in a separate process.
async fn run_fleet(numbers: Range<u32>, groups: u32, starts: &Arc<StartRecorder>) -> anyhow::Result<()> {
    let mut commands = commands();
    let mut trackers = JoinSet::new();
    for number in numbers {
        let tracker = TaskTracker::builder(format!("g{}", number % groups))
            .identity(format!("t{number}"))
            .concurrency(FLEET_CONCURRENCY)
            .register_any(RecordingRunner(Arc::clone(starts)));
        trackers.spawn(tracker.run_until(std::future::pending()));
        tokio::time::sleep(FLEET_START_INTERVAL).await;
    }
    println!("fleet started");
    tokio::select! {
        Some(result) = trackers.join_next() => anyhow::bail!("a TaskTracker exited early: {result:?}"),
        _ = commands.recv() => Ok(()),
    }
}

/// Returns the lines of standard input. The channel closes when the parent exits.
fn commands() -> mpsc::Receiver<String> {
    let (sender, lines) = mpsc::channel(8);
    std::thread::spawn(move || {
        std::io::stdin().lines().map_while(Result::ok).try_for_each(|line| sender.blocking_send(line))
    });
    lines
}

/// Records the start of each job, and succeeds at once.
struct RecordingRunner(Arc<StartRecorder>);

impl RawRunner for RecordingRunner {
    fn run_raw(&self, context: JobContext, payload: Bytes) -> RawRun<'_> {
        let at_ns = monotonic_ns();
        let result = job_number(&payload).context("the payload has no job number").map(|job| {
            self.0.record(Start { job, fencing_token: context.fencing_token(), at_ns });
            Bytes::new()
        });
        Box::pin(std::future::ready(result))
    }
}
