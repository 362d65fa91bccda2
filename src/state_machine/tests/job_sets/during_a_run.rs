//! Work that is applied while a one-shot job executes runs exactly once.

use raftsman_domain::{Action, Children, JobPatch, JobSpec, RunId, Step, WarningCode};

use super::edited_steps::{edited, in_groups};
use super::{real_time, with_priority, with_secret};
use crate::fixture::Fixture;
use crate::schema::command::{RequestKey, Retry, RetryFrom, RetryTarget};
use crate::schema::job_set::ApplyOutcome;
use crate::schema::level::{CHECKPOINTS, NEWEST, PLANS};
use crate::schema::reply::Rejection;
use crate::tests::helpers::cancel;
use crate::tests::workflows::{fan_out, step, workflow};
use crate::{Command, ReadRows, Reply};

fn version(payload: &'static str) -> JobSpec {
    JobSpec { payload: payload.into(), ..real_time() }
}

#[test]
fn the_last_applied_work_runs_once_however_the_execution_ends() {
    for (level, applied, action, expected) in [
        (CHECKPOINTS, vec![version("42")], Action::ExecuteSuccess, None),
        (NEWEST, vec![version("42")], Action::ExecuteSuccess, Some("42")),
        (NEWEST, vec![version("42")], Action::ExecuteFailed, Some("42")),
        (NEWEST, vec![version("42")], Action::ExecuteException, Some("42")),
        (NEWEST, vec![version("42"), version("43")], Action::ExecuteSuccess, Some("43")),
        (NEWEST, vec![version("42"), version("41")], Action::ExecuteSuccess, None),
        (NEWEST, vec![with_priority(&version("41"), 7)], Action::ExecuteSuccess, None),
    ] {
        let mut it = Fixture::with_tracker_at(level);
        let job = it.create(&version("41"));
        let push = it.only_push();
        applied.iter().for_each(|spec| assert_eq!(it.apply_job(spec).outcome, ApplyOutcome::Updated));
        assert!(it.dispatch().is_empty());
        it.end_execution(&push, action);
        it.wait(1);
        if let Some(payload) = expected {
            assert_eq!(it.succeed().spec.payload, payload);
        }
        assert!(!it.is_active(job), "{applied:?}, {action:?}");
        assert_eq!(it.apply_job(applied.last().unwrap()).outcome, ApplyOutcome::Ended);
    }
}

#[test]
fn a_cancel_withdraws_the_applied_work() {
    let mut it = Fixture::with_tracker();
    let job = it.create(&version("41"));
    let push = it.only_push();
    it.apply_job(&version("42"));
    it.run(cancel(job));
    it.end_execution(&push, Action::ExecuteSuccess);
    assert!(!it.is_active(job));
}

#[test]
fn a_bulk_retry_of_the_earlier_run_does_not_repeat_the_applied_work() {
    let mut it = Fixture::with_tracker();
    it.create(&version("41"));
    let (push, mut next) = (it.only_push(), version("42"));
    next.retry.retries_max = 0;
    it.apply_job(&next);
    it.end_execution(&push, Action::ExecuteException);
    it.succeed();
    let retry = Retry {
        request: RequestKey::None,
        target: RetryTarget::Unresolved(push.run),
        reason: String::new(),
        from: RetryFrom::Failure,
    };
    assert_eq!(it.run(Command::Retry(retry)), Reply::Rejected(Rejection::AlreadyRetried(push.run)));
}

#[test]
fn a_workflow_runs_again_for_new_input_but_not_for_a_step_that_may_be_renamed() {
    let payout = |payload, last| {
        let mut spec = JobSpec { retry: Default::default(), ..version(payload) };
        spec.extension.workflow = Some(workflow(vec![step("pay", &[]), step(last, &["pay"])]));
        spec
    };
    for (new, expected) in [(payout("41", "print"), false), (payout("42", "mail"), true)] {
        let mut it = Fixture::with_tracker();
        let run = RunId { job: it.create(&payout("41", "mail")), number: 0 };
        it.succeed();
        it.apply_job(&new);
        it.finish(run);
        assert_eq!(it.is_active(run.job), expected);
    }
}

#[test]
fn nested_steps_get_each_rotated_secret_unless_the_work_has_changed() {
    let release = |payload, secret| {
        let steps =
            vec![step("a", &[]), step("b", &["a"]), Step { secrets: Some(Vec::new()), ..step("c", &["b"]) }];
        let group = Step { kind: None, workflow: Some(workflow(steps)), ..step("group", &[]) };
        let mut spec = JobSpec { retry: Default::default(), ..with_secret(&version(payload), secret) };
        spec.extension.workflow = Some(workflow(vec![group]));
        spec
    };
    for (level, payload, expected) in
        [(NEWEST, "41", ["2", "3", ""]), (NEWEST, "42", ["1", "1", ""]), (CHECKPOINTS, "41", ["1", "1", ""])]
    {
        let mut it = Fixture::with_tracker_at(level);
        it.create(&release("41", "1"));
        let seen = ["2", "3", "4"].map(|secret| {
            it.apply_job(&release(payload, secret));
            it.succeed().spec.secret_params.reveal().get("key").cloned().unwrap_or_default()
        });
        assert_eq!(seen, expected);
    }
}

#[test]
fn the_secret_of_an_executing_step_stays_known_after_a_change() {
    let release = |payload, secret| {
        let mut spec = JobSpec { retry: Default::default(), ..with_secret(&version(payload), secret) };
        spec.extension.workflow = Some(workflow(vec![step("a", &[])]));
        spec
    };
    for (received, payload) in [("1", "41"), ("1", "42"), ("2", "41"), ("2", "42")] {
        let mut it = Fixture::with_tracker();
        it.create(&release("41", "1"));
        it.apply_job(&release("41", received));
        let run = it.only_push().run;
        it.apply_job(&release(payload, "3"));
        let tables = it.machine.tables();
        let live = tables.active_run(run).unwrap().unwrap();
        let spec = tables.spec_of(run, &live).unwrap().unwrap();
        assert!(spec.secret_params.reveal().values().any(|value| value == received), "{received} {payload}");
    }
}

#[test]
fn an_update_amends_applied_work_but_adds_no_run_by_itself() {
    for (applied, runs_again) in [(version("42"), true), (with_priority(&version("41"), 7), false)] {
        let mut it = Fixture::with_tracker();
        let job = it.create(&version("41"));
        let push = it.only_push();
        it.apply_job(&applied);
        it.update(job, JobPatch { kind: Some("other".parse().unwrap()), ..JobPatch::default() });
        it.move_away(job);
        it.end_execution(&push, Action::ExecuteSuccess);
        assert_eq!(it.is_active(job), runs_again);
    }
}

#[test]
fn a_file_that_adds_a_step_to_an_ended_workflow_repeats_no_success() {
    let payout = |steps| {
        let mut spec = JobSpec { retry: Default::default(), ..real_time() };
        spec.extension.workflow = Some(workflow(steps));
        spec
    };
    let (pay, mail) = (step("pay", &[]), step("mail", &["pay"]));
    let checked = vec![step("check", &[]), step("pay", &["check"]), mail.clone()];
    let corrected = vec![Step { payload: Some("42".into()), ..pay.clone() }, mail.clone()];
    let renamed = vec![Step { name: "wire".parse().unwrap(), ..pay.clone() }, step("mail", &["wire"])];
    for (action, edited, expected) in [
        (Action::ExecuteException, checked.clone(), &["check", "mail"][..]),
        (Action::ExecuteSuccess, checked, &["check"]),
        (Action::ExecuteException, corrected, &["pay", "mail"]),
        (Action::ExecuteException, renamed, &[]),
    ] {
        let mut it = Fixture::with_tracker();
        it.create(&payout(vec![pay.clone(), mail.clone()]));
        it.succeed();
        let push = it.only_push();
        it.end_execution(&push, action);
        let (job, mut ran) = (it.apply_job(&payout(edited.clone())).job.unwrap(), Vec::new());
        while it.is_active(job) {
            ran.push(it.succeed().spec.extension.parent.as_ref().unwrap().step.to_string());
        }
        assert_eq!(ran, expected);
        assert_eq!(it.apply_without_writes(&payout(edited)), ApplyOutcome::Ended);
    }
}

#[test]
fn retry_of_a_job_that_a_file_has_replaced_warns() {
    let mut it = Fixture::with_tracker();
    it.create(&JobSpec { retry: Default::default(), ..version("41") });
    let push = it.only_push();
    it.end_execution(&push, Action::ExecuteException);
    let retry = Command::Retry(Retry {
        request: RequestKey::None,
        target: RetryTarget::Run(push.run),
        reason: String::new(),
        from: RetryFrom::Failure,
    });
    let warnings = |it: &Fixture| {
        it.machine.tables().plan(&retry.clone().into(), it.now).unwrap().plans.remove(0).warnings
    };
    assert!(warnings(&it).is_empty());
    it.create(&version("42"));
    it.succeed();
    assert_eq!(warnings(&it)[0].code, WarningCode::RepeatsStartedWork);
}

#[test]
fn an_edit_of_an_ended_workflow_has_the_same_effect_at_every_depth() {
    let (build, ship) = (step("build", &[]), step("ship", &["build"]));
    let optional = Step { optional: true, ..ship.clone() };
    let mut shards = fan_out("ship", Children::Shards(2));
    shards.fan_out.parallel = 1;
    for depth in 0..3 {
        for (old, new, expected) in [
            (vec![build.clone(), ship.clone()], vec![edited(&build), edited(&ship)], &["build", "ship"][..]),
            (vec![build.clone(), ship.clone()], vec![build.clone(), edited(&ship)], &["ship"]),
            (vec![build.clone(), optional.clone()], vec![build.clone(), edited(&optional)], &["ship"]),
            (vec![shards.clone()], vec![edited(&shards)], &["ship"]),
        ] {
            let mut it = Fixture::with_tracker();
            let run = RunId { job: it.create(&in_groups(depth, old)), number: 0 };
            for action in [Action::ExecuteSuccess, Action::ExecuteException] {
                it.wait(1);
                let push = it.only_push();
                it.end_execution(&push, action);
            }
            it.finish(run);
            let job = it.apply_job(&in_groups(depth, new)).job.unwrap();
            let pushes = it.finish(RunId { job, number: u64::from(job == run.job) });
            assert_eq!(
                Vec::from_iter(pushes.iter().map(|push| push.spec.kind.as_str())),
                expected,
                "depth {depth}"
            );
        }
    }
}

#[test]
fn at_level_17_a_workflow_runs_again_if_all_its_steps_have_new_work() {
    for depth in 0..2 {
        let (mut it, migrate) = (Fixture::with_tracker_at(PLANS), step("migrate", &[]));
        let job = it.create(&in_groups(depth, vec![migrate.clone()]));
        it.wait(1);
        it.apply_job(&in_groups(depth, vec![edited(&migrate)]));
        for (number, payload) in [(0, ""), (1, "42")] {
            assert_eq!(it.finish(RunId { job, number })[0].spec.payload, payload);
        }
        assert!(!it.is_active(job));
    }
}
