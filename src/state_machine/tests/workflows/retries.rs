//! Tests that a manual retry continues the steps of a workflow.

use std::sync::Arc;

use raftsman_domain::{
    Action, Children, JobPatch, JobSpec, Kind, Millis, OnFailure, RepeatSchedule, RunId, Schedule,
    SpawnTarget, Workflow,
};

use super::{fails_if, fan_out, job, job_of, name, nested, place, step, steps_of, workflow};
use crate::fixture::Fixture;
use crate::schema::command::{JobRef, RequestKey, Update};
use crate::schema::reply::{Rejection, UpdateReply};
use crate::schema::row::FinalState;
use crate::schema::workflow::StepChoices;
use crate::schema::workflow::StepState::{Skipped, Succeeded};
use crate::tests::helpers::plain_job;
use crate::{Command, Reply};

#[test]
fn a_retry_runs_only_the_failed_children_and_later_steps() {
    let mut it = Fixture::with_tracker();
    let planned = it.now;
    let root = it.submit(job(vec![fan_out("map", Children::Shards(200)), step("reduce", &["map"])]));
    it.finish_with(root, |push| fails_if([0, 77, 199].contains(&place(push).index)));
    assert!(it.ended(root).error.contains("3 of 200 children"), "{}", it.ended(root).error);
    it.wait(60);
    let retry = it.retry(root, StepChoices::default());
    let pushes = it.finish(retry);
    assert_eq!(steps_of(&pushes), ["map", "map", "map", "reduce"]);
    assert_eq!(pushes.iter().map(|push| place(push).index).collect::<Vec<_>>(), [0, 77, 199, 0]);
    assert!(pushes.iter().all(|push| push.planned == planned));
    assert_eq!(it.results(retry, 0), ["map"; 200]);
}

#[test]
fn nested_workflows_resume_and_only_the_newest_run_can_be_retried() {
    let mut it = Fixture::with_tracker();
    let inner = vec![step("a", &[]), step("b", &["a"])];
    let root = it.submit(job(vec![nested("outer", Children::One, inner)]));
    it.finish_failing(root, "b");
    let second = it.retry(root, StepChoices::default());
    assert_eq!(steps_of(&it.finish_failing(second, "b")), ["b"]);
    let reply = it.try_retry(root, StepChoices::default());
    let Reply::Rejected(Rejection::Workflow(problem)) = reply else { panic!("{reply:?}") };
    assert!(problem.contains(&second.to_string()), "{problem}");
    let third = it.retry(second, StepChoices::default());
    assert_eq!(steps_of(&it.finish(third)), ["b"]);
    assert_eq!(it.final_state(third), FinalState::Succeeded);
}

#[test]
fn an_operator_can_skip_a_failed_step_and_rerun_a_successful_one() {
    let mut it = Fixture::with_tracker();
    let root = it.submit(job(vec![step("a", &[]), step("b", &["a"]), step("c", &["b"])]));
    it.finish_failing(root, "b");
    let skipping = it.retry(root, StepChoices { rerun: Vec::new(), skip: vec![name("b")] });
    assert_eq!(steps_of(&it.finish(skipping)), ["c"]);
    assert_eq!(it.states(skipping), [Succeeded, Skipped, Succeeded]);
    let rerunning = it.retry(skipping, StepChoices { rerun: vec![name("a")], skip: Vec::new() });
    assert_eq!(steps_of(&it.finish(rerunning)), ["a", "b", "c"]);
}

#[test]
fn a_lower_tolerance_in_a_newer_revision_does_not_stop_the_retry() {
    let steps = |tolerate| {
        let mut map = fan_out("map", Children::Shards(2));
        map.fan_out.tolerate = tolerate;
        Arc::new(Workflow { steps: vec![map, step("last", &["map"])], on_failure: OnFailure::Stop })
    };
    let mut it = Fixture::with_tracker();
    let schedule =
        Schedule::Repeat(RepeatSchedule { interval: Millis::from_secs(60), count: None, first: None });
    let root = it.submit(JobSpec { schedule, ..job_of(steps(1)) });
    it.wait(0);
    it.finish_with(root, |push| fails_if(place(push).index == 0));
    it.replace_steps(root.job, steps(0));
    let retry = it.retry(root, StepChoices::default());
    assert_eq!(steps_of(&it.finish(retry)), ["last"]);
    assert_eq!(it.final_state(retry), FinalState::Succeeded);
}

#[test]
fn a_retry_of_returned_steps_is_rejected_once_may_spawn_is_narrowed() {
    let mut it = Fixture::with_tracker();
    let root = fail_in_returned_steps(&mut it, plain_job("album"));
    set_may_spawn(&mut it, root, "other");
    let reply = it.try_retry(root, StepChoices::default());
    let Reply::Rejected(Rejection::Workflow(problem)) = &reply else { panic!("{reply:?}") };
    assert!(
        problem.contains("use kind resize in node group trade, which the job may not spawn"),
        "{problem}"
    );

    set_may_spawn(&mut it, root, "resize");
    let retry = it.retry(root, StepChoices::default());
    assert_eq!(steps_of(&it.finish(retry)), ["resize"]);
}

#[test]
fn a_child_does_not_continue_returned_steps_once_may_spawn_is_narrowed() {
    let mut it = Fixture::with_tracker();
    let root = fail_in_returned_steps(&mut it, job(vec![step("album", &[])]));
    set_may_spawn(&mut it, root, "other");
    let retry = it.retry(root, StepChoices::default());
    assert!(it.finish(retry).is_empty());
    let error = it.progress(retry).steps[0].error.clone();
    assert!(error.contains("no longer allows the steps that its execution returned"), "{error}");
}

/// Submits the job with a schedule, so that it can be updated later. Its first execution returns a step that fails.
fn fail_in_returned_steps(it: &mut Fixture, mut spec: JobSpec) -> RunId {
    let first = Some(it.now + Millis::from_secs(1));
    spec.schedule =
        Schedule::Repeat(RepeatSchedule { interval: Millis::from_secs(3600), count: None, first });
    spec.extension.may_spawn = may_spawn("resize");
    let root = it.submit(spec);
    it.wait(1);
    let push = it.dispatch().remove(0);
    assert_eq!(it.emit(&push, 0..0, Some(workflow(vec![step("resize", &[])]))), Reply::Emitted(0));
    it.complete(&push, Action::ExecuteSuccess);
    assert_eq!(steps_of(&it.finish_failing(root, "resize")), ["resize"]);
    root
}

fn may_spawn(kind: &str) -> Vec<SpawnTarget> {
    vec![SpawnTarget { kind: Kind::new(kind).unwrap(), node_group: None }]
}

fn set_may_spawn(it: &mut Fixture, run: RunId, kind: &str) {
    let mut patch = JobPatch::default();
    patch.extension.may_spawn = Some(may_spawn(kind));
    let reply = it.run(Command::Update(Update {
        request: RequestKey::None,
        job: JobRef::Id(run.job),
        expected_revision: 0,
        patch: Some(Box::new(patch)),
        reason: String::new(),
    }));
    assert!(matches!(reply, Reply::Updated(UpdateReply::Updated(..))), "{reply:?}");
}
