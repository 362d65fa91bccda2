//! Prints progress, the output of failed tests, the slowest tests and the totals.

use std::cmp::Reverse;
use std::io::{IsTerminal as _, Write as _, stdout};
use std::path::Path;
use std::time::Duration;

use crate::execution::Outcome;

const SLOWEST_SHOWN: usize = 10;
/// The approximate number of progress lines in output that is not a terminal, such as a CI log.
const PROGRESS_LINES: usize = 20;

pub(crate) struct Report {
    selected: usize,
    total: usize,
    passed: usize,
    failed: usize,
    outcomes: Vec<Outcome>,
}

impl Report {
    pub(crate) fn new(selected: usize, total: usize) -> Report {
        Report { selected, total, passed: 0, failed: 0, outcomes: Vec::new() }
    }

    pub(crate) fn record(&mut self, mut outcome: Outcome) {
        self.passed += outcome.passed;
        self.failed += outcome.failed;
        let output = std::mem::take(&mut outcome.output);
        if outcome.failed > 0 {
            println!("\n{}\n{}\n", failure_line(&outcome), output.trim());
        }
        self.outcomes.push(outcome);

        let finished = self.passed + self.failed;
        let progress = format!("{finished}/{} finished, {} failed", self.selected, self.failed);
        if stdout().is_terminal() {
            print!("\r{progress}");
            let _closed = stdout().flush();
        } else if finished.is_multiple_of(self.selected.div_ceil(PROGRESS_LINES)) {
            println!("{progress}");
        }
    }

    /// Prints the summary. Every test that was not started counts as skipped.
    pub(crate) fn finish(&mut self, durations_path: &Path) {
        self.outcomes.sort_by_key(|outcome| Reverse((outcome.cpu_time, outcome.duration)));
        println!("\nSlowest tests (CPU time, wall time):");
        for outcome in self.outcomes.iter().take(SLOWEST_SHOWN) {
            let (cpu, wall) = (outcome.cpu_time.as_secs_f64(), outcome.duration.as_secs_f64());
            println!("{cpu:8.1} s {wall:8.1} s  {}", outcome.name);
        }
        let total: Duration = self.outcomes.iter().map(|outcome| outcome.cpu_time).sum();
        println!("All tests took {:.0} s of CPU time", total.as_secs_f64());
        let row = |outcome: &Outcome| {
            let (cpu, wall) = (outcome.cpu_time.as_secs_f64(), outcome.duration.as_secs_f64());
            format!("{cpu:.2}\t{wall:.3}\t{}\n", outcome.name)
        };
        match std::fs::write(durations_path, self.outcomes.iter().map(row).collect::<String>()) {
            Ok(()) => println!("All durations are in {}\n", durations_path.display()),
            Err(error) => eprintln!("warning: cannot write {}: {error}", durations_path.display()),
        }
        for outcome in self.outcomes.iter().filter(|outcome| outcome.failed > 0) {
            println!("{}", failure_line(outcome));
        }
        let skipped = self.total - self.passed - self.failed;
        println!("{} passed, {} failed, {skipped} skipped", self.passed, self.failed);
    }

    pub(crate) fn all_passed(&self) -> bool {
        self.passed == self.selected
    }
}

fn failure_line(outcome: &Outcome) -> String {
    format!("FAILED {} ({}, after {:.1} s)", outcome.name, outcome.status, outcome.duration.as_secs_f64())
}
