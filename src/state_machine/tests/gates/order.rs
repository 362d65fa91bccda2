//! Strict order per key, and halts.

use super::{gated, key, ordered};
use crate::domain::{Action, GateLimits, JobSpec, Millis, RepeatSchedule, Schedule};
use crate::state_machine::schema::gate::GateChange;
use crate::state_machine::schema::workflow::StepChoices;
use crate::state_machine::tests::workflows::{Fixture, operation};
use crate::state_machine::{Command, GateCause, Reply};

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
    it.run(Command::Suspend(operation(runs[0].job)));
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
