//! Tests how steps follow each other, and how the ends of children reach their workflow.

use std::sync::Arc;

use raftsman_domain::{Action, Millis, OnFailure, RepeatSchedule, RunId, Schedule, Step, When, Workflow};

use super::{job, job_of, name, step, step_when, steps_of, workflow};
use crate::fixture::Fixture;
use crate::schema::command::Complete;
use crate::schema::level::NEWEST;
use crate::schema::row::FinalState;
use crate::schema::workflow::StepState::{Blocked, Cancelled, Failed, NotNeeded, Succeeded};
use crate::tests::helpers::{cancel, completion, dispatch, operation, pushes, terminate};
use crate::{Command, Key};

#[test]
fn a_result_and_the_dispatch_of_the_next_step_share_one_entry() {
    let mut it = Fixture::with_tracker();
    let root = it.submit(job(vec![step("a", &[]), Step { payload_from: Some(name("a")), ..step("b", &[]) }]));
    let results = vec![completion(&it.start("a"), Action::ExecuteSuccess)];
    let next =
        pushes(it.entry(vec![Command::Complete(Complete { results }), dispatch(it.session())]).remove(1));
    assert_eq!(steps_of(&next), ["b"]);
    assert_eq!(next[0].spec.payload, "a");
    it.complete(&next[0], Action::ExecuteSuccess);
    assert_eq!(it.final_state(root), FinalState::Succeeded);
    assert_eq!(it.ended(root).result, "b");
}

#[test]
fn a_join_runs_once_with_the_result_of_an_expired_child() {
    let mut it = Fixture::with_short_retention(NEWEST);
    let root = it.submit(job(vec![step("early", &[]), step("slow", &[]), step("join", &["early", "slow"])]));
    let started = it.dispatch();
    it.complete(&started[0], Action::ExecuteSuccess);
    it.wait(3600);
    assert_eq!(it.get(&Key::Job(started[0].run.job)), None);
    it.complete(&started[1], Action::ExecuteSuccess);
    it.complete(&started[1], Action::ExecuteSuccess);
    assert_eq!([it.results(root, 0), it.results(root, 1)].concat(), ["early", "slow"]);
    assert_eq!(steps_of(&it.finish(root)), ["join"]);
}

#[test]
fn every_ending_of_a_child_ends_the_workflow_and_is_named() {
    fn check(cause: &str, end: impl FnOnce(&mut Fixture, RunId)) {
        let mut it = Fixture::with_tracker();
        let root =
            it.submit(job(vec![Step { start_deadline: Some(Millis::from_secs(5)), ..step("a", &[]) }]));
        let child = RunId { job: it.first_child(root, 0), number: 0 };
        end(&mut it, child);
        let ended = it.ended(root);
        assert_eq!(ended.final_state, FinalState::Dead, "{cause}");
        assert!(ended.error.starts_with("step a failed") && ended.error.contains(cause), "{}", ended.error);
    }
    for (cause, action) in
        [("failed: disk full", Action::ExecuteFailed), ("is dead", Action::ExecuteException)]
    {
        check(cause, |it, _| {
            let push = it.start("a");
            it.complete(&push, action);
        });
    }
    check("could not start before its deadline", |it, _| it.wait(6));
    check("cancelled", |it, child| drop(it.run(cancel(child.job))));
    check("deleted", |it, child| drop(it.run(Command::Delete(operation(child.job)))));
    check("terminated", |it, child| {
        it.start("a");
        it.run(terminate(child));
        it.lose_tracker();
    });
}

fn branches() -> Vec<Step> {
    vec![
        step("bad", &[]),
        step("other", &[]),
        step("next", &["bad"]),
        step("later", &["other"]),
        step_when(When::Failure, "page", &["next"]),
        step_when(When::Always, "clean", &["next", "later"]),
    ]
}

#[test]
fn a_failure_stops_only_its_branch_and_cleanup_does_not_hide_it() {
    let mut it = Fixture::with_tracker();
    let root = it.submit(job(branches()));
    it.finish_failing(root, "bad");
    assert_eq!(it.states(root), [Failed, Succeeded, Blocked, Succeeded, Succeeded, Succeeded]);
    assert_eq!(it.final_state(root), FinalState::Dead);
    let root = it.submit(job(branches()));
    it.finish(root);
    assert_eq!(it.states(root), [Succeeded, Succeeded, Succeeded, Succeeded, NotNeeded, Succeeded]);
}

#[test]
fn stopping_on_failure_cancels_the_other_branches_and_runs_the_handlers() {
    let mut it = Fixture::with_tracker();
    let root = it.submit(job_of(Arc::new(Workflow { steps: branches(), on_failure: OnFailure::Stop })));
    let started = it.dispatch();
    it.complete(&started[0], Action::ExecuteFailed);
    assert!(it.active(started[1].run).unwrap().stop.is_some());
    it.complete(&started[1], Action::ExecuteException);
    it.finish(root);
    assert_eq!(it.states(root), [Failed, Cancelled, Blocked, Blocked, Succeeded, Succeeded]);
}

#[test]
fn a_timeout_cancels_the_steps_and_runs_the_handlers() {
    let mut it = Fixture::with_tracker();
    let mut spec = job(vec![step("a", &[]), step_when(When::Failure, "page", &["a"])]);
    spec.run_timeout = Some(Millis::from_secs(10));
    let root = it.submit(spec);
    assert_eq!(it.machine.tables().indexes().next_due(), Some(it.now + Millis::from_secs(10)));
    it.wait(10);
    assert_eq!(steps_of(&it.finish(root)), ["page"]);
    assert!(it.ended(root).error.contains("run timeout"));
}

#[test]
fn an_approval_waits_without_a_slot() {
    let mut it = Fixture::with_tracker();
    let root = it.submit(job(vec![Step { approval: true, ..Step::new(name("ask")) }, step("b", &["ask"])]));
    // Resuming the workflow must not grant the approval.
    it.run(Command::suspend(operation(root.job)));
    it.run(Command::Resume(operation(root.job)));
    assert!(it.dispatch().is_empty());
    it.run(Command::Resume(operation(it.first_child(root, 0))));
    assert_eq!(steps_of(&it.finish(root)), ["b"]);
}

#[test]
fn an_update_of_a_periodic_workflow_changes_only_later_runs() {
    let mut it = Fixture::with_tracker();
    let mut spec = job(vec![step("a", &[]), step("old", &["a"])]);
    spec.schedule =
        Schedule::Repeat(RepeatSchedule { interval: Millis::from_secs(60), count: None, first: None });
    let first = it.submit(spec);
    let push = it.start("a");
    it.replace_steps(first.job, workflow(vec![step("new", &[])]));
    it.complete(&push, Action::ExecuteSuccess);
    assert_eq!(steps_of(&it.finish(first)), ["old"]);
    it.wait(60);
    assert_eq!(steps_of(&it.finish(RunId { number: 1, ..first })), ["new"]);
}
