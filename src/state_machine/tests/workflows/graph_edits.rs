//! Tests that editing the graph between retries repeats no successful step.

use std::collections::{BTreeMap, BTreeSet};

use raftsman_domain::{Action, Children, Step, When};
use raftsman_test_seeds::Seeds;

use super::conditions::in_production;
use super::{fails_if, fan_out, job, name, nested, place, step, step_when, steps_of, workflow};
use crate::Reply;
use crate::fixture::Fixture;
use crate::schema::level::{CHECKPOINTS, NEWEST};
use crate::schema::reply::{Push, Rejection};
use crate::schema::row::FinalState;
use crate::schema::workflow::StepChoices;
use crate::tests::random::Rng;

fn payout(first: &str) -> Vec<Step> {
    vec![step(first, &[]), step("mail", &[first])]
}

#[test]
fn later_steps_wait_for_a_step_that_was_added_before_a_kept_one() {
    let mut it = Fixture::with_tracker();
    let first = it.submit(job(payout("pay")));
    it.finish_failing(first, "mail");
    let page = step_when(When::Failure, "page", &["pay"]);
    it.replace_steps(
        first.job,
        workflow(vec![step("check", &[]), step("pay", &["check"]), step("mail", &["pay"]), page]),
    );
    let second = it.retry(first, StepChoices::default());
    assert_eq!(steps_of(&it.finish_failing(second, "check")), ["check", "page"]);
    let third = it.retry(second, StepChoices::default());
    assert_eq!(steps_of(&it.finish(third)), ["check", "mail"]);
    assert_eq!(it.final_state(third), FinalState::Succeeded);
}

#[test]
fn a_fan_out_that_becomes_an_always_step_keeps_its_successful_children() {
    let pay = fan_out("pay", Children::Shards(2));
    let mut it = Fixture::with_tracker();
    let run = it.submit(job(vec![pay.clone()]));
    it.finish_with(run, |push| fails_if(place(push).index == 1));
    let pay = Step { when: When::Always, after: vec![name("check")], ..pay };
    it.replace_steps(run.job, workflow(vec![step("check", &[]), pay]));
    let retry = it.retry(run, StepChoices::default());
    assert_eq!(steps_of(&it.finish(retry)), ["check", "pay"]);
}

#[test]
fn a_renamed_step_needs_a_choice() {
    let skip = StepChoices { skip: vec![name("transfer")], rerun: Vec::new() };
    let rerun = StepChoices { rerun: vec![name("transfer")], skip: Vec::new() };
    for (choices, expected) in [(skip, vec!["mail"]), (rerun, vec!["transfer", "mail"])] {
        let mut it = Fixture::with_tracker();
        let run = it.submit(job(payout("pay")));
        it.finish_failing(run, "mail");
        it.replace_steps(run.job, workflow(payout("transfer")));
        let reply = it.try_retry(run, StepChoices::default());
        assert!(
            matches!(&reply, Reply::Rejected(Rejection::Workflow(text)) if text.contains("--skip transfer")),
            "{reply:?}"
        );
        let retry = it.retry(run, choices);
        assert_eq!(steps_of(&it.finish(retry)), expected);
    }
}

#[test]
fn a_renamed_nested_step_fails_its_group_and_loses_no_progress() {
    let group = |first| vec![nested("group", Children::One, payout(first))];
    let mut it = Fixture::with_tracker();
    let first = it.submit(job(group("pay")));
    it.finish_failing(first, "mail");
    it.replace_steps(first.job, workflow(group("transfer")));
    let second = it.retry(first, StepChoices::default());
    assert!(it.finish(second).is_empty());
    assert!(it.ended(second).error.contains("work of step pay"), "{}", it.ended(second).error);
    it.replace_steps(first.job, workflow(group("pay")));
    let third = it.retry(second, StepChoices::default());
    assert_eq!(steps_of(&it.finish(third)), ["mail"]);
}

#[test]
fn cleanup_behind_a_kept_step_follows_a_new_step() {
    let steps = |after| {
        vec![step("build", after), step_when(When::Always, "unlock", &["build"]), step("ship", &["unlock"])]
    };
    let mut it = Fixture::with_tracker();
    let run = it.submit(job(steps(&[])));
    it.finish_failing(run, "ship");
    it.replace_steps(run.job, workflow([vec![step("lock", &[])], steps(&["lock"])].concat()));
    it.retry(run, StepChoices::default());
    for expected in ["lock", "unlock", "ship"] {
        let push = it.start(expected);
        it.complete(&push, Action::ExecuteSuccess);
    }
}

#[test]
fn a_step_that_moves_into_or_out_of_a_group_needs_a_choice() {
    let inside = vec![nested("group", Children::One, payout("pay"))];
    let outside = vec![step("pay", &[]), nested("group", Children::One, vec![step("mail", &[])])];
    for (old, new) in [(inside.clone(), outside.clone()), (outside, inside)] {
        let mut it = Fixture::with_tracker();
        let run = it.submit(job(old));
        it.finish_failing(run, "mail");
        it.replace_steps(run.job, workflow(new));
        let reply = it.try_retry(run, StepChoices::default());
        assert!(
            matches!(&reply, Reply::Rejected(Rejection::Workflow(text)) if text.contains("pay has moved")),
            "{reply:?}"
        );
    }
}

#[test]
fn a_new_source_for_a_partly_successful_fan_out_needs_a_choice() {
    let pay = |source| fan_out("pay", Children::ItemsFrom(name(source)));
    let mut it = Fixture::with_tracker();
    let run = it.submit(job(vec![step("list", &[]), pay("list")]));
    let push = it.start("list");
    it.emit(&push, 0..2, None);
    it.complete(&push, Action::ExecuteSuccess);
    it.finish_with(run, |push| fails_if(place(push).index == 1));
    it.replace_steps(run.job, workflow(vec![step("list", &[]), step("filter", &["list"]), pay("filter")]));
    let reply = it.try_retry(run, StepChoices::default());
    assert!(
        matches!(&reply, Reply::Rejected(Rejection::Workflow(text)) if text.contains("--rerun pay")),
        "{reply:?}"
    );
}

#[test]
fn a_failed_optional_step_and_a_renamed_cleanup_step_run_again() {
    let steps = |after, cleanup| {
        vec![
            Step { optional: true, ..step("warm", after) },
            step("ship", &["warm"]),
            step_when(When::Always, cleanup, &["ship"]),
        ]
    };
    let mut it = Fixture::with_tracker();
    let run = it.submit(job(steps(&[], "clean")));
    it.finish_with(run, |push| fails_if(place(push).step.as_str() != "clean"));
    it.replace_steps(run.job, workflow([vec![step("mount", &[])], steps(&["mount"], "tidy")].concat()));
    let retry = it.retry(run, StepChoices::default());
    assert_eq!(steps_of(&it.finish(retry)), ["mount", "warm", "ship", "tidy"]);
}

#[test]
fn cleanup_inside_a_kept_group_follows_a_new_step() {
    for (children, count) in [(Children::One, 1), (Children::Shards(2), 2)] {
        for failing in ["lock", "unlock", "ship"] {
            let inner = vec![step("build", &[]), step_when(When::Always, "unlock", &["build"])];
            let group = nested("group", children.clone(), vec![nested("inner", Children::One, inner)]);
            let mut it = Fixture::with_tracker();
            let first = it.submit(job(vec![group.clone(), step("pay", &["group"]), step("ship", &["pay"])]));
            it.finish_failing(first, "ship");
            it.advance_ms(1);
            let group = Step { after: vec![name("lock")], ..group };
            it.replace_steps(
                first.job,
                workflow(vec![step("lock", &[]), group, step("pay", &["group"]), step("ship", &["pay"])]),
            );
            let second = it.retry(first, StepChoices::default());
            let mut successes = it.finish_failing(second, failing);
            successes.retain(|push| place(push).step.as_str() != failing);
            let third = it.retry(second, StepChoices::default());
            successes.extend(it.finish(third));
            assert_eq!(
                steps_of(&successes),
                [vec!["lock"], vec!["unlock"; count], vec!["ship"]].concat(),
                "{failing}"
            );
        }
    }
}

#[test]
fn a_failed_step_leaves_its_group_without_a_choice() {
    let group = |steps| nested("group", Children::One, steps);
    let inner = Step { after: vec![name("pay")], ..nested("inner", Children::One, vec![step("mail", &[])]) };
    for (old, new) in [
        (group(payout("pay")), vec![group(vec![step("pay", &[])]), step("mail", &["group"])]),
        (group(vec![step("pay", &[]), inner]), vec![group(payout("pay"))]),
    ] {
        let mut it = Fixture::with_tracker();
        let run = it.submit(job(vec![old]));
        it.finish_failing(run, "mail");
        it.replace_steps(run.job, workflow(new));
        let retry = it.retry(run, StepChoices::default());
        assert_eq!(steps_of(&it.finish(retry)), ["mail"]);
    }
}

#[test]
fn a_partly_successful_fan_out_keeps_the_items_of_an_always_step() {
    let pay = fan_out("pay", Children::ItemsFrom(name("list")));
    let mut it = Fixture::with_tracker();
    let run = it.submit(job(vec![step_when(When::Always, "list", &[]), pay.clone()]));
    super::data_flow::produce(&mut it, 2);
    it.finish_with(run, |push| fails_if(place(push).index == 1));
    it.replace_steps(
        run.job,
        workflow(vec![step("check", &[]), step_when(When::Always, "list", &["check"]), pay]),
    );
    it.retry(run, StepChoices::default());
    let push = it.start("check");
    it.complete(&push, Action::ExecuteFailed);
    assert_eq!(place(&it.start("pay")).index, 1);
}

#[test]
fn a_successful_step_that_was_removed_and_restored_needs_a_choice() {
    let mut it = Fixture::with_tracker();
    let first = it.submit(job(payout("pay")));
    it.finish_failing(first, "mail");
    it.replace_steps(first.job, workflow(vec![step("mail", &[])]));
    let second = it.retry(first, StepChoices::default());
    it.finish_failing(second, "mail");
    it.replace_steps(first.job, workflow(payout("pay")));
    let reply = it.try_retry(second, StepChoices::default());
    assert!(
        matches!(&reply, Reply::Rejected(Rejection::Workflow(text)) if text.contains("--skip pay")),
        "{reply:?}"
    );
    let third = it.retry(second, StepChoices { skip: vec![name("pay")], rerun: Vec::new() });
    assert_eq!(steps_of(&it.finish(third)), ["mail"]);
}

#[test]
fn a_skip_outlasts_a_retry_that_did_not_reach_its_step() {
    for (level, rerun, expected) in [
        (NEWEST, Vec::new(), &["check"][..]),
        (NEWEST, vec![name("pay")], &["check", "pay"]),
        (CHECKPOINTS, Vec::new(), &["check", "pay"]),
    ] {
        let mut it = Fixture::with_tracker_at(level);
        let first = it.submit(job(vec![step("check", &[]), step("pay", &["check"])]));
        it.finish_failing(first, "check");
        let second = it.retry(first, StepChoices { skip: vec![name("pay")], rerun: Vec::new() });
        it.finish_failing(second, "check");
        let third = it.retry(second, StepChoices { skip: Vec::new(), rerun });
        assert_eq!(steps_of(&it.finish(third)), expected);
    }
}

#[test]
fn no_sequence_of_disabling_and_enabling_a_step_repeats_a_child() {
    let successes = |level, shape: &Step, switches: u32| {
        let steps = |is_enabled: bool| {
            let params = [("env".to_owned(), if is_enabled { "prod" } else { "test" }.to_owned())].into();
            vec![Step { params, ..in_production(shape.clone()) }, step("mail", &["pay"])]
        };
        let mut it = Fixture::with_tracker_at(level);
        let (mut run, mut count) = (it.submit(job(steps(true))), 0);
        let fails = |push: &Push| place(push).index == 1 || place(push).step.as_str() == "mail";
        for round in 0..4 {
            count +=
                it.finish_with(run, |push| fails_if(fails(push))).iter().filter(|push| !fails(push)).count();
            it.advance_ms(1);
            it.replace_steps(run.job, workflow(steps(switches & (1 << round) == 0)));
            run = it.retry(run, StepChoices::default());
        }
        count + it.finish(run).len()
    };
    for shape in [fan_out("pay", Children::Shards(2)), nested("pay", Children::One, payout("wire"))] {
        for switches in 0..8 {
            assert_eq!(successes(NEWEST, &shape, switches), 3, "{switches:03b}");
        }
        assert_eq!(successes(CHECKPOINTS, &shape, 1), 4);
    }
}

/// `RAFTSMAN_SEEDS` sets the number of histories.
#[test]
fn every_child_succeeds_once_and_in_order_under_generated_edits() {
    for seed in Seeds::select(0..100).iter() {
        assert_eq!(run_history(NEWEST, seed), Ok(()), "seed {seed}");
    }
    let repeats = |seed| run_history(CHECKPOINTS, seed).is_err_and(|fault| fault.contains("repeated"));
    assert!((0..20).any(repeats), "the histories must find the repeats of the released level");
}

/// Adds steps and rewires the graph before each retry, and judges the executions by a ledger of successes.
fn run_history(level: u32, seed: u64) -> Result<(), String> {
    let (mut rng, mut it) = (Rng(seed), Fixture::with_tracker_at(level).checked_at_the_end());
    let is_nested = rng.one_in(3);
    let wrap = |steps: &[Step]| {
        if is_nested { vec![nested("group", Children::One, steps.to_vec())] } else { steps.to_vec() }
    };
    let mut steps = vec![step("last", &[])];
    (0..3).for_each(|_| edit(&mut steps, &mut rng));
    let mut run = it.submit(job(wrap(&steps)));
    let mut ledger = BTreeMap::<String, BTreeSet<u32>>::new();
    let is_done = |ledger: &BTreeMap<String, BTreeSet<u32>>, step: &Step| {
        ledger.get(step.name.as_str()).map_or(0, BTreeSet::len) == if step.has_one_child() { 1 } else { 2 }
    };
    for round in 0.. {
        while it.active(run).is_some() {
            let (pushes, before) = (it.dispatch(), ledger.clone());
            assert!(it.log.len() < 2000, "run {run} of seed {seed} does not end");
            for push in pushes {
                let (name, index) = (place(&push).step.to_string(), place(&push).index);
                if name == "tidy" {
                    it.advance_ms(1);
                    it.complete(&push, fails_if(round < 4 && rng.one_in(4)));
                    continue;
                }
                if let Some(open) = ancestors(&steps, &name).into_iter().find(|step| !is_done(&before, step))
                {
                    return Err(format!("{name} started before {}", open.name));
                }
                let fails = round < 4 && rng.one_in(3);
                if !fails && !ledger.entry(name.clone()).or_default().insert(index) {
                    return Err(format!("child {index} of {name} was repeated"));
                }
                it.advance_ms(rng.below(2));
                it.complete(&push, fails_if(fails));
            }
        }
        if it.final_state(run) == FinalState::Succeeded {
            break;
        }
        edit(&mut steps, &mut rng);
        it.replace_steps(run.job, workflow(wrap(&steps)));
        let mut choices = StepChoices::default();
        if !is_nested && rng.one_in(4) {
            let named = &steps[rng.below(steps.len() as u64) as usize];
            ledger.retain(|name, _| name != named.name.as_str() && !ancestors(&steps, name).contains(&named));
            choices.rerun.push(named.name.clone());
        }
        run = it.retry(run, choices);
    }
    steps
        .iter()
        .find(|step| !is_done(&ledger, step))
        .map_or(Ok(()), |step| Err(format!("{} never succeeded", step.name)))
}

/// Inserts a step, and gives some steps other predecessors among those that are listed before them.
fn edit(steps: &mut Vec<Step>, rng: &mut Rng) {
    let mut new = step(&format!("s{}", steps.len()), &[]);
    if rng.one_in(3) {
        new.fan_out.children = Children::Shards(2);
    } else if rng.one_in(2) {
        let own = new.name.to_string();
        new = nested(&own, Children::One, vec![new, step_when(When::Always, "tidy", &[&own])]);
    }
    steps.insert(rng.below(steps.len() as u64) as usize, new);
    for position in 0..steps.len() {
        // A fan-out stores its results only if a step follows it.
        let is_last = position + 1 == steps.len();
        if is_last || rng.one_in(2) {
            steps[position].after = steps[..position]
                .iter()
                .filter(|_| is_last || rng.one_in(2))
                .map(|step| step.name.clone())
                .collect();
        }
    }
}

fn ancestors<'a>(steps: &'a [Step], name: &str) -> Vec<&'a Step> {
    let after = &steps.iter().find(|step| step.name.as_str() == name).unwrap().after;
    let direct = steps.iter().filter(|step| after.contains(&step.name));
    direct.flat_map(|step| ancestors(steps, step.name.as_str()).into_iter().chain([step])).collect()
}
