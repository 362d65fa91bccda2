//! At-most-once runs, by the job's option and by an execution's mark.

use raftsman_domain::{Action, Children, JobSpec, Millis, RetryPolicy, RunId, Step};

use super::{Operation, assert_rejected, every_minute, result, signal_step, wait};
use crate::fixture::Fixture;
use crate::lifecycle::run_summary::RunResult;
use crate::schema::reply::Push;
use crate::schema::row::{FinalState, HistoryRow};
use crate::schema::workflow::StepChoices;
use crate::tests::helpers::{cancel, operation, plain_job, terminate};
use crate::tests::workflows::{job, nested, step};
use crate::{Command, MissedPolicy, ReadRows, Restore};

impl Fixture {
    pub(super) fn recover_after(&mut self, seconds: u64) {
        self.now = self.now + Millis::from_secs(seconds);
        let mut recovery = Restore::for_recovery(self.now);
        while recovery.step(&mut self.machine).unwrap() {}
    }

    pub(super) fn is_held(&self, run: RunId) -> bool {
        self.machine.tables().job(run.job).unwrap().unwrap().is_held()
    }
}

fn with_option(mut job: JobSpec) -> JobSpec {
    job.extension.at_most_once = true;
    job
}

fn protected_executions() -> [(Fixture, RunId, Push); 3] {
    let retry = RetryPolicy { retries_max: 3, ..RetryPolicy::default() };
    let (mut marked, run, push) = Fixture::executing(JobSpec { retry, ..plain_job("a") });
    marked.try_write(&push, "", Operation::AtMostOnce);
    let workflow = with_option(job(vec![step("a", &[])]));
    [(marked, run, push), Fixture::executing(with_option(plain_job("a"))), Fixture::executing(workflow)]
}

#[test]
fn at_most_once_run_starts_again_only_for_an_operator() {
    for ending in 0..5 {
        for (mut it, run, push) in protected_executions() {
            assert_rejected(&it.try_write(&push, "pause", wait(1)), "cannot wait");
            match ending {
                0 => it.complete(&push, Action::ExecuteLater),
                1 => it.lose_tracker(),
                2 => it.give_back(&push, true),
                3 => it.complete(&push, Action::ExecuteException),
                _ => it.restore_after(1, MissedPolicy::RunLate),
            }
            it.wait(3600);
            assert_eq!(it.dispatch(), []);
            let ended = it.ended(push.run);
            assert_eq!((ended.final_state, ended.extension.outcome_unknown), (FinalState::Dead, ending > 0));
            it.retry(run, StepChoices::default());
            it.only_push();
        }
    }
}

#[test]
fn outcome_is_unknown_up_to_the_root_however_the_run_was_stopped() {
    for (stop, ending) in (0..3).flat_map(|stop| (0..6).map(move |ending| (stop, ending))) {
        let pay = Step { at_most_once: true, ..step("pay", &[]) };
        for spec in [with_option(plain_job("a")), job(vec![nested("n", Children::One, vec![pay])])] {
            let (mut it, root, push) =
                Fixture::executing(JobSpec { run_timeout: Some(Millis::from_secs(5)), ..spec });
            match stop {
                0 => _ = it.run(cancel(root.job)),
                1 => _ = it.run(terminate(root)),
                _ => it.wait(6),
            }
            match ending {
                0 => it.lose_tracker(),
                1 => it.give_back(&push, true),
                2 => it.complete(&push, Action::ExecuteException),
                3 => it.complete(&push, Action::ExecuteFailed),
                4 => it.complete(&push, Action::ExecuteSuccess),
                _ => it.give_back(&push, false),
            }
            it.finish(root);
            for ended in [it.ended(push.run), it.ended(root)] {
                let shown = [ended.extension.outcome_unknown, ended.error.contains("the outcome is unknown")];
                assert_eq!(shown, [ending < 3; 2], "stop {stop}, ending {ending}: {ended:?}");
            }
        }
    }
}

#[test]
fn stopped_execution_stores_its_results_and_has_no_unknown_outcome() {
    for stop in 0..3 {
        for spec in [plain_job("a"), job(vec![step("a", &[])])] {
            let (mut it, root, push) =
                Fixture::executing(JobSpec { run_timeout: Some(Millis::from_secs(5)), ..spec });
            match stop {
                0 => _ = it.run(cancel(root.job)),
                1 => _ = it.run(terminate(root)),
                _ => it.wait(6),
            }
            it.write(&push, "charge", result("first"));
            it.complete(&push, Action::ExecuteException);
            assert!(!it.ended(root).extension.outcome_unknown);
            it.retry(root, StepChoices::default());
            let push = it.only_push();
            assert_eq!(it.write(&push, "charge", result("second")).value, "first");
        }
    }
}

#[test]
fn alarms_learn_that_the_outcome_of_an_exception_is_unknown() {
    for (mut it, _, push) in protected_executions() {
        it.complete(&push, Action::ExecuteException);
        let mut ended = HistoryRow::clone(&it.ended(push.run));
        ended.attempts[0].error = "killed".into();
        let Some(RunResult::Failure(error)) = RunResult::of(&ended, None) else { panic!("{ended:?}") };
        assert!(error.starts_with("the outcome is unknown"), "{error}");
    }
}

#[test]
fn push_that_was_never_started_is_dispatched_again() {
    let (mut it, _, push) = Fixture::executing(with_option(plain_job("a")));
    it.give_back(&push, false);
    assert_eq!(it.only_push().attempt, 1);
}

#[test]
fn restore_starts_no_overdue_at_most_once_work() {
    let mut it = Fixture::with_tracker();
    let plain = it.submit(plain_job("plain"));
    let single = it.submit(with_option(plain_job("single")));
    let workflow = it.submit(job(vec![step("a", &[]), Step { at_most_once: true, ..step("pay", &["a"]) }]));
    let periodic = it.submit(with_option(every_minute()));
    it.wait(0);
    it.restore_after(150, MissedPolicy::RunLate);
    assert_eq!(it.only_push().run, plain);
    for held in [single, workflow] {
        assert!(it.is_held(held));
        it.run(Command::Resume(operation(held.job)));
        it.only_push();
    }
    it.wait(30);
    let next = it.only_push();
    assert_eq!((next.run.job, next.planned), (periodic.job, it.now));
}

#[test]
fn restore_holds_at_most_once_work_behind_a_signal_that_may_be_sent_again() {
    for missed in [MissedPolicy::Skip, MissedPolicy::Hold, MissedPolicy::RunLate] {
        let mut it = Fixture::with_tracker();
        let run = it.submit(job(vec![signal_step("w"), Step { at_most_once: true, ..step("pay", &["w"]) }]));
        it.restore_after(1, missed);
        it.signal(run, "go", "");
        assert_eq!(it.dispatch(), [], "{missed:?}");
        it.run(Command::Resume(operation(run.job)));
        it.start("pay");
    }
}

#[test]
fn restore_with_hold_starts_no_run_that_waited_for_a_signal() {
    let (mut it, run, push) = Fixture::executing(plain_job("a"));
    it.park(&push, "paid", Operation::Receive { signal: "paid".into(), timeout: Millis::from_secs(30) });
    it.restore_after(1, MissedPolicy::Hold);
    it.wait(60);
    assert_eq!(it.dispatch(), []);
    it.run(Command::Resume(operation(run.job)));
    it.wait(29);
    assert_eq!(it.dispatch(), []);
    it.wait(1);
    it.only_push();
}

#[test]
fn restore_holds_only_at_most_once_work_behind_an_approval() {
    for missed in [MissedPolicy::Skip, MissedPolicy::Hold, MissedPolicy::RunLate] {
        for at_most_once in [false, true] {
            let mut it = Fixture::with_tracker();
            let run = it.submit(job(vec![Step { approval: true, at_most_once, ..step("pay", &[]) }]));
            it.restore_after(1, missed);
            it.run(Command::Resume(operation(it.first_child(run, 0))));
            assert_eq!((it.is_held(run), it.dispatch().is_empty()), (at_most_once, at_most_once));
        }
    }
}

#[test]
fn recovery_holds_overdue_at_most_once_work_and_keeps_executions() {
    let (mut it, executing, push) = Fixture::executing(with_option(plain_job("executing")));
    let (plain, ready) = (it.submit(plain_job("plain")), it.submit(with_option(plain_job("ready"))));
    it.submit(with_option(every_minute()));
    it.recover_after(150);
    it.wait(0);
    assert_eq!(it.only_push().run, plain);
    assert!(it.is_held(ready));
    it.complete(&push, Action::ExecuteSuccess);
    assert_eq!(it.final_state(executing), FinalState::Succeeded);
}
