//! The command line of `raftsman-simulation`.

use std::collections::BTreeSet;
use std::ops::Range;
use std::process::ExitCode;
use std::time::Duration;

use super::batch::{self, Batch, Seeds};
use super::options::{Mode, Options};
use super::single_seed;

const HELP: &str = "\
Simulates whole clusters from seeds: JobTrackers, TaskTrackers and JobClients in one process on virtual time.

Usage: raftsman-simulation --seed S | --seeds A..B | --seconds N | --regressions FILE [options]

  --seed S            Run one seed
  --seeds A..B        Run the seeds from A up to but excluding B
  --seconds N         Keep starting seeds for N seconds of real time
  --from S            The first seed for --seconds (default: 0)
  --at-least N        Run at least N seeds, even if --seconds has elapsed
  --regressions FILE  First run the seeds in FILE, one per line; `#` starts a comment
  --liveness          Keep a majority healthy, make all other faults permanent, and require jobs to run
  --twice             Run every seed twice and fail if the traces differ (default: every twentieth)
  --minimise          Rerun a failing seed with fewer and fewer faults
  --skip N,M          Omit the faults with these numbers
  --jobs N            The number of parallel processes (default: one per core)
  --faults            List a seed's faults and exit
  --trace             Run one seed in this process and print all events to stderr
  --of TEXT           Run one seed in this process and print the commands and replies that contain TEXT
  --help              Print this help

Exit codes:
  0  All seeds passed
  1  A seed failed, or two traces differed
  2  Coverage was too low to be conclusive, or the command line is invalid";

#[derive(Clone, Debug, Default)]
struct Args {
    help: bool,
    mode: Mode,
    seeds: Vec<u64>,
    regressions: Vec<u64>,
    seconds: Option<u64>,
    from: u64,
    at_least: u64,
    twice: bool,
    minimise: bool,
    skip: BTreeSet<usize>,
    jobs: Option<usize>,
    faults: bool,
    trace: bool,
    batch_from_args: Option<String>,
    /// Whether to run the seed in this process instead of a child process.
    here: bool,
}

/// The entry point of `raftsman-simulation`.
pub fn main() -> ExitCode {
    raftsman_state_machine::use_small_thresholds();
    let args = match parse(std::env::args().skip(1)) {
        Ok(args) => args,
        Err(problem) => {
            eprintln!("{problem}\n\n{HELP}");
            return ExitCode::from(2);
        }
    };
    if args.help {
        println!("{HELP}");
        return ExitCode::SUCCESS;
    }
    if !cfg!(tokio_unstable) {
        eprintln!("built without `--cfg tokio_unstable`, so seeds may not be reproducible");
    }
    match args.seeds.as_slice() {
        [seed] if args.faults => list_faults(&Options::draw(*seed, args.mode)),
        [seed] if args.here || args.trace || args.batch_from_args.is_some() => {
            single_seed::run(*seed, args.mode, &args.skip, args.trace, args.batch_from_args.as_deref())
        }
        _ => batch::run(&batch_from_args(args)),
    }
}

fn parse(mut arguments: impl Iterator<Item = String>) -> Result<Args, String> {
    let mut args = Args::default();
    while let Some(argument) = arguments.next() {
        let mut value = || arguments.next().ok_or_else(|| format!("{argument} requires a value"));
        match argument.as_str() {
            "--help" | "-h" => args.help = true,
            "--seed" => args.seeds.push(number(&value()?)?),
            "--seeds" => args.seeds.extend(range(&value()?)?),
            "--seconds" => args.seconds = Some(number(&value()?)?),
            "--from" => args.from = number(&value()?)?,
            "--at-least" => args.at_least = number(&value()?)?,
            "--regressions" => args.regressions.extend(read_seed_file(&value()?)?),
            "--liveness" => args.mode = Mode::Liveness,
            "--twice" => args.twice = true,
            "--minimise" => args.minimise = true,
            "--skip" => args.skip = value()?.split(',').map(number).collect::<Result<_, _>>()?,
            "--jobs" => args.jobs = Some(number(&value()?)?),
            "--faults" => args.faults = true,
            "--trace" => args.trace = true,
            "--of" => args.batch_from_args = Some(value()?),
            "--here" => args.here = true,
            other => return Err(format!("unknown argument {other:?}")),
        }
    }
    let has_work = !args.seeds.is_empty() || !args.regressions.is_empty() || args.seconds.is_some();
    if has_work || args.help {
        Ok(args)
    } else {
        Err("no seeds to run; pass --seed, --seeds, --seconds or --regressions".into())
    }
}

fn batch_from_args(args: Args) -> Batch {
    let Args { mode, regressions, seeds, seconds, from, at_least, twice, minimise, skip, jobs, .. } = args;
    let listed: Vec<u64> = regressions.into_iter().chain(seeds).collect();
    let seeds = match seconds {
        Some(seconds) => Seeds::While { listed, from, within: Duration::from_secs(seconds), at_least },
        None => Seeds::Listed(listed),
    };
    Batch { seeds, mode, twice, minimise, skip, jobs: jobs.unwrap_or_else(cores) }
}

fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

fn number<T: std::str::FromStr>(text: &str) -> Result<T, String> {
    text.trim().parse().map_err(|_| format!("{text:?} is not a number"))
}

fn range(text: &str) -> Result<Range<u64>, String> {
    let (from, to) = text.split_once("..").ok_or_else(|| format!("{text:?} is not a range like 0..100"))?;
    Ok(number(from)?..number(to)?)
}

fn read_seed_file(path: &str) -> Result<Vec<u64>, String> {
    let text = std::fs::read_to_string(path).map_err(|error| format!("{path}: {error}"))?;
    let seeds = text.lines().map(|line| line.split('#').next().unwrap_or_default().trim());
    seeds.filter(|line| !line.is_empty()).map(number).collect()
}

fn list_faults(options: &Options) -> ExitCode {
    for (number, fault) in options.faults.iter().enumerate() {
        println!("{number:>3} at {:>6} ms for {:>5} ms: {:?}", fault.at, fault.duration, fault.kind);
    }
    if let Some(scenario) = &options.scenario {
        println!("permanent: {}", scenario.describe(|position| format!("#{position}")));
    }
    ExitCode::SUCCESS
}

#[cfg(test)]
mod tests {
    use super::parse;

    fn split_arguments(line: &str) -> impl Iterator<Item = String> {
        line.split(' ').map(str::to_owned).collect::<Vec<_>>().into_iter()
    }

    #[test]
    fn missing_seeds_and_unknown_arguments_are_rejected() {
        for line in ["--twice", "--seeds 3", "--seed x", "--seconds", "--what"] {
            assert!(parse(split_arguments(line)).is_err(), "{line:?} was accepted");
        }
        assert_eq!(
            parse(split_arguments("--seeds 3..5 --seed 9")).expect("the arguments are valid").seeds,
            [3, 4, 9]
        );
    }
}
