//! `jst soak`: repeats test runs with consecutive seeds, each in its own process, and appends one summary row
//! to a table. The row contains only figures that the runs recorded.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::time::Duration;

use anyhow::Context as _;
use fastrand::Rng;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::commands::doctor::probe_nemeses;
use crate::history::summary::Summary;
use crate::host::timestamps::wall_text;
use crate::nemesis::Nemesis;
use crate::workload::Workload;

/// The number of nemeses per test run.
const NEMESES_PER_RUN: std::ops::RangeInclusive<usize> = 3..=5;

/// The header of the summary table.
const HEAD: &str = "| began | commit | runs | operations | faults | verdicts |\n|---|---|---|---|---|---|\n";

/// The arguments of `jst soak`.
#[derive(clap::Args, Debug)]
pub(crate) struct SoakArgs {
    /// Start no new test run after this many hours.
    #[arg(long)]
    hours: f64,
    /// Seed of the first test run. Later runs count up from it.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Duration of fault injection in each test run, in seconds.
    #[arg(long, default_value_t = 60)]
    time: u64,
    /// Maximum number of test runs.
    #[arg(long)]
    runs: Option<u64>,
    /// Path of the `raftsman` binary. Default: the release build.
    #[arg(long, env = "JST_BINARY")]
    pub(crate) binary: Option<PathBuf>,
    /// Number of concurrent test runs.
    #[arg(long, default_value_t = 1)]
    jobs: usize,
    /// Use only this workload.
    #[arg(long, value_enum)]
    workload: Option<Workload>,
    /// Nemeses to choose from, separated by commas. Default: all that this host supports.
    #[arg(long, value_enum, value_delimiter = ',')]
    nemesis: Vec<Nemesis>,
    /// The binary's commit, which is recorded in the summary row.
    #[arg(long, default_value = "unknown")]
    commit: String,
    /// File to which the summary row is appended.
    #[arg(long, default_value = "runs/soaks.md")]
    results: PathBuf,
    /// Directory in which the test runs are stored. Valid runs are removed unless `--keep` is given.
    #[arg(long, default_value = "runs")]
    dir: PathBuf,
    /// Also keep the directories of valid test runs.
    #[arg(long)]
    keep: bool,
}

/// The combined results of all test runs.
#[derive(Debug, Default)]
struct SoakTotals {
    runs: u64,
    valid: u64,
    invalid: Vec<String>,
    unknown: Vec<String>,
    summary: Summary,
    /// The number of test runs in which each nemesis was active.
    nemeses: BTreeMap<String, u64>,
}

/// The result of one test run.
struct SoakRunResult {
    name: String,
    dir: PathBuf,
    verdict: Verdict,
    nemeses: Vec<Nemesis>,
    /// `None` if the test run did not complete.
    summary: Option<Summary>,
}

impl SoakArgs {
    /// Starts test runs until the time is up, and returns whether all were valid.
    ///
    /// # Errors
    /// If a test run cannot be started, or the row cannot be written.
    pub(crate) async fn run(self, binary: &Path) -> anyhow::Result<bool> {
        let mut deck = NemesisDeck::of(self.seed, self.allowed().await?);
        let began = Instant::now();
        let started_at = wall_text();
        let mut total = SoakTotals::default();
        let mut seed = self.seed;
        let mut in_flight = JoinSet::new();
        loop {
            let time_is_left = began.elapsed() < Duration::from_secs_f64(self.hours * 3600.0)
                && self.runs.is_none_or(|runs| seed - self.seed < runs);
            if time_is_left && in_flight.len() < self.jobs.max(1) {
                let run = plan_run(seed, self.workload, &mut deck);
                in_flight.spawn(self.one(binary, seed, run)?);
                seed += 1;
            } else if let Some(ended) = in_flight.join_next().await {
                self.count(ended??, &mut total)?;
            } else {
                break;
            }
        }
        let row = self.row(&started_at, seed, &total);
        println!("{row}");
        append(&self.results, &row)?;
        targets(&total).iter().for_each(|target| println!("{target}"));
        Ok(total.invalid.is_empty() && total.unknown.is_empty())
    }

    async fn allowed(&self) -> anyhow::Result<Vec<Nemesis>> {
        let wanted =
            if self.nemesis.is_empty() { Nemesis::for_shipped_binary() } else { self.nemesis.clone() };
        let findings = probe_nemeses(wanted.clone()).await?;
        for finding in findings.iter().filter(|finding| finding.problem.is_some()) {
            println!("skipped: {}", finding.nemesis.name());
        }
        let allowed =
            findings.iter().filter(|finding| finding.problem.is_none()).map(|finding| finding.nemesis);
        let allowed: Vec<Nemesis> = allowed.filter(|nemesis| wanted.contains(nemesis)).collect();
        anyhow::ensure!(!allowed.is_empty(), "this host supports none of the nemeses; see jst doctor");
        Ok(allowed)
    }

    /// Returns a future that performs one test run in a child process.
    fn one(
        &self,
        binary: &Path,
        seed: u64,
        run: PlannedRun,
    ) -> anyhow::Result<impl Future<Output = anyhow::Result<SoakRunResult>> + use<>> {
        let name = format!("{}-{seed}", run.workload.name());
        let dir = self.dir.join(&name);
        let nemeses: Vec<String> = run.nemeses.iter().map(|nemesis| nemesis.name()).collect();
        let program = std::env::current_exe().context("cannot find the path of the jst binary")?;
        let mut command = tokio::process::Command::new(program);
        command.args(["run", "--workload", &run.workload.name()]);
        if !nemeses.is_empty() {
            command.args(["--nemesis", &nemeses.join(",")]);
        }
        command.args(["--seed", &seed.to_string(), "--time", &self.time.to_string()]);
        command.arg("--binary").arg(binary).arg("--dir").arg(&dir).kill_on_drop(true);
        Ok(async move {
            let verdict = verdict(command.status().await?);
            let summary = Summary::read(&dir).ok();
            Ok(SoakRunResult { name, dir, verdict, nemeses: run.nemeses, summary })
        })
    }

    fn count(&self, outcome: SoakRunResult, total: &mut SoakTotals) -> anyhow::Result<()> {
        let SoakRunResult { name, dir, verdict, nemeses, summary } = outcome;
        total.runs += 1;
        // Without a summary, the test run may never have been checked.
        let Some(summary) = summary else {
            total.unknown.push(name);
            return Ok(());
        };
        for nemesis in nemeses.iter().filter(|nemesis| was_active(**nemesis, &summary)) {
            *total.nemeses.entry(nemesis.name()).or_default() += 1;
        }
        total.summary.add(summary);
        match verdict {
            Verdict::Valid => {
                total.valid += 1;
                if !self.keep {
                    fs::remove_dir_all(&dir)?;
                }
            }
            Verdict::Invalid => total.invalid.push(name),
            Verdict::Unknown => total.unknown.push(name),
        }
        Ok(())
    }

    fn row(&self, started_at: &str, next_seed: u64, total: &SoakTotals) -> String {
        let SoakTotals { runs, valid, invalid, unknown, summary, .. } = total;
        format!(
            "| {started_at} | {}, configuration {} | {runs} × {} s, seeds {} to {} | {} acknowledged, \
             including {} writes, {} resent after a client kill, {} rejected, {} unknown | {} power \
             losses, {} leader kills: {} | {valid} valid, {} invalid{}, {} unknown{} |",
            self.commit,
            summary.config_hash,
            self.time,
            self.seed,
            next_seed.saturating_sub(1),
            summary.acknowledged,
            summary.changes,
            summary.resent,
            summary.rejected,
            summary.unknown,
            summary.power_cuts(),
            summary.leader_kills(),
            summary.faults_text(),
            invalid.len(),
            listed(invalid),
            unknown.len(),
            listed(unknown),
        )
    }
}

/// The workload and nemeses of a test run that has not started yet.
#[derive(Debug)]
pub(crate) struct PlannedRun {
    pub(crate) workload: Workload,
    pub(crate) nemeses: Vec<Nemesis>,
}

/// Deals nemeses like shuffled cards, so that all are used equally often. The first seed of the soak test
/// determines the order.
#[derive(Debug)]
pub(crate) struct NemesisDeck {
    rng: Rng,
    all: Vec<Nemesis>,
    left: Vec<Nemesis>,
}

impl NemesisDeck {
    pub(crate) fn of(seed: u64, all: Vec<Nemesis>) -> NemesisDeck {
        NemesisDeck { rng: Rng::with_seed(seed), all, left: Vec::new() }
    }

    /// Adds distinct nemeses to `taken` until it has `count` of them.
    fn deal(&mut self, count: usize, taken: &mut Vec<Nemesis>) {
        while taken.len() < count.min(self.all.len()) {
            match self.left.iter().rposition(|nemesis| !taken.contains(nemesis)) {
                Some(i) => taken.push(self.left.remove(i)),
                None => {
                    let mut fresh = self.all.clone();
                    self.rng.shuffle(&mut fresh);
                    fresh.append(&mut self.left);
                    self.left = fresh;
                }
            }
        }
    }
}

/// Chooses the workloads in round-robin order. Each gets its required nemeses, leader kills and some nemeses
/// from the deck. A flood gets no faults, because it is compared with a baseline.
pub(crate) fn plan_run(seed: u64, only: Option<Workload>, deck: &mut NemesisDeck) -> PlannedRun {
    let turn = usize::try_from(seed % Workload::SOAKED.len() as u64).expect("a small number");
    let workload = only.unwrap_or(Workload::SOAKED[turn]);
    if workload.floods() {
        return PlannedRun { workload, nemeses: Vec::new() };
    }
    let mut rng = Rng::with_seed(seed);
    let wanted = workload.required_nemeses().iter().chain(&[Nemesis::Kill]).copied();
    let mut nemeses: Vec<Nemesis> = wanted.filter(|nemesis| deck.all.contains(nemesis)).collect();
    deck.deal(rng.usize(NEMESES_PER_RUN), &mut nemeses);
    PlannedRun { workload, nemeses }
}

/// Returns whether a nemesis was active. One that only changes settings always is. Others may have run out of
/// time or failed.
fn was_active(nemesis: Nemesis, summary: &Summary) -> bool {
    let name = nemesis.name();
    let of = format!("{name} of ");
    nemesis.track().is_none() || summary.faults.keys().any(|kind| *kind == name || kind.starts_with(&of))
}

/// Describes the coverage targets of a soak test, and whether each was met.
fn targets(total: &SoakTotals) -> Vec<String> {
    let fewest = Nemesis::for_shipped_binary()
        .iter()
        .map(|nemesis| (total.nemeses.get(&nemesis.name()).copied().unwrap_or(0), nemesis.name()))
        .min();
    let (fewest, which) = fewest.unwrap_or_default();
    let targets = [
        ("valid runs".to_owned(), total.valid, 60),
        ("power losses".to_owned(), total.summary.power_cuts(), 60),
        ("leader kills".to_owned(), total.summary.leader_kills(), 150),
        ("operations acknowledged".to_owned(), total.summary.acknowledged, 300_000),
        (format!("runs of the rarest nemesis, {which}"), fewest, 5),
    ];
    let mut lines: Vec<String> = targets
        .into_iter()
        .map(|(label, actual, minimum)| {
            let status = if actual >= minimum { "met" } else { "NOT MET" };
            format!("target {status}: {actual} {label}, at least {minimum}")
        })
        .collect();
    let all_valid = total.invalid.is_empty() && total.unknown.is_empty();
    lines.push(format!("target {}: all runs valid", if all_valid { "met" } else { "NOT MET" }));
    lines
}

enum Verdict {
    Valid,
    Invalid,
    Unknown,
}

/// Converts the exit status of `jst run` to a verdict.
fn verdict(status: ExitStatus) -> Verdict {
    match status.code() {
        Some(0) => Verdict::Valid,
        Some(1) => Verdict::Invalid,
        _ => Verdict::Unknown,
    }
}

fn listed(names: &[String]) -> String {
    if names.is_empty() { String::new() } else { format!(" ({})", names.join(", ")) }
}

fn append(results: &Path, row: &str) -> anyhow::Result<()> {
    let name = || results.display().to_string();
    if let Some(folder) = results.parent() {
        fs::create_dir_all(folder).with_context(name)?;
    }
    let mut table = File::options().create(true).append(true).open(results).with_context(name)?;
    let head = if table.metadata()?.len() == 0 { HEAD } else { "" };
    table.write_all(format!("{head}{row}\n").as_bytes()).with_context(name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::generator::schedule::{FaultTarget, schedule};

    #[test]
    fn enough_runs_cover_every_workload_and_nemesis_deterministically() {
        // A run takes more than two nemeses from the deck on average.
        let runs = 3 * Nemesis::ALL.len() as u64;
        for first in [1, 1000, 77_777] {
            let drawn = || {
                let mut deck = NemesisDeck::of(first, Nemesis::ALL.to_vec());
                (first..first + runs).map(|seed| plan_run(seed, None, &mut deck)).collect::<Vec<PlannedRun>>()
            };
            let planned_runs = drawn();
            for workload in Workload::SOAKED {
                assert!(planned_runs.iter().filter(|run| run.workload == workload).count() >= 6);
            }
            for run in &planned_runs {
                assert!(NEMESES_PER_RUN.contains(&run.nemeses.len()), "{run:?}");
                assert!(run.nemeses.contains(&Nemesis::Kill), "{run:?}");
            }
            for nemesis in Nemesis::ALL {
                let runs = planned_runs.iter().filter(|run| run.nemeses.contains(nemesis)).count();
                assert!(runs >= 6, "first seed {first}: {nemesis:?} in {runs} runs");
            }
            assert_eq!(format!("{:?}", drawn()), format!("{planned_runs:?}"));
        }
    }

    #[test]
    fn sixty_runs_of_forty_seconds_kill_enough_leaders() {
        let mut deck = NemesisDeck::of(1, Nemesis::ALL.to_vec());
        let planned = (1..=60).flat_map(|seed| {
            let run = plan_run(seed, None, &mut deck);
            schedule(seed, &run.nemeses, Duration::from_secs(40))
        });
        let kills = planned.filter(|plan| {
            plan.nemesis == Nemesis::Kill && matches!(plan.aim, FaultTarget::Leader | FaultTarget::All)
        });
        let kills = kills.count();
        println!("{kills} leader kills are planned");
        assert!(kills >= 180, "{kills}");
    }

    #[test]
    fn soak_reports_which_targets_it_met() {
        let summary = Summary { acknowledged: 300_000, ..Summary::default() };
        let total = SoakTotals {
            runs: 60,
            valid: 59,
            invalid: vec!["cron-7".into()],
            summary,
            ..SoakTotals::default()
        };
        let lines = targets(&total);
        assert!(lines.contains(&"target NOT MET: 59 valid runs, at least 60".to_owned()), "{lines:?}");
        assert!(
            lines.contains(&"target met: 300000 operations acknowledged, at least 300000".to_owned()),
            "{lines:?}"
        );
        assert!(lines.contains(&"target NOT MET: all runs valid".to_owned()), "{lines:?}");
    }
}
