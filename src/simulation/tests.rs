//! Runs the state machine simulation on all cores, checks its coverage, and prints any failing seed.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::thread;

use parking_lot::Mutex;
use raftsman_domain::{Clock, SystemClock};
use raftsman_test_seeds::Seeds;

use super::coverage::{EventCounts, RareEvent};
use super::world::World;
use super::{checkpoints, gates, processes, workflows};

const STEPS: usize = 500;
/// The default number of seeds. An unoptimised build is about ten times slower. `make long` runs more seeds.
const SEEDS_DEFAULT: u64 = if cfg!(debug_assertions) { 40 } else { 400 };
/// A feature, such as workflows, runs one seed for this many seeds of plain jobs.
const SEEDS_PER_FEATURE_SEED: u64 = 8;
/// The number of entries between table checks. One check costs as much as twenty entries.
const CHECK_EVERY: u64 = 151;
/// The run stops after this many failing seeds.
const FAILURES_MAX: usize = 3;
/// A planted bug counts as missed if this many seeds pass.
const PLANTED_BUG_SEEDS: u64 = 50;

/// The coverage and the final digest of a passing seed.
struct SeedResult {
    counts: EventCounts,
    digest: u64,
}

/// Runs the simulation of one seed.
fn simulate(seed: u64, check_every: u64) -> Result<SeedResult, String> {
    let mut world = World::new(seed, check_every);
    world.history.trace = std::env::var("RAFTSMAN_TRACE").ok();
    let mut step = 0;
    let outcome = catch_unwind(AssertUnwindSafe(|| {
        world.prepare();
        while step < STEPS {
            if world.levels.raise_at_percent.is_some_and(|percent| step >= STEPS * percent / 100) {
                world.raise_level();
            }
            world.step()?;
            step += 1;
        }
        world.end()
    }));
    let failure = match outcome {
        Ok(Ok(())) => {
            let digest = world.cluster.replicas[0].machine.read().digest();
            return Ok(SeedResult { counts: world.history.counts.clone(), digest });
        }
        Ok(Err(failure)) => failure,
        Err(panic) => match panic.downcast_ref::<String>() {
            Some(text) => format!("panic: {text}"),
            None => format!("panic: {:?}", panic.downcast_ref::<&str>()),
        },
    };
    Err(format!("step {step}, {} ms, level {}: {failure}", world.now, world.machine().feature_level()))
}

/// Runs a seed. If it fails, runs it again with a table check after every entry, because the cause may be
/// much earlier than the symptom.
fn simulate_and_diagnose(seed: u64) -> Result<SeedResult, String> {
    simulate(seed, CHECK_EVERY).map_err(|seen| {
        let first = simulate(seed, 1).err().unwrap_or_else(|| "nothing".to_owned());
        let earlier =
            if first == seen { String::new() } else { format!("  checking every entry: {first}\n") };
        let again =
            format!("RAFTSMAN_SEED={seed} cargo test -p raftsman-simulation -- --include-ignored --exact tests::simulation_upholds_the_guarantees");
        format!("seed {seed}, {seen}\n{earlier}  replay: {again}")
    })
}

#[test]
#[ignore = "slow"]
fn simulation_upholds_the_guarantees() {
    let seeds = Seeds::select(0..SEEDS_DEFAULT);
    if seeds.count() == 1 {
        for seed in seeds.iter() {
            let result = simulate_and_diagnose(seed).unwrap_or_else(|failure| panic!("{failure}"));
            println!("seed {seed} passed, digest {:016x}\n{}", result.digest, result.counts.report());
        }
        return;
    }
    let began = SystemClock.monotonic();
    let (remaining, covered, failure) =
        (Mutex::new(seeds.iter()), Mutex::new(EventCounts::default()), Mutex::new(Vec::new()));
    let work = || {
        while failure.lock().len() < FAILURES_MAX {
            let Some(seed) = remaining.lock().next() else { return };
            match simulate_and_diagnose(seed) {
                Ok(result) => covered.lock().merge(&result.counts),
                Err(text) => failure.lock().push(text),
            }
        }
    };
    let cores = thread::available_parallelism().map_or(1, usize::from);
    thread::scope(|scope| (0..cores).for_each(|_| drop(scope.spawn(work))));
    let (covered, failure) = (covered.into_inner(), failure.into_inner());
    assert!(failure.is_empty(), "{}", failure.join("\n"));
    let seconds = SystemClock.monotonic().duration_since(began).as_secs_f64();
    let count = seeds.count();
    println!(
        "{count} seeds of {STEPS} steps in {seconds:.1} s on {cores} cores covered\n{}",
        covered.report()
    );
    let missing = covered.missing(count);
    assert!(
        !seeds.are_complete() || missing.is_empty(),
        "these events were too rare:\n{}",
        missing.join("\n")
    );
}

#[test]
#[ignore = "slow"]
fn simulation_upholds_the_guarantees_of_workflows() {
    let required = [
        RareEvent::ChildExecutions,
        RareEvent::NestedChildren,
        RareEvent::ChildrenOfLaterRuns,
        RareEvent::ItemChildren,
        RareEvent::ReturnedChildren,
        RareEvent::ResumedChildren,
        RareEvent::WorkflowsSucceeded,
        RareEvent::WorkflowsDead,
        RareEvent::WorkflowsCancelled,
        RareEvent::Suspended,
        RareEvent::LeaderChanges,
        RareEvent::ReclaimsRestarted,
    ];
    simulate_feature(workflows::FIRST_SEED, &required);
}

#[test]
#[ignore = "slow"]
fn simulation_upholds_the_guarantees_of_gates_and_calendars() {
    let required = [
        RareEvent::GatedStarts,
        RareEvent::KeysFilled,
        RareEvent::GatesFilled,
        RareEvent::LastTokens,
        RareEvent::StartsWithHeldPermit,
        RareEvent::OrderedStarts,
        RareEvent::KeysHalted,
        RareEvent::KeysReleased,
        RareEvent::GateLimitChanges,
        RareEvent::KeyOverrides,
        RareEvent::BreakersTripped,
        RareEvent::UntriedProbes,
        RareEvent::Probes,
        RareEvent::FreeRetries,
        RareEvent::BreakersReset,
        RareEvent::DebounceMerges,
        RareEvent::DebounceMaxWaits,
        RareEvent::CalendarEdits,
        RareEvent::CalendarOccurrences,
        RareEvent::CalendarExclusions,
        RareEvent::LeaderChanges,
    ];
    simulate_feature(gates::FIRST_SEED, &required);
}

#[test]
#[ignore = "slow"]
fn simulation_upholds_the_guarantees_of_checkpoints() {
    let required = [
        RareEvent::ResumedAfterLoss,
        RareEvent::InheritedCheckpoints,
        RareEvent::FencedCheckpoints,
        RareEvent::DelayedSaves,
        RareEvent::Parks,
        RareEvent::EarlySignals,
        RareEvent::AwaitedSignals,
        RareEvent::DuplicateSignals,
        RareEvent::SignalTimeouts,
        RareEvent::LostWithOption,
        RareEvent::LostAfterMark,
        RareEvent::OutOfContact,
        RareEvent::LeaderChanges,
        RareEvent::Crashes,
    ];
    simulate_feature(checkpoints::FIRST_SEED, &required);
}

#[test]
#[ignore = "slow"]
fn simulation_upholds_the_guarantees_of_shared_processes() {
    let required = [RareEvent::ProcessQuarantines, RareEvent::SuspectsAfterHold, RareEvent::LeaderChanges];
    simulate_feature(processes::FIRST_SEED, &required);
}

#[test]
#[ignore = "slow"]
fn simulation_upholds_the_guarantees_of_failure_handlers() {
    let required = [RareEvent::FailureHandlers, RareEvent::DeadByReclaims, RareEvent::LeaderChanges];
    simulate_feature(super::failure_handlers::FIRST_SEED, &required);
}

/// Runs the first seeds of a feature's range, which must reach the required events.
fn simulate_feature(first_seed: u64, required: &[RareEvent]) {
    let seeds = Seeds::select(first_seed..first_seed + SEEDS_DEFAULT);
    let count = seeds.count().div_ceil(SEEDS_PER_FEATURE_SEED);
    let mut covered = EventCounts::default();
    for seed in seeds.iter().take(count as usize) {
        covered.merge(&simulate_and_diagnose(seed).unwrap_or_else(|failure| panic!("{failure}")).counts);
    }
    println!("{count} seeds covered\n{}", covered.report());
    for event in required {
        assert!(!seeds.are_complete() || covered.of(*event) >= count / 2, "{event:?} was too rare");
    }
}

/// Detects planted bugs quickly: it stops at the first failing seed and does not diagnose it.
#[test]
#[ignore = "run by `make planted`"]
fn first_seeds_pass() {
    for seed in 0..PLANTED_BUG_SEEDS {
        if let Err(failure) = simulate(seed, CHECK_EVERY) {
            panic!("violation in seed {seed}, {failure}");
        }
    }
}

#[test]
fn same_seed_gives_the_same_history() {
    // The frequency of table checks must not affect the history either.
    let digests = [CHECK_EVERY, 5].map(|check_every| simulate(7, check_every).expect("seed 7 passes").digest);
    assert_eq!(digests[0], digests[1]);
}
