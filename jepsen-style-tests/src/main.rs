//! `jst`: Jepsen-style tests that inject faults into real Raftsman clusters and check the recorded histories.

mod checker;
pub(crate) mod clients;
pub(crate) mod cluster;
pub(crate) mod commands;
mod generator;
pub(crate) mod history;
pub(crate) mod host;
mod nemesis;
mod report;
mod workflows;
mod workload;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context as _;
use clap::Parser as _;
use clap::builder::{PossibleValuesParser, TypedValueParser as _};

use cluster::access::Setup;
use cluster::language::Language;
use commands::coverage::RunPlan;
use commands::negative_control::NegativeControl;
use commands::run::RunConfig;
use nemesis::Nemesis;
use workload::Workload;

/// The exit code of an inconclusive test run.
const UNKNOWN: u8 = 2;
/// The duration of a sync when `--liveness` makes all disks slow.
const SLOW_SYNC_MS: u32 = 1_000;

/// Injects faults into real Raftsman clusters and checks the recorded histories.
#[derive(clap::Parser, Debug)]
#[command(name = "jst")]
struct Jst {
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand, Debug)]
enum Command {
    /// Run one workload on a cluster while injecting faults. Requires root and a `raftsman` binary.
    Run(RunArgs),
    /// Run the workloads of workflows, gates, calendars and checkpoints on a cluster while injecting faults. Requires
    /// root and a `raftsman` binary.
    Workflows(commands::workflows::WorkflowsArgs),
    /// Repeat test runs with consecutive seeds, and append a summary row to a table.
    Soak(commands::soak::SoakArgs),
    /// Run a seeded sample of cluster tests. Exits with 0 if nothing failed.
    Ci(commands::ci::CiArgs),
    /// Perform the fixed list of test runs that uses every workload and nemesis. Exits with 0 if nothing failed.
    Coverage(commands::coverage::CoverageArgs),
    /// Trigger a panic at every failpoint and check the resulting histories.
    Failpoints(commands::failpoints::FailpointsArgs),
    /// Run short tests with a damaged file, a lagging node and a leader restart. Exits with 0 if nothing was
    /// lost. Does not require root.
    Damage(commands::damage::DamageArgs),
    /// Check the history of a finished test run. Exits with 0 if it is valid, 1 if invalid and 2 if unknown.
    Check(commands::check::CheckArgs),
    Fuzz(commands::fuzz::FuzzArgs),
    /// Report which nemeses this host supports.
    Doctor,
    /// Remove the namespaces, mounts and processes that killed test runs left behind.
    Clean,
    #[command(hide = true)]
    TestTracker(commands::test_tracker::TestTracker),
    #[command(hide = true)]
    TestSubmitter(commands::test_submitter::TestSubmitter),
}

#[derive(clap::Args, Debug)]
struct RunArgs {
    /// The workload that the clients run.
    #[arg(long, value_enum)]
    workload: Workload,
    /// Nemeses to enable, separated by commas. Default: those of the workload.
    #[arg(long, value_enum, value_delimiter = ',')]
    nemesis: Vec<Nemesis>,
    /// SDKs that take part, separated by commas. The TaskTrackers take them in turn, and Python and Java also add a client.
    /// Default: all, or rust with --released.
    #[arg(long, value_enum, value_delimiter = ',')]
    languages: Vec<Language>,
    /// Keep a majority healthy, make other disk and network faults last for the whole --time, and require jobs
    /// to run meanwhile. The seed selects the faults.
    #[arg(long, conflicts_with_all = ["nemesis", "explicit_faults"])]
    liveness: bool,
    /// The number of JobTrackers.
    #[arg(long, default_value_t = cluster::topology::NODES_DEFAULT)]
    #[arg(value_parser = PossibleValuesParser::new(["3", "5"]).try_map(|count| count.parse::<usize>()))]
    nodes: usize,
    /// How the cluster is set up.
    #[arg(long, value_enum, default_value_t)]
    setup: Setup,
    /// Seed for all random choices. Default: a random seed.
    #[arg(long)]
    seed: Option<u64>,
    /// Duration of fault injection, in seconds.
    #[arg(long, default_value_t = 60)]
    time: u64,
    /// Path of the `raftsman` binary. Default: the release build.
    #[arg(long, env = "JST_BINARY")]
    binary: Option<PathBuf>,
    /// Path of the older release that the JobTrackers start with, for `--nemesis upgrade`.
    #[arg(long, env = "JST_RELEASED_BINARY")]
    released: Option<PathBuf>,
    /// Directory in which the test run is stored. Default: `runs/<workload>-<seed>`.
    #[arg(long)]
    dir: Option<PathBuf>,
    /// Run a negative control: disable a safety mechanism, so that the checker must report a violation.
    #[arg(long, value_enum)]
    control: Option<NegativeControl>,
    /// Inject this fault instead of a random schedule, for example `kill:at=1000,hold=0,aim=leader`. Can be
    /// repeated.
    #[arg(long = "fault", value_name = "FAULT")]
    explicit_faults: Vec<generator::schedule::PlannedFault>,
    /// Write disks back every two seconds, even without fsync. Otherwise a power loss discards all unsynced
    /// data.
    #[arg(long)]
    write_back: bool,
    /// Set an environment variable (NAME=VALUE) for the JobTrackers and TaskTrackers. Can be repeated.
    #[arg(long = "env")]
    environment: Vec<String>,
}

fn main() -> ExitCode {
    match execute(Jst::parse().command) {
        Ok(code) => code,
        // An error in the harness proves nothing about the product.
        Err(error) => {
            eprintln!("jst: {error:#}");
            ExitCode::from(UNKNOWN)
        }
    }
}

fn execute(command: Command) -> anyhow::Result<ExitCode> {
    match command {
        Command::Run(args) => run_one(&args.into_config()?),
        Command::Workflows(workflows) => {
            let product = binary(workflows.binary.clone())?;
            let verdict = runtime()?.block_on(async {
                tokio::select! {
                    verdict = workflows.run(&product) => verdict,
                    () = raftsman::shutdown_signal() => anyhow::bail!("interrupted"),
                }
            })?;
            Ok(commands::check::exit_code(verdict))
        }
        Command::Soak(soak) => {
            let product = binary(soak.binary.clone())?;
            let passed = runtime()?.block_on(soak.run(&product))?;
            Ok(if passed { ExitCode::SUCCESS } else { ExitCode::FAILURE })
        }
        Command::Ci(ci) => {
            let product = binary(ci.binary.clone())?;
            let passed = runtime()?.block_on(ci.run(&product))?;
            Ok(if passed { ExitCode::SUCCESS } else { ExitCode::FAILURE })
        }
        Command::Coverage(coverage) => {
            let passed = runtime()?.block_on(coverage.run())?;
            Ok(if passed { ExitCode::SUCCESS } else { ExitCode::FAILURE })
        }
        Command::Failpoints(failpoints) => {
            let product = binary(failpoints.binary.clone())?;
            let outcome = runtime()?.block_on(failpoints.run(&product))?;
            Ok(if outcome.has_passed() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
        }
        Command::Fuzz(fuzz) => {
            let product = binary(fuzz.binary.clone())?;
            let passed = runtime()?.block_on(fuzz.run(&product))?;
            Ok(if passed { ExitCode::SUCCESS } else { ExitCode::FAILURE })
        }
        Command::Damage(campaign) => {
            let product = binary(campaign.binary.clone())?;
            let passed = tokio::task::LocalSet::new().block_on(&runtime()?, campaign.run(&product))?;
            Ok(if passed { ExitCode::SUCCESS } else { ExitCode::FAILURE })
        }
        Command::Check(check) => check.run(),
        Command::Doctor => doctor(),
        Command::Clean => {
            let cleaned = host::sandbox::clean()?;
            println!("{} runs cleaned up {}", cleaned.len(), cleaned.join(" "));
            Ok(ExitCode::SUCCESS)
        }
        Command::TestSubmitter(submitter) => submitter.run().map(|()| ExitCode::SUCCESS),
        Command::TestTracker(tracker) => {
            let _guard = cluster::fault_injection::arm();
            tracker.run().map(|()| ExitCode::SUCCESS)
        }
    }
}

impl RunArgs {
    /// Returns what the arguments ask for, with the defaults filled in.
    fn plan(&self) -> RunPlan {
        let (seed, time) =
            (self.seed.unwrap_or_else(|| fastrand::u64(..1_000_000)), Duration::from_secs(self.time));
        let mut explicit_faults = self.explicit_faults.clone();
        if self.liveness {
            explicit_faults.push(nemesis::permanent::plan(seed, time, SLOW_SYNC_MS));
        }
        let use_defaults = self.nemesis.is_empty() && explicit_faults.is_empty();
        let nemeses = if use_defaults { self.workload.nemeses().to_vec() } else { self.nemesis.clone() };
        let languages = match (self.languages.is_empty(), &self.released) {
            (false, _) => self.languages.clone(),
            (true, Some(_)) => vec![Language::Rust],
            (true, None) => Language::ALL.to_vec(),
        };
        let (setup, workloads, workflow_workloads) = (self.setup, vec![self.workload], Vec::new());
        RunPlan { setup, workloads, workflow_workloads, languages, nemeses, explicit_faults, seed, time }
    }

    fn into_config(self) -> anyhow::Result<RunConfig> {
        let RunPlan { setup, languages, nemeses, explicit_faults, seed, time, .. } = self.plan();
        let name = format!("{}-{seed}", self.workload.name());
        let pair = |text: &String| {
            let (name, value) = text.split_once('=')?;
            Some((name.to_owned(), value.to_owned()))
        };
        let env: Option<Vec<_>> = self.environment.iter().map(pair).collect();
        Ok(RunConfig {
            setup,
            workload: self.workload,
            nemeses,
            languages,
            nodes: self.nodes,
            seed,
            time,
            binary: binary(self.binary)?,
            dir: self.dir.unwrap_or_else(|| PathBuf::from("runs").join(name)),
            explicit_faults,
            write_back: self.write_back,
            env: env.context("--env takes NAME=VALUE")?,
            control: self.control,
            released: self.released.map(std::fs::canonicalize).transpose()?,
        })
    }
}

/// Returns the absolute path of the given binary. The default is the release build.
fn binary(given: Option<PathBuf>) -> anyhow::Result<PathBuf> {
    let built = || {
        let target =
            std::env::var_os("CARGO_TARGET_DIR").map_or_else(|| PathBuf::from("target"), PathBuf::from);
        target.join("release/raftsman")
    };
    let path = given.unwrap_or_else(built);
    std::fs::canonicalize(&path).with_context(|| format!("{}: build it with `make build`", path.display()))
}

fn run_one(config: &RunConfig) -> anyhow::Result<ExitCode> {
    println!("{}", config.rerun());
    let summary = runtime()?.block_on(async {
        tokio::select! {
            summary = commands::run::run(config) => summary,
            () = raftsman::shutdown_signal() => anyhow::bail!("interrupted"),
        }
    })?;
    println!(
        "  {} operations succeeded, {} rejected, {} unknown; stored in {}",
        summary.acknowledged,
        summary.rejected,
        summary.unknown,
        config.dir.display()
    );
    println!("  faults: {}", summary.faults_text());
    summary.problems.iter().for_each(|problem| println!("  PROBLEM: {problem}"));
    let started_ns = host::timestamps::monotonic_ns();
    let verdict = commands::check::check_directory(&config.dir, true)?;
    println!("  checked in {:.1?}", Duration::from_nanos(host::timestamps::monotonic_ns() - started_ns));
    Ok(if summary.problems.is_empty() { commands::check::exit_code(verdict) } else { ExitCode::FAILURE })
}

fn doctor() -> anyhow::Result<ExitCode> {
    let findings = runtime()?.block_on(commands::doctor::probe_nemeses(Nemesis::ALL.to_vec()))?;
    let mut skipped = 0;
    for finding in &findings {
        let name = finding.nemesis.name();
        match &finding.problem {
            None => println!("{name:14} allowed"),
            Some(problem) => println!("{name:14} SKIPPED: {problem}"),
        }
        skipped += usize::from(finding.problem.is_some());
    }
    println!("{} nemeses: {} allowed, {skipped} skipped", findings.len(), findings.len() - skipped);
    Ok(ExitCode::SUCCESS)
}

/// Builds a single-threaded runtime. Child processes are killed when the thread that started them exits, and
/// only this thread is in the router's network namespace.
fn runtime() -> anyhow::Result<tokio::runtime::Runtime> {
    Ok(tokio::runtime::Builder::new_current_thread().enable_all().build()?)
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_command_line_is_consistent() {
        <crate::Jst as clap::CommandFactory>::command().debug_assert();
    }

    #[test]
    fn cluster_tests_of_planted_bugs_are_valid() {
        let mut checked = 0;
        for entry in std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/planted")).unwrap() {
            let patch = std::fs::read_to_string(entry.unwrap().path()).unwrap();
            let line = patch.lines().find_map(|line| line.strip_prefix("Command: ")).unwrap();
            if !line.starts_with("jst ") {
                continue;
            }
            let parsed = <crate::Jst as clap::Parser>::try_parse_from(line.split_whitespace()).unwrap();
            let crate::Command::Run(args) = parsed.command else { panic!("expected `jst run`: {line}") };
            let time = std::time::Duration::from_secs(args.time);
            assert!(args.explicit_faults.iter().all(|fault| fault.at + fault.hold <= time), "{line}");
            checked += 1;
        }
        assert!(checked >= 11, "only {checked} planted bugs use a real cluster");
    }

    /// The commands are only parsed, because they need root and take minutes. `make jepsen-clusters` runs a sample.
    #[test]
    fn documented_commands_are_valid() {
        let pages = [include_str!("../README.md"), include_str!("../fuzz/README.md")];
        let pieces = pages.iter().flat_map(|page| page.split(['\n', '`', '#']));
        let shown: Vec<&str> = pieces.filter(|piece| piece.starts_with("jst ")).collect();
        assert!(shown.len() > 10, "{shown:?}");
        for line in shown {
            if let Err(error) = <crate::Jst as clap::Parser>::try_parse_from(line.split_whitespace()) {
                assert_eq!(error.kind(), clap::error::ErrorKind::DisplayHelp, "{line}: {error}");
            }
        }
    }
}
