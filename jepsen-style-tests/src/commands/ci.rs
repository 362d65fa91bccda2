//! `jst ci`: runs a seeded sample of cluster tests, failpoints and planted bugs within a time budget. Tests
//! that this host does not support are skipped and counted. A test run with an unknown verdict is repeated
//! once, and both runs are kept.

use std::path::{Path, PathBuf};
use std::time::Duration;

use fastrand::Rng;
use tokio::time::Instant;

use crate::checker::Verdict;
use crate::cluster::binary_info;
use crate::commands::child_run::{RunOutcome, RunRequest};
use crate::commands::doctor::ask;
use crate::commands::failpoints::FailpointsArgs;
use crate::commands::planted::PlantedArgs;
use crate::commands::soak::{NemesisDeck, draw};
use crate::nemesis::Nemesis;
use crate::workload::Workload;

/// Under faults; booting, draining and reading back take as long again.
const TIME: Duration = Duration::from_secs(25);
/// What a run takes at most before it is over, as far as its begin is concerned.
const RUN_TAKES: Duration = Duration::from_secs(80);
const FAILPOINTS: usize = 10;
const FAILPOINTS_TIME_S: u64 = 70;
const BUGS: usize = 2;
/// The workloads of workflows, gates and calendars share one short test run, in which the leader is killed twice and a
/// TaskTracker once.
const WORKFLOW_ARGUMENTS: &str = "workflows --time 12 --nemesis snapshot --fault kill:at=2500,hold=1000 \
     --fault tracker-kill:at=6000,hold=500,measure=1 --fault kill:at=9000,hold=500";

/// The arguments of `jst ci`.
#[derive(clap::Args, Debug)]
pub(crate) struct CiArgs {
    /// Time budget in seconds. A cluster test starts only if it can finish within it. Planted bugs take
    /// additional time.
    #[arg(long, default_value_t = 480)]
    seconds: u64,
    /// Seed for all random choices.
    #[arg(long)]
    seed: u64,
    /// Path of the `raftsman` binary as it is shipped.
    #[arg(long, env = "JST_BINARY")]
    pub(crate) binary: Option<PathBuf>,
    /// Path of a `raftsman` binary built with the `planted-bugs` and `failpoints` features.
    #[arg(long, env = "JST_HURT_BINARY")]
    hurt_binary: PathBuf,
    /// Path of a `raftsman-simulation` binary built with the `planted-bugs` feature.
    #[arg(long, env = "JST_HURT_SIMULATION")]
    simulation: Option<PathBuf>,
    /// Directory in which the test runs are stored.
    #[arg(long, default_value = "runs/ci")]
    dir: PathBuf,
}

/// The numbers of passed, failed and skipped tests.
#[derive(Debug, Default)]
struct TestCounts {
    passed: Vec<String>,
    failed: Vec<String>,
    skipped: Vec<String>,
}

impl CiArgs {
    /// Does it; says whether nothing failed.
    ///
    /// # Errors
    /// If a run cannot be started at all.
    pub(crate) async fn run(self, binary: &Path) -> anyhow::Result<bool> {
        println!("seed {}", self.seed);
        let mut count = TestCounts::default();
        let (allowed, no_cluster) = self.allowed(&mut count).await?;
        match no_cluster {
            None => self.clusters(binary, &allowed, &mut count).await?,
            Some(why) => count.skip(format!("all runs of real clusters: {why}")),
        }
        self.bugs(no_cluster.is_none(), &mut count).await?;
        count.tell();
        Ok(count.failed.is_empty())
    }

    /// The faults that can be had; and why there can be no cluster, if so.
    async fn allowed(&self, count: &mut TestCounts) -> anyhow::Result<(Vec<Nemesis>, Option<&'static str>)> {
        let findings = ask(Nemesis::of_the_shipped()).await?;
        let mut allowed = Vec::new();
        for finding in findings {
            match finding.problem {
                None => allowed.push(finding.family),
                Some(problem) => count.skip(format!("{}: {problem}", finding.family.name())),
            }
        }
        // A kill needs no more than a stage: namespaces and mounts.
        let no_cluster =
            (!allowed.contains(&Nemesis::Kill)).then_some("no namespaces or mounts; see jst doctor");
        Ok((allowed, no_cluster))
    }

    async fn clusters(
        &self,
        binary: &Path,
        allowed: &[Nemesis],
        count: &mut TestCounts,
    ) -> anyhow::Result<()> {
        let began = Instant::now();
        let until = Duration::from_secs(self.seconds);
        match binary_info::failpoints(&self.hurt_binary).await {
            Ok(_) => self.failpoints(count).await?,
            Err(error) => count.skip(format!("{FAILPOINTS} failpoints: {error:#}")),
        }
        self.workflows(binary, count).await?;
        let mut workloads = Workload::ALL.to_vec();
        Rng::with_seed(self.seed).shuffle(&mut workloads);
        let mut deck = NemesisDeck::of(self.seed, allowed.to_vec());
        for (number, workload) in workloads.into_iter().cycle().enumerate() {
            if began.elapsed() + RUN_TAKES > until {
                break;
            }
            let seed = self.seed.wrapping_add(number as u64);
            let order = draw(seed, Some(workload), &mut deck);
            let launch = RunRequest {
                workload,
                families: order.families,
                told: Vec::new(),
                seed,
                time: TIME,
                env: Vec::new(),
                write_back: false,
            };
            self.one(binary, &launch, count).await?;
        }
        Ok(())
    }

    /// Once more if nobody knows what it was. A place that a slow machine did not reach in time is no fault of the product's:
    /// `jst failpoints` fails for it.
    async fn failpoints(&self, count: &mut TestCounts) -> anyhow::Result<()> {
        let some = |dir: &str| {
            FailpointsArgs::some(FAILPOINTS, self.seed, FAILPOINTS_TIME_S, self.dir.join(dir))
                .run(&self.hurt_binary)
        };
        let mut outcome = some("failpoints").await?;
        if outcome.invalid.is_empty() && !outcome.unknown.is_empty() {
            println!("  the failpoints are unknown; once more");
            outcome = some("failpoints-again").await?;
        }
        outcome.unreached.iter().for_each(|name| count.skip(format!("failpoint {name}: not reached")));
        let well = outcome.invalid.is_empty() && outcome.unknown.is_empty();
        count.note(format!("{FAILPOINTS} failpoints"), well);
        Ok(())
    }

    /// Runs the workflow workloads in a child process, and repeats them once if the verdict is unknown.
    async fn workflows(&self, binary: &Path, count: &mut TestCounts) -> anyhow::Result<()> {
        let mut exit_code = None;
        for name in ["workflows", "workflows-again"] {
            let mut command = tokio::process::Command::new(std::env::current_exe()?);
            command.args(WORKFLOW_ARGUMENTS.split_whitespace()).args(["--seed", &self.seed.to_string()]);
            command.arg("--binary").arg(binary).arg("--dir").arg(self.dir.join(name)).kill_on_drop(true);
            exit_code = command.status().await?.code();
            if exit_code != Some(i32::from(crate::UNKNOWN)) {
                break;
            }
        }
        count.note(format!("workflows-{}", self.seed), exit_code == Some(0));
        Ok(())
    }

    /// Once more if nobody knows what it was.
    async fn one(&self, binary: &Path, launch: &RunRequest, count: &mut TestCounts) -> anyhow::Result<()> {
        let name = format!("{}-{}", launch.workload.name(), launch.seed);
        let mut ran = launch.run(binary, &self.dir.join(&name)).await?;
        let mut told = name.clone();
        if ran.verdict == Verdict::Unknown {
            println!("  {name} is unknown; once more");
            told = format!("{name} (unknown at first)");
            ran = launch.run(binary, &self.dir.join(format!("{name}-again"))).await?;
        }
        let well = is_valid(&ran);
        count.note(if well { told } else { format!("{told}: {:?} {}", ran.verdict, ran.said()) }, well);
        Ok(())
    }

    async fn bugs(&self, clusters: bool, count: &mut TestCounts) -> anyhow::Result<()> {
        let mut lanes = vec!["world".to_owned()];
        lanes.extend(clusters.then(|| "process".to_owned()));
        lanes.extend(self.simulation.is_some().then(|| "simulation".to_owned()));
        let dir = self.dir.join("planted");
        let hunt = PlantedArgs::some(BUGS, lanes, self.seed, self.simulation.clone(), dir);
        if let Err(error) = binary_info::planted_bugs(&self.hurt_binary).await {
            count.skip(format!("{BUGS} planted bugs: {error:#}"));
            return Ok(());
        }
        let tally = hunt.hunt_all(&self.hurt_binary).await?;
        print!("{}", tally.table());
        for (bug, caught) in tally.verdicts() {
            count.note(format!("planted bug {bug}"), caught);
        }
        Ok(())
    }
}

fn is_valid(ran: &RunOutcome) -> bool {
    ran.verdict == Verdict::Valid
}

impl TestCounts {
    fn skip(&mut self, what: String) {
        println!("SKIPPED {what}");
        self.skipped.push(what);
    }

    fn note(&mut self, what: String, well: bool) {
        if well { &mut self.passed } else { &mut self.failed }.push(what);
    }

    fn tell(&self) {
        for (word, all) in [("passed", &self.passed), ("FAILED", &self.failed), ("skipped", &self.skipped)] {
            all.iter().for_each(|what| println!("{word:<8} {what}"));
        }
        let [passed, failed, skipped] = [&self.passed, &self.failed, &self.skipped].map(Vec::len);
        println!("{passed} passed, {failed} failed, {skipped} skipped");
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
