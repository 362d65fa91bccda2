//! Finds a minimal set of faults that makes a seed fail, by delta debugging.

use std::collections::BTreeSet;
use std::time::Duration;

use raftsman_domain::{Clock, SystemClock};

use super::batch::{real_time_since, run_in_child};
use super::options::{Mode, Options};

/// The time limit for minimising one seed, so that a slow seed does not use up the time of the others.
const TIME_LIMIT: Duration = Duration::from_secs(300);

/// Removes faults, largest chunks first, while the seed still fails in the same way. Prints the remaining
/// faults.
pub(super) fn minimise(seed: u64, mode: Mode, skip: &BTreeSet<usize>, failure: &str) {
    let (count, signature) = (Options::draw(seed, mode).faults.len(), failure_signature(failure));
    let began = SystemClock.wall();
    let fails = |skip: &BTreeSet<usize>| {
        if real_time_since(began) > TIME_LIMIT {
            return false;
        }
        let output = run_in_child(seed, mode, skip);
        !output.passed && failure_signature(&output.failure) == signature
    };
    if !fails(skip) {
        println!("seed {seed} does not fail in the same way again");
        return;
    }
    let faults = (0..count).filter(|fault| !skip.contains(fault)).collect();
    let remaining =
        smallest(faults, |remaining| fails(&(0..count).filter(|fault| !remaining.contains(fault)).collect()));
    let left_out: BTreeSet<usize> = (0..count).filter(|fault| !remaining.contains(fault)).collect();
    let output = run_in_child(seed, mode, &left_out);
    println!(
        "seed {seed} minimised: {} of {count} faults are enough ({}): --seed {seed}{}{}\n  broken {}",
        remaining.len(),
        listed(&remaining),
        if mode == Mode::Liveness { " --liveness" } else { "" },
        if left_out.is_empty() { String::new() } else { format!(" --skip {}", listed(&left_out)) },
        output.failure
    );
}

fn listed<'a>(faults: impl IntoIterator<Item = &'a usize>) -> String {
    faults.into_iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
}

/// Returns a failure message without the numbers and ids that vary between runs.
fn failure_signature(failure: &str) -> String {
    let output = failure.split_once(": ").map_or(failure, |(_, output)| output);
    output
        .split_whitespace()
        .filter(|word| word.chars().all(|letter| letter.is_alphabetic() || ",:'".contains(letter)))
        .take(8)
        .collect::<Vec<_>>()
        .join(" ")
}

/// Removes chunks from the list for as long as `fails` is true of the rest.
fn smallest(mut remaining: Vec<usize>, fails: impl Fn(&[usize]) -> bool) -> Vec<usize> {
    let mut size = remaining.len().div_ceil(2);
    while size > 0 {
        let mut at = 0;
        while at < remaining.len() {
            let end = (at + size).min(remaining.len());
            let without: Vec<usize> = remaining[..at].iter().chain(&remaining[end..]).copied().collect();
            if fails(&without) {
                remaining = without;
            } else {
                at = end;
            }
        }
        size = if size == 1 { 0 } else { size.div_ceil(2) };
    }
    remaining
}

#[cfg(test)]
mod tests {
    use super::{failure_signature, smallest};

    #[test]
    fn required_faults_are_found_among_many() {
        for needed in [vec![], vec![0], vec![7, 8], vec![1, 6, 12]] {
            let found =
                smallest((0..13).collect(), |remaining| needed.iter().all(|fault| remaining.contains(fault)));
            assert_eq!(found, needed);
        }
    }

    #[test]
    fn failure_signature_ignores_numbers() {
        let first = "at 812 ms: execution 12.0 of run 7.0#1 was started but never committed";
        let again = "at 93 ms: execution 1.4 of run 22.0#0 was started but never committed";
        assert_eq!(failure_signature(first), failure_signature(again));
        assert_eq!(failure_signature(first), "execution of run was started but never committed");
        assert_ne!(
            failure_signature(first),
            failure_signature("at 812 ms: the cluster did not drain: 1 executing")
        );
    }
}
