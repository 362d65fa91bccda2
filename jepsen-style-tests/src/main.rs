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

use commands::negative_control::NegativeControl;
use commands::run::RunConfig;
use nemesis::Nemesis;
use workload::Workload;

/// The exit code of a run that shows neither that all is well nor that something is wrong.
const UNKNOWN: u8 = 2;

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
    /// Run the workloads of workflows, gates and calendars on a cluster while injecting faults. Requires root and a
    /// `raftsman` binary.
    Workflows(commands::workflows::WorkflowsArgs),
    /// Repeat test runs with consecutive seeds, and append a summary row to a table.
    Soak(commands::soak::SoakArgs),
    /// Enable each planted bug and verify that the tests detect it. Exits with 1 if a bug is missed.
    Planted(commands::planted::PlantedArgs),
    /// Run a seeded sample of cluster tests, failpoints and planted bugs. Exits with 0 if nothing failed.
    Ci(commands::ci::CiArgs),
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
    #[arg(long = "fault")]
    told: Vec<generator::schedule::PlannedFault>,
    /// Write disks back every two seconds, even without fsync. Otherwise a power loss discards all unsynced
    /// data.
    #[arg(long)]
    write_back: bool,
    /// Set an environment variable (NAME=VALUE) for the JobTrackers and TaskTrackers. Can be repeated.
    #[arg(long = "env")]
    environment: Vec<String>,
}

fn main() -> ExitCode {
    match act(Jst::parse().command) {
        Ok(code) => code,
        // Nothing is known of the product then.
        Err(error) => {
            eprintln!("jst: {error:#}");
            ExitCode::from(UNKNOWN)
        }
    }
}

fn act(command: Command) -> anyhow::Result<ExitCode> {
    match command {
        Command::Run(args) => run_one(&args.order()?),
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
            let well = runtime()?.block_on(soak.run(&product))?;
            Ok(if well { ExitCode::SUCCESS } else { ExitCode::FAILURE })
        }
        Command::Ci(ci) => {
            let product = binary(ci.binary.clone())?;
            let well = runtime()?.block_on(ci.run(&product))?;
            Ok(if well { ExitCode::SUCCESS } else { ExitCode::FAILURE })
        }
        Command::Planted(planted) => {
            let product = binary(planted.binary.clone())?;
            let well = runtime()?.block_on(planted.run(&product))?;
            Ok(if well { ExitCode::SUCCESS } else { ExitCode::FAILURE })
        }
        Command::Failpoints(failpoints) => {
            let product = binary(failpoints.binary.clone())?;
            let outcome = runtime()?.block_on(failpoints.run(&product))?;
            Ok(if outcome.is_well() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
        }
        Command::Fuzz(fuzz) => {
            let product = binary(fuzz.binary.clone())?;
            let well = runtime()?.block_on(fuzz.run(&product))?;
            Ok(if well { ExitCode::SUCCESS } else { ExitCode::FAILURE })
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
            let _until_the_end = cluster::fault_injection::arm();
            tracker.run().map(|()| ExitCode::SUCCESS)
        }
    }
}

impl RunArgs {
    fn order(self) -> anyhow::Result<RunConfig> {
        let seed = self.seed.unwrap_or_else(|| fastrand::u64(..1_000_000));
        let drawn = self.nemesis.is_empty() && self.told.is_empty();
        let nemeses = if drawn { self.workload.nemeses().to_vec() } else { self.nemesis };
        let name = format!("{}-{seed}", self.workload.name());
        let pair = |text: &String| {
            let (name, value) = text.split_once('=')?;
            Some((name.to_owned(), value.to_owned()))
        };
        let env: Option<Vec<_>> = self.environment.iter().map(pair).collect();
        Ok(RunConfig {
            workload: self.workload,
            nemeses,
            seed,
            time: Duration::from_secs(self.time),
            binary: binary(self.binary)?,
            dir: self.dir.unwrap_or_else(|| PathBuf::from("runs").join(name)),
            told: self.told,
            write_back: self.write_back,
            env: env.context("--env takes NAME=VALUE")?,
            control: self.control,
            released: self.released.map(std::fs::canonicalize).transpose()?,
        })
    }
}

/// The one that was named, else the release build.
fn binary(given: Option<PathBuf>) -> anyhow::Result<PathBuf> {
    let built = || {
        let target =
            std::env::var_os("CARGO_TARGET_DIR").map_or_else(|| PathBuf::from("target"), PathBuf::from);
        target.join("release/raftsman")
    };
    let path = given.unwrap_or_else(built);
    std::fs::canonicalize(&path).with_context(|| {
        format!("{}: build it with `cargo build --release --features server`", path.display())
    })
}

fn run_one(order: &RunConfig) -> anyhow::Result<ExitCode> {
    println!("{}", order.rerun());
    let summary = runtime()?.block_on(async {
        tokio::select! {
            summary = commands::run::run(order) => summary,
            () = raftsman::shutdown_signal() => anyhow::bail!("interrupted"),
        }
    })?;
    println!(
        "  {} operations answered, {} refused, {} unknown; kept in {}",
        summary.answered,
        summary.refused,
        summary.unknown,
        order.dir.display()
    );
    println!("  faults: {}", summary.faults_text());
    summary.wrong.iter().for_each(|what| println!("  WRONG: {what}"));
    let began_ns = host::timestamps::monotonic_ns();
    let verdict = commands::check::judge(&order.dir, true)?;
    println!("  {:.1?} to judge", Duration::from_nanos(host::timestamps::monotonic_ns() - began_ns));
    Ok(if summary.wrong.is_empty() { commands::check::exit_code(verdict) } else { ExitCode::FAILURE })
}

fn doctor() -> anyhow::Result<ExitCode> {
    let findings = runtime()?.block_on(commands::doctor::ask(Nemesis::ALL.to_vec()))?;
    let mut skipped = 0;
    for finding in &findings {
        let name = finding.family.name();
        match &finding.problem {
            None => println!("{name:14} allowed"),
            Some(problem) => println!("{name:14} SKIPPED: {problem}"),
        }
        skipped += usize::from(finding.problem.is_some());
    }
    println!(
        "{} families of faults: {} allowed, {skipped} skipped",
        findings.len(),
        findings.len() - skipped
    );
    Ok(ExitCode::SUCCESS)
}

/// One thread: processes of a run die with the thread that started them, and it is the router's.
fn runtime() -> anyhow::Result<tokio::runtime::Runtime> {
    Ok(tokio::runtime::Builder::new_current_thread().enable_all().build()?)
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_command_line_is_consistent() {
        <crate::Jst as clap::CommandFactory>::command().debug_assert();
    }

    /// To run them takes root and minutes: `make jepsen` runs one of each kind.
    #[test]
    fn every_command_that_the_pages_show_is_understood() {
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
