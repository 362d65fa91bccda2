//! What a retry does with skipped, approved and successful steps after the job has changed.

use raftsman_domain::workflow::{Operand, SHARD_INDEX_PARAM};
use raftsman_domain::{Children, Step};

use super::conditions::{in_production, only_if};
use super::data_flow::wrapped;
use super::operations::{approve, assert_rejected, new_payload, review, update};
use super::{job, name, nested, step, steps_of, workflow};
use crate::fixture::Fixture;
use crate::schema::workflow::StepChoices;
use crate::schema::workflow::StepState::{Pending, Running};
use crate::tests::helpers::cancel;

fn with_production_params(step: Step) -> Step {
    Step { params: [("env".to_owned(), "prod".to_owned())].into(), ..step }
}

fn skipping(step: &str) -> StepChoices {
    StepChoices { skip: vec![name(step)], rerun: Vec::new() }
}

#[test]
fn enabled_approval_is_requested_at_any_depth() {
    for depth in 0..3 {
        let conditional = wrapped(in_production(review()), depth);
        for enabled in [with_production_params(conditional.clone()), wrapped(review(), depth)] {
            let mut it = Fixture::with_tracker();
            let root = it.submit(job(vec![conditional.clone(), step("pay", &["review"])]));
            it.finish_failing(root, "pay");
            it.replace_steps(root.job, workflow(vec![enabled, step("pay", &["review"])]));
            let retry = it.retry(root, StepChoices::default());
            assert!(it.dispatch().is_empty());
            assert_eq!(it.states(retry), [Running, Pending]);
        }
    }
}

#[test]
fn operator_chooses_if_an_enabled_step_would_repeat_its_group() {
    let first = only_if(Operand::Param(SHARD_INDEX_PARAM.into()), "0", step("a", &[]));
    let group = nested("g", Children::Shards(2), vec![first, in_production(step("b", &[]))]);
    for (choices, executions) in
        [(skipping("g"), 1), (StepChoices { rerun: vec![name("g")], skip: Vec::new() }, 4)]
    {
        let mut it = Fixture::with_tracker();
        let root = it.submit(job(vec![group.clone(), step("pay", &["g"])]));
        it.finish_failing(root, "pay");
        update(&mut it, root, new_payload());
        let run = it.retry(root, StepChoices::default());
        assert_eq!(steps_of(&it.finish_failing(run, "pay")), ["pay"]);
        it.replace_steps(
            root.job,
            workflow(vec![with_production_params(group.clone()), step("pay", &["g"])]),
        );
        assert_rejected(&it.try_retry(run, StepChoices::default()), "--rerun g");
        let retry = it.retry(run, choices);
        assert_eq!(it.finish(retry).len(), executions);
    }
}

#[test]
fn skipping_an_approval_does_not_cover_later_changes() {
    for depth in 0..2 {
        let mut it = Fixture::with_tracker();
        let root = it.submit(job(vec![wrapped(review(), depth), step("pay", &["review"])]));
        it.run(cancel(it.first_child(root, 0)));
        let run = it.retry(root, skipping("review"));
        it.finish_failing(run, "pay");
        update(&mut it, root, new_payload());
        let retry = it.retry(run, StepChoices::default());
        assert_eq!(it.states(retry), [Running, Pending]);
    }
}

#[test]
fn approval_of_a_step_with_work_covers_the_steps_after_it() {
    for depth in 0..2 {
        let mut it = Fixture::with_tracker();
        let quote = Step { approval: true, ..wrapped(step("quote", &[]), depth) };
        let root = it.submit(job(vec![quote, step("pay", &["quote"])]));
        approve(&mut it, root);
        it.finish_failing(root, "pay");
        update(&mut it, root, new_payload());
        assert_rejected(&it.try_retry(root, StepChoices::default()), "--skip quote");
        let retry = it.retry(root, skipping("quote"));
        assert_eq!(steps_of(&it.finish(retry)), ["pay"]);
    }
}

#[test]
fn retry_reports_a_corrected_step_that_it_does_not_repeat() {
    for (is_nested, is_rerun) in [(false, false), (false, true), (true, false), (true, true)] {
        let steps = |first| {
            let flat = vec![first, step("same", &[]), step("pay", &["a"])];
            if is_nested { vec![nested("a", Children::One, flat)] } else { flat }
        };
        let mut it = Fixture::with_tracker();
        let root = it.submit(job(steps(step("a", &[]))));
        it.finish_failing(root, "pay");
        it.wait(1);
        it.replace_steps(root.job, workflow(steps(with_production_params(step("a", &[])))));
        let named = |is_named: bool| Vec::from_iter(is_named.then(|| name("a")));
        let retry = it.retry(root, StepChoices { rerun: named(is_rerun), skip: Vec::new() });
        for _ in 0..2 {
            let rows = it.machine.tables();
            assert_eq!(
                rows.ignored_corrections(&rows.run(retry).unwrap().unwrap()).unwrap(),
                named(!is_rerun)
            );
            it.finish(retry);
        }
    }
}

#[test]
fn retry_of_another_branch_does_not_renew_an_approval() {
    let mut it = Fixture::with_tracker();
    let root = it.submit(job(vec![review(), step("pay", &["review"]), step("other", &[])]));
    approve(&mut it, root);
    it.finish_failing(root, "other");
    update(&mut it, root, new_payload());
    let run = it.retry(root, StepChoices::default());
    assert_eq!(steps_of(&it.finish(run)), ["other"]);
    let rerun = it.retry(run, StepChoices { rerun: vec![name("pay")], skip: Vec::new() });
    assert_eq!(it.states(rerun)[..2], [Running, Pending]);
}
