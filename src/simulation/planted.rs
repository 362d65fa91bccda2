//! Tests the state machine simulation itself. Each of its planted bugs is enabled in turn, and seeds are run
//! until one fails.
//!
//! `RAFTSMAN_PLANTED_BUG=name` selects one bug, and `RAFTSMAN_SEEDS=n` gives up after n seeds instead of
//! [`SEEDS_MAX`].

use std::fmt::Write as _;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use parking_lot::Mutex;

use super::tests::{CHECK_EVERY, env_number, simulate};
use crate::fault_injection::planted::{ALL, BugInfo, Suite, VARIABLE, plant_in_thread};

/// A bug counts as missed if this many seeds pass.
const SEEDS_MAX: u64 = 50;

/// The seed that detected a bug, with its failure message.
type Found = Option<(u64, String)>;

fn look_for(bug_info: &BugInfo, seeds: u64) -> Found {
    plant_in_thread(Some(bug_info.bug));
    let found = (0..seeds).find_map(|seed| simulate(seed, CHECK_EVERY).err().map(|failure| (seed, failure)));
    plant_in_thread(None);
    found
}

fn line(bug_info: &BugInfo, found: &Found) -> String {
    let BugInfo { name, guarantee, lts, checker, .. } = bug_info;
    let mut line = format!("{name:<30} guarantee {guarantee} {lts:<4} {checker:<3} ");
    match found {
        Some((seed, failure)) => {
            let message: String = failure.lines().next().unwrap_or_default().chars().take(170).collect();
            write!(line, "caught after {:>2} seeds: {message}", seed + 1)
                .expect("writing to a String cannot fail");
        }
        None => line += "MISSED",
    }
    line
}

#[test]
fn simulation_detects_every_planted_bug() {
    let only = std::env::var(VARIABLE).ok();
    let wanted = |bug_info: &&BugInfo| {
        bug_info.suite == Suite::World && only.as_ref().is_none_or(|only| only == bug_info.name)
    };
    let bugs: Vec<&BugInfo> = ALL.iter().filter(wanted).collect();
    let seeds = env_number("RAFTSMAN_SEEDS").unwrap_or(SEEDS_MAX);
    let (next, found) = (AtomicUsize::new(0), Mutex::new(vec![None; bugs.len()]));
    let work = || {
        while let Some((at, bug_info)) = Some(next.fetch_add(1, Ordering::Relaxed))
            .and_then(|at| bugs.get(at).map(|bug_info| (at, bug_info)))
        {
            let outcome = look_for(bug_info, seeds);
            println!("{}", line(bug_info, &outcome));
            found.lock()[at] = outcome;
        }
    };
    // `jst` finds a result by the first word of its line. On one core, the test's name would precede the first result.
    println!();
    let cores = thread::available_parallelism().map_or(1, usize::from);
    thread::scope(|scope| (0..cores).for_each(|_| drop(scope.spawn(work))));
    let found = found.into_inner();
    let missed: Vec<&str> =
        bugs.iter().zip(&found).filter(|(_, found)| found.is_none()).map(|(bug, _)| bug.name).collect();
    println!("{} of {} caught within {seeds} seeds", bugs.len() - missed.len(), bugs.len());
    assert!(!bugs.is_empty(), "this suite has no planted bug named {only:?}");
    assert!(missed.is_empty(), "missed: {}", missed.join(", "));
}
