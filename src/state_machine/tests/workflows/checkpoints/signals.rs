//! Signals for plain runs, for the children of workflows and for signal steps.

use raftsman_domain::{Action, AlarmRule, Children, JobSpec, Millis, OnConflict, Schedule, Step, When};

use super::{assert_rejected, every_minute, receive, result, signal, signal_step};
use crate::fixture::Fixture;
use crate::schema::checkpoint::{Signal, WaitState};
use crate::schema::command::{Fingerprint, JobRef, RequestKey};
use crate::schema::level::{CHECKPOINTS, NEWEST};
use crate::schema::row::FinalState;
use crate::schema::workflow::StepChoices;
use crate::tests::helpers::{cancel, operation, plain_job};
use crate::tests::workflows::{fan_out, job, name, nested, step};
use crate::{Command, Key, LogEvent, Reply};

#[test]
fn signals_before_during_and_after_parking_arrive_once_and_in_order() {
    for spec in [plain_job("a"), job(vec![step("a", &[])])] {
        let (mut it, run, push) = Fixture::executing(spec);
        it.signal(run, "other", "unrelated");
        it.signal(run, "go", "before");
        it.write(&push, "1", receive());
        it.begin_wait(&push, "2", receive());
        it.signal(run, "go", "during");
        it.complete(&push, Action::ExecuteLater);
        let push = it.only_push();
        it.park(&push, "3", receive());
        assert_eq!(it.dispatch(), []);
        ["after", "fourth", "fifth"].into_iter().for_each(|payload| it.signal(run, "go", payload));
        let push = it.only_push();
        let received = ["1", "2", "3", "4", "5"].map(|name| it.write(&push, name, receive()).value.clone());
        assert_eq!(received, ["before", "during", "after", "fourth", "fifth"]);
        it.begin_wait(&push, "6", receive());
    }
}

#[test]
fn time_of_the_signal_decides_its_race_with_the_timeout_for_good() {
    for (seconds, winner) in [(60, WaitState::Done), (61, WaitState::TimedOut)] {
        let (mut it, run, push) = Fixture::executing(plain_job("a"));
        it.park(&push, "go", receive());
        it.wait(seconds);
        it.signal(run, "go", "");
        for _ in 0..2 {
            it.wait(10);
            let push = it.only_push();
            assert_eq!(it.write(&push, "go", receive()).wait_state(), Some(winner));
            it.lose_tracker();
        }
    }
}

#[test]
fn sender_is_rejected_by_a_full_inbox_and_without_exactly_one_active_run() {
    let mut it = Fixture::with_tracker();
    let run = it.submit(every_minute());
    it.wait(0);
    let to_job = || signal(run.job, None, "go", "".into());
    let replies = it.entry((0..=100).map(|_| to_job()).collect());
    assert_eq!(replies[99], Reply::Signalled(run));
    assert_rejected(&replies[100], "maximum of 100 unread");
    it.run(Command::trigger(operation(run.job)));
    assert_rejected(&it.run(to_job()), "2 active runs");
    it.run(cancel(run.job));
    assert_rejected(&it.run(to_job()), "no active run");
    assert_rejected(&it.run(signal(run.job, Some(0), "go", "".into())), "has ended");
}

#[test]
fn signal_becomes_the_result_of_its_step_at_any_depth() {
    for (waiting, is_early) in
        [(signal_step("w"), true), (nested("w", Children::One, vec![signal_step("in")]), false)]
    {
        let last = Step { payload_from: Some(name("w")), ..step("last", &[]) };
        let steps = vec![step("first", &[]), Step { after: vec![name("first")], ..waiting }, last];
        let (mut it, run, first) = Fixture::executing(job(steps));
        if is_early {
            it.signal(run, "go", "parcel");
        }
        it.complete(&first, Action::ExecuteSuccess);
        if !is_early {
            assert_eq!(it.dispatch(), []);
            it.signal(run, "go", "parcel");
        }
        assert_eq!(it.start("last").spec.payload, "parcel");
    }
}

#[test]
fn signal_step_times_out_and_waits_again_in_a_retry() {
    let mut it = Fixture::with_tracker();
    let run = it.submit(job(vec![signal_step("w")]));
    it.wait(60);
    assert!(it.ended(run).error.contains("signal \"go\" did not arrive"));
    let retry = it.retry(run, StepChoices::default());
    it.wait(59);
    it.signal(retry, "go", "late");
    assert_eq!((it.final_state(retry), &it.ended(retry).result[..]), (FinalState::Succeeded, &b"late"[..]));
}

#[test]
fn signal_wakes_one_child_of_a_fan_out() {
    let mut it = Fixture::with_tracker();
    let run = it.submit(job(vec![fan_out("a", Children::Shards(3))]));
    let pushes = it.dispatch();
    pushes.iter().for_each(|push| it.park(push, "go", receive()));
    it.signal(run, "go", "");
    assert_eq!(it.only_push().run, pushes[0].run);
    it.signal(pushes[2].run, "go", "");
    assert_eq!(it.only_push().run, pushes[2].run);
}

#[test]
fn replacement_ends_the_waits_of_a_workflow() {
    let (mut it, run, push) = Fixture::executing(job(vec![signal_step("w"), step("a", &[])]));
    it.park(&push, "go", receive());
    it.submit(JobSpec { on_conflict: OnConflict::Replace, ..plain_job("flow") });
    assert_eq!(it.final_state(run), FinalState::Failed);
    assert!(!it.only_push().has_checkpoints);
}

#[test]
fn cleanup_step_of_a_replaced_workflow_still_gets_its_signal() {
    let cleanup = Step { when: When::Always, after: vec![name("w")], ..signal_step("cleanup") };
    let mut it = Fixture::with_tracker();
    let run = it.submit(job(vec![signal_step("w"), cleanup]));
    it.submit(JobSpec { on_conflict: OnConflict::Replace, ..plain_job("flow") });
    assert_rejected(&it.run(signal(run.job, None, "other", "".into())), "was replaced");
    it.signal(run, "go", "");
    assert_eq!(it.final_state(run), FinalState::Failed);
}

#[test]
fn retry_of_a_workflow_that_never_started_keeps_its_signals() {
    let mut it = Fixture::with_tracker();
    let schedule = Schedule::TriggerTime(it.now + Millis::from_secs(60));
    let run = it.submit(JobSpec { schedule, ..job(vec![signal_step("w")]) });
    it.signal(run, "go", "early");
    it.run(cancel(run.job));
    let retry = it.retry(run, StepChoices::default());
    assert_eq!(it.ended(retry).result, "early");
}

#[test]
fn redelivery_of_a_rejected_signal_succeeds_once() {
    for level in [CHECKPOINTS, NEWEST] {
        let (mut it, spec) = (Fixture::with_tracker_at(level), plain_job("order"));
        let webhook = Command::Signal(Box::new(Signal {
            request: RequestKey::Id { id: "event-1".parse().unwrap(), fingerprint: Fingerprint::default() },
            job: JobRef::Key(spec.node_group.clone(), spec.task_id.clone()),
            number: None,
            name: "go".into(),
            payload: "".into(),
        }));
        let mut stored = it.run(webhook.clone());
        assert!(matches!(stored, Reply::Rejected(_)));
        let run = it.submit(spec);
        if level == NEWEST {
            stored = it.run(webhook.clone());
            assert_eq!(stored, Reply::Signalled(run));
        }
        assert_eq!(it.run(webhook), Reply::Duplicate(Box::new(stored)));
    }
}

#[test]
fn signal_after_the_timeout_is_logged_and_raises_an_alarm() {
    for (seconds, unread) in [(59, 0), (61, 1)] {
        for spec in [plain_job("a"), job(vec![step("a", &[])])] {
            let (mut it, run, push) = Fixture::executing(spec);
            it.park(&push, "go", receive());
            it.wait(seconds);
            it.signal(run, "go", "");
            let push = it.only_push();
            it.write(&push, "go", receive());
            it.complete(&push, Action::ExecuteSuccess);
            let log = it.machine.tables().run_log(run).unwrap();
            let lines = log.iter().filter(
                |line| matches!(&line.event, LogEvent::Biz(_, text) if text.contains("signal \"go\"")),
            );
            let alarms = it
                .rows()
                .into_iter()
                .filter(|(key, _)| matches!(key, Key::Alarm(AlarmRule::SignalUnread, _)));
            assert_eq!((lines.count(), alarms.count()), (1 + unread, unread));
        }
    }
}

#[test]
fn retried_step_waits_again_unless_it_has_acted_on_its_timeout() {
    for has_refunded in [false, true] {
        let (mut it, run, push) = Fixture::executing(job(vec![step("a", &[])]));
        it.write(&push, "charge", result("first"));
        it.park(&push, "go", receive());
        it.wait(61);
        let push = it.only_push();
        it.write(&push, "go", receive());
        if has_refunded {
            it.write(&push, "refund", result(""));
        }
        it.complete(&push, Action::ExecuteFailed);
        let retry = it.retry(run, StepChoices::default());
        it.signal(retry, "go", "");
        let push = it.only_push();
        assert_eq!(it.write(&push, "charge", result("second")).value, "first");
        let expected = if has_refunded { WaitState::TimedOut } else { WaitState::Done };
        assert_eq!(it.write(&push, "go", receive()).wait_state(), Some(expected));
    }
}
