//! Steps with `only_if`, and optional steps.

use std::sync::Arc;

use raftsman_domain::workflow::{Comparison, Condition, Operand};
use raftsman_domain::{Children, OnFailure, Step, When, Workflow};

use super::data_flow::{assert_dead, each, inputs, produce, reading, succeed_with, wrapped};
use super::{fan_out, job, job_of, name, nested, step, step_when, steps_of, workflow};
use crate::fixture::Fixture;
use crate::schema::row::FinalState;
use crate::schema::workflow::StepChoices;
use crate::schema::workflow::StepState::{ConditionUnmet, Failed, FailureIgnored, NotNeeded, Succeeded};

pub(super) fn only_if(operand: Operand, value: &str, step: Step) -> Step {
    let condition = Condition { operand, comparison: Comparison::Equals, value: value.into() };
    Step { only_if: Some(Box::new(condition)), ..step }
}

pub(super) fn in_production(step: Step) -> Step {
    only_if(Operand::Param("env".into()), "prod", step)
}

#[test]
fn condition_reads_a_field_of_a_result() {
    let cases = [
        ("yes\n", "", "yes", Succeeded, ""),
        (r#""yes""#, "", "yes", Succeeded, ""),
        (r#"{"a": [1, {"b": true}]}"#, "a.1.b", "true", Succeeded, ""),
        (r#"{"a": "\u00e9"}"#, "a", "é", Succeeded, ""),
        (r#"{"a": null}"#, "a", "null", Succeeded, ""),
        (r#"{"a": 1.0}"#, "a", "1", ConditionUnmet, r#"is "1.0", and only_if requires "1""#),
        (r#"{"a": 1}"#, "a.b", "1", Failed, "has no field a.b"),
        (r#"{"a": []}"#, "a", "[]", Failed, "an object or a list"),
        ("done", "a", "1", Failed, "is not JSON"),
    ];
    for (number, (result, field, value, state, reason)) in cases.into_iter().enumerate() {
        let mut it = Fixture::with_tracker();
        let operand = Operand::Result { step: name("check"), field: field.into() };
        let root = it.submit(job(vec![
            wrapped(step("check", &[]), number % 2),
            only_if(operand, value, step("act", &[])),
        ]));
        succeed_with(&mut it, "check", result);
        it.finish(root);
        let row = &it.progress(root).steps[1];
        assert!(row.state == state && row.error.contains(reason), "{result}: {row:?}");
    }
}

#[test]
fn condition_on_a_param_of_the_children_fails_the_step_but_works_inside_them() {
    let first_shard = |step| only_if(Operand::Param("shard.index".into()), "0", step);
    let mut it = Fixture::with_tracker();
    let root = it.submit(job(vec![
        first_shard(fan_out("outside", Children::Shards(2))),
        nested("group", Children::Shards(2), vec![first_shard(step("inside", &[]))]),
    ]));
    assert_eq!(steps_of(&it.finish(root)), ["inside"]);
    let row = &it.progress(root).steps[0];
    assert!(row.state == Failed && row.error.contains("only the step's children"), "{row:?}");
}

#[test]
fn skip_spreads_along_data_but_not_along_after() {
    for depth in 0..3 {
        let mut it = Fixture::with_tracker();
        let source = wrapped(in_production(step("a", &[])), depth);
        let root = it.submit(job(vec![
            source,
            reading("b", "a"),
            each("c", "a"),
            step("d", &["b", "c"]),
            step_when(When::Failure, "page", &["a"]),
        ]));
        assert_eq!(steps_of(&it.finish(root)), ["d"]);
        assert_eq!(it.states(root)[1..], [ConditionUnmet, ConditionUnmet, Succeeded, NotNeeded]);
        assert_eq!(it.final_state(root), FinalState::Succeeded);
    }
}

#[test]
fn retry_keeps_a_skip_until_its_param_changes() {
    let steps = |env: &str| {
        let first =
            Step { params: [("env".to_owned(), env.to_owned())].into(), ..in_production(step("a", &[])) };
        vec![first, step("b", &["a"]), step("c", &["b"])]
    };
    for (env, expected) in [("test", &["c"][..]), ("prod", &["a", "c"])] {
        // At this level, an update during the run starts no retry of its own.
        let mut it = Fixture::with_tracker_at(crate::schema::level::V0_1_3);
        let root = it.submit(job(steps("staging")));
        it.replace_steps(root.job, workflow(steps(env)));
        it.finish_failing(root, "c");
        it.raise_level(crate::schema::level::NEWEST);
        let retry = it.retry(root, StepChoices::default());
        assert_eq!(steps_of(&it.finish(retry)), expected);
    }
}

#[test]
fn optional_failure_does_not_stop_the_workflow() {
    let mut it = Fixture::with_tracker();
    let mut lint = Step { optional: true, ..fan_out("a", Children::Shards(2)) };
    lint.fan_out.parallel = 1;
    let steps = vec![lint, step("b", &["a"]), step_when(When::Failure, "page", &["a"])];
    let root = it.submit(job_of(Arc::new(Workflow { steps, on_failure: OnFailure::Stop })));
    assert_eq!(steps_of(&it.finish_failing(root, "a")), ["a", "a", "b"]);
    assert_eq!(it.states(root), [FailureIgnored, Succeeded, NotNeeded]);
    assert_eq!(it.final_state(root), FinalState::Succeeded);
}

#[test]
fn step_fails_without_the_data_of_an_optional_step() {
    for (depth, reader) in
        [(0, reading("b", "a")), (1, reading("b", "a")), (0, each("b", "a")), (1, each("b", "a"))]
    {
        let mut it = Fixture::with_tracker();
        let root = it.submit(job(vec![wrapped(Step { optional: true, ..step("a", &[]) }, depth), reader]));
        it.finish_failing(root, "a");
        assert_dead(&it, root, "is optional and failed; retry with `--rerun a`");
        let retry = it.retry(root, StepChoices { rerun: vec![name("a")], skip: Vec::new() });
        it.finish(retry);
        assert_eq!(it.final_state(retry), FinalState::Succeeded);
    }
}

#[test]
fn advice_names_the_top_level_step() {
    let mut it = Fixture::with_tracker();
    let inner = vec![Step { optional: true, ..step("a", &[]) }, reading("b", "a")];
    let root = it.submit(job(vec![nested("top", Children::One, vec![nested("g", Children::One, inner)])]));
    it.finish_failing(root, "a");
    assert_dead(&it, root, "`--rerun top`");
}

#[test]
fn result_is_that_of_the_branch_that_was_taken() {
    let branch =
        |side| only_if(Operand::Result { step: name("toss"), field: String::new() }, side, step(side, &[]));
    for (toss, result) in [("heads", "heads"), ("tails", "tails"), ("edge", "")] {
        let steps = vec![step("toss", &[]), branch("heads"), branch("tails")];
        let mut it = Fixture::with_tracker();
        let root = it.submit(job(vec![nested("coin", Children::One, steps), reading("use", "coin")]));
        succeed_with(&mut it, "toss", toss);
        let payload = it.finish(root).pop().map(|push| push.spec.payload.clone());
        assert_eq!(payload, (!result.is_empty()).then(|| result.into()));
        assert_eq!(it.results(root, 0), [result]);
    }
}

#[test]
fn fan_out_in_the_first_branch_keeps_its_results() {
    let mut it = Fixture::with_tracker();
    let branches = vec![fan_out("a", Children::Shards(2)), in_production(step("b", &[]))];
    it.submit(job(vec![nested("g", Children::One, branches), step("total", &["g"])]));
    produce(&mut it, 0);
    let push = it.start("total");
    assert_eq!(inputs(&it, &push), ["a"; 2]);
}
