//! A submit during a cancel creates a job that starts after the cancelled execution, whatever happens to either job meanwhile.

use raftsman_domain::{Debounce, GateHold, GateLimits, JobGate, OnConflict, RunId};

use super::edited_steps::in_groups;
use super::*;
use crate::schema::command::{Retry, RetryFrom, RetryTarget, Return};
use crate::schema::level::{NEWEST, Rule};
use crate::schema::row::FinalState;
use crate::tests::helpers::{cancel, operation};
use crate::tests::restore;
use crate::tests::workflows::step;
use crate::{MissedPolicy, ReadRows, RunState};

/// Returns the execution of a job that has been cancelled.
fn cancelling(spec: &JobSpec) -> (Fixture, Push) {
    let mut it = Fixture::with_tracker();
    let job = it.create(spec);
    let push = it.only_push();
    it.run(cancel(job));
    (it, push)
}

impl Fixture {
    /// Checks that nothing starts before the cancelled execution ends, and that this job's work starts then.
    #[track_caller]
    fn expect_start_after(&mut self, cancelled: &Push, job: JobId) {
        self.wait(5);
        assert_eq!(self.dispatch(), []);
        self.reopen();
        assert_eq!(self.dispatch(), []);
        self.end_execution(cancelled, Action::ExecuteException);
        self.wait(5);
        let push = self.only_push();
        assert_eq!(push.spec.extension.parent.as_ref().map_or(push.run, |parent| parent.root).job, job);
        assert_eq!(self.final_state(cancelled.run), FinalState::Cancelled);
    }
}

fn shapes() -> [JobSpec; 5] {
    let (mut gated, mut debounced) = (real_time(), real_time());
    let limits = Some(GateLimits { ordered: true, hold: GateHold::Run, ..GateLimits::default() });
    gated.extension.gate =
        Some(Box::new(JobGate { limits, ..JobGate::new("g".parse().unwrap(), Default::default()) }));
    debounced.extension.debounce =
        Some(Debounce { delay: Millis::from_secs(1), max_wait: Millis::from_secs(9) });
    [real_time(), every_minute(), in_groups(1, vec![step("export", &[])]), gated, debounced]
}

#[test]
fn new_job_of_any_shape_starts_after_the_cancelled_execution_of_any_shape() {
    for old in &shapes()[..4] {
        for new in shapes() {
            let (mut it, cancelled) = cancelling(old);
            let job = it.submit_new(&new);
            assert_eq!(it.run(submit(&new)), Reply::Submitted(vec![SubmitReply::Exists(job)]));
            it.expect_start_after(&cancelled, job);
        }
    }
}

#[test]
fn cancelled_job_keeps_its_key_below_the_level_and_against_reject() {
    let level = Rule::SubmitsFollowCancelledJobs.level();
    let mut it = Fixture::with_tracker_at(level - 1);
    let old = it.submit_new(&real_time());
    let cancelled = it.only_push();
    it.run(cancel(old));
    assert_eq!(it.run(submit(&real_time())), Reply::Submitted(vec![SubmitReply::Exists(old)]));
    it.raise_level(NEWEST);
    let rejecting = JobSpec { on_conflict: OnConflict::Reject, ..real_time() };
    assert_eq!(it.run(submit(&rejecting)), Reply::Submitted(vec![SubmitReply::Conflict(old)]));
    let job = it.submit_new(&real_time());
    assert_eq!(it.machine.tables().find_job(&group("trade"), &real_time().task_id), Ok(Some(job)));
    it.expect_start_after(&cancelled, job);
}

#[test]
fn wait_outlasts_every_operation_on_the_new_job() {
    let operations: [fn(&mut Fixture, JobId) -> JobId; 8] = [
        |it, job| (it.run(Command::trigger(operation(job))), job).1,
        |it, job| (it.update(job, priority(7)), job).1,
        |it, job| (it.entry(vec![Command::suspend(operation(job)), Command::Resume(operation(job))]), job).1,
        |it, _| it.submit(JobSpec { on_conflict: OnConflict::Replace, ..real_time() }).job,
        |it, job| (it.entry(vec![cancel(job), Command::trigger(operation(job))]), job).1,
        |it, job| (it.run(cancel(job)), it.submit_new(&real_time())).1,
        |it, job| (it.run(Command::Delete(operation(job))), it.submit_new(&real_time())).1,
        |it, job| (it.run(cancel(job)), it.create(&JobSpec { payload: "new".into(), ..real_time() })).1,
    ];
    for operate in operations {
        let (mut it, cancelled) = cancelling(&real_time());
        let job = it.submit_new(&real_time());
        assert_eq!(it.dispatch(), []);
        let job = operate(&mut it, job);
        it.expect_start_after(&cancelled, job);
    }
}

#[test]
fn wait_ends_with_a_lost_worker_but_not_a_suspension() {
    let (mut it, _) = cancelling(&real_time());
    let job = it.submit_new(&real_time());
    assert_eq!(it.dispatch(), []);
    it.run(Command::suspend(operation(job)));
    it.lose_tracker();
    assert_eq!(it.dispatch(), []);
    it.run(Command::Resume(operation(job)));
    assert_eq!(it.only_push().run.job, job);
}

#[test]
fn moved_job_takes_only_its_own_key_along() {
    let (mut it, cancelled) = cancelling(&real_time());
    let job = it.submit_new(&real_time());
    it.move_away(cancelled.run.job);
    it.expect_start_after(&cancelled, job);

    let (mut it, _) = cancelling(&real_time());
    let job = it.submit_new(&real_time());
    assert_eq!(it.dispatch(), []);
    it.move_away(job);
    assert_eq!(it.machine.tables().indexes().ready_groups().count(), 1);
}

#[test]
fn restore_treats_the_waiting_job_as_overdue() {
    for old in &shapes()[..3] {
        for new in [&shapes()[0], &shapes()[2]] {
            let (mut it, _) = cancelling(old);
            let run = RunId { job: it.submit_new(new), number: 0 };
            assert_eq!(it.dispatch(), []);
            restore::check(&mut it, "a submit during a cancel");
            let (skipped, _) = restore::restored(&mut it, MissedPolicy::Skip);
            assert!(matches!(skipped.tables().run(run).unwrap().unwrap().state, RunState::Ended(_)));
            let (held, _) = restore::restored(&mut it, MissedPolicy::Hold);
            assert!(held.tables().job(run.job).unwrap().unwrap().is_held());
        }
    }
}

#[test]
fn suspended_retry_of_an_ended_schedule_continues_after_a_replacement_and_a_resume() {
    let repeat = RepeatSchedule { interval: Millis::new(MINUTE_MS), count: Some(1), first: None };
    let spec =
        JobSpec { schedule: Schedule::Repeat(repeat), on_conflict: OnConflict::Replace, ..real_time() };
    let mut it = Fixture::with_tracker();
    let job = it.submit_new(&spec);
    let failed = it.only_push();
    it.end_execution(&failed, Action::ExecuteFailed);
    let target = RetryTarget::Run(failed.run);
    it.run(Command::Retry(Retry {
        request: RequestKey::None,
        target,
        reason: String::new(),
        from: RetryFrom::Failure,
    }));
    let retry = it.only_push();
    it.run(Command::Return(Return { executions: vec![retry.execution], started: true }));
    it.run(Command::suspend(operation(job)));
    assert_eq!(it.run(submit(&spec)), Reply::Submitted(vec![SubmitReply::Replaced(job, 2)]));
    it.check();
    it.wait(5);
    assert_eq!(it.dispatch(), []);

    it.run(Command::Resume(operation(job)));
    let pushes = it.dispatch();
    let continued = pushes.iter().find(|push| push.run == retry.run).expect("the retry continues");
    it.end_execution(continued, Action::ExecuteSuccess);
    assert_eq!(it.final_state(retry.run), FinalState::Succeeded);
}
