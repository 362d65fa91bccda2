//! How long the children of a workflow are retained: a failed one as long as its dead root, and none after a deletion.

use std::ops::Bound;

use raftsman_domain::{Action, BizLogLevel, BizLogLine, Children, JobSpec, OnConflict, RunId};

use super::{fan_out, job, nested, step};
use crate::fixture::Fixture;
use crate::lifecycle::workflow::failed_children::PER_TREE_MAX;
use crate::schema::command::{BizLog, Dismiss, ExecutionLines, RequestKey, RunRef};
use crate::schema::level::{BATCH_PURGE, CHECKPOINTS, NEWEST};
use crate::schema::limits::EXPIRE_MAX;
use crate::schema::reply::OperationReply::{Deleted, NotFound};
use crate::schema::row::FinalState;
use crate::schema::workflow::StepChoices;
use crate::tests::helpers::operation;
use crate::{Command, JobFilter, JobListRequest, JobState, Key, Order, Queue, Reply};

/// Lets each ready child write a line and fail, two seconds apart. Returns their runs.
fn fail_children(it: &mut Fixture, action: Action) -> Vec<RunId> {
    let pushes = it.dispatch();
    for push in &pushes {
        let lines = vec![BizLogLine { at: it.now, level: BizLogLevel::Info, text: "row 42".into() }];
        let lines = vec![ExecutionLines { execution: push.execution, first: 1, lines }];
        it.run(Command::BizLog(BizLog { lines }));
        it.complete(push, action);
        it.wait(2);
    }
    pushes.iter().map(|push| push.run).collect()
}

fn keys(it: &Fixture) -> Vec<Key> {
    it.machine.tables().scan(Bound::Included(&Key::Meta), &Key::end()).map(|row| row.unwrap().0).collect()
}

fn with_logs(it: &Fixture, runs: &[RunId]) -> Vec<RunId> {
    let logged =
        keys(it).into_iter().filter_map(|key| if let Key::JobLog(run, _) = key { Some(run) } else { None });
    logged.filter(|run| runs.contains(run)).collect()
}

fn count_jobs(it: &Fixture) -> usize {
    keys(it).iter().filter(|key| matches!(key, Key::Job(_))).count()
}

#[test]
fn log_of_a_failed_child_lasts_as_long_as_its_root_is_dead() {
    let resolutions: [fn(&mut Fixture, RunId); 5] = [
        |it, run| {
            let dismiss = Dismiss { request: RequestKey::None, run: RunRef::Id(run), reason: String::new() };
            it.run(Command::Dismiss(dismiss));
        },
        |it, run| {
            let retry = it.retry(run, StepChoices::default());
            it.finish(retry);
        },
        |it, run| {
            it.retry(run, StepChoices::default());
            let again = fail_children(it, Action::ExecuteException);
            assert_eq!(with_logs(it, &again), again[..3]);
        },
        |it, run| _ = it.run(Command::Delete(operation(run.job))),
        |it, _| it.wait(31 * 24 * 3600),
    ];
    for resolve in resolutions {
        let mut it = Fixture::with_short_retention(NEWEST);
        let run =
            it.submit(job(vec![nested("group", Children::One, vec![fan_out("load", Children::Shards(5))])]));
        let children = fail_children(&mut it, Action::ExecuteFailed);
        it.reopen();
        assert_eq!(
            (it.final_state(run), with_logs(&it, &children)),
            (FinalState::Dead, children[..3].to_vec())
        );
        resolve(&mut it, run);
        (0..2).for_each(|_| it.wait(2));
        assert!(children.iter().all(|child| it.get(&Key::History(*child)).is_none()));
    }
}

#[test]
fn tree_retains_only_its_latest_failures() {
    for (level, retained) in [(BATCH_PURGE, 0), (NEWEST, PER_TREE_MAX as usize)] {
        let mut it = Fixture::with_short_retention(level);
        it.submit(job((0..20).map(|number| step(&format!("s{number}"), &[])).collect()));
        let children = fail_children(&mut it, Action::ExecuteFailed);
        assert_eq!(with_logs(&it, &children), children[20 - retained..]);
    }
}

#[test]
fn retained_child_is_listed_by_its_state_but_not_in_the_dead_queue() {
    for (action, state) in
        [(Action::ExecuteFailed, FinalState::Failed), (Action::ExecuteException, FinalState::Dead)]
    {
        let mut it = Fixture::with_tracker();
        let root = it.submit(job(vec![step("load", &[])])).job;
        let child = fail_children(&mut it, action)[0].job;
        let list = |queue, states| {
            let filter = JobFilter { states, ..JobFilter::default() };
            let request = JobListRequest { queue, filter, order: Order::Newest, after: None, limit: 10 };
            it.machine
                .tables()
                .list(&request)
                .unwrap()
                .rows
                .iter()
                .map(|entry| entry.view.id)
                .collect::<Vec<_>>()
        };
        assert_eq!(list(Queue::Dead, Vec::new()), [root]);
        assert!(list(Queue::Finished, vec![JobState::Ended(state)]).contains(&child));
    }
}

#[test]
fn deletion_removes_the_children_of_all_attempts_and_depths() {
    for (level, left) in [(BATCH_PURGE, 5), (NEWEST, 0)] {
        let mut it = Fixture::with_tracker_at(BATCH_PURGE);
        let run =
            it.submit(job(vec![step("first", &[]), nested("group", Children::One, vec![step("load", &[])])]));
        it.finish_failing(run, "load");
        it.raise_level(level);
        let retry = it.retry(run, StepChoices::default());
        it.finish(retry);
        it.run(Command::Delete(operation(run.job)));
        (0..2).for_each(|_| it.wait(0));
        let runs = keys(&it).iter().filter(|key| matches!(key, Key::History(_))).count();
        assert_eq!((count_jobs(&it), runs, it.tree_rows()), (left, left, 0));
    }
}

#[test]
fn large_workflow_is_deleted_in_batches() {
    let mut it = Fixture::with_tracker();
    let run = it.submit(job(vec![fan_out("export", Children::Shards(400))]));
    it.finish(run);
    it.entry(vec![Command::Delete(operation(run.job)), Command::Expire]);
    // The root run takes one row of the budget, and each child three.
    assert_eq!(count_jobs(&it), 400 - (EXPIRE_MAX - 1) / 3);
    it.reopen();
    (0..3).for_each(|_| it.wait(0));
    assert!(
        !keys(&it)
            .iter()
            .any(|key| matches!(key, Key::Job(_) | Key::History(_) | Key::Deleted(_) | Key::Tree(..)))
    );
}

#[test]
fn child_that_ends_together_with_its_replaced_root_is_not_retained() {
    let mut it = Fixture::with_short_retention(NEWEST);
    let mut load = step("load", &[]);
    load.retry.retries_max = 1;
    it.submit(job(vec![load]));
    let children = fail_children(&mut it, Action::ExecuteException);
    it.submit(JobSpec { on_conflict: OnConflict::Replace, ..job(vec![step("new", &[])]) });
    (0..2).for_each(|_| it.wait(2));
    assert_eq!(with_logs(&it, &children), []);
}

#[test]
fn child_that_went_with_its_workflow_can_be_deleted_within_the_request_window() {
    for (level, is_remembered) in [(CHECKPOINTS, false), (NEWEST, true)] {
        let mut it = Fixture::with_tracker_at(level);
        let run = it.submit(job(vec![step("load", &[])]));
        let child = it.finish(run)[0].run.job;
        it.run(Command::Delete(operation(run.job)));
        (0..2).for_each(|_| it.wait(0));
        assert_eq!(count_jobs(&it), 0);
        it.reopen();
        let expected = if is_remembered { Deleted(child) } else { NotFound };
        assert_eq!(it.run(Command::Delete(operation(child))), Reply::Operation(expected));
        assert_eq!(it.run(Command::Delete(operation(run.job))), Reply::Operation(NotFound));
        it.wait(25 * 60 * 60);
        assert_eq!(it.run(Command::Delete(operation(child))), Reply::Operation(NotFound));
    }
}
