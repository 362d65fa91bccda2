//! Tests the full-cluster simulation itself. For each of its planted bugs, seeds are run until one fails in
//! the checker that must detect the bug.

use std::collections::{BTreeMap, BTreeSet};
use std::process::ExitCode;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;

use super::batch::run_in_child;
use crate::fault_injection::planted::{self, ALL, BugInfo, Suite};

/// A bug counts as missed if this many seeds do not detect it.
const SEEDS_MAX: u64 = 50;

/// The results of the seeds for one bug.
#[derive(Debug, Default)]
struct Found {
    /// The lowest seed that failed in the bug's checker.
    caught: Option<(u64, String)>,
    /// The seeds that failed in other checkers.
    otherwise: BTreeMap<u64, String>,
}

/// Tests all bugs of this suite, or the named bug of any suite.
pub(super) fn run(only: Option<&str>, jobs: usize) -> ExitCode {
    let bugs: Vec<&BugInfo> = match only {
        Some(name) => planted::find(name).into_iter().collect(),
        None => ALL.iter().filter(|bug_info| bug_info.suite == Suite::Simulation).collect(),
    };
    if bugs.is_empty() {
        eprintln!("unknown planted bug {only:?}");
        return ExitCode::from(2);
    }
    let mut missed = 0;
    for bug_info in &bugs {
        let found = look_for(bug_info, jobs);
        println!("{}", line(bug_info, &found));
        missed += usize::from(found.caught.is_none());
    }
    println!("{} of {} planted bugs caught within {SEEDS_MAX} seeds", bugs.len() - missed, bugs.len());
    if missed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn look_for(bug_info: &BugInfo, jobs: usize) -> Found {
    let (next, found) = (AtomicU64::new(0), Mutex::new(Found::default()));
    let work = || {
        loop {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if seed >= SEEDS_MAX || found.lock().caught.is_some() {
                return;
            }
            let output = run_in_child(seed, &BTreeSet::new(), Some(bug_info.name));
            if output.passed {
                continue;
            }
            let mut found = found.lock();
            let is_rule = output.failure.contains(&format!(": {}: ", bug_info.checker));
            if !is_rule {
                found.otherwise.insert(seed, output.failure);
            } else if found.caught.as_ref().is_none_or(|(earlier, _)| seed < *earlier) {
                found.caught = Some((seed, output.failure));
            }
        }
    };
    std::thread::scope(|scope| (0..jobs).for_each(|_| drop(scope.spawn(work))));
    found.into_inner()
}

fn line(bug_info: &BugInfo, found: &Found) -> String {
    let BugInfo { name, checker, .. } = bug_info;
    let short = |output: &str| output.chars().take(220).collect::<String>();
    let mut line = match &found.caught {
        Some((seed, output)) => format!("{name}: caught by {checker} at seed {seed}: {}", short(output)),
        None => format!("{name}: MISSED by {checker} in {SEEDS_MAX} seeds"),
    };
    if let Some((seed, output)) = found.otherwise.first_key_value() {
        let others = found.otherwise.len();
        line += &format!("\n  {others} seeds failed in another checker, first {seed}: {}", short(output));
    }
    line
}
