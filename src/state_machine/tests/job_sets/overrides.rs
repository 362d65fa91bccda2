//! Triggers that override the payload and params of one run.

use std::collections::BTreeMap;
use std::sync::Arc;

use raftsman_domain::{Action, JobId, JobSpec, OnFailure, RetryPolicy, RunOverrides, Step, Workflow, limits};

use super::{MINUTE_MS, START_MS, cron, group, trigger_at, with_secret};
use crate::fixture::Fixture;
use crate::schema::command::{RequestKey, Retry, RetryFrom, RetryTarget, Trigger};
use crate::schema::level::{CHECKPOINTS, NEWEST, V0_1_3};
use crate::schema::reply::Rejection;
use crate::tests::helpers::operation;
use crate::{Command, ReadRows, Reply};

pub(super) fn trigger_with(job: JobId, param: &str) -> Command {
    let params = BTreeMap::from([(param.to_owned(), "monday".to_owned())]);
    let overrides = Arc::new(RunOverrides { payload: Some("once".into()), content_type: None, params });
    Command::Trigger(Trigger { operation: operation(job), overrides: Some(overrides) })
}

fn is_invalid(reply: &Reply) -> bool {
    matches!(reply, Reply::Rejected(Rejection::InvalidOverrides(_)))
}

#[test]
fn overrides_reach_every_attempt_the_feedback_and_a_manual_retry_but_no_other_run() {
    let mut it = Fixture::with_tracker();
    let params =
        |day: &str| BTreeMap::from([("day".to_owned(), day.to_owned()), ("zone".into(), "eu".into())]);
    let spec = JobSpec {
        params: params("today"),
        submit_node_group: Some(group("app")),
        need_feedback: true,
        ..cron()
    };
    let overridden = JobSpec { params: params("monday"), payload: "once".into(), ..spec.clone() };
    let job = it.submit_new(&spec);
    it.run(trigger_with(job, "day"));
    let first = it.only_push();
    assert_eq!(*first.spec, overridden);
    it.end_execution(&first, Action::ExecuteLater);
    it.advance_ms(1000);
    assert_eq!(*it.succeed().spec, overridden);
    let feedback = it.machine.tables().feedback_row(&group("app"), first.run).unwrap().unwrap();
    assert_eq!(feedback.params, overridden.params);
    let target = RetryTarget::Run(first.run);
    it.run(Command::Retry(Retry {
        request: RequestKey::None,
        target,
        reason: String::new(),
        from: RetryFrom::Failure,
    }));
    assert_eq!(*it.succeed().spec, overridden);
    it.run(Command::trigger(operation(job)));
    assert_eq!(*it.succeed().spec, spec);
}

/// A new leader rebuilds the push of an execution from the tables.
#[test]
fn a_resent_push_has_the_overrides() {
    let mut it = Fixture::with_tracker();
    let job = it.submit_new(&cron());
    it.run(trigger_with(job, "day"));
    let push = it.only_push();
    let tables = it.machine.tables();
    let active = tables.active_run(push.run).unwrap().unwrap();
    assert_eq!(tables.spec_of(push.run, &active).unwrap(), Some(push.spec));
}

#[test]
fn the_run_of_a_one_shot_job_takes_overrides_only_while_it_waits() {
    let mut it = Fixture::with_tracker();
    let job = it.submit_new(&trigger_at(START_MS + MINUTE_MS));
    it.run(trigger_with(job, "day"));
    assert!(is_invalid(&it.run_without_writes(trigger_with(job, "week"))));
    assert_eq!(it.only_push().spec.params["day"], "monday");
    assert!(is_invalid(&it.run_without_writes(trigger_with(job, "week"))));
}

#[test]
fn overrides_may_neither_name_a_secret_nor_exceed_the_limits() {
    let mut it = Fixture::with_tracker();
    let params = (1..limits::PARAMS_MAX).map(|number| (number.to_string(), String::new())).collect();
    let job = it.submit_new(&with_secret(&JobSpec { params, ..cron() }, "value"));
    for (param, problem) in [("key", "secret"), ("day", "entries")] {
        let reply = it.run_without_writes(trigger_with(job, param));
        let Reply::Rejected(Rejection::InvalidOverrides(text)) = reply else { panic!("{reply:?}") };
        assert!(text.contains(problem), "{text}");
    }
}

#[test]
fn a_trigger_cannot_imitate_a_secret_but_may_respell_another_param() {
    for (level, param, is_rejected) in
        [(NEWEST, "KEY", true), (NEWEST, "DAY", false), (CHECKPOINTS, "KEY", false)]
    {
        let mut it = Fixture::with_tracker_at(level);
        let params = BTreeMap::from([("day".to_owned(), "today".to_owned())]);
        let job = it.create(&JobSpec { params, ..with_secret(&cron(), "value") });
        assert_eq!(is_invalid(&it.run(trigger_with(job, param))), is_rejected, "{param} at level {level}");
    }
}

#[test]
fn a_trigger_is_rejected_if_the_default_of_a_step_would_replace_its_param() {
    let day =
        |value: Option<&str>| BTreeMap::from_iter(value.map(|value| ("day".to_owned(), value.to_owned())));
    for (level, of_workflow, of_step, is_rejected) in [
        (NEWEST, None, Some("today"), true),
        (NEWEST, Some("today"), Some("today"), true),
        (NEWEST, Some("today"), Some("yesterday"), false),
        (NEWEST, Some("today"), None, false),
        (NEWEST, None, Some("monday"), false),
        (V0_1_3, None, Some("today"), false),
    ] {
        let mut spec = JobSpec { params: day(of_workflow), retry: RetryPolicy::default(), ..cron() };
        let step =
            Step { kind: Some(spec.kind.clone()), params: day(of_step), ..Step::new("pay".parse().unwrap()) };
        let steps = |step| Some(Arc::new(Workflow { steps: vec![step], on_failure: OnFailure::Continue }));
        spec.extension.workflow =
            steps(Step { workflow: steps(step), ..Step::new("group".parse().unwrap()) });
        let mut it = Fixture::with_tracker_at(level);
        let job = it.create(&spec);
        let reply = it.run(trigger_with(job, "day"));
        assert_eq!(is_invalid(&reply), is_rejected, "{of_workflow:?} and {of_step:?} at level {level}");
    }
}

#[test]
fn a_trigger_cannot_add_a_param_that_differs_only_in_punctuation() {
    let mut it = Fixture::with_tracker();
    let job = it.create(&JobSpec { params: [("db.host".to_owned(), "prod".to_owned())].into(), ..cron() });
    assert!(is_invalid(&it.run(trigger_with(job, "db-host"))));
    assert!(!is_invalid(&it.run(trigger_with(job, "db.host"))));
}
