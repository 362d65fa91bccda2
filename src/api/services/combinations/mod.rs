//! Finished work never repeats by accident, and accepted work is never dropped.
//!
//! A `history` changes one job before, during and after its runs. In a `scenario`, an `operator` sends `requests` to the
//! real handlers, on a `cluster` in memory with a scripted `worker`. Three rules check the worker's side effects:
//!
//! - `ledger`: no pair of scheduled time and step succeeds twice, unless a request permits it.
//! - `acceptance`: accepted work runs, is superseded, or stays listed as a problem.
//! - `predictions`: each plan predicts exactly what happens.
//!
//! After the same histories, the person `on_call` follows all advice. `counts` keeps the ledger of edited counts, and
//! `edited_schedules` that of edited times.
//!
//! `RAFTSMAN_SEEDS=n` runs more cases, and `RAFTSMAN_SEED=7` replays one.
//! `RAFTSMAN_LEVEL=17` shows the faults of that level. Level 16 runs without plans and warnings.

mod acceptance;
mod cluster;
mod counts;
mod definition;
mod edited_schedules;
mod examples;
mod history;
mod ledger;
mod on_call;
mod operator;
mod preconditions;
mod predictions;
mod requests;
mod scenario;
mod warnings;
mod worker;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

use raftsman_state_machine::schema::level::{CHECKPOINTS, NEWEST, PLANS};
use raftsman_test_seeds::Seeds;

use history::History;
use scenario::Scenario;

const SEEDS: u64 = 250;
/// The histories that are printed for one kind of fault, which can have several causes.
const EXAMPLES_MAX: usize = 3;

/// The situations that the generated cases must reach.
const RARE_CASES: &[&str] = &[
    "a cleanup step repeats",
    "a lost execution repeats",
    "a permitted repeat",
    "a race",
    "a repeated request",
    "a retry continues a checkpoint",
    "a retry follows an edit of the steps",
    "an edit during an execution",
    "retention removes a success",
    "PLAN_EFFECT_DROP",
    "PLAN_EFFECT_KEEP",
    "PLAN_EFFECT_MAY_REPEAT",
    "PLAN_EFFECT_REPEAT",
    "PLAN_EFFECT_RUN",
];

/// The same for the histories that edit steps.
const RARE_EDITS: &[&str] = &[
    "an edit during a run starts a retry",
    "missing work is listed as edit_needs_choice",
    "missing work is listed as failed",
];

/// What one case has shown.
#[derive(Default)]
struct Report {
    /// The first example of each kind of fault.
    faults: BTreeMap<String, String>,
    reached: BTreeSet<String>,
    transcript: Vec<String>,
}

impl Report {
    fn fault(&mut self, title: impl Into<String>, detail: impl Debug) {
        self.faults.entry(title.into()).or_insert_with(|| format!("{detail:?}"));
    }

    fn reach(&mut self, case: &str) {
        self.reached.insert(case.into());
    }
}

#[test]
fn work_is_neither_repeated_nor_dropped() {
    check_histories(History::of, |_, _| {}, RARE_CASES);
}

#[test]
fn default_flags_repeat_only_the_work_that_a_request_names() {
    let refused = [
        "an apply is refused",
        "a retry of a run is refused",
        "a bulk retry is refused",
        "a backfill is refused",
        "a trigger is refused",
    ];
    // The retry of a run is refused in fewer than one of 150 histories.
    check_seeds(375, |seed| History { confirms: false, ..History::of(seed) }, |_, _| {}, &refused);
}

#[test]
fn edits_with_default_flags_repeat_only_the_steps_that_they_name() {
    let cases = ["an apply is refused", "a permitted repeat"];
    check_histories(|seed| History { confirms: false, ..History::of_edited_steps(seed) }, |_, _| {}, &cases);
}

#[test]
#[ignore = "slow"]
fn following_all_advice_finishes_the_work_and_repeats_none() {
    check_histories(History::of, Scenario::take_the_shift, on_call::RARE_CASES);
}

#[test]
fn edited_steps_are_neither_repeated_nor_dropped() {
    check_histories(History::of_edited_steps, |_, _| {}, RARE_EDITS);
}

#[test]
#[ignore = "slow"]
fn following_all_advice_settles_edited_steps() {
    check_histories(History::of_edited_steps, Scenario::take_the_shift, &["the advice retry"]);
}

#[test]
fn generated_histories_find_the_dropped_edits_of_level_17() {
    for fault in ["a step of an apply never runs", "a correction of an apply never runs"] {
        let mut reports = (0..SEEDS).map(|seed| run(&History::of_edited_steps(seed), PLANS, |_, _| {}));
        assert!(reports.any(|report| report.faults.contains_key(fault)), "no case found {fault:?}");
    }
}

/// What happens between the last event of a history and its final checks.
type Epilogue = fn(&mut Scenario, &History);

fn check_histories(generate: fn(u64) -> History, epilogue: Epilogue, rare_cases: &[&str]) {
    check_seeds(SEEDS, generate, epilogue, rare_cases);
}

fn check_seeds(count: u64, generate: fn(u64) -> History, epilogue: Epilogue, rare_cases: &[&str]) {
    let level = std::env::var("RAFTSMAN_LEVEL").map_or(NEWEST, |text| text.parse().unwrap());
    let (mut reached, mut faults) = (BTreeMap::<String, u32>::new(), BTreeMap::<String, Vec<u64>>::new());
    let seeds = Seeds::select(0..count);
    for seed in seeds.iter() {
        let report = run(&generate(seed), level, epilogue);
        report.reached.into_iter().for_each(|case| *reached.entry(case).or_default() += 1);
        report.faults.into_keys().for_each(|title| faults.entry(title).or_default().push(seed));
    }
    for (title, seeds) in &faults {
        println!("FAULT in {} cases: {title}", seeds.len());
        for &seed in seeds.iter().take(EXAMPLES_MAX) {
            let history =
                generate(seed).shrink(|shorter| run(shorter, level, epilogue).faults.contains_key(title));
            let Report { faults, transcript, .. } = run(&history, level, epilogue);
            println!("Seed {seed}: {history:?}\n{}\n=> {}\n", transcript.join("\n"), faults[title]);
        }
    }
    println!("The cases have reached: {reached:#?}");
    assert!(faults.is_empty(), "{} kinds of faults are described above", faults.len());
    let missed = Vec::from_iter(rare_cases.iter().filter(|case| !reached.contains_key(**case)));
    assert!(missed.is_empty() || !seeds.are_complete(), "no case reached {missed:?}");
}

#[test]
fn generated_histories_find_the_grave_faults_of_level_16() {
    // Each row has words of the histories that are worth running, and words of the fault's title.
    for (events, fault) in [
        (["Update(AddStep", "RetryJob(Continue"], ["a retry of the job repeats a step", "that it continues"]),
        (["hours: None", "Deploy(Input"], ["the input of an apply", "never runs"]),
        (["BackfillMissing", "BulkRetry"], ["a backfill", "a bulk retry"]),
    ] {
        let has_all = |text: &str, words: [&str; 2]| words.iter().all(|word| text.contains(word));
        let histories =
            (0..10_000).map(History::of).filter(|history| has_all(&format!("{history:?}"), events));
        let mut titles =
            histories.flat_map(|history| run(&history, CHECKPOINTS, |_, _| {}).faults.into_keys());
        assert!(titles.any(|title| has_all(&title, fault)), "no case found {fault:?}");
    }
}

fn run(history: &History, level: u32, epilogue: Epilogue) -> Report {
    let outcome = std::panic::catch_unwind(|| {
        let mut scenario = Scenario::new(level, history.source, history.first.clone());
        scenario.operator.confirms = history.confirms;
        scenario.play(&history.events);
        epilogue(&mut scenario, history);
        scenario.finish()
    });
    outcome.unwrap_or_else(|panic| {
        let mut report = Report::default();
        report.fault("a panic", panic.downcast_ref::<String>());
        report
    })
}
