//! Tests of the validation of workflows.

use std::sync::Arc;

use bytes::Bytes;

use super::limits::{BACKFILL_TIMES_MAX, DEFINITION_BYTES_MAX, DEPTH_MAX, STEPS_MAX};
use super::{Children, FanOut, SpawnTarget, Step, When, Workflow};
use crate::checkpoint::limits::WAIT_MAX;
use crate::limits::PARAMS_MAX;
use crate::{FieldError, JobSpec, Kind, Millis, NodeGroup, RetryPolicy, Route, StepName, TaskId, Timestamp};

fn name(text: &str) -> StepName {
    StepName::new(text).unwrap()
}

fn step(text: &str, after: &[&str]) -> Step {
    Step {
        kind: Kind::new("k").ok(),
        after: after.iter().map(|other| name(other)).collect(),
        ..Step::new(name(text))
    }
}

fn workflow(steps: Vec<Step>) -> Workflow {
    Workflow { steps, ..Workflow::default() }
}

fn nested(steps: Vec<Step>) -> Step {
    Step { workflow: Some(Arc::new(workflow(steps))), ..Step::new(name("nested")) }
}

fn plain_job() -> JobSpec {
    JobSpec::new(NodeGroup::new("g").unwrap(), TaskId::new("t").unwrap(), Kind::new("k").unwrap())
}

fn job(steps: Vec<Step>) -> JobSpec {
    let mut job = plain_job();
    job.extension.workflow = Some(Arc::new(workflow(steps)));
    job
}

fn many(count: usize) -> Vec<Step> {
    (0..count).map(|number| step(&format!("s{number}"), &[])).collect()
}

fn fields(result: Result<(), Vec<FieldError>>) -> Vec<String> {
    result.err().into_iter().flatten().map(|error| error.field.into_owned()).collect()
}

#[test]
fn errors_in_dependencies_say_how_to_fix_them() {
    let steps = vec![
        Step { fan_out: FanOut::of(Children::Shards(2)), ..step("split", &[]) },
        step("split", &["reprot"]),
        Step { payload_from: Some(name("split")), ..step("report", &["page"]) },
        Step { when: When::Failure, ..step("page", &[]) },
        step("a", &["b"]),
        Step { fan_out: FanOut::of(Children::ItemsFrom(name("a"))), ..step("b", &[]) },
    ];
    let errors: Vec<String> = job(steps).check().unwrap_err().iter().map(ToString::to_string).collect();
    expect_test::expect![[r#"
        steps[1].name: is split, like that of steps[0]; rename one
        steps[1].after: names the unknown step reprot; did you mean report?
        steps[2].after: names page, which runs only after a failure; set `when` to failure or always on this step
        steps[2].payload_from: names split, which can have several children; use `after` and read their results as inputs
        steps[3].when: is failure, but the step has no predecessor; name the steps that it handles in `after`
        steps[4].after: forms a cycle (a waits for b waits for a); remove one of these dependencies"#]]
    .assert_eq(&errors.join("\n"));
    let diamond = vec![step("d", &["b", "c"]), step("b", &["a"]), step("c", &["a"]), step("a", &[])];
    assert_eq!(job(diamond).check(), Ok(()));
}

#[test]
fn each_invalid_field_of_a_step_is_named() {
    let valid = || step("b", &[]);
    let retry = RetryPolicy { retries_max: 1, ..RetryPolicy::default() };
    let with_fan_out = |children: Children| Step { fan_out: FanOut::of(children), ..valid() };
    let times = Children::PlannedTimes(Arc::new(vec![Timestamp::ZERO]));
    let payload_from = Some(name("a"));
    for (field, invalid) in [
        ("name", step("two words", &[])),
        ("after", step("b", &["b"])),
        ("kind", Step { kind: Kind::new("k").ok(), ..nested(many(1)) }),
        ("retry", Step { retry, ..nested(many(1)) }),
        ("retry", Step { retry, kind: None, ..valid() }),
        ("payload_from", Step { payload: Some(Bytes::new()), payload_from: payload_from.clone(), ..valid() }),
        ("payload_from", Step { payload_from, ..with_fan_out(Children::ItemsFrom(name("a"))) }),
        ("each_item", with_fan_out(Children::EachItem)),
        ("planned_times", with_fan_out(times)),
        ("shards", with_fan_out(Children::Shards(0))),
        ("parallel", Step { fan_out: FanOut { parallel: 2, ..FanOut::default() }, ..valid() }),
        ("parallel", Step { fan_out: FanOut { parallel: 0, ..FanOut::of(Children::Broadcast) }, ..valid() }),
        ("tolerate", Step { fan_out: FanOut { tolerate: 1, ..FanOut::default() }, ..valid() }),
        ("run_timeout", Step { run_timeout: Some(Millis::ZERO), ..valid() }),
        ("sticky", Step { sticky: true, ..valid() }),
        ("need_feedback", Step { need_feedback: true, ..valid() }),
        ("labels", Step { labels: [("a=b".to_owned(), String::new())].into(), ..valid() }),
        ("steps[0].after", nested(vec![step("inner", &["a"])])),
    ] {
        assert_eq!(fields(job(vec![step("a", &[]), invalid]).check()), [format!("steps[1].{field}")]);
    }
}

#[test]
fn workflow_has_neither_retries_nor_sharding() {
    let mut job = job(many(1));
    job.retry.retries_max = 1;
    job.extension.sharding = Some(Box::new(FanOut::of(Children::Broadcast)));
    assert_eq!(fields(job.check()), ["broadcast", "retry"]);
    job.extension.workflow = None;
    assert_eq!(job.check(), Ok(()));
}

#[test]
fn size_limits_count_nested_steps() {
    let deep = |levels: u32| (1..levels).fold(many(1), |steps, _| vec![nested(steps)]);
    let large =
        |bytes: usize| vec![nested(vec![Step { payload: Some(vec![0; bytes].into()), ..step("a", &[]) }])];
    for (largest, too_large) in [
        (many(STEPS_MAX), vec![nested(many(STEPS_MAX))]),
        (deep(DEPTH_MAX), deep(DEPTH_MAX + 1)),
        (large(DEFINITION_BYTES_MAX), large(DEFINITION_BYTES_MAX + 1)),
    ] {
        assert_eq!(job(largest).check(), Ok(()));
        assert_eq!(fields(job(too_large).check()), ["steps"]);
    }
}

#[test]
fn params_leave_room_for_those_of_a_fan_out() {
    let mut job = job(vec![Step { fan_out: FanOut::of(Children::Shards(2)), ..step("a", &[]) }]);
    job.params = (2..PARAMS_MAX).map(|number| (number.to_string(), String::new())).collect();
    assert_eq!(job.check(), Ok(()));
    job.params.insert("one more".into(), String::new());
    assert_eq!(fields(job.check()), ["steps[0].params"]);
}

#[test]
fn backfill_can_wrap_the_largest_workflow() {
    let mut steps = many(STEPS_MAX);
    steps[0].payload = Some(vec![0; DEFINITION_BYTES_MAX].into());
    let times = Children::PlannedTimes(Arc::new(vec![Timestamp::ZERO; BACKFILL_TIMES_MAX]));
    assert_eq!(job(vec![Step { fan_out: FanOut::of(times), ..nested(steps) }]).check(), Ok(()));
}

#[test]
fn children_are_valid_jobs() {
    let steps = vec![step("a", &[]), Step::new(name("wait")), nested(many(2))];
    let mut parent = job(steps.clone());
    let target = |kind: &str, group: &str| SpawnTarget {
        kind: Kind::new(kind).unwrap(),
        node_group: NodeGroup::new(group).ok(),
    };
    parent.extension.may_spawn = vec![target("a", "z"), target("b", "")];
    for step in steps {
        let child = step.child_spec(&parent, Timestamp::ZERO);
        assert_eq!(child.check(), Ok(()));
        assert_eq!(child.extension.may_spawn, [target("a", "z"), target("b", "g")]);
    }
}

#[test]
fn returned_steps_stay_within_may_spawn() {
    let each = Step { fan_out: FanOut::of(Children::EachItem), sticky: true, ..step("each", &[]) };
    let mut job = plain_job();
    assert_eq!(fields(workflow(vec![Step::new(name("wait"))]).check_returned(&job)), ["steps"]);
    job.extension.may_spawn = vec![SpawnTarget { kind: Kind::new("k").unwrap(), node_group: None }];
    assert_eq!(workflow(vec![each.clone()]).check_returned(&job), Ok(()));
    assert_eq!(
        fields(workflow(vec![nested(vec![each])]).check_returned(&job)),
        ["steps[0].steps[0].each_item"]
    );
    let may_spawn = vec![SpawnTarget { kind: Kind::new("sh").unwrap(), node_group: None }];
    for outside in [
        Step { kind: Kind::new("sh").ok(), ..step("a", &[]) },
        Step { node_group: NodeGroup::new("other").ok(), ..step("a", &[]) },
        Step { node_group: NodeGroup::new("other").ok(), ..Step::new(name("wait")) },
        nested(vec![Step { may_spawn, ..step("a", &[]) }]),
    ] {
        assert_eq!(fields(workflow(vec![outside]).check_returned(&job)), ["steps"]);
    }
}

#[test]
fn shards_inherit_the_sticky_key_of_their_job() {
    let key_of_child = |children: Children| {
        let mut job = plain_job();
        job.extension.sharding = Some(Box::new(FanOut::of(children)));
        job.extension.route = Route { sticky_key: Some("acme".into()), ..Route::default() }.unless_empty();
        let definition = job.definition().unwrap();
        let child = definition.steps[0].child_spec(&job, Timestamp::from_millis(1));
        child.extension.route.as_ref().and_then(|route| route.sticky_key.clone())
    };
    assert_eq!(key_of_child(Children::Shards(3)).as_deref(), Some("acme"));
    assert_eq!(key_of_child(Children::AutoShards).as_deref(), Some("acme"));
    assert_eq!(key_of_child(Children::Broadcast), None);
}

#[test]
fn signal_step_only_waits_and_has_a_bounded_timeout() {
    let waiting =
        || Step { signal: Some("packed".into()), run_timeout: Some(WAIT_MAX), ..Step::new(name("a")) };
    assert!(job(vec![waiting()]).check().is_ok() && !waiting().lacks_kind());
    for (invalid, field) in [
        (Step { signal: Some(String::new()), ..waiting() }, "steps[0].signal"),
        (Step { kind: Kind::new("k").ok(), ..waiting() }, "steps[0].signal"),
        (Step { approval: true, ..waiting() }, "steps[0].signal"),
        (
            Step {
                gate: Some(Box::new(crate::JobGate::new("api".parse().unwrap(), "key".parse().unwrap()))),
                ..waiting()
            },
            "steps[0].signal",
        ),
        (Step { at_most_once: true, ..waiting() }, "steps[0].at_most_once"),
        (Step { run_timeout: Some(Millis::new(WAIT_MAX.get() + 1)), ..waiting() }, "steps[0].run_timeout"),
    ] {
        assert_eq!(fields(job(vec![invalid]).check()), [field]);
    }
}

#[test]
fn at_most_once_is_inherited_and_excludes_retries() {
    let retry = RetryPolicy { retries_max: 1, ..RetryPolicy::default() };
    let (mut once, retried) = (plain_job(), Step { retry, ..step("a", &[]) });
    once.extension.at_most_once = true;
    assert_eq!(fields(JobSpec { retry, ..once.clone() }.check()), ["at_most_once"]);
    assert_eq!(fields(workflow(vec![retried.clone()]).check_returned(&once)), ["steps[0].retry"]);
    let group = Step { at_most_once: true, ..nested(vec![retried]) };
    assert_eq!(fields(job(vec![group.clone()]).check()), ["steps[0].steps[0].retry"]);

    let inherits = |step: &Step, job: &JobSpec| step.child_spec(job, Timestamp::ZERO).extension.at_most_once;
    assert!(inherits(&group, &plain_job()) && inherits(&step("a", &[]), &once));
    assert!(!inherits(&step("a", &[]), &plain_job()) && !inherits(&Step::new(name("waits")), &once));
    assert!(job(vec![nested(vec![group])]).has_at_most_once_work() && !job(many(1)).has_at_most_once_work());
}
