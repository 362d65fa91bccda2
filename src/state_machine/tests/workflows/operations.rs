//! Tests of stopping, approving, replacing and correcting workflows.

use std::sync::Arc;

use raftsman_domain::{
    Action, Children, JobPatch, JobSpec, Millis, OnConflict, RepeatSchedule, RunId, Schedule, Step, When,
};

use super::conditions::in_production;
use super::data_flow::assert_dead;
use super::{fails_if, fan_out, job, name, nested, place, step, step_when, steps_of, workflow};
use crate::fixture::Fixture;
use crate::schema::command::{JobOperation, PauseQueue, RequestKey, ResumeQueue, Terminate, Update};
use crate::schema::job_set::{ApplyJobs, JobDefinition, PruneJobs};
use crate::schema::level::{COMPOSITION, HISTORY_BYTES, NEWEST, PLANS};
use crate::schema::reply::{Rejection, UpdateReply};
use crate::schema::row::FinalState;
use crate::schema::workflow::StepChoices;
use crate::tests::helpers::{group, operation};
use crate::{Command, ReadRows, Reply};

const TEN_SECONDS: Option<Millis> = Some(Millis::from_secs(10));

/// Starts the job twice: at the newest level, and before an upgrade to it.
fn started(spec: &JobSpec) -> [(Fixture, RunId); 2] {
    [NEWEST, HISTORY_BYTES].map(|level| {
        let mut it = Fixture::with_tracker_at(level);
        let root = it.submit(spec.clone());
        it.raise_level(NEWEST);
        (it, root)
    })
}

pub(super) fn review() -> Step {
    Step { approval: true, ..Step::new(name("review")) }
}

pub(super) fn approve(it: &mut Fixture, root: RunId) -> Reply {
    it.run(Command::Resume(operation(it.first_child(root, 0))))
}

pub(super) fn update(it: &mut Fixture, run: RunId, patch: JobPatch) {
    let JobOperation { request, job, expected_revision, reason } = operation(run.job);
    let patch = Some(Box::new(patch));
    let reply = it.run(Command::Update(Update { request, job, expected_revision, patch, reason }));
    assert!(matches!(reply, Reply::Updated(UpdateReply::Updated(..))), "{reply:?}");
}

pub(super) fn new_payload() -> JobPatch {
    JobPatch { payload: Some("900".into()), ..JobPatch::default() }
}

#[track_caller]
pub(super) fn assert_rejected(reply: &Reply, text: &str) {
    assert!(
        matches!(reply, Reply::Rejected(Rejection::Workflow(problem)) if problem.contains(text)),
        "{reply:?}"
    );
}

fn migration() -> JobSpec {
    let inner = vec![step("migrate", &[]), step_when(When::Always, "unlock", &["migrate"])];
    let steps = vec![nested("region", Children::One, inner), step_when(When::Failure, "page", &["region"])];
    JobSpec { run_timeout: TEN_SECONDS, ..job(steps) }
}

#[test]
fn a_timeout_runs_nested_cleanup_from_the_inside_out() {
    for (mut it, root) in started(&migration()) {
        it.wait(10);
        assert_eq!(steps_of(&it.finish(root)), ["unlock", "page"]);
        assert_eq!(it.final_state(root), FinalState::Dead);
    }
}

#[test]
fn a_stop_cleans_up_despite_a_suspension_and_can_be_resumed() {
    for (mut it, mut run) in started(&migration()) {
        for _ in 0..2 {
            it.run(Command::suspend(operation(run.job)));
            it.run(Command::Terminate(Terminate {
                request: RequestKey::None,
                run,
                reason: String::new(),
                cleanup: true,
            }));
            assert_eq!(steps_of(&it.finish(run)), ["unlock", "page"]);
            assert_eq!(it.final_state(run), FinalState::Failed);
            run = it.retry(run, StepChoices::default());
        }
        assert_eq!(steps_of(&it.finish(run)), ["migrate", "unlock"]);
    }
}

#[test]
fn a_suspended_workflow_ends_at_its_timeout() {
    let spec = JobSpec { run_timeout: TEN_SECONDS, ..job(vec![step("a", &[]), step("b", &["a"])]) };
    for (mut it, root) in started(&spec) {
        it.run(Command::suspend(operation(root.job)));
        it.wait(10);
        assert_eq!(it.final_state(root), FinalState::Dead);
    }
}

#[test]
fn an_approval_fails_at_its_deadline() {
    for review in
        [Step { start_deadline: TEN_SECONDS, ..review() }, Step { run_timeout: TEN_SECONDS, ..review() }]
    {
        for (mut it, root) in started(&job(vec![review, step_when(When::Failure, "escalate", &["review"])])) {
            it.wait(10);
            assert!(it.dispatch().is_empty());
            it.now = it.machine.tables().indexes().next_due().unwrap();
            assert_rejected(&approve(&mut it, root), "deadline passed");
            assert_eq!(steps_of(&it.finish(root)), ["escalate"]);
        }
    }
}

#[test]
fn the_timeout_of_an_execution_does_not_limit_its_approval() {
    for (mut it, root) in
        started(&job(vec![Step { approval: true, run_timeout: TEN_SECONDS, ..step("pay", &[]) }]))
    {
        it.wait(60);
        approve(&mut it, root);
        assert_eq!(steps_of(&it.finish(root)), ["pay"]);
    }
}

#[test]
fn a_replacement_withdraws_pending_and_later_approvals() {
    let later = Step { approval: true, ..step("ship", &["pack"]) };
    let spec = job(vec![review(), step("pay", &["review"]), step("pack", &[]), later]);
    for (mut it, root) in started(&spec) {
        it.submit(JobSpec { on_conflict: OnConflict::Replace, ..job(vec![step("new", &[])]) });
        let push = it.start("pack");
        it.complete(&push, Action::ExecuteSuccess);
        assert_rejected(&it.run(Command::trigger(operation(it.first_child(root, 3)))), "replaced");
        it.wait(1);
        assert_eq!(it.final_state(root), FinalState::Failed);
        it.start("new");
    }
}

#[test]
fn a_replaced_workflow_retries_only_its_cleanup() {
    let mut steps = vec![step("a", &[]), step("b", &[]), step_when(When::Always, "clean", &["a", "b"])];
    steps.iter_mut().for_each(|step| step.retry.retries_max = 1);
    for (mut it, root) in started(&job(steps)) {
        let pushes = it.dispatch();
        it.complete(&pushes[0], Action::ExecuteException);
        it.submit(JobSpec { on_conflict: OnConflict::Replace, ..job(vec![step("new", &[])]) });
        it.complete(&pushes[1], Action::ExecuteException);
        let push = it.start("clean");
        it.complete(&push, Action::ExecuteException);
        it.wait(3600);
        assert_eq!(steps_of(&it.finish(root)), ["clean"]);
    }
}

#[test]
fn at_level_17_a_pruned_workflow_can_be_resumed() {
    let mut it = Fixture::with_tracker_at(PLANS);
    let schedule =
        Schedule::Repeat(RepeatSchedule { interval: Millis::from_secs(60), count: None, first: None });
    let spec = Arc::new(JobSpec { schedule, ..job(vec![step("a", &[])]) });
    let (set, tasks) = (|| "set".parse().unwrap(), vec![(group(), spec.task_id.clone())]);
    let jobs = vec![JobDefinition::new(spec, Vec::new())];
    let apply =
        ApplyJobs { request: RequestKey::None, set: set(), take_over: false, reason: String::new(), jobs };
    let Reply::Applied(applied) = it.run(Command::ApplyJobs(apply)) else { panic!("the apply failed") };
    let job = applied[0].job.unwrap();
    it.wait(1);
    it.run(Command::suspend(operation(job)));
    it.run(Command::PruneJobs(PruneJobs {
        request: RequestKey::None,
        set: set(),
        reason: String::new(),
        tasks,
    }));
    it.run(Command::Resume(operation(job)));
    it.start("a");
}

#[test]
fn the_retry_of_a_successful_run_repeats_tolerated_failures() {
    let mut shards = fan_out("shard", Children::Shards(3));
    shards.fan_out.tolerate = 1;
    for (mut it, root) in started(&job(vec![shards, step("total", &["shard"])])) {
        it.finish_with(root, |push| fails_if(place(push).index == 2));
        let retry = it.retry(root, StepChoices::default());
        assert_eq!(steps_of(&it.finish(retry)), ["shard", "total"]);
        assert_rejected(&it.try_retry(retry, StepChoices::default()), "--rerun");
    }
}

/// Returns an approved workflow that has failed in this step.
fn dead_in(failing: &str) -> (Fixture, RunId) {
    let mut it = Fixture::with_tracker();
    let root = it.submit(job(vec![review(), step("pay", &["review"]), step("mail", &["pay"])]));
    approve(&mut it, root);
    it.finish_failing(root, failing);
    (it, root)
}

#[test]
fn corrected_work_needs_a_new_approval_but_tuning_does_not() {
    let (mut it, root) = dead_in("pay");
    update(&mut it, root, JobPatch { priority: Some(1), ..JobPatch::default() });
    let tuned = it.retry(root, StepChoices::default());
    it.finish_failing(tuned, "pay");
    update(&mut it, root, new_payload());
    let corrected = it.retry(tuned, StepChoices::default());
    assert!(it.dispatch().is_empty());
    approve(&mut it, corrected);
    assert_eq!(it.start("pay").spec.payload, "900");
}

#[test]
fn an_operator_chooses_if_a_new_approval_would_repeat_work() {
    let (mut it, root) = dead_in("mail");
    it.run(Command::PauseQueue(PauseQueue {
        node_group: group(),
        by: String::new(),
        reason: String::new(),
        until: None,
    }));
    let overtaken = it.retry(root, StepChoices::default());
    update(&mut it, root, new_payload());
    it.run(Command::ResumeQueue(ResumeQueue { node_group: group() }));
    assert_eq!(it.final_state(overtaken), FinalState::Cancelled);
    assert_rejected(&it.try_retry(root, StepChoices::default()), "--skip review");
    let retry = it.retry(root, StepChoices { skip: vec![name("review")], rerun: Vec::new() });
    assert_eq!(steps_of(&it.finish(retry)), ["mail"]);
    (0..6).for_each(|_| it.wait(400 * 24 * 3600));
    assert_eq!((it.machine.tables().job(root.job).unwrap(), it.tree_rows()), (None, 0));
}

#[test]
fn removing_the_failed_step_does_not_repeat_the_successful_ones() {
    let mut shards = fan_out("shard", Children::Shards(3));
    shards.fan_out.tolerate = 1;
    let steps = vec![shards, step("pay", &["shard"]), step("mail", &["pay"])];
    let mut it = Fixture::with_tracker();
    let root = it.submit(job(steps.clone()));
    it.finish_with(root, |push| fails_if(place(push).index == 2 || place(push).step == name("mail")));
    it.replace_steps(root.job, workflow(steps[..2].to_vec()));
    let retry = it.retry(root, StepChoices::default());
    assert_eq!(steps_of(&it.finish(retry)), [""; 0]);
}

#[test]
fn a_kept_step_is_not_resumed_with_the_children_of_another_revision() {
    let steps = |children| {
        let mut load = Step { after: vec![name("list")], ..fan_out("load", children) };
        load.fan_out.tolerate = 1;
        vec![step("list", &[]), load, step("mail", &["load"])]
    };
    // At these levels, an update during the run leaves no pending edit.
    for level in [crate::schema::level::V0_1_3, HISTORY_BYTES] {
        let mut it = Fixture::with_tracker_at(level);
        let root = it.submit(job(steps(Children::Shards(3))));
        let list = it.start("list");
        it.emit(&list, 0..2, None);
        it.complete(&list, Action::ExecuteSuccess);
        it.replace_steps(root.job, workflow(steps(Children::ItemsFrom(name("list")))));
        it.finish_with(root, |push| fails_if(place(push).index == 2 || place(push).step == name("mail")));
        let kept = it.retry(root, StepChoices::default());
        assert_eq!(steps_of(&it.finish(kept)), ["mail"]);
        it.raise_level(NEWEST);
        it.reopen();
        let mut retry = it.retry(kept, StepChoices::default());
        if level < COMPOSITION {
            assert_dead(&it, retry, "--rerun");
            retry = it.retry(retry, StepChoices { rerun: vec![name("load")], skip: Vec::new() });
        }
        assert_eq!(steps_of(&it.finish(retry)), ["load", "load", "mail"]);
    }
}

#[test]
fn a_step_that_a_correction_enables_needs_a_new_approval() {
    let mut it = Fixture::with_tracker();
    let root = it.submit(job(vec![review(), in_production(step("pay", &["review"])), step("mail", &[])]));
    approve(&mut it, root);
    it.finish_failing(root, "mail");
    let params = Some([("env".to_owned(), "prod".to_owned())].into());
    update(&mut it, root, JobPatch { params, ..JobPatch::default() });
    let retry = it.retry(root, StepChoices::default());
    it.start("mail");
    approve(&mut it, retry);
    it.start("pay");
}
