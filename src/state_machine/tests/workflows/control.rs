//! Tests that cancel, suspend, replace and restore reach a whole tree.

use raftsman_domain::{Action, Children, JobSpec, Millis, OnConflict, RunId, Step, Timestamp, When};

use super::{fan_out, job, nested, step, step_when, steps_of};
use crate::fixture::Fixture;
use crate::schema::reply::OperationReply;
use crate::schema::row::FinalState;
use crate::schema::workflow::StepChoices;
use crate::tests::helpers::{cancel, dispatch, operation, pushes};
use crate::{Command, MissedPolicy, ReadRows, Reply, Restore};

/// A tree of three levels with 120 leaves, which takes several entries to create.
fn large_tree() -> JobSpec {
    let middle = nested("middle", Children::Shards(2), vec![fan_out("leaf", Children::Shards(30))]);
    job(vec![nested("top", Children::Shards(2), vec![middle]), step_when(When::Always, "clean", &["top"])])
}

#[test]
fn nothing_is_dispatched_after_the_cancel_of_a_tree_that_is_still_growing() {
    let mut it = Fixture::with_tracker();
    let root = it.submit(large_tree());
    assert_eq!(it.machine.tables().indexes().next_due(), Some(Timestamp::ZERO), "work must be left over");
    assert!(pushes(it.entry(vec![cancel(root.job), dispatch(it.session())]).remove(1)).is_empty());
    assert!(it.finish(root).is_empty());
    assert_eq!(it.final_state(root), FinalState::Cancelled);
}

#[test]
fn a_suspended_tree_starts_nothing_and_loses_nothing() {
    let mut it = Fixture::with_tracker();
    let root = it.submit(large_tree());
    let started = it.dispatch();
    let suspend = Command::suspend(operation(root.job));
    it.entry(vec![suspend.clone(), Command::Resume(operation(root.job)), suspend]);
    it.lose_tracker();
    assert!(!started.is_empty() && (0..5).all(|_| it.dispatch().is_empty()));
    assert_eq!(
        it.run(Command::Delete(operation(root.job))),
        Reply::Operation(OperationReply::StillExecuting(root))
    );
    it.run(Command::Resume(operation(root.job)));
    assert_eq!(it.finish(root).len(), 121);
    assert_eq!(it.final_state(root), FinalState::Succeeded);
    it.run(Command::Delete(operation(root.job)));
    (0..10).for_each(|_| it.wait(1));
    assert_eq!(it.tree_rows(), 0);
}

#[test]
fn a_replacement_starts_after_the_running_workflow_has_ended() {
    let mut it = Fixture::with_tracker();
    let root = it.submit(job(vec![step("a", &[]), step("b", &["a"])]));
    it.submit(JobSpec { on_conflict: OnConflict::Replace, ..job(vec![step("new", &[])]) });
    assert_eq!(steps_of(&it.finish(root)), ["a", "b"]);
    assert_eq!(steps_of(&it.finish(RunId { number: 1, ..root })), ["new"]);
}

/// Restores a workflow whose second step is executing in a nested workflow.
fn restored(missed: MissedPolicy) -> (Fixture, RunId) {
    let mut it = Fixture::with_tracker();
    let inner = nested("inner", Children::One, vec![step("a", &[]), step("b", &["a"])]);
    let root = it.submit(job(vec![inner, step_when(When::Failure, "page", &["inner"])]));
    let push = it.start("a");
    it.complete(&push, Action::ExecuteSuccess);
    it.start("b");
    restore(&mut it, missed);
    (it, root)
}

fn restore(it: &mut Fixture, missed: MissedPolicy) {
    it.reopen();
    let mut restore = Restore::new(it.now, missed);
    while restore.step(&mut it.machine).unwrap() {}
    assert_eq!(it.machine.check().unwrap(), []);
}

#[test]
fn a_restore_keeps_a_sleeping_tree_until_its_timer_is_overdue() {
    for (downtime, final_state) in [(99, FinalState::Succeeded), (100, FinalState::Dead)] {
        let mut it = Fixture::with_tracker();
        let sleeping = Step { delay: Some(Millis::from_secs(100)), ..step("a", &[]) };
        let root = it.submit(job(vec![nested("inner", Children::One, vec![sleeping])]));
        assert!(it.dispatch().is_empty());
        it.now = it.now + Millis::from_secs(downtime);
        restore(&mut it, MissedPolicy::Skip);
        it.connect("w");
        assert!(it.dispatch().is_empty());
        it.wait(1);
        it.finish(root);
        assert_eq!(it.final_state(root), final_state);
    }
}

#[test]
fn a_tree_that_is_suspended_or_held_survives_a_restore_and_waits_for_a_resume() {
    for missed in [MissedPolicy::Skip, MissedPolicy::Hold] {
        let mut it = Fixture::with_tracker();
        let root = it.submit(large_tree());
        assert!(!it.dispatch().is_empty());
        if missed == MissedPolicy::Skip {
            it.run(Command::suspend(operation(root.job)));
        }
        restore(&mut it, missed);
        let is_held = it.machine.tables().job(root.job).unwrap().unwrap().is_held();
        assert_eq!(is_held, missed == MissedPolicy::Hold);
        it.connect("w");
        assert!((0..5).all(|_| it.dispatch().is_empty()));
        it.run(Command::Resume(operation(root.job)));
        assert_eq!(it.finish(root).len(), 121);
        assert_eq!(it.final_state(root), FinalState::Succeeded);
    }
}

#[test]
fn a_restore_that_runs_late_continues_the_tree() {
    let (mut it, root) = restored(MissedPolicy::RunLate);
    it.connect("w");
    assert_eq!(steps_of(&it.finish(root)), ["b"]);
    assert_eq!(it.final_state(root), FinalState::Succeeded);
}

#[test]
fn a_restore_that_skips_ends_the_tree_without_handlers_and_allows_a_retry() {
    let (mut it, root) = restored(MissedPolicy::Skip);
    assert_eq!(it.final_state(root), FinalState::Dead);
    it.connect("w");
    assert!(it.dispatch().is_empty());
    let retry = it.retry(root, StepChoices::default());
    assert_eq!(steps_of(&it.finish(retry)), ["b"]);
}
