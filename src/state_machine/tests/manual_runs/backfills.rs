//! A backfill neither repeats the work of its periodic job nor leaves it to be repeated.

use std::sync::Arc;

use raftsman_domain::{
    Action, BackfillOrigin, Children, FanOut, JobId, JobPatch, Millis, RunId, RunOverrides, SecretParams,
    Step, Timestamp,
};

use super::every_minute;
use crate::fixture::Fixture;
use crate::rules::backfills::{backfill_job, description};
use crate::schema::command::{RequestKey, Retry, RetryFrom, RetryTarget, Trigger};
use crate::schema::level::{CHECKPOINTS, COMPOSITION, HISTORY_BYTES, NEWEST, PLANS, Rule, V0_1_3};
use crate::schema::reply::Rejection;
use crate::schema::workflow::StepChoices;
use crate::tests::helpers::{cancel, operation};
use crate::tests::workflows::{step, workflow};
use crate::views::backfills::unsettled_from;
use crate::{Command, ReadRows, Reply};

/// Returns a job whose first three runs are dead, and their scheduled times.
fn with_dead_runs(level: u32) -> (Fixture, JobId, [Timestamp; 3]) {
    let mut it = Fixture::with_tracker_at(level);
    let job = it.submit(every_minute("report")).job;
    let times = [0, 60, 60].map(|seconds| {
        it.wait(seconds);
        execute(&mut it, Action::ExecuteException);
        it.now
    });
    (it, job, times)
}

fn execute(it: &mut Fixture, action: Action) {
    let pushes = it.dispatch();
    assert_eq!(pushes.len(), 1);
    it.complete(&pushes[0], action);
}

fn backfill(it: &mut Fixture, job: JobId, times: &[Timestamp]) -> RunId {
    parallel_backfill(it, job, times, 1)
}

pub(super) fn parallel_backfill(it: &mut Fixture, job: JobId, times: &[Timestamp], parallel: u32) -> RunId {
    let (tables, range) = (it.machine.tables(), times[0]..times[times.len() - 1] + Millis::new(1));
    let source = Arc::clone(&tables.job(job).unwrap().unwrap().spec);
    let fan_out =
        FanOut { children: Children::PlannedTimes(Arc::new(times.to_vec())), parallel, tolerate: 0 };
    let mut spec = backfill_job(&source, tables.backfill_task_id((job, &source), &range).unwrap(), fan_out);
    let origin = BackfillOrigin { job, missing_only: false };
    spec.extension.description = description(origin, &range);
    if Rule::BackfillsHaveAnOrigin.applies_at(it.machine.feature_level()) {
        spec.extension.backfill = Some(origin);
    }
    it.submit(spec)
}

fn dismissed(it: &Fixture, job: JobId) -> [bool; 3] {
    [0, 1, 2].map(|number| it.ended(RunId { job, number }).extension.dismissed)
}

fn bulk_retry(it: &mut Fixture, run: RunId) -> Reply {
    let target = RetryTarget::Unresolved(run);
    it.run(Command::Retry(Retry {
        request: RequestKey::None,
        target,
        reason: String::new(),
        from: RetryFrom::Failure,
    }))
}

#[test]
fn repaired_runs_and_backfills_leave_the_dead_queue() {
    let (mut it, job, times) = with_dead_runs(NEWEST);
    let first = backfill(&mut it, job, &times);
    execute(&mut it, Action::ExecuteSuccess);
    let repaired = RunId { job, number: 0 };
    assert_eq!(bulk_retry(&mut it, repaired), Reply::Rejected(Rejection::AlreadyDismissed(repaired)));
    execute(&mut it, Action::ExecuteException);
    execute(&mut it, Action::ExecuteSuccess);
    assert_eq!(dismissed(&it, job), [true, false, true]);
    let unrelated = backfill(&mut it, job, &times[..1]);
    it.finish(unrelated);
    assert!(!it.ended(first).extension.dismissed);
    let second = backfill(&mut it, job, &times[1..2]);
    it.finish(second);
    assert_eq!(dismissed(&it, job), [true; 3]);
    assert_eq!(bulk_retry(&mut it, first), Reply::Rejected(Rejection::AlreadyDismissed(first)));
}

#[test]
fn backfill_that_dies_after_its_time_has_succeeded_does_not_dismiss_itself() {
    let (mut it, job, times) = with_dead_runs(NEWEST);
    it.update(job, JobPatch { rely_on_previous_cycle: Some(false), ..JobPatch::default() });
    let first = backfill(&mut it, job, &times[..1]);
    let push = it.only_push();
    it.advance_ms(1);
    let second = backfill(&mut it, job, &times[..2]);
    it.finish(second);
    it.complete(&push, Action::ExecuteException);
    it.check();
    assert!(!it.ended(first).extension.dismissed);
}

#[test]
fn backfill_from_before_the_upgrade_repairs_all_its_times() {
    let (mut it, job, times) = with_dead_runs(HISTORY_BYTES);
    let run = backfill(&mut it, job, &times);
    execute(&mut it, Action::ExecuteSuccess);
    assert_eq!(dismissed(&it, job), [false; 3]);
    it.raise_level(NEWEST);
    assert_eq!(it.finish(run).len(), 2);
    assert_eq!(dismissed(&it, job), [true; 3]);
}

#[test]
fn retry_repeats_the_failed_times_with_the_newest_revision() {
    for (level, payload) in [(COMPOSITION - 1, ""), (NEWEST, "fixed")] {
        let (mut it, job, times) = with_dead_runs(HISTORY_BYTES);
        let run = backfill(&mut it, job, &times[..2]);
        execute(&mut it, Action::ExecuteSuccess);
        execute(&mut it, Action::ExecuteException);
        it.update(job, JobPatch { payload: Some("fixed".into()), ..JobPatch::default() });
        it.raise_level(level);
        let retry = it.retry(run, StepChoices::default());
        let payloads: Vec<_> = it.finish(retry).iter().map(|push| push.spec.payload.clone()).collect();
        assert_eq!(payloads, [payload]);
    }
}

#[test]
fn backfill_keeps_its_job_when_its_description_is_edited() {
    // The second backfill is in progress when the cluster is upgraded.
    for (created_at, edited_at, is_connected) in
        [(NEWEST, NEWEST, true), (PLANS, NEWEST, true), (PLANS, PLANS, false)]
    {
        let (mut it, job, times) = with_dead_runs(created_at);
        let run = backfill(&mut it, job, &times);
        execute(&mut it, Action::ExecuteSuccess);
        if edited_at > created_at {
            it.raise_level(edited_at);
        }
        let mut patch = JobPatch::default();
        patch.extension.description = Some("ticket 4711".into());
        it.update(run.job, patch);
        assert_eq!(it.finish(run).len(), 2);
        assert_eq!(dismissed(&it, job), [true, is_connected, is_connected]);
        let record = it.machine.tables().successful_times(job).unwrap();
        assert_eq!(times.map(|time| record.contains(time)), [true, is_connected, is_connected]);
    }
}

#[test]
fn dead_backfill_is_closed_once_other_runs_have_completed_all_its_times() {
    for (level, is_closed) in [(NEWEST, true), (PLANS, false)] {
        for retries_last in [true, false] {
            let (mut it, job, times) = with_dead_runs(level);
            let dead = backfill(&mut it, job, &times[..2]);
            (0..2).for_each(|_| execute(&mut it, Action::ExecuteException));
            for is_retry in [!retries_last, retries_last] {
                assert!(!it.ended(dead).extension.dismissed);
                it.wait(1);
                if is_retry {
                    it.retry(RunId { job, number: 0 }, StepChoices::default());
                    execute(&mut it, Action::ExecuteSuccess);
                } else {
                    let repair = backfill(&mut it, job, &times[1..2]);
                    it.finish(repair);
                }
            }
            assert_eq!(it.ended(dead).extension.dismissed, is_closed, "{level} {retries_last}");
        }
    }
}

#[test]
fn success_from_before_a_dead_backfill_does_not_close_it() {
    let (mut it, job, times) = with_dead_runs(NEWEST);
    let earlier = backfill(&mut it, job, &times[1..2]);
    it.finish(earlier);
    it.wait(1);
    let dead = backfill(&mut it, job, &times[..2]);
    (0..2).for_each(|_| execute(&mut it, Action::ExecuteException));
    it.retry(RunId { job, number: 0 }, StepChoices::default());
    execute(&mut it, Action::ExecuteSuccess);
    assert!(!it.ended(dead).extension.dismissed);
}

#[test]
fn resubmitted_job_inherits_the_successful_times_of_the_same_work() {
    for (level, payload, inherits) in [(NEWEST, "", true), (NEWEST, "other", false), (PLANS, "", false)] {
        let mut it = Fixture::with_tracker_at(level);
        let (first, time) = (it.submit(every_minute("report")).job, it.now);
        execute(&mut it, Action::ExecuteSuccess);
        it.run(cancel(first));
        let second =
            it.submit(raftsman_domain::JobSpec { payload: payload.into(), ..every_minute("report") }).job;
        assert_eq!(it.machine.tables().successful_times(second).unwrap().contains(time), inherits);
    }
}

#[test]
fn resubmitted_job_sees_the_running_backfill_of_a_predecessor_with_the_same_work() {
    for (task, payload, is_seen) in [("report", "", true), ("report", "other", false), ("other", "", false)] {
        // The names differ only beyond the part that the task id of a backfill keeps.
        let named = |task| every_minute(&format!("{}{task}", "x".repeat(40)));
        let mut it = Fixture::with_tracker();
        let first = it.submit(named("report")).job;
        it.run(cancel(first));
        let times = [120, 60].map(|seconds| it.now - Millis::from_secs(seconds));
        backfill(&mut it, first, &times);
        let push = it.only_push();
        let spec = raftsman_domain::JobSpec { payload: payload.into(), ..named(task) };
        let second = it.submit(spec.clone()).job;
        it.complete(&push, Action::ExecuteSuccess);
        let covered =
            it.machine.tables().covered_times((second, &spec), &(times[0]..it.now)).unwrap().unwrap();
        let found = [covered.has_succeeded(times[0]), covered.in_progress.contains(&times[1])];
        assert_eq!(found, [is_seen; 2], "{task} {payload}");
    }
}

#[test]
fn retry_of_a_successful_backfill_runs_only_the_tolerated_failures_inside_its_times() {
    for level in [NEWEST, V0_1_3] {
        let (mut it, mut spec) = (Fixture::with_tracker_at(level), every_minute("report"));
        let steps = vec![step("load", &[]), Step { optional: true, ..step("mail", &["load"]) }];
        spec.extension.workflow = Some(workflow(steps));
        spec.extension.start = Some(it.now + Millis::from_secs(86_400));
        let job = it.submit(spec).job;
        let times = [120, 60].map(|seconds| it.now - Millis::from_secs(seconds));
        let run = backfill(&mut it, job, &times);
        for fails in [false, false, false, true] {
            it.wait(1);
            execute(&mut it, if fails { Action::ExecuteFailed } else { Action::ExecuteSuccess });
        }
        it.wait(1);
        assert_eq!(it.final_state(run), crate::schema::row::FinalState::Succeeded);
        let target = RetryTarget::Run(run);
        let reply = it.run(Command::Retry(Retry {
            request: RequestKey::None,
            target,
            reason: String::new(),
            from: RetryFrom::Failure,
        }));
        let Reply::Retried(retry) = reply else {
            assert_eq!(level, V0_1_3, "{reply:?}");
            continue;
        };
        let ran =
            Vec::from_iter(it.finish(retry).iter().map(|push| (push.spec.kind.to_string(), push.planned)));
        assert_eq!((level, ran), (NEWEST, vec![("mail".to_owned(), times[1])]));
    }
}

fn with_secret(value: &str) -> JobPatch {
    let secrets = SecretParams::new([("key".to_owned(), value.to_owned())].into());
    JobPatch { secret_params: Some(secrets), ..JobPatch::default() }
}

fn secrets_of(it: &mut Fixture, run: RunId) -> Vec<String> {
    it.finish(run).iter().map(|push| push.spec.secret_params.reveal()["key"].clone()).collect()
}

#[test]
fn running_backfill_gets_a_rotated_secret_unless_the_work_has_changed() {
    for (level, patch, expected) in [
        (NEWEST, with_secret("new"), "new"),
        (NEWEST, JobPatch { payload: Some("other".into()), ..with_secret("new") }, "old"),
        (NEWEST, JobPatch { kind: Some("other".parse().unwrap()), ..with_secret("new") }, "old"),
        (NEWEST, JobPatch { node_group: Some("other".parse().unwrap()), ..with_secret("new") }, "old"),
        (CHECKPOINTS, with_secret("new"), "old"),
    ] {
        let (mut it, job, times) = with_dead_runs(level);
        it.update(job, with_secret("old"));
        let run = backfill(&mut it, job, &times);
        execute(&mut it, Action::ExecuteSuccess);
        it.update(job, patch);
        assert_eq!(secrets_of(&mut it, run), [expected; 2]);
    }
}

#[test]
fn backfill_with_its_own_input_gets_no_secret_of_its_job() {
    let (mut it, job, times) = with_dead_runs(NEWEST);
    it.update(job, with_secret("old"));
    let first = backfill(&mut it, job, &times[..1]);
    it.finish(first);
    let overrides = Arc::new(RunOverrides { payload: Some("other".into()), ..RunOverrides::default() });
    it.run(Command::Trigger(Trigger { operation: operation(first.job), overrides: Some(overrides) }));
    it.update(job, with_secret("new"));
    assert_eq!(secrets_of(&mut it, RunId { number: 1, ..first }), ["old"]);
}

#[test]
fn backfill_does_not_follow_its_job_into_another_scope() {
    let (mut it, job, times) = with_dead_runs(NEWEST);
    let run = backfill(&mut it, job, &times[..2]);
    it.update(job, JobPatch { kind: Some("other".parse().unwrap()), ..JobPatch::default() });
    execute(&mut it, Action::ExecuteSuccess);
    execute(&mut it, Action::ExecuteException);
    assert_eq!(dismissed(&it, job), [false; 3]);
    let reply = bulk_retry(&mut it, run);
    assert!(
        matches!(&reply, Reply::Rejected(Rejection::Workflow(text)) if text.contains("--missing")),
        "{reply:?}"
    );
}

#[test]
fn retry_yields_to_a_backfill_from_before_a_change_of_scope() {
    let (mut it, job, times) = with_dead_runs(NEWEST);
    backfill(&mut it, job, &times);
    it.update(job, JobPatch { kind: Some("other".parse().unwrap()), ..JobPatch::default() });
    let reply = bulk_retry(&mut it, RunId { job, number: 0 });
    assert!(
        matches!(&reply, Reply::Rejected(Rejection::Workflow(text)) if text.contains("already covers")),
        "{reply:?}"
    );
}

#[test]
fn active_runs_and_backfills_cover_their_times_even_after_a_move() {
    let (mut it, job, times) = with_dead_runs(NEWEST);
    let covered = |it: &Fixture| {
        let (tables, range) = (it.machine.tables(), Timestamp::ZERO..Timestamp::MAX);
        let row = tables.job(job).unwrap().unwrap();
        let covered = tables.covered_times((job, &row.spec), &range).unwrap().unwrap();
        (Vec::from_iter(covered.succeeded), Vec::from_iter(covered.in_progress))
    };
    backfill(&mut it, job, &times);
    assert_eq!(covered(&it), (vec![], times.to_vec()));
    execute(&mut it, Action::ExecuteException);
    execute(&mut it, Action::ExecuteSuccess);
    it.wait(60);
    it.update(job, JobPatch { node_group: Some("other".parse().unwrap()), ..JobPatch::default() });
    assert_eq!(covered(&it), (vec![times[1]], vec![times[2], it.now]));
}

#[test]
fn retries_and_backfills_in_any_order_run_a_time_once() {
    let successes = |level, order: usize| {
        let (mut it, job, times) = with_dead_runs(level);
        let (run, first) = (RunId { job, number: 0 }, backfill(&mut it, job, &times[..2]));
        (0..2).for_each(|_| execute(&mut it, Action::ExecuteException));
        let mut ledger = Vec::new();
        let mut finish = |it: &mut Fixture| {
            while let pushes @ [_, ..] = &it.dispatch()[..] {
                ledger.extend(pushes.iter().map(|push| push.planned));
                pushes.iter().for_each(|push| it.complete(push, Action::ExecuteSuccess));
            }
        };
        it.wait(1);
        match order / 2 {
            0 => drop(bulk_retry(&mut it, run)),
            1 => drop(bulk_retry(&mut it, first)),
            _ => _ = backfill(&mut it, job, &times[..1]),
        }
        if order % 2 == 1 {
            finish(&mut it);
        }
        bulk_retry(&mut it, run);
        bulk_retry(&mut it, first);
        finish(&mut it);
        ledger.iter().filter(|time| **time == times[0]).count()
    };
    assert_eq!([0, 1, 2, 3, 4, 5].map(|order| successes(NEWEST, order)), [1; 6]);
    assert_eq!([0, 1, 2, 3, 4, 5].map(|order| successes(CHECKPOINTS, order)), [2, 2, 2, 1, 3, 2]);
}

#[test]
fn only_a_retry_that_names_the_run_repeats_a_backfilled_time() {
    let mut it = Fixture::with_tracker();
    let (run, time) = (it.submit(every_minute("report")), it.now);
    execute(&mut it, Action::ExecuteFailed);
    let repair = backfill(&mut it, run.job, &[time]);
    it.finish(repair);
    assert!(matches!(bulk_retry(&mut it, run), Reply::Rejected(Rejection::Workflow(_))));
    it.retry(run, StepChoices::default());
}

#[test]
fn success_from_before_the_job_existed_may_stand_for_a_moved_time() {
    let mut it = Fixture::with_tracker();
    let (job, created) = (it.submit(every_minute("report")).job, it.now);
    execute(&mut it, Action::ExecuteSuccess);
    let before = |seconds| created - Millis::from_secs(seconds);
    let run = backfill(&mut it, job, &[before(120)]);
    it.finish(run);
    let moved = |it: &Fixture| {
        let (tables, range) = (it.machine.tables(), Timestamp::ZERO..Timestamp::MAX);
        let row = tables.job(job).unwrap().unwrap();
        let covered = tables.covered_times((job, &row.spec), &range).unwrap().unwrap();
        [(before(110), range.start..before(50)), (before(50), before(109)..range.end)]
            .map(|(time, window)| covered.moved_success(&row, time, window))
    };
    assert_eq!(moved(&it), [Some(before(120)), None]);
}

#[test]
fn a_suspended_job_keeps_the_time_that_a_resume_would_run() {
    for is_delay_over in [false, true] {
        let (mut it, mut spec) = (Fixture::with_tracker(), every_minute("report"));
        spec.extension.spread = Some(Millis::from_secs(30));
        let (job, time) = (it.submit(spec).job, it.now);
        it.run(Command::suspend(operation(job)));
        it.wait(if is_delay_over { 30 } else { 0 });
        let row = it.machine.tables().periodic(job).unwrap().unwrap();
        assert_eq!(time < unsettled_from(&row, it.now).unwrap(), is_delay_over);
    }
}
