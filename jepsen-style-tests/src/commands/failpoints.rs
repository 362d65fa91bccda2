//! `jst failpoints`: triggers a panic at every failpoint, several per test run, and checks the resulting
//! histories. A failpoint that is never reached is reported as a failure.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use fastrand::Rng;

use crate::checker::Verdict;
use crate::cluster::binary_info;
use crate::cluster::language::Language;
use crate::cluster::topology::NODES_DEFAULT;
use crate::commands::child_run::{RunOutcome, RunRequest};
use crate::generator::schedule::{FaultTarget, PlannedFault};
use crate::nemesis::Nemesis;
use crate::nemesis::failpoint::{attempts, needs_compacted_log};
use crate::workload::Workload;

/// The number of attempts before a failpoint counts as not reached.
const TRIES_MAX: u32 = 3;

/// The time per failpoint, so that a test run with few failpoints is short.
const EACH_S: u64 = 7;
const BASE_S: u64 = 5;
/// The time until the logs have been compacted, which the snapshot installation failpoints need.
const LONG_LOG_S: u64 = 15;

/// The arguments of `jst failpoints`.
#[derive(clap::Args, Debug)]
pub(crate) struct FailpointsArgs {
    /// Test only this failpoint; can be repeated. Default: all failpoints.
    #[arg(long = "name")]
    names: Vec<String>,
    /// Test only this many failpoints, chosen by the seed.
    #[arg(long)]
    some: Option<usize>,
    /// Seed for all random choices.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Duration of fault injection in each test run, in seconds.
    #[arg(long, default_value_t = 90)]
    time: u64,
    /// Path of a `raftsman` binary built with the `failpoints` feature.
    #[arg(long, env = "JST_HURT_BINARY")]
    pub(crate) binary: Option<PathBuf>,
    /// Directory in which the test runs are stored.
    #[arg(long, default_value = "runs/failpoints")]
    dir: PathBuf,
}

/// The results for one failpoint.
#[derive(Clone, Debug, Default)]
struct FailpointResult {
    /// The failpoint's position in the product's list.
    number: usize,
    tries: u32,
    panicked: u32,
    verdicts: Vec<String>,
}

impl FailpointResult {
    fn is_pending(&self) -> bool {
        self.panicked == 0 && self.tries < TRIES_MAX
    }
}

/// The combined result for all failpoints.
#[derive(Debug, Default)]
pub(crate) struct FailpointsSummary {
    pub(crate) unreached: Vec<String>,
    pub(crate) invalid: Vec<String>,
    /// The test runs with an unknown verdict.
    pub(crate) unknown: Vec<String>,
}

impl FailpointsSummary {
    /// Returns whether every failpoint was reached and every test run was valid.
    pub(crate) fn has_passed(&self) -> bool {
        self.unreached.is_empty() && self.invalid.is_empty() && self.unknown.is_empty()
    }
}

impl FailpointsArgs {
    /// Tests all selected failpoints.
    ///
    /// # Errors
    /// If the binary has no failpoints, a requested one does not exist, or a test run tried none.
    pub(crate) async fn run(self, binary: &Path) -> anyhow::Result<FailpointsSummary> {
        let all = binary_info::failpoints(binary).await?;
        let mut failpoints = self.chosen(&all)?;
        let mut rng = Rng::with_seed(self.seed);
        let (mut runs, mut outcome) = (0, FailpointsSummary::default());
        while failpoints.values().any(FailpointResult::is_pending) {
            let seed = self.seed + runs;
            let dir = self.dir.join(format!("failpoints-{seed}"));
            let ran = self.launch(&failpoints, seed, &mut rng).run(binary, &dir).await?;
            runs += 1;
            let describe = || format!("failpoints-{seed}: {:?} {}", ran.verdict, ran.problems_text());
            match ran.verdict {
                Verdict::Valid => {}
                Verdict::Unknown => outcome.unknown.push(describe()),
                Verdict::Invalid | Verdict::NotExercised => outcome.invalid.push(describe()),
            }
            anyhow::ensure!(
                count_attempts(&mut failpoints, &ran),
                "failpoints-{seed}: no failpoint was tried"
            );
        }
        let unreached = failpoints.iter().filter(|(_, failpoint)| failpoint.panicked == 0);
        outcome.unreached = unreached.map(|(name, _)| name.clone()).collect();
        print_summary(&failpoints, runs, &outcome);
        Ok(outcome)
    }

    fn chosen(&self, all: &[String]) -> anyhow::Result<BTreeMap<String, FailpointResult>> {
        for name in &self.names {
            anyhow::ensure!(all.contains(name), "unknown failpoint {name}");
        }
        let mut names: Vec<(usize, &String)> = all.iter().enumerate().collect();
        names.retain(|(_, name)| self.names.is_empty() || self.names.contains(name));
        if let Some(some) = self.some {
            Rng::with_seed(self.seed).shuffle(&mut names);
            names.truncate(some);
        }
        let failpoint = |(number, name): (usize, &String)| {
            (name.clone(), FailpointResult { number, ..FailpointResult::default() })
        };
        Ok(names.into_iter().map(failpoint).collect())
    }

    /// Schedules all pending failpoints back to back. Those that do not fit are left for the next test run.
    fn launch(&self, failpoints: &BTreeMap<String, FailpointResult>, seed: u64, rng: &mut Rng) -> RunRequest {
        let pending = failpoints.iter().filter(|(_, failpoint)| failpoint.is_pending());
        let mut pending: Vec<(bool, &FailpointResult)> =
            pending.map(|(name, failpoint)| (needs_compacted_log(name), failpoint)).collect();
        rng.shuffle(&mut pending);
        pending.sort_by_key(|(long, failpoint)| (failpoint.tries, *long));
        let begin_s = if pending.iter().any(|(long, _)| *long) { LONG_LOG_S } else { BASE_S };
        let time_s = self.time.min(begin_s + EACH_S * pending.len() as u64);
        let plan = |(number, (long, failpoint)): (usize, (bool, &FailpointResult))| PlannedFault {
            nemesis: Nemesis::Failpoint,
            at: Duration::from_secs(if long { LONG_LOG_S } else { 0 })
                + Duration::from_millis(500 + number as u64),
            hold: Duration::ZERO,
            aim: if rng.bool() { FaultTarget::Leader } else { FaultTarget::One(0) },
            variant: failpoint.number,
            measure: rng.u32(..100),
        };
        let explicit_faults = pending.into_iter().enumerate().map(plan).collect();
        let (workload, time) = (Workload::Mixed, Duration::from_secs(time_s));
        RunRequest {
            // Only the Rust TaskTracker has failpoints.
            languages: vec![Language::Rust],
            nodes: NODES_DEFAULT,
            workload,
            nemeses: vec![Nemesis::Failpoint],
            explicit_faults,
            seed,
            time,
            env: Vec::new(),
            write_back: false,
        }
    }
}

/// Counts the failpoint attempts of a test run, and returns whether there were any.
fn count_attempts(failpoints: &mut BTreeMap<String, FailpointResult>, ran: &RunOutcome) -> bool {
    let attempts = attempts(&ran.faults());
    for one in &attempts {
        let Some(failpoint) = failpoints.get_mut(&one.name) else { continue };
        failpoint.tries += 1;
        failpoint.panicked += u32::from(one.panicked);
        failpoint.verdicts.push(crate::commands::check::verdict_name(ran.verdict).to_owned());
    }
    !attempts.is_empty()
}

fn print_summary(failpoints: &BTreeMap<String, FailpointResult>, runs: u64, outcome: &FailpointsSummary) {
    println!("{:<32} {:>5} {:>8}  verdicts", "failpoint", "tries", "panicked");
    for (name, failpoint) in failpoints {
        let reached = if failpoint.panicked == 0 { "NOT REACHED " } else { "" };
        println!(
            "{name:<32} {:>5} {:>8}  {reached}{}",
            failpoint.tries,
            failpoint.panicked,
            failpoint.verdicts.join(", ")
        );
    }
    let reached = failpoints.len() - outcome.unreached.len();
    let panics: u32 = failpoints.values().map(|failpoint| failpoint.panicked).sum();
    let problems: Vec<&String> = outcome.invalid.iter().chain(&outcome.unknown).collect();
    problems.iter().for_each(|problem| println!("{problem}"));
    println!(
        "failpoints: {reached} of {} reached, {panics} panics in {runs} runs, {} runs not valid",
        failpoints.len(),
        problems.len()
    );
}
