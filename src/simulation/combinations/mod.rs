//! The general test "an unrelated edit does not matter".
//!
//! Each seed gives a job and a story, which runs twice on the real state machine and cron planner: once as it is, and once
//! with edits. Both must start the same executions at the same times and record the same outcomes.
//!
//! `RAFTSMAN_SEEDS=n` runs n cases, `RAFTSMAN_SEED=n` replays one, and `RAFTSMAN_LEVEL=n` selects an earlier feature level.

mod case;
mod completeness;
mod examples;
mod world;

use std::collections::BTreeSet;

use raftsman_state_machine::schema::level::{CHECKPOINTS, NEWEST};
use raftsman_test_seeds::Seeds;

use case::Case;
use world::World;

const SEEDS_DEFAULT: u64 = 230;
/// The most failures that are listed.
const FAILURES_MAX: usize = 30;

#[test]
fn unrelated_edit_does_not_matter() {
    let seeds = Seeds::select(0..SEEDS_DEFAULT);
    let level = std::env::var("RAFTSMAN_LEVEL").map_or(NEWEST, |text| text.parse().unwrap());
    let (mut reached, mut failures) = (BTreeSet::new(), Vec::new());
    for seed in seeds.iter() {
        let case = Case::generate(seed);
        let case = if level >= CHECKPOINTS { case.with_checkpoints() } else { case };
        if difference(&case, level, &mut reached).is_some() {
            failures.push(report(case, level));
        }
        if failures.len() == FAILURES_MAX {
            break;
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
    if seeds.are_complete() && level == NEWEST {
        let missing: Vec<_> = completeness::required().filter(|state| !reached.contains(state)).collect();
        assert!(missing.is_empty(), "no edit reached {missing:?}");
    }
}

/// Returns the first observation that the edits have changed.
fn difference(case: &Case, level: u32, reached: &mut BTreeSet<String>) -> Option<String> {
    let (plain, edited) = (World::play(&case.without_edits(), level), World::play(case, level));
    reached.extend(edited.reached);
    let (plain, edited) = (plain.observed, edited.observed);
    let line = (0..plain.len().max(edited.len())).find(|line| plain.get(*line) != edited.get(*line))?;
    Some(format!("without edits: {:?}\nwith edits:    {:?}", plain.get(line), edited.get(line)))
}

/// Describes a failing case without the events that it does not need.
fn report(mut case: Case, level: u32) -> String {
    let failure = |case: &Case| difference(case, level, &mut BTreeSet::new());
    for position in (0..case.events.len()).rev() {
        let mut shorter = case.clone();
        shorter.events.remove(position);
        if failure(&shorter).is_some() {
            case = shorter;
        }
    }
    format!("{case}\n{}", failure(&case).unwrap_or_default())
}
