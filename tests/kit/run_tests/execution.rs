//! Runs tests in a pool of processes. Each process has its own process group and temporary directory, and
//! both are removed when it ends.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use raftsman_test_kit::wait::Wait;
use raftsman_test_kit::{Process, Signal, process};
use tokio::signal::unix::{SignalKind, signal};

use crate::Result;
use crate::discovery::{Suite, TestBinary};
use crate::options::Options;

/// Most unit tests take a few milliseconds, so a longer pause would leave the pool idle.
const PAUSE_MAX: Duration = Duration::from_millis(10);

static INTERRUPTED: AtomicBool = AtomicBool::new(false);

/// The tests that run in one process. There is only one, unless snapshots are being updated.
pub(crate) struct Batch<'a> {
    pub(crate) binary: &'a TestBinary,
    pub(crate) tests: Vec<&'a str>,
}

/// The result of a batch.
pub(crate) struct Outcome {
    pub(crate) name: String,
    pub(crate) duration: Duration,
    /// It includes the processes that the test started. It is zero on systems other than Linux.
    pub(crate) cpu_time: Duration,
    pub(crate) passed: usize,
    pub(crate) failed: usize,
    /// How the process ended, such as "timed out" or its exit status.
    pub(crate) status: String,
    pub(crate) output: String,
}

/// Selects tests from the binaries in round-robin order, so that waiting and CPU-bound tests overlap.
pub(crate) fn plan<'a>(binaries: &'a [TestBinary], options: &Options) -> Vec<Batch<'a>> {
    // Updating an inline snapshot moves the later ones in its file, and only the same process knows how far.
    let batch_size = if std::env::var_os("UPDATE_EXPECT").is_some() { usize::MAX } else { 1 };
    let wanted = if options.slow { Suite::Slow } else { Suite::Quick };
    let mut batches = Vec::new();
    for binary in binaries {
        let is_selected = |test: &&str| {
            let name = binary.full_name(test);
            options.selection.contains(&name, wanted) && options.matches(&name)
        };
        let tests: Vec<&str> = binary.tests_of(wanted).filter(is_selected).collect();
        batches.extend(
            tests.chunks(batch_size).map(|tests| Batch { binary, tests: tests.to_vec() }).enumerate(),
        );
    }
    batches.sort_by_key(|(round, _)| *round);
    batches.into_iter().map(|(_, batch)| batch).collect()
}

/// Makes SIGINT and SIGTERM stop the run. The terminal's Ctrl-C does not reach the tests' process groups.
pub(crate) fn handle_signals() -> Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
    let (mut interrupt, mut terminate) = {
        let _context = runtime.enter();
        (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?)
    };
    thread::spawn(move || {
        runtime.block_on(async {
            tokio::select! {
                _ = interrupt.recv() => {}
                _ = terminate.recv() => {}
            }
        });
        INTERRUPTED.store(true, Ordering::Relaxed);
    });
    Ok(())
}

pub(crate) fn is_interrupted() -> bool {
    INTERRUPTED.load(Ordering::Relaxed)
}

/// Runs the batches, and passes each outcome to `record` as soon as it is known.
pub(crate) fn run_all(batches: &[Batch<'_>], options: &Options, record: impl FnMut(Outcome)) {
    let next = &AtomicUsize::new(0);
    thread::scope(|scope| {
        let (sender, outcomes) = mpsc::channel();
        for sender in std::iter::repeat_n(sender, options.jobs.min(batches.len())) {
            scope.spawn(move || {
                while let Some(batch) = batches.get(next.fetch_add(1, Ordering::Relaxed)) {
                    if is_interrupted() || sender.send(run(batch, options)).is_err() {
                        break;
                    }
                }
            });
        }
        outcomes.into_iter().for_each(record);
    });
}

#[expect(clippy::disallowed_methods, reason = "the runner reports real durations")]
fn run(batch: &Batch<'_>, options: &Options) -> Outcome {
    let count = batch.tests.len();
    let name = match batch.tests[..] {
        [test] => batch.binary.full_name(test),
        _ => format!("{} ({count} tests)", batch.binary.name),
    };
    let temporary = tempfile::tempdir().expect("a temporary directory can be created");
    let mut command = batch.binary.command();
    command.args(["--exact", "--include-ignored"]).args(&batch.tests).env("TMPDIR", temporary.path());
    // Output that the harness captures would be lost at a timeout.
    command.args((count == 1).then_some("--nocapture"));
    if options.selection.samples(&name) && std::env::var_os("RAFTSMAN_SEEDS").is_none() {
        command.env("RAFTSMAN_SEEDS", "sample");
    }

    let started = Instant::now();
    let mut test = Process::spawn_group(&name, &mut command);
    let timeout = options.timeout.saturating_mul(count.try_into().unwrap_or(u32::MAX));
    let wait = Wait::new(&name).timeout(timeout).pause_max(PAUSE_MAX);
    let timed_out = wait.until(|| test.has_exited() || is_interrupted()).is_err();
    let cpu_time = test.cpu_time().unwrap_or_default();
    let exit_status = test.exit_status();
    if exit_status.is_none() {
        kill_tree(test.id());
    }
    let output = test.log().text();
    let (failed, status) = match exit_status {
        Some(status) if status.success() => (0, status.to_string()),
        Some(status) => (reported_failures(&output).unwrap_or(count).clamp(1, count), status.to_string()),
        None if timed_out => (count, "timed out".to_owned()),
        None => (count, "interrupted".to_owned()),
    };
    Outcome { name, duration: started.elapsed(), cpu_time, passed: count - failed, failed, status, output }
}

/// Kills a process, its descendants, and the process groups that they lead.
fn kill_tree(id: u32) {
    // A stopped process neither starts nor reaps children, so the list stays valid.
    process::signal(id, Signal::STOP);
    process::children(id).into_iter().for_each(kill_tree);
    process::signal_group(id, Signal::KILL);
    process::signal(id, Signal::KILL);
}

/// Reads the number of failures from the harness's last line: `test result: FAILED. 3 passed; 1 failed; ...`.
fn reported_failures(output: &str) -> Option<usize> {
    let (_, summary) = output.rsplit_once("test result: ")?;
    summary.split("; ").find_map(|part| part.strip_suffix(" failed")?.parse().ok())
}
