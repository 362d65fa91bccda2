//! The test runner. It builds the tests with Cargo and runs each one in its own process, with a timeout.
//!
//! One pool serves all test binaries, so a slow test does not delay the next binary. A failed test is never
//! retried, because an intermittent failure may be a race in the product.

mod discovery;
mod execution;
mod options;
mod report;
mod selection;

use std::process::ExitCode;

use options::{Options, USAGE};
use report::Report;
use selection::Selection;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

const EXIT_USAGE: u8 = 2;
const EXIT_INTERRUPTED: u8 = 130;

fn main() -> ExitCode {
    match Options::parse(std::env::args().skip(1)) {
        Ok(Some(options)) => run(&options).unwrap_or_else(|error| {
            eprintln!("error: {error}");
            ExitCode::FAILURE
        }),
        Ok(None) => {
            println!("{USAGE}");
            ExitCode::SUCCESS
        }
        Err(error) => {
            eprintln!("error: {error}\n\n{USAGE}");
            ExitCode::from(EXIT_USAGE)
        }
    }
}

fn run(options: &Options) -> Result<ExitCode> {
    let binaries = discovery::build(&options.cargo_arguments)?;
    options.selection.check_lines(&binaries)?;
    let batches = execution::plan(&binaries, options);
    let Some(first) = batches.first() else {
        return Err("no test matched; check the filters, and note that slow tests need --slow".into());
    };
    let file_name = match options.selection {
        Selection::Long(_) => "long-test-durations.tsv",
        _ if options.slow => "slow-test-durations.tsv",
        Selection::Rest(_) => "rest-test-durations.tsv",
        Selection::All | Selection::Quick(_) => "test-durations.tsv",
    };
    let durations_path = first.binary.profile_directory().join(file_name);
    let selected = batches.iter().map(|batch| batch.tests.len()).sum();
    let mut report = Report::new(selected, binaries.iter().map(|binary| binary.tests.len()).sum());

    execution::handle_signals()?;
    println!("Running {selected} tests in up to {} processes", options.jobs);
    execution::run_all(&batches, options, |outcome| report.record(outcome));
    report.finish(&durations_path);
    Ok(if execution::is_interrupted() {
        ExitCode::from(EXIT_INTERRUPTED)
    } else if report.all_passed() {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}
