//! `jst ci`: runs a seeded sample of cluster tests and failpoints within a time budget. Tests
//! that this host does not support are skipped and counted. A test run with an unknown verdict is repeated
//! once, and both runs are kept.

use std::path::{Path, PathBuf};
use std::time::Duration;

use fastrand::Rng;
use tokio::time::Instant;

use crate::checker::Verdict;
use crate::cluster::binary_info;
use crate::cluster::topology::NODES_DEFAULT;
use crate::commands::child_run::{RunOutcome, RunRequest};
use crate::commands::doctor::probe_nemeses;
use crate::commands::failpoints::FailpointsArgs;
use crate::commands::soak::{NemesisDeck, plan_run};
use crate::nemesis::{Nemesis, permanent};
use crate::workload::Workload;

/// The duration of fault injection. Startup, draining and the final reads take about as long again.
const TIME: Duration = Duration::from_secs(25);
/// A further test run starts only if this much of the time budget remains.
const RUN_DURATION_MAX: Duration = Duration::from_secs(80);
/// With syncs of this duration on all disks, an election and the first jobs fit well within [`TIME`].
const SLOW_SYNC_MS: u32 = 300;
const FAILPOINTS: usize = 10;
const FAILPOINTS_TIME_S: u64 = 70;
/// The workloads of workflows, gates, calendars and checkpoints share one short test run, in which the leader is killed
/// twice and a TaskTracker once.
const WORKFLOW_ARGUMENTS: &str = "workflows --time 12 --nemesis snapshot --fault kill:at=2500,hold=1000 \
     --fault tracker-kill:at=6000,hold=500,measure=1 --fault kill:at=9000,hold=500";

/// The arguments of `jst ci`.
#[derive(clap::Args, Debug)]
pub(crate) struct CiArgs {
    /// Time budget in seconds. One sampled cluster test always runs; others start only if they can finish in time.
    #[arg(long, default_value_t = 480)]
    seconds: u64,
    /// Seed for all random choices.
    #[arg(long)]
    seed: u64,
    /// Path of the `raftsman` binary as it is shipped.
    #[arg(long, env = "JST_BINARY")]
    pub(crate) binary: Option<PathBuf>,
    /// Path of a `raftsman` binary built with the `failpoints` feature.
    #[arg(long, env = "JST_HURT_BINARY")]
    hurt_binary: PathBuf,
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
    /// Runs the tests and returns whether none of them failed.
    ///
    /// # Errors
    /// If a run cannot be started at all.
    pub(crate) async fn run(self, binary: &Path) -> anyhow::Result<bool> {
        println!("seed {}", self.seed);
        let mut count = TestCounts::default();
        let (allowed, no_cluster) = self.allowed(&mut count).await?;
        match no_cluster {
            None => self.clusters(binary, &allowed, &mut count).await?,
            Some(reason) => count.skip(format!("all runs of real clusters: {reason}")),
        }
        count.print();
        Ok(count.failed.is_empty())
    }

    /// Returns the nemeses that this host supports, and the reason if it cannot run a cluster at all.
    async fn allowed(&self, count: &mut TestCounts) -> anyhow::Result<(Vec<Nemesis>, Option<&'static str>)> {
        let findings = probe_nemeses(Nemesis::for_shipped_binary()).await?;
        let mut allowed = Vec::new();
        for finding in findings {
            match finding.problem {
                None => allowed.push(finding.nemesis),
                Some(problem) => count.skip(format!("{}: {problem}", finding.nemesis.name())),
            }
        }
        // The kill nemesis needs only namespaces and mounts, which every cluster needs.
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
        let started = Instant::now();
        let budget = Duration::from_secs(self.seconds);
        match binary_info::failpoints(&self.hurt_binary).await {
            Ok(_) => self.failpoints(count).await?,
            Err(error) => count.skip(format!("{FAILPOINTS} failpoints: {error:#}")),
        }
        self.workflows(binary, count).await?;
        if [Nemesis::SyncDelay, Nemesis::Partition].iter().all(|nemesis| allowed.contains(nemesis)) {
            self.cluster_test(binary, "liveness", &self.liveness_request(), count).await?;
        } else {
            count.skip("liveness: it needs sync-delay and partition".into());
        }
        let mut workloads = Workload::ALL.to_vec();
        Rng::with_seed(self.seed).shuffle(&mut workloads);
        let mut deck = NemesisDeck::of(self.seed, allowed.to_vec());
        for (number, workload) in workloads.into_iter().cycle().enumerate() {
            // On a slow host, the tests above use up the budget.
            if number > 0 && started.elapsed() + RUN_DURATION_MAX > budget {
                break;
            }
            let seed = self.seed.wrapping_add(number as u64);
            let drawn = plan_run(seed, Some(workload), &mut deck);
            let request = RunRequest {
                workload,
                nemeses: drawn.nemeses,
                explicit_faults: Vec::new(),
                nodes: NODES_DEFAULT,
                seed,
                time: TIME,
                env: Vec::new(),
                write_back: false,
            };
            self.cluster_test(binary, &workload.name(), &request, count).await?;
        }
        Ok(())
    }

    fn liveness_request(&self) -> RunRequest {
        RunRequest {
            workload: Workload::Submit,
            nemeses: Vec::new(),
            explicit_faults: vec![permanent::plan(self.seed, TIME, SLOW_SYNC_MS)],
            nodes: if Rng::with_seed(self.seed).bool() { 5 } else { 3 },
            seed: self.seed,
            time: TIME,
            env: Vec::new(),
            write_back: false,
        }
    }

    /// Tests a sample of failpoints, and repeats it once if the verdict is unknown. A failpoint that a slow host
    /// does not reach in time is skipped here, whereas `jst failpoints` reports it as a failure.
    async fn failpoints(&self, count: &mut TestCounts) -> anyhow::Result<()> {
        let sample = |dir: &str| {
            FailpointsArgs::some(FAILPOINTS, self.seed, FAILPOINTS_TIME_S, self.dir.join(dir))
                .run(&self.hurt_binary)
        };
        let mut outcome = sample("failpoints").await?;
        if outcome.invalid.is_empty() && !outcome.unknown.is_empty() {
            println!("  the failpoint tests were inconclusive; repeating them");
            outcome = sample("failpoints-again").await?;
        }
        outcome.unreached.iter().for_each(|name| count.skip(format!("failpoint {name}: not reached")));
        let passed = outcome.invalid.is_empty() && outcome.unknown.is_empty();
        count.record(format!("{FAILPOINTS} failpoints"), passed);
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
        count.record(format!("workflows-{}", self.seed), exit_code == Some(0));
        Ok(())
    }

    /// Performs one test run, and repeats it once if the verdict is unknown.
    async fn cluster_test(
        &self,
        binary: &Path,
        kind: &str,
        request: &RunRequest,
        count: &mut TestCounts,
    ) -> anyhow::Result<()> {
        let name = format!("{kind}-{}", request.seed);
        let mut outcome = request.run(binary, &self.dir.join(&name)).await?;
        let mut label = name.clone();
        if outcome.verdict == Verdict::Unknown {
            println!("  {name} was inconclusive; repeating it");
            label = format!("{name} (unknown at first)");
            outcome = request.run(binary, &self.dir.join(format!("{name}-again"))).await?;
        }
        let passed = is_valid(&outcome);
        count.record(
            if passed {
                label
            } else {
                format!("{label}: {:?} {}", outcome.verdict, outcome.problems_text())
            },
            passed,
        );
        Ok(())
    }
}

fn is_valid(outcome: &RunOutcome) -> bool {
    outcome.verdict == Verdict::Valid
}

impl TestCounts {
    fn skip(&mut self, test: String) {
        println!("SKIPPED {test}");
        self.skipped.push(test);
    }

    fn record(&mut self, test: String, passed: bool) {
        if passed { &mut self.passed } else { &mut self.failed }.push(test);
    }

    fn print(&self) {
        for (status, tests) in
            [("passed", &self.passed), ("FAILED", &self.failed), ("skipped", &self.skipped)]
        {
            tests.iter().for_each(|test| println!("{status:<8} {test}"));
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
