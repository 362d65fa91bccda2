//! Snoozes and timed waits, and the operations that meet a parked run.

use raftsman_domain::{Action, GateHold, GateLimits, JobGate, Millis};

use super::{Operation, assert_rejected, every_minute, receive, result, wait};
use crate::Command;
use crate::fixture::Fixture;
use crate::schema::level::{CHECKPOINTS, NEWEST};
use crate::schema::row::FinalState;
use crate::tests::helpers::{cancel, operation, plain_job, terminate};

#[test]
fn snoozing_uses_no_retry_and_stores_no_checkpoint() {
    let (mut it, run, mut push) = Fixture::executing(plain_job("a"));
    for _ in 0..50 {
        it.park(&push, "", Operation::Snooze(Millis::from_secs(5)));
        assert_eq!(it.dispatch(), []);
        it.wait(5);
        push = it.only_push();
    }
    it.complete(&push, Action::ExecuteSuccess);
    let ended = it.ended(run);
    assert_eq!((ended.final_state, ended.retries, ended.extension.parks), (FinalState::Succeeded, 0, 50));
    assert_eq!(it.tree_rows(), 0);
}

#[test]
fn wait_keeps_its_deadline_however_its_execution_ends() {
    for ending in 0..4 {
        let (mut it, _, push) = Fixture::executing(plain_job("a"));
        it.begin_wait(&push, "pause", wait(60));
        it.wait(30);
        it.begin_wait(&push, "pause", wait(60));
        assert_rejected(&it.try_write(&push, "ship", result("early")), "has begun a wait");
        match ending {
            0 => it.complete(&push, Action::ExecuteSuccess),
            1 => it.complete(&push, Action::ExecuteFailed),
            2 => it.give_back(&push, false),
            _ => it.lose_tracker(),
        }
        it.reopen();
        it.wait(29);
        assert_eq!(it.dispatch(), []);
        it.wait(1);
        let push = it.only_push();
        it.write(&push, "pause", wait(60));
        assert_rejected(&it.try_write(&push, "long", wait(367 * 24 * 3600)), "at most 366 days");
    }
}

#[test]
fn periodic_run_waits_past_its_next_occurrence_and_through_a_suspension() {
    let (mut it, run, push) = Fixture::executing(every_minute());
    it.park(&push, "pause", wait(100));
    it.wait(61);
    assert_eq!(it.dispatch(), []);
    it.run(Command::suspend(operation(run.job)));
    it.signal(run, "go", "held");
    it.wait(61);
    assert_eq!(it.dispatch(), []);
    it.run(Command::Resume(operation(run.job)));
    let push = it.only_push();
    assert_eq!(it.write(&push, "go", receive()).value, "held");
    it.complete(&push, Action::ExecuteSuccess);
    assert_eq!(it.final_state(run), FinalState::Succeeded);
    it.wait(60);
    assert!(!it.only_push().has_checkpoints);
}

#[test]
fn trigger_ends_a_timed_wait_but_invents_no_signal() {
    let (mut it, run, push) = Fixture::executing(plain_job("a"));
    it.park(&push, "pause", wait(3600));
    it.run(Command::trigger(operation(run.job)));
    let push = it.only_push();
    it.write(&push, "pause", wait(3600));
    it.park(&push, "go", receive());
    assert_rejected(&it.run(Command::trigger(operation(run.job))), "waits for signal");
    it.run(cancel(run.job));
    assert_eq!(it.final_state(run), FinalState::Cancelled);
}

#[test]
fn terminate_ends_a_parked_run_and_leaves_its_schedule() {
    let (mut it, run, push) = Fixture::executing(every_minute());
    it.park(&push, "pause", wait(3600));
    it.run(terminate(run));
    assert_eq!(it.final_state(run), FinalState::Cancelled);
    it.wait(60);
    assert_ne!(it.only_push().run, run);
}

#[test]
fn parking_releases_an_execution_permit_and_keeps_a_run_permit() {
    for (hold, starts) in [(GateHold::Execution, 1), (GateHold::Run, 0)] {
        let gated = |task| {
            let limits = Some(GateLimits { concurrency: Some(1), hold, ..GateLimits::default() });
            let gate = JobGate::new("api".parse().unwrap(), "key".parse().unwrap());
            let mut job = plain_job(task);
            job.extension.gate = Some(Box::new(JobGate { limits, ..gate }));
            job
        };
        let (mut it, _, push) = Fixture::executing(gated("a"));
        it.submit(gated("b"));
        it.park(&push, "pause", wait(60));
        assert_eq!(it.dispatch().len(), starts, "{hold:?}");
    }
}

#[test]
fn woken_run_queues_by_its_waking_time() {
    for (level, is_gated) in [(CHECKPOINTS, false), (NEWEST, false), (NEWEST, true)] {
        let job = |task| {
            let limits =
                Some(GateLimits { concurrency: Some(9), hold: GateHold::Execution, ..GateLimits::default() });
            let gate = JobGate::new("api".parse().unwrap(), "key".parse().unwrap());
            let mut job = plain_job(task);
            job.extension.gate = is_gated.then(|| Box::new(JobGate { limits, ..gate }));
            job
        };
        for (name, operation) in
            [("", Operation::Snooze(Millis::from_secs(5))), ("pause", wait(5)), ("go", receive())]
        {
            let mut it = Fixture::with_tracker_at(level);
            let woken = it.submit(job("woken"));
            let push = it.only_push();
            it.park(&push, name, operation);
            it.wait(1);
            let before = it.submit(job("before"));
            it.wait(4);
            it.signal(woken, "go", "");
            it.wait(1);
            let after = it.submit(job("after"));
            it.reopen();
            let order: Vec<_> = it.dispatch().iter().map(|push| push.run).collect();
            let expected = if level == NEWEST { [before, woken, after] } else { [woken, before, after] };
            assert_eq!(order, expected, "wait {name:?} at level {level}, gated: {is_gated}");
        }
    }
}
