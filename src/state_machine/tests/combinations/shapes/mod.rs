//! The shape does not matter: a job behaves the same in every shape, and a workflow behaves the same if a part of it is
//! wrapped in a group. `differences` lists the exceptions.
//!
//! `RAFTSMAN_SEEDS=n` sets the number of cases, `RAFTSMAN_SEED=n` replays one, and `RAFTSMAN_LEVEL=n` sets the feature level.

mod cluster;
mod differences;
mod groups;
mod jobs;

use std::collections::BTreeSet;
use std::fmt::Debug;

use raftsman_domain::Millis;
use raftsman_test_seeds::Seeds;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::schema::level::{COMPOSITION, NEWEST};

const JOB_SEEDS: u64 = 80;
const GROUP_SEEDS: u64 = 200;

/// The situations and the intended differences that the cases have reached.
type Reached = BTreeSet<&'static str>;
/// Checks the case of a seed at a feature level. The first line of an error says what differs.
type Check = fn(u64, u32, &mut Reached) -> Result<(), String>;

#[test]
fn job_behaves_the_same_in_every_shape() {
    check_seeds(jobs::check, JOB_SEEDS, jobs::SITUATIONS.into_iter().chain(differences::of_jobs()));
}

#[test]
fn wrapping_steps_in_a_group_changes_nothing() {
    check_seeds(groups::check, GROUP_SEEDS, groups::SITUATIONS.into_iter().chain(differences::of_groups()));
}

/// Shows that the comparison can fail, and that the fixes wait for their feature level.
#[test]
fn groups_lose_items_inputs_and_cleanup_steps_below_their_feature_level() {
    let mut unseen = vec!["a fan-out over items", "other inputs", "a cleanup step"];
    for error in (0..10 * GROUP_SEEDS)
        .filter_map(|seed| groups::check(seed, COMPOSITION - 1, &mut Reached::new()).err())
    {
        unseen.retain(|fault| !error.lines().next().unwrap().contains(fault));
        if unseen.is_empty() {
            return;
        }
    }
    panic!("no case differed in {unseen:?}");
}

fn check_seeds(check: Check, default_count: u64, required: impl Iterator<Item = &'static str>) {
    let seeds = Seeds::select(0..default_count);
    let level = std::env::var("RAFTSMAN_LEVEL").map_or(NEWEST, |text| text.parse().unwrap());
    let mut reached = Reached::new();
    let failures: Vec<String> = seeds
        .iter()
        .filter_map(|seed| {
            check(seed, level, &mut reached).err().map(|error| format!("seed {seed}: {error}"))
        })
        .collect();
    if let Some(shortest) = failures.iter().min_by_key(|failure| failure.len()) {
        let headlines: Vec<&str> =
            failures.iter().filter_map(|failure| failure.lines().next()).take(100).collect();
        panic!(
            "{} of {} cases failed:\n{}\n\n{shortest}",
            failures.len(),
            seeds.count(),
            headlines.join("\n")
        );
    }
    let missed: Vec<&str> = required.filter(|situation| !reached.contains(situation)).collect();
    assert!(!seeds.are_complete() || missed.is_empty(), "no case reached {missed:#?}");
}

/// Shows the first lines in which two values differ.
fn first_difference(expected: &impl Debug, actual: &impl Debug) -> String {
    let (expected, actual) = (format!("{expected:#?}"), format!("{actual:#?}"));
    let equal = expected.lines().zip(actual.lines()).take_while(|(left, right)| left == right).count();
    let excerpt = |text: &str| {
        let lines = text.lines().skip(equal.saturating_sub(2)).take(7);
        lines.map(|line| format!("{:.100}", line.trim())).collect::<Vec<_>>().join(" ")
    };
    format!("expected `{}`, but got `{}`", excerpt(&expected), excerpt(&actual))
}

struct Dice {
    seed: u64,
    throws: u64,
}

impl Dice {
    fn below(&mut self, end: u32) -> u32 {
        self.throws += 1;
        (xxh3_64_with_seed(&self.throws.to_le_bytes(), self.seed) % u64::from(end)) as u32
    }

    fn one_in(&mut self, count: u32) -> bool {
        self.below(count) == 0
    }

    fn pick<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len() as u32) as usize].clone()
    }

    /// Returns a duration of up to so many hours. The range is wide so that unrelated events practically never coincide,
    /// because the order of simultaneous events is not defined.
    fn hours(&mut self, max: u32) -> Millis {
        Millis::new(1 + u64::from(self.below(max * 3_600_000)))
    }
}
