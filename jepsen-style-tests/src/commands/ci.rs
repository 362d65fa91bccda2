//! `jst ci`: runs a seeded sample of cluster tests. The arguments alone select the tests, and each runs once. An unknown
//! verdict is a failure, and so is a fault that this host cannot inject.

use std::path::{Path, PathBuf};
use std::time::Duration;

use fastrand::Rng;

use crate::checker::Verdict;
use crate::cluster::language::Language;
use crate::cluster::topology::NODES_DEFAULT;
use crate::commands::child_run::RunRequest;
use crate::commands::doctor::probe_nemeses;
use crate::commands::soak::{NemesisDeck, plan_run};
use crate::nemesis::{Nemesis, permanent};
use crate::workload::Workload;

/// The duration of fault injection. Startup, draining and the final reads take about as long again.
const TIME: Duration = Duration::from_secs(25);
/// Java is left out, because its compiler and its two JVMs need much of a small machine.
const LANGUAGES: [Language; 2] = [Language::Rust, Language::Python];
/// With syncs of this duration on all disks, an election and the first jobs fit well within [`TIME`].
const SLOW_SYNC_MS: u32 = 300;
/// The workloads of workflows, gates, calendars and checkpoints share one short test run, in which the leader is killed
/// twice and a TaskTracker once.
const WORKFLOW_ARGUMENTS: &str = "workflows --time 12 --nemesis snapshot --fault kill:at=2500,hold=1000 \
     --fault tracker-kill:at=6000,hold=500,measure=1 --fault kill:at=9000,hold=500";

/// The arguments of `jst ci`.
#[derive(clap::Args, Debug)]
pub(crate) struct CiArgs {
    /// Number of sampled cluster tests, besides the workflow test and the liveness test.
    #[arg(long, default_value_t = 2)]
    runs: usize,
    /// Seed for all random choices.
    #[arg(long)]
    seed: u64,
    /// Path of the `raftsman` binary as it is shipped.
    #[arg(long, env = "JST_BINARY")]
    pub(crate) binary: Option<PathBuf>,
    /// Directory in which the test runs are stored.
    #[arg(long, default_value = "runs/ci")]
    dir: PathBuf,
}

impl CiArgs {
    /// Runs the tests and returns whether all of them passed.
    ///
    /// # Errors
    /// If this host does not support a fault, or a run cannot be started at all.
    pub(crate) async fn run(self, binary: &Path) -> anyhow::Result<bool> {
        println!("seed {}", self.seed);
        let mut requests = vec![("liveness".to_owned(), self.liveness_request())];
        requests.extend(self.sampled_requests().map(|request| (request.workload.name(), request)));
        let sampled = requests.iter().flat_map(|(_, request)| request.nemeses.iter().copied());
        for finding in probe_nemeses(sampled.chain([Nemesis::Permanent]).collect()).await? {
            if let Some(problem) = finding.problem {
                anyhow::bail!(
                    "this host does not support the fault {}: {problem}; see `jst doctor`",
                    finding.nemesis.name()
                );
            }
        }
        let mut results = vec![(format!("workflows-{}", self.seed), self.workflows(binary).await?)];
        for (kind, request) in requests {
            let name = format!("{kind}-{}", request.seed);
            let outcome = request.run(binary, &self.dir.join(&name)).await?;
            let description = format!("{name}: {:?} {}", outcome.verdict, outcome.problems_text());
            results.push((description, outcome.verdict == Verdict::Valid));
        }
        for (description, has_passed) in &results {
            println!("{} {description}", if *has_passed { "passed" } else { "FAILED" });
        }
        let failed = results.iter().filter(|(_, has_passed)| !has_passed).count();
        println!("{} passed, {failed} failed", results.len() - failed);
        Ok(failed == 0)
    }

    fn sampled_requests(&self) -> impl Iterator<Item = RunRequest> {
        let mut workloads = Workload::ALL.to_vec();
        Rng::with_seed(self.seed).shuffle(&mut workloads);
        // A flood runs without faults, so a small sample leaves it out.
        workloads.sort_by_key(|workload| workload.floods());
        let mut deck = NemesisDeck::of(self.seed, Nemesis::for_shipped_binary());
        let seeds = (0..).map(|number| self.seed.wrapping_add(number));
        workloads.into_iter().cycle().zip(seeds).take(self.runs).map(move |(workload, seed)| RunRequest {
            workload,
            nemeses: plan_run(seed, Some(workload), &mut deck).nemeses,
            explicit_faults: Vec::new(),
            languages: LANGUAGES.to_vec(),
            nodes: NODES_DEFAULT,
            seed,
            time: TIME,
            env: Vec::new(),
            write_back: false,
        })
    }

    fn liveness_request(&self) -> RunRequest {
        RunRequest {
            workload: Workload::Submit,
            nemeses: Vec::new(),
            explicit_faults: vec![permanent::plan(self.seed, TIME, SLOW_SYNC_MS)],
            languages: vec![Language::Rust],
            nodes: if Rng::with_seed(self.seed).bool() { 5 } else { 3 },
            seed: self.seed,
            time: TIME,
            env: Vec::new(),
            write_back: false,
        }
    }

    /// Runs the workflow workloads in a child process, and returns whether they passed.
    async fn workflows(&self, binary: &Path) -> anyhow::Result<bool> {
        let mut command = tokio::process::Command::new(std::env::current_exe()?);
        command.args(WORKFLOW_ARGUMENTS.split_whitespace()).args(["--seed", &self.seed.to_string()]);
        command.arg("--binary").arg(binary).arg("--dir").arg(self.dir.join("workflows")).kill_on_drop(true);
        Ok(command.status().await?.success())
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_arguments_of_the_workflow_run_are_valid() {
        let words = ["jst"].into_iter().chain(super::WORKFLOW_ARGUMENTS.split_whitespace());
        <crate::Jst as clap::Parser>::try_parse_from(words).unwrap();
    }
}
