//! Runs random workflows under faults, and compares their final states with an independent interpreter.
//!
//! A child's kind decides what it does, so the outcome of a workflow does not depend on the order of events.
//! `RAFTSMAN_SEEDS=n` runs more seeds.

use std::collections::BTreeMap;
use std::sync::Arc;

use raftsman_domain::{Children, Kind, Millis, RunId, SpawnTarget, Step, StepName, When, Workflow};
use raftsman_test_seeds::Seeds;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::conditions::in_production;
use super::{ROUNDS_MAX, fails_if, fan_out, job_of, name, place, workflow};
use crate::fixture::Fixture;
use crate::schema::level::{CHECKPOINTS, COMPOSITION, HISTORY_BYTES, NEWEST};
use crate::schema::reply::Push;
use crate::schema::row::FinalState;
use crate::schema::workflow::{StepChoices, StepState};
use crate::tests::helpers::{cancel, operation, terminate};
use crate::{Command, Reply};

const SEEDS: u64 = 32;
/// `bad` fails in its first child. `emit` emits two items. The `spawn` kinds return a step over two items.
const KINDS: [&str; 8] = ["ok", "ok", "emit", "emit", "emit", "bad", "spawn-ok", "spawn-bad"];

struct Dice {
    seed: u64,
    throws: u64,
}

impl Dice {
    fn below(&mut self, end: usize) -> usize {
        self.throws += 1;
        (xxh3_64_with_seed(&self.throws.to_le_bytes(), self.seed) % end as u64) as usize
    }
}

fn random_workflow(dice: &mut Dice, depth: u32) -> Arc<Workflow> {
    let mut steps: Vec<Step> = Vec::new();
    for number in 0..1 + dice.below(if depth == 0 { 6 } else { 2 }) {
        let mut step = Step::new(name(&format!("s{number}")));
        let before: Vec<&Step> = steps.iter().filter(|_| dice.below(2) == 0).collect();
        step.after = before.iter().map(|step| step.name.clone()).collect();
        step.when = match dice.below(6) {
            0 if !before.is_empty() => When::Failure,
            1 => When::Always,
            _ if before.iter().any(|step| step.when == When::Failure) => When::Always,
            _ => When::Success,
        };
        step.fan_out.children = match (dice.below(4), before.first()) {
            (0 | 1, Some(source)) => Children::ItemsFrom(source.name.clone()),
            (2, _) => Children::Shards(3),
            _ => Children::One,
        };
        if !step.has_one_child() {
            (step.fan_out.parallel, step.fan_out.tolerate) = (1 + dice.below(3) as u32, dice.below(2) as u32);
        }
        if depth < 2 && dice.below(6) == 0 {
            step.workflow = Some(random_workflow(dice, depth + 1));
        } else {
            step.kind = Some(Kind::new(KINDS[dice.below(KINDS.len())]).unwrap());
        }
        steps.push(step);
    }
    workflow(steps)
}

struct Interpreter {
    level: u32,
    is_repaired: bool,
}

impl Interpreter {
    fn states(&self, workflow: &Workflow, skipped: &[StepName]) -> Vec<StepState> {
        self.outcomes(workflow, skipped).into_iter().map(|(state, _)| state).collect()
    }

    /// Returns the final state and the number of items of each step. Each step must be listed after its predecessors.
    fn outcomes(&self, workflow: &Workflow, skipped: &[StepName]) -> Vec<(StepState, u32)> {
        let mut ended = BTreeMap::<&StepName, (StepState, u32)>::new();
        for step in &workflow.steps {
            let has_trouble = step.after.iter().any(|name| is_trouble(ended[name].0));
            let (total, lacks_items) = match &step.fan_out.children {
                Children::ItemsFrom(source) => (ended[source].1, ended[source].0 == StepState::Skipped),
                Children::Shards(count) => (*count, false),
                _ => (1, false),
            };
            let (failures, items) = self.children(step, total);
            let outcome = match step.when {
                When::Success if has_trouble => (StepState::Blocked, 0),
                When::Failure if !has_trouble => (StepState::NotNeeded, 0),
                _ if skipped.contains(&step.name) => (StepState::Skipped, 0),
                _ if lacks_items && self.level >= COMPOSITION => (StepState::Failed, 0),
                _ if failures > step.fan_out.tolerate => (StepState::Failed, items),
                _ => (StepState::Succeeded, items),
            };
            ended.insert(&step.name, outcome);
        }
        workflow.steps.iter().map(|step| ended[&step.name]).collect()
    }

    /// Returns how many of the step's children fail, and how many items they provide.
    fn children(&self, step: &Step, total: u32) -> (u32, u32) {
        if let Some(inner) = &step.workflow {
            let outcomes = self.outcomes(inner, &[]);
            let fails = outcomes.iter().any(|(state, _)| is_trouble(*state));
            // A group provides the items of its last step that runs on success.
            let last = inner.steps.iter().rposition(|step| step.when == When::Success);
            let items = last.filter(|_| self.level >= COMPOSITION).map_or(0, |last| outcomes[last].1);
            return (total * u32::from(fails), total * items);
        }
        match step.kind.as_ref().map_or("", |kind| kind.as_str()) {
            "spawn-bad" if !self.is_repaired => (total, 0),
            "bad" if !self.is_repaired => (total.min(1), 0),
            "emit" => (0, 2 * total),
            _ => (0, 0),
        }
    }
}

fn is_trouble(state: StepState) -> bool {
    state == StepState::Failed || state == StepState::Blocked
}

struct Trial {
    it: Fixture,
    dice: Dice,
    /// Whether the children of the kind `bad` succeed.
    is_repaired: bool,
}

impl Trial {
    fn emit(&mut self, push: &Push) {
        let kind = push.spec.kind.as_str();
        let steps = kind.strip_prefix("spawn-").map(|kind| workflow(vec![fan_out(kind, Children::EachItem)]));
        if kind == "emit" || steps.is_some() {
            assert_eq!(self.it.emit(push, 0..2, steps), Reply::Emitted(2));
        }
    }

    /// Performs random events until the run has ended. Returns whether it was cancelled or terminated.
    fn finish(&mut self, run: RunId, may_stop: bool) -> bool {
        let (mut executing, mut is_suspended, mut is_stopped) = (Vec::<Push>::new(), false, false);
        for _ in 0..ROUNDS_MAX {
            if self.it.active(run).is_none() {
                return is_stopped;
            }
            match self.dice.below(32) {
                0 => {
                    executing.drain(..).for_each(|push| self.emit(&push));
                    self.it.lose_tracker();
                }
                1 | 2 if may_stop => {
                    is_stopped = true;
                    self.it.run(if self.dice.below(2) == 0 { cancel(run.job) } else { terminate(run) });
                }
                3 => {
                    is_suspended = true;
                    self.it.run(Command::suspend(operation(run.job)));
                }
                4..=7 if is_suspended => {
                    is_suspended = false;
                    self.it.run(Command::Resume(operation(run.job)));
                }
                8 => self.it.reopen(),
                9 | 10 => {
                    self.it.now = self.it.now + Millis::from_secs(2);
                    self.it.run(Command::Expire);
                }
                11..=26 if !executing.is_empty() => {
                    let push = executing.swap_remove(self.dice.below(executing.len()));
                    self.emit(&push);
                    let is_bad = push.spec.kind.as_str() == "bad" && place(&push).index == 0;
                    self.it.complete(&push, fails_if(is_bad && !self.is_repaired));
                }
                _ => {
                    let pushes = self.it.dispatch();
                    assert!(pushes.is_empty() || !(is_suspended || is_stopped), "{pushes:?}");
                    executing.extend(pushes);
                }
            }
        }
        panic!("run {run} does not end: {:#?}", self.it.progress(run));
    }

    fn assert_outcome(&self, run: RunId, definition: &Workflow, skipped: &[StepName]) {
        let interpreter =
            Interpreter { level: self.it.machine.feature_level(), is_repaired: self.is_repaired };
        let expected = interpreter.states(definition, skipped);
        assert_eq!(self.it.states(run), expected, "skipping {skipped:?} of {definition:#?}");
        let is_dead = expected.into_iter().any(is_trouble);
        assert_eq!(self.it.final_state(run), if is_dead { FinalState::Dead } else { FinalState::Succeeded });
    }

    /// Retries a run that did not succeed. Sometimes it skips a failed step or reruns any step.
    fn retry(&mut self, run: RunId, definition: &Workflow) -> (RunId, StepChoices) {
        let position = self.dice.below(definition.steps.len());
        let chosen = vec![definition.steps[position].name.clone()];
        // A cleanup step keeps the items that it got in an earlier run, and the interpreter knows no earlier runs.
        let feeds_cleanup = definition
            .steps
            .iter()
            .any(|step| step.when != When::Success && step.items_from() == chosen.first());
        let choices = match self.it.states(run)[position] {
            StepState::Failed if !feeds_cleanup => StepChoices { rerun: Vec::new(), skip: chosen },
            StepState::Succeeded => StepChoices { rerun: chosen, skip: Vec::new() },
            _ => StepChoices::default(),
        };
        (self.it.retry(run, choices.clone()), choices)
    }
}

/// Returns the final state of the first run.
fn run_seed(seed: u64, level: u32) -> FinalState {
    let mut trial = Trial {
        it: Fixture::with_short_retention(level),
        dice: Dice { seed, throws: 0 },
        is_repaired: false,
    };
    let definition = random_workflow(&mut trial.dice, 0);
    let mut spec = job_of(Arc::clone(&definition));
    let target = |kind: &str| SpawnTarget { kind: Kind::new(kind).unwrap(), node_group: None };
    spec.extension.may_spawn = vec![target("bad"), target("ok")];
    let mut run = trial.it.submit(spec);
    if !trial.finish(run, seed.is_multiple_of(3)) {
        trial.assert_outcome(run, &definition, &[]);
    }
    let first_state = trial.it.final_state(run);
    if first_state != FinalState::Succeeded && seed.is_multiple_of(2) {
        run = trial.it.retry(run, StepChoices::default());
        trial.finish(run, true);
    }
    if trial.it.final_state(run) != FinalState::Succeeded {
        trial.is_repaired = true;
        let (retry, choices) = trial.retry(run, &definition);
        trial.finish(retry, false);
        trial.assert_outcome(retry, &definition, &choices.skip);
    }
    let mut it = trial.it;
    (0..6).for_each(|_| it.wait(400 * 24 * 3600));
    assert_eq!(it.tree_rows(), 0);
    let replica = Fixture::replay(&it.log);
    assert_eq!(replica.machine.digest(), it.machine.digest(), "reopening must not change the digest");
    first_state
}

#[test]
fn random_workflows_match_the_interpreter_and_leave_no_rows() {
    let seeds = Seeds::select(0..SEEDS);
    let mut states = Vec::new();
    for seed in seeds.iter() {
        println!("seed {seed}");
        states.push(run_seed(seed, NEWEST));
    }
    if !seeds.are_complete() {
        return;
    }
    assert!(states.contains(&FinalState::Succeeded) && states.contains(&FinalState::Dead), "{states:?}");
    assert!(
        states.iter().any(|state| matches!(state, FinalState::Cancelled | FinalState::Failed)),
        "{states:?}"
    );
}

#[test]
fn random_workflows_match_the_interpreter_at_released_levels() {
    for (seed, level) in
        (0..8).zip([HISTORY_BYTES, HISTORY_BYTES, HISTORY_BYTES, CHECKPOINTS].into_iter().cycle())
    {
        println!("seed {seed} at level {level}");
        run_seed(seed, level);
    }
}

/// Makes some steps optional, and gives some a condition that does not hold.
fn with_options(dice: &mut Dice, definition: &Workflow) -> Arc<Workflow> {
    let steps = definition.steps.iter().map(|step| {
        let workflow = step.workflow.as_ref().map(|inner| with_options(dice, inner));
        let step = Step { workflow, optional: dice.below(6) == 0, ..step.clone() };
        if dice.below(8) == 0 { in_production(step) } else { step }
    });
    workflow(steps.collect())
}

/// A retry matches stored rows to steps by name, so it must cope with any other step under that name. A missing row would
/// stop every replica. Returns the number of retries that were accepted.
fn correct_repeatedly(seed: u64) -> u64 {
    let it = Fixture::with_tracker_at(if seed.is_multiple_of(3) { HISTORY_BYTES } else { NEWEST });
    let mut trial = Trial { it, dice: Dice { seed, throws: 0 }, is_repaired: false };
    let mut definition = random_workflow(&mut trial.dice, 0);
    let mut spec = job_of(Arc::clone(&definition));
    let target = |kind: &str| SpawnTarget { kind: Kind::new(kind).unwrap(), node_group: None };
    spec.extension.may_spawn = vec![target("bad"), target("ok")];
    let mut run = trial.it.submit(spec);
    trial.finish(run, true);
    trial.it.raise_level(NEWEST);
    let mut retries = 0;
    for _ in 0..5 {
        if matches!(trial.it.final_state(run), FinalState::Dead | FinalState::Failed) {
            if trial.dice.below(3) > 0 {
                definition = random_workflow(&mut trial.dice, 0);
            }
            trial.it.replace_steps(run.job, with_options(&mut trial.dice, &definition));
        }
        let chosen = vec![definition.steps[trial.dice.below(definition.steps.len())].name.clone()];
        let choices = match trial.dice.below(4) {
            0 => StepChoices { rerun: chosen, skip: Vec::new() },
            1 => StepChoices { rerun: Vec::new(), skip: chosen },
            _ => StepChoices::default(),
        };
        if let Reply::Retried(retry) = trial.it.try_retry(run, choices) {
            (run, retries) = (retry, retries + 1);
            trial.finish(run, seed.is_multiple_of(2));
        }
    }
    (0..8).for_each(|_| trial.it.wait(400 * 24 * 3600));
    assert_eq!(trial.it.tree_rows(), 0);
    retries
}

#[test]
fn retries_with_any_other_steps_keep_the_invariants_and_end() {
    let seeds = Seeds::select(0..SEEDS);
    let results: Vec<_> = seeds
        .iter()
        .map(|seed| std::panic::catch_unwind(|| correct_repeatedly(seed)).or(Err(seed)))
        .collect();
    let failed: Vec<u64> = results.iter().filter_map(|result| result.err()).collect();
    assert!(failed.is_empty(), "these seeds failed: {failed:?}");
    let accepted: u64 = results.into_iter().flatten().sum();
    assert!(!seeds.are_complete() || accepted >= seeds.count(), "too few retries were accepted");
}
