//! `jst coverage`: performs a fixed list of test runs that uses every workload and every nemesis, and adds up their
//! results. Each result is stored, so the list can be run in pieces.

mod list;
mod tally;

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

pub(crate) use self::list::RunPlan;
use self::list::{Entry, LIST, RELEASED};
pub(crate) use self::tally::Tally;
use crate::commands::run::empty;
use crate::nemesis::Nemesis;

/// The list fails if it injects fewer faults.
const FAULTS_MIN: usize = 200;
const RESULT_FILE: &str = "coverage.json";

/// The arguments of `jst coverage`.
#[derive(clap::Args, Debug)]
pub(crate) struct CoverageArgs {
    /// Perform and judge only these entries of `seeds/coverage.txt`, separated by commas.
    #[arg(long, value_delimiter = ',')]
    only: Vec<String>,
    /// Perform no test run, and judge the stored results.
    #[arg(long)]
    report: bool,
    /// Path of the `raftsman` binary as it is shipped. Default: the release build.
    #[arg(long, env = "JST_BINARY")]
    binary: Option<PathBuf>,
    /// Path of the newest release, for the upgrades.
    #[arg(long, env = "JST_RELEASED_BINARY")]
    released: Option<PathBuf>,
    /// Path of a `raftsman` binary built with the `failpoints` feature.
    #[arg(long)]
    failpoints_binary: Option<PathBuf>,
    /// Directory in which the test runs and their results are stored.
    #[arg(long, default_value = "runs/coverage")]
    dir: PathBuf,
}

/// The stored result of one entry.
#[derive(Debug, Serialize, Deserialize)]
struct EntryResult {
    /// The entry's arguments at that time. The result does not count after they have changed.
    arguments: Vec<String>,
    is_valid: bool,
    seconds: u64,
    tally: Tally,
}

impl CoverageArgs {
    /// Performs the test runs, prints the report, and returns whether it has no problem.
    ///
    /// # Errors
    /// If the list has a gap, a binary is missing, or a test run cannot be started.
    pub(crate) async fn run(self) -> anyhow::Result<bool> {
        let mut entries = list::parse(LIST)?;
        let gaps = list::gaps(&entries);
        anyhow::ensure!(gaps.is_empty(), "seeds/coverage.txt is incomplete: {}", gaps.join("; "));
        for name in &self.only {
            anyhow::ensure!(
                entries.iter().any(|entry| entry.name == *name),
                "seeds/coverage.txt has no entry {name}"
            );
        }
        entries.retain(|entry| self.only.is_empty() || self.only.contains(&entry.name));
        if !self.report {
            let commands: anyhow::Result<Vec<_>> = entries.iter().map(|entry| self.command(entry)).collect();
            for (entry, command) in entries.iter().zip(commands?) {
                perform(entry, command, &self.dir.join(&entry.name)).await?;
            }
        }
        let results: Vec<_> = entries.iter().map(|entry| (entry, self.stored_result(entry))).collect();
        print_table(&results);
        let problems = problems(&results, if self.only.is_empty() { FAULTS_MIN } else { 0 });
        problems.iter().for_each(|problem| println!("FAILED: {problem}"));
        println!("{} runs, {} problems", results.len(), problems.len());
        Ok(problems.is_empty())
    }

    fn command(&self, entry: &Entry) -> anyhow::Result<tokio::process::Command> {
        let needs = |option: &str| format!("the entry {} needs {option}", entry.name);
        let mut command = tokio::process::Command::new(std::env::current_exe()?);
        for argument in &entry.arguments {
            match argument.as_str() {
                RELEASED => command.arg(self.released.as_ref().with_context(|| needs("--released"))?),
                _ => command.arg(argument),
            };
        }
        let binary = if entry.plan.all_nemeses().contains(&Nemesis::Failpoint) {
            Some(self.failpoints_binary.clone().with_context(|| needs("--failpoints-binary"))?)
        } else {
            self.binary.clone()
        };
        command.arg("--binary").arg(crate::binary(binary)?).arg("--dir").arg(self.dir.join(&entry.name));
        command.env_remove("JST_RELEASED_BINARY").kill_on_drop(true);
        Ok(command)
    }

    fn stored_result(&self, entry: &Entry) -> Option<EntryResult> {
        let stored = fs::read(self.dir.join(&entry.name).join(RESULT_FILE)).ok()?;
        serde_json::from_slice::<EntryResult>(&stored)
            .ok()
            .filter(|result| result.arguments == entry.arguments)
    }
}

/// Performs one test run. If it does not complete, it leaves no result.
async fn perform(entry: &Entry, mut command: tokio::process::Command, dir: &Path) -> anyhow::Result<()> {
    println!("==== {}", entry.name);
    empty(dir).with_context(|| dir.display().to_string())?;
    let began = Instant::now();
    let is_valid = command.status().await?.success();
    match Tally::read(dir) {
        Ok(tally) => {
            let (arguments, seconds) = (entry.arguments.clone(), began.elapsed().as_secs());
            let result = EntryResult { arguments, is_valid, seconds, tally };
            fs::write(dir.join(RESULT_FILE), serde_json::to_vec_pretty(&result)?)?;
        }
        Err(error) => println!("{} did not complete: {error:#}", entry.name),
    }
    Ok(())
}

fn print_table(results: &[(&Entry, Option<EntryResult>)]) {
    let row = |name: &str, seconds: u64, tally: &Tally| {
        let (Tally { jobs, losses, repeats, .. }, faults) = (tally, tally.fault_count());
        println!("{name:<16} {seconds:>7} {jobs:>7} {faults:>7} {losses:>7} {repeats:>7}");
    };
    println!("{:<16} seconds    jobs  faults  losses repeats", "run");
    let (mut seconds, mut total) = (0, Tally::default());
    for (entry, result) in results {
        let Some(result) = result else { continue };
        row(&entry.name, result.seconds, &result.tally);
        seconds += result.seconds;
        total.add(&result.tally);
    }
    row("total", seconds, &total);
    let kinds: Vec<String> = total.faults.iter().map(|(kind, count)| format!("{kind} {count}")).collect();
    println!("faults: {}", kinds.join(", "));
}

fn problems(results: &[(&Entry, Option<EntryResult>)], faults_min: usize) -> Vec<String> {
    let (mut problems, mut faults) = (Vec::new(), 0);
    for (Entry { name, plan, .. }, result) in results {
        let Some(EntryResult { is_valid, tally, .. }) = result else {
            problems.push(format!("{name} has no result"));
            continue;
        };
        faults += tally.fault_count();
        if !is_valid {
            problems.push(format!("{name} is not valid"));
        }
        // A nemesis without a track only changes settings, and records no fault.
        for nemesis in plan.all_nemeses().into_iter().filter(|nemesis| nemesis.track().is_some()) {
            let planned = plan.explicit_faults.iter().filter(|fault| fault.nemesis == nemesis).count().max(1);
            let injected = tally.faults.get(&nemesis.name()).copied().unwrap_or(0);
            if injected < planned {
                problems.push(format!(
                    "{name} injected {injected} of {planned} required faults of {}",
                    nemesis.name()
                ));
            }
        }
        problems.extend(
            tally.failed_faults.iter().map(|fault| format!("{name} could not inject or heal {fault}")),
        );
    }
    if faults < faults_min {
        problems.push(format!("only {faults} faults were injected; at least {faults_min} are required"));
    }
    problems
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::run::FINAL_POWER_LOSS;
    use crate::history::format::{Fault, FaultEdge, FaultOutcome};

    fn problems_after(faults: &[(&str, &str, FaultOutcome)], faults_min: usize) -> Vec<String> {
        let entries = list::parse("one: run --workload submit --nemesis snapshot,power --seed 1").unwrap();
        let mut tally = Tally::default();
        for &(kind, detail, outcome) in faults {
            let (kind, detail) = (kind.into(), detail.into());
            tally.count_faults(&[Fault {
                t: 1,
                id: 1,
                f: FaultEdge::Start,
                kind,
                detail,
                targets: vec![],
                outcome,
            }]);
        }
        let result = EntryResult { arguments: Vec::new(), is_valid: true, seconds: 1, tally };
        problems(&[(&entries[0], Some(result))], faults_min)
    }

    #[test]
    fn only_injected_faults_count() {
        let power = ("power", "one", FaultOutcome::Installed);
        assert_eq!(problems_after(&[power], 1), Vec::<String>::new());
        assert_eq!(
            problems_after(&[power, ("tracker-killed", "", FaultOutcome::Installed)], 2),
            ["only 1 faults were injected; at least 2 are required"]
        );
        assert_eq!(
            problems_after(&[("power", FINAL_POWER_LOSS, FaultOutcome::Installed)], 0),
            ["one injected 0 of 1 required faults of power"]
        );
        assert_eq!(
            problems_after(&[power, ("power", "all", FaultOutcome::Indeterminate)], 0),
            ["one could not inject or heal power (all)"]
        );
    }

    #[test]
    fn entry_without_a_result_fails() {
        let entries = list::parse(LIST).unwrap();
        assert_eq!(problems(&[(&entries[0], None)], 0), ["submit has no result"]);
    }
}
