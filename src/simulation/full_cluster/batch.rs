//! Runs many seeds, each in its own process so that they share no state. Prints one line per seed and then
//! checks the total coverage.

use std::collections::{BTreeMap, BTreeSet};
use std::process::{Command, ExitCode, Stdio};
use std::time::Duration;

use parking_lot::Mutex;
use raftsman_domain::{Clock, SystemClock, Timestamp};

use super::minimise::minimise;
use super::options::{Mode, Options};
use super::required_coverage;

/// Without `--twice`, one seed in this many is still run twice to check determinism.
const TWICE_EVERY: u64 = 20;

#[derive(Clone, Debug)]
pub(super) enum Seeds {
    Listed(Vec<u64>),
    /// The listed seeds, followed by consecutive seeds from `from` until `within` has elapsed and `at_least`
    /// have run.
    While {
        listed: Vec<u64>,
        from: u64,
        within: Duration,
        at_least: u64,
    },
}

#[derive(Clone, Debug)]
pub(super) struct Batch {
    pub(super) seeds: Seeds,
    pub(super) mode: Mode,
    pub(super) twice: bool,
    pub(super) minimise: bool,
    pub(super) skip: BTreeSet<usize>,
    pub(super) jobs: usize,
}

/// The parsed output of one seed's process.
#[derive(Clone, Debug, Default)]
pub(super) struct SeedOutput {
    pub(super) passed: bool,
    trace: String,
    simulated: f64,
    cpu: f64,
    line: String,
    options: String,
    coverage: Vec<(u64, String)>,
    pub(super) failure: String,
}

/// Runs a seed in a child process.
pub(super) fn run_in_child(seed: u64, mode: Mode, skip: &BTreeSet<usize>) -> SeedOutput {
    let mut command = Command::new(std::env::current_exe().expect("the path of the executable is known"));
    command.args(["--seed", &seed.to_string(), "--here"]).stderr(Stdio::null());
    if mode == Mode::Liveness {
        command.arg("--liveness");
    }
    if !skip.is_empty() {
        let skip: Vec<String> = skip.iter().map(ToString::to_string).collect();
        command.args(["--skip", &skip.join(",")]);
    }
    let output = command.output().expect("the child process starts");
    let text = String::from_utf8_lossy(&output.stdout);
    let mut said = SeedOutput { passed: output.status.success(), ..SeedOutput::default() };
    for line in text.lines() {
        if let Some(options) = line.strip_prefix("  options: ") {
            options.clone_into(&mut said.options);
        } else if let Some(coverage) = line.strip_prefix("  met: ") {
            let count = |one: &str| {
                one.split_once(' ').and_then(|(count, event)| Some((count.parse().ok()?, event.to_owned())))
            };
            said.coverage = coverage.split("; ").filter_map(count).collect();
        } else if let Some(failure) = line.strip_prefix("  broken ") {
            failure.clone_into(&mut said.failure);
        } else if line.starts_with("    ") {
            said.failure.extend(["\n", line]);
        } else {
            line.clone_into(&mut said.line);
            let value_before = |before: &str| {
                line.split(", ").find_map(|part| part.strip_suffix(before)).unwrap_or_default()
            };
            let last_number = |text: &str| {
                text.split(' ').next_back().and_then(|number| number.parse().ok()).unwrap_or(0.0)
            };
            said.simulated = last_number(value_before(" s simulated"));
            said.cpu = last_number(value_before(" s of CPU"));
            said.trace = line.split("trace ").nth(1).unwrap_or_default().chars().take(16).collect();
        }
    }
    if said.line.is_empty() {
        (said.passed, said.line) =
            (false, format!("seed {seed}: the process exited with {}, BROKEN", output.status));
    }
    said
}

#[derive(Debug, Default)]
struct Totals {
    seeds: u64,
    failed_seeds: BTreeSet<u64>,
    differs: BTreeSet<u64>,
    twice: u64,
    simulated: f64,
    cpu: f64,
    coverage: BTreeMap<String, u64>,
}

/// Hands out the seeds in order.
#[derive(Debug)]
struct SeedSource {
    handed_out: u64,
    began: Timestamp,
}

impl SeedSource {
    fn seed(&mut self, seeds: &Seeds) -> Option<u64> {
        let number = self.handed_out;
        self.handed_out += 1;
        let index = usize::try_from(number).expect("the seed count fits in usize");
        match seeds {
            Seeds::Listed(seeds) => seeds.get(index).copied(),
            Seeds::While { listed, from, within, at_least } => {
                let beyond = number.saturating_sub(listed.len() as u64);
                let continues = beyond < *at_least || real_time_since(self.began) < *within;
                listed.get(index).copied().or_else(|| continues.then(|| from + beyond))
            }
        }
    }
}

/// Runs all seeds of a batch.
pub(super) fn run(batch: &Batch) -> ExitCode {
    let began = SystemClock.wall();
    let next = Mutex::new(SeedSource { handed_out: 0, began });
    let totals = Mutex::new(Totals::default());
    let work = || {
        while let Some(seed) = { next.lock().seed(&batch.seeds) } {
            run_seed(seed, batch, &totals);
        }
    };
    std::thread::scope(|scope| (0..batch.jobs).for_each(|_| drop(scope.spawn(work))));
    report(&totals.into_inner(), batch.mode, real_time_since(began))
}

/// Reads the wall clock, because the monotonic clock of this binary is frozen.
pub(super) fn real_time_since(began: Timestamp) -> Duration {
    Duration::from_millis(SystemClock.wall().since(began).get())
}

fn run_seed(seed: u64, batch: &Batch, totals: &Mutex<Totals>) {
    let output = run_in_child(seed, batch.mode, &batch.skip);
    // A failure must be reproducible.
    let twice = batch.twice || seed.is_multiple_of(TWICE_EVERY) || !output.passed;
    let again = twice.then(|| run_in_child(seed, batch.mode, &batch.skip));
    let mut lines = format!("{} | {}", output.line, output.options);
    if !output.passed {
        lines += &format!("\n  broken {}", output.failure);
    }
    {
        let mut totals = totals.lock();
        totals.seeds += 1;
        for output in [Some(&output), again.as_ref()].into_iter().flatten() {
            totals.simulated += output.simulated;
            totals.cpu += output.cpu;
            if !output.passed {
                totals.failed_seeds.insert(seed);
            }
        }
        for (count, event) in &output.coverage {
            *totals.coverage.entry(event.clone()).or_default() += count;
        }
        if let Some(again) = &again {
            totals.twice += 1;
            if again.trace != output.trace || again.failure != output.failure {
                totals.differs.insert(seed);
                lines += &format!("\n  DIFFERS: the second run's trace is {} {}", again.trace, again.failure);
            }
        }
        println!("{lines}");
    }
    if batch.minimise && !output.passed {
        minimise(seed, batch.mode, &batch.skip, &output.failure);
    }
}

fn report(totals: &Totals, mode: Mode, took: Duration) -> ExitCode {
    for (event, count) in &totals.coverage {
        println!("{count:>9} {event}");
    }
    let missing = required_coverage::missing(&totals.coverage, totals.seeds, mode);
    for missing in &missing {
        println!("UNKNOWN: {missing}");
    }
    let failed: BTreeSet<u64> = totals.failed_seeds.union(&totals.differs).copied().collect();
    for seed in &failed {
        println!("FAILED seed {seed}: {}", Options::draw(*seed, mode));
    }
    if !failed.is_empty() {
        println!("failed seeds: {:?}, nondeterministic seeds: {:?}", totals.failed_seeds, totals.differs);
    }
    println!(
        "{} run twice; {:.0} s simulated in {:.0} CPU seconds ({:.1} per second) and {:.0} s \
         of real time",
        totals.twice,
        totals.simulated,
        totals.cpu,
        totals.simulated / totals.cpu.max(0.001),
        took.as_secs_f64(),
    );
    println!(
        "{} passed, {} failed{}, {:.2} simulated hours",
        totals.seeds - failed.len() as u64,
        failed.len(),
        if missing.is_empty() { "" } else { ", inconclusive: coverage is too low" },
        totals.simulated / 3_600.0,
    );
    match (failed.is_empty(), missing.is_empty()) {
        (false, _) => ExitCode::FAILURE,
        (true, false) => ExitCode::from(2),
        (true, true) => ExitCode::SUCCESS,
    }
}
