//! Parses the runner's command line.

use std::num::NonZero;
use std::time::Duration;

use raftsman_test_kit::suites::Suites;

use crate::Result;
use crate::selection::Selection;

pub(crate) const USAGE: &str = "\
Usage: run-tests [--quick LIST | --rest LIST | --long LIST] [--slow] [--jobs N] [--timeout SECONDS] [FILTER...] [-- CARGO ARGUMENTS]

  FILTER             Run only tests whose name, BINARY::MODULE::TEST, contains one of the filters
  --quick LIST       Leave out or sample the tests that the list names, as in tests/suites.txt
  --rest LIST        Run what --quick leaves out or samples; with --slow, the slow tests outside [long]
  --long LIST        Run the slow tests in [long]
  --slow             Run only the tests that are marked #[ignore = \"slow\"]
  --jobs N           Number of tests to run at a time (default: twice the number of cores)
  --timeout SECONDS  Kill a test and its children after this time (default: 600; 1800 with --slow)
  CARGO ARGUMENTS    Passed to `cargo test --no-run`

With UPDATE_EXPECT=1, the tests of each binary share one process and the sum of their timeouts.
Documentation tests are not included; `cargo test --doc` runs them.";

/// Both are longer than the deadline of a wait, whose failure message is more useful than a timeout.
const TIMEOUT: Duration = Duration::from_secs(600);
const SLOW_TIMEOUT: Duration = Duration::from_secs(1800);
/// Most tests spend more time waiting than computing.
const JOBS_PER_CORE: usize = 2;

#[derive(Default)]
pub(crate) struct Options {
    pub(crate) selection: Selection,
    pub(crate) slow: bool,
    pub(crate) jobs: usize,
    pub(crate) timeout: Duration,
    pub(crate) filters: Vec<String>,
    pub(crate) cargo_arguments: Vec<String>,
}

impl Options {
    /// Returns `None` if the arguments ask for help.
    pub(crate) fn parse(mut arguments: impl Iterator<Item = String>) -> Result<Option<Options>> {
        let cores = std::thread::available_parallelism().map_or(1, NonZero::get);
        let mut options = Options { jobs: JOBS_PER_CORE * cores, ..Options::default() };
        let mut timeout = None;
        while let Some(argument) = arguments.next() {
            match argument.as_str() {
                "-h" | "--help" => return Ok(None),
                "--quick" => options.selection = Selection::Quick(suites(&argument, arguments.next())?),
                "--rest" => options.selection = Selection::Rest(suites(&argument, arguments.next())?),
                "--long" => {
                    options.selection = Selection::Long(suites(&argument, arguments.next())?);
                    options.slow = true;
                }
                "--slow" => options.slow = true,
                "--jobs" => options.jobs = positive(&argument, arguments.next())?,
                "--timeout" => {
                    timeout = Some(Duration::from_secs(positive(&argument, arguments.next())? as u64));
                }
                "--" => options.cargo_arguments.extend(&mut arguments),
                flag if flag.starts_with('-') => return Err(format!("unknown option {flag}").into()),
                _ => options.filters.push(argument),
            }
        }
        options.timeout = timeout.unwrap_or(if options.slow { SLOW_TIMEOUT } else { TIMEOUT });
        Ok(Some(options))
    }

    pub(crate) fn matches(&self, name: &str) -> bool {
        self.filters.is_empty() || self.filters.iter().any(|filter| name.contains(filter))
    }
}

fn suites(flag: &str, path: Option<String>) -> Result<Suites> {
    let path = path.ok_or_else(|| format!("{flag} needs the path of a list"))?;
    let text = std::fs::read_to_string(&path).map_err(|error| format!("cannot read {path}: {error}"))?;
    Ok(Suites::parse(&text).map_err(|error| format!("{path}: {error}"))?)
}

fn positive(flag: &str, value: Option<String>) -> Result<usize> {
    let value = value.unwrap_or_default();
    let number = value.parse().map(NonZero::<usize>::get);
    number.map_err(|_| format!("{flag} needs a positive integer, not {value:?}").into())
}
