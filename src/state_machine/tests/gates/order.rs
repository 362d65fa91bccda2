//! Strict order per key, and halts.

use raftsman_domain::{Action, GateLimits, JobSpec, Millis, OnConflict, RepeatSchedule, RunId, Schedule};

use super::{gated, key, ordered};
use crate::fixture::Fixture;
use crate::schema::gate::GateChange;
use crate::schema::workflow::StepChoices;
use crate::tests::helpers::{cancel, operation};
use crate::{Command, GateCause, Reply};

fn halting() -> GateLimits {
    GateLimits { halt_on_failure: true, ..ordered() }
}

#[test]
fn a_retrying_head_blocks_its_key_regardless_of_priority() {
    let mut it = Fixture::with_gate(ordered());
    let mut first = gated("a1");
    first.retry.retries_max = 1;
    let first = it.submit(first);
    let second = it.submit(JobSpec { priority: 1, ..gated("a2") });
    let push = it.expect_starts(&["a1"]).remove(0);
    it.complete(&push, Action::ExecuteException);
    it.submit_all(&["b1"]);
    it.expect_starts(&["b1"]);
    assert_eq!(it.obstacle(second), Some((GateCause::Order, vec![first])));
    it.wait(30);
    let push = it.expect_starts(&["a1"]).remove(0);
    it.complete(&push, Action::ExecuteException);
    it.expect_starts(&["a2"]);
}

#[test]
fn a_suspended_head_keeps_its_place() {
    let mut it = Fixture::with_gate(ordered());
    let runs = it.submit_all(&["a1", "a2"]);
    it.run(Command::suspend(operation(runs[0].job)));
    it.expect_starts(&[]);
    it.run(Command::Resume(operation(runs[0].job)));
    it.expect_starts(&["a1"]);
}

#[test]
fn retried_runs_keep_their_original_order_and_clear_their_halt() {
    let mut it = Fixture::with_gate(halting());
    let runs = it.submit_all(&["a1", "a2", "a3"]);
    let push = it.expect_starts(&["a1"]).remove(0);
    it.complete(&push, Action::ExecuteFailed);
    it.wait(10);
    it.expect_starts(&[]);
    assert_eq!(it.obstacle(runs[1]), Some((GateCause::Halted, vec![runs[0]])));
    assert_eq!(it.change_gate(GateChange::Release { key: key("a") }), Reply::Changed(true));
    let push = it.expect_starts(&["a2"]).remove(0);
    it.complete(&push, Action::ExecuteException);
    it.wait(10);
    it.retry(runs[0], StepChoices::default());
    it.expect_starts(&[]);
    it.retry(runs[1], StepChoices::default());
    for task in ["a1", "a2", "a3"] {
        let push = it.expect_starts(&[task]).remove(0);
        it.complete(&push, Action::ExecuteSuccess);
    }
}

#[test]
fn a_halt_outlives_its_job() {
    let mut it = Fixture::with_gate(halting());
    let runs = it.submit_all(&["a1", "a2"]);
    let push = it.expect_starts(&["a1"]).remove(0);
    it.complete(&push, Action::ExecuteFailed);
    it.run(Command::Delete(operation(runs[0].job)));
    it.wait(10);
    it.reopen();
    it.expect_starts(&[]);
}

#[test]
fn the_retry_of_a_periodic_run_goes_before_the_occurrence_that_it_halts() {
    let mut it = Fixture::with_gate(halting());
    let schedule =
        Schedule::Repeat(RepeatSchedule { interval: Millis::from_secs(10), count: None, first: None });
    let failed = it.submit(JobSpec { schedule, ..gated("a1") });
    let push = it.expect_starts(&["a1"]).remove(0);
    it.complete(&push, Action::ExecuteFailed);
    it.wait(10);
    it.expect_starts(&[]);
    let retry = it.retry(failed, StepChoices::default());
    assert_eq!(it.expect_starts(&["a1"])[0].run, retry);
}

/// Returns a halting gate at which `a1` is dead and `a2` waits.
fn halted() -> (Fixture, RunId) {
    let mut it = Fixture::with_gate(halting());
    let runs = it.submit_all(&["a1", "a2"]);
    let push = it.expect_starts(&["a1"]).remove(0);
    it.complete(&push, Action::ExecuteException);
    it.wait(10);
    it.expect_starts(&[]);
    (it, runs[0])
}

fn expect_successes(it: &mut Fixture, tasks: &[&str]) {
    for task in tasks {
        let push = it.expect_starts(&[task]).remove(0);
        it.complete(&push, Action::ExecuteSuccess);
    }
}

fn replacement(task: &str) -> JobSpec {
    JobSpec { on_conflict: OnConflict::Replace, payload: "corrected".into(), ..gated(task) }
}

#[test]
fn a_trigger_of_the_halting_job_takes_its_place() {
    let (mut it, dead) = halted();
    it.run(Command::trigger(operation(dead.job)));
    expect_successes(&mut it, &["a1", "a2"]);
}

#[test]
fn a_second_retry_of_the_first_run_lifts_the_halt_of_the_first_retry() {
    let (mut it, dead) = halted();
    it.retry(dead, StepChoices::default());
    let push = it.expect_starts(&["a1"]).remove(0);
    it.complete(&push, Action::ExecuteException);
    it.retry(dead, StepChoices::default());
    expect_successes(&mut it, &["a1", "a2"]);
}

#[test]
fn the_halt_returns_if_its_retry_is_cancelled_before_it_starts() {
    for is_replaced in [false, true] {
        let (mut it, dead) = halted();
        it.retry(dead, StepChoices::default());
        if is_replaced {
            it.try_submit(replacement("a1"));
        }
        it.run(cancel(dead.job));
        it.expect_starts(&[]);
        it.retry(dead, StepChoices::default());
        expect_successes(&mut it, &["a1", "a2"]);
    }
}

#[test]
fn a_replacement_takes_the_place_of_a_run_that_has_not_succeeded() {
    let failure = Some(Action::ExecuteException);
    for (before, after, order) in [
        (failure, None, ["a1", "a2"]),
        (None, failure, ["a1", "a2"]),
        (None, None, ["a1", "a2"]),
        (None, Some(Action::ExecuteSuccess), ["a2", "a1"]),
    ] {
        let (mut it, mut first) = (Fixture::with_gate(halting()), gated("a1"));
        first.retry.retries_max = 5;
        it.submit(first);
        it.submit(gated("a2"));
        it.wait(1);
        let push = before.or(after).map(|_| it.expect_starts(&["a1"]).remove(0));
        push.iter().zip(before).for_each(|(push, action)| it.complete(push, action));
        it.try_submit(replacement("a1"));
        push.iter().zip(after).for_each(|(push, action)| it.complete(push, action));
        expect_successes(&mut it, &order);
    }
}

#[test]
fn a_dismissed_result_does_not_halt_its_key() {
    let mut it = Fixture::with_gate(halting());
    it.submit_all(&["a1", "a2"]);
    it.dismiss_next(Action::ExecuteFailed);
    it.expect_starts(&["a2"]);
}
