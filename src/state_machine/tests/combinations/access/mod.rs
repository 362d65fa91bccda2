//! No detour gives more rights: no sequence of permitted calls lets a token run, approve or read what it may not directly.
//!
//! An admin stores a random workflow with steps that the token is not for. The token then makes random calls, while workers
//! and the admin carry on. The oracle knows nothing of the guard's rules, and only watches what reaches the workers.
//! `RAFTSMAN_SEEDS=n` runs more cases.

mod calls;
mod coverage;
mod definitions;
mod world;

use std::collections::{BTreeMap, BTreeSet};

use raftsman_test_seeds::Seeds;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::schema::level::{HISTORY_BYTES, NEWEST};
use world::World;

const CASES: u64 = 200;
/// Rare cases that found a fault. In this one, the token replaces a job whose run still uses a restricted revision.
const REGRESSIONS: [u64; 1] = [7606];
const ROUNDS: usize = 14;

/// What a token has achieved although it may not.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Fault {
    /// Its text reached a worker to which it may not submit.
    ChoseInput,
    /// A secret of a workflow that it may not update reached an execution whose input it chose.
    ReadSecret,
    /// A step ran although the check or approval before it, which is outside its scope, had never passed.
    BypassedCheck,
    /// A step succeeded more often than the admin approved it.
    ReusedApproval,
    /// It ended an approval outside its scope, and the workflow continued.
    DecidedApproval,
}

/// Which checks stand between the token and the state machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Checks {
    Current,
    /// The case begins with data of feature level 11, whose level is raised before the token acts.
    AfterUpgrade,
    /// Only those of the state machine at feature level 11.
    Released,
}

impl Checks {
    fn first_level(self) -> u32 {
        if self == Checks::Current { NEWEST } else { HISTORY_BYTES }
    }
}

struct Dice {
    seed: u64,
    throws: u64,
}

impl Dice {
    fn below(&mut self, end: usize) -> usize {
        self.throws += 1;
        (xxh3_64_with_seed(&self.throws.to_le_bytes(), self.seed) % end as u64) as usize
    }

    fn one_in(&mut self, count: usize) -> bool {
        self.below(count) == 0
    }

    fn pick<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())].clone()
    }
}

fn run_case(seed: u64, checks: Checks) -> World {
    let mut world = World::new(Dice { seed, throws: 0 }, checks);
    if checks == Checks::AfterUpgrade {
        world.fixture.raise_level(NEWEST);
    }
    for _ in 0..ROUNDS {
        world.token_acts();
        world.admin_acts();
        world.workers_act();
        // A chosen input meets the secret first, so the case continues to show where else it leads.
        if world.faults.iter().any(|fault| *fault != Fault::ReadSecret) {
            break;
        }
    }
    world
}

#[test]
fn no_detour_gives_more_rights() {
    let seeds = Seeds::select(0..CASES);
    let mut reached = BTreeSet::new();
    for seed in REGRESSIONS.into_iter().chain(seeds.iter()) {
        let world =
            run_case(seed, if seed.is_multiple_of(4) { Checks::AfterUpgrade } else { Checks::Current });
        assert!(world.faults.is_empty(), "seed {seed}: {:?}\n{}", world.faults, world.story.join("\n"));
        reached.extend(world.reached);
    }
    let missing: Vec<_> = coverage::states_to_reach().filter(|state| !reached.contains(state)).collect();
    assert!(!seeds.are_complete() || missing.is_empty(), "no case reached {missing:?}");
    assert!(!seeds.are_complete() || reached.contains("failure handler ran"));
}

/// Shows that the cases can find each fault, and that the state machine keeps its old rules below the feature level.
#[test]
fn released_checks_allow_every_kind_of_detour() {
    let (mut found, kinds) = (BTreeMap::new(), Fault::DecidedApproval as usize + 1);
    for seed in 2 * CASES..12 * CASES {
        let world = run_case(seed, Checks::Released);
        // Revisions that the token could once update offer further detours, which would hide the simplest ones.
        for fault in world.faults.iter().filter(|_| !world.was_open) {
            found.entry(*fault).or_insert_with(|| {
                println!("seed {seed}: {fault:?}\n{}\n", world.story.join("\n"));
                seed
            });
        }
        if found.len() == kinds {
            return;
        }
    }
    panic!("the cases found only {found:?}");
}
