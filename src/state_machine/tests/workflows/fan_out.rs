//! Tests steps with many children: items, shards, returned steps and backfills.

use std::sync::Arc;

use raftsman_domain::{Action, Children, Kind, SpawnTarget, Timestamp};

use super::{fan_out, job, name, nested, place, step, steps_of, workflow};
use crate::Reply;
use crate::fixture::Fixture;
use crate::schema::reply::Rejection;
use crate::schema::row::FinalState;
use crate::schema::workflow::StepChoices;
use crate::tests::helpers::{cancel, plain_job};

#[test]
fn only_the_items_of_the_successful_execution_become_children() {
    let mut it = Fixture::with_tracker();
    let root = it.submit(job(vec![step("split", &[]), fan_out("map", Children::ItemsFrom(name("split")))]));
    let lost = it.start("split");
    assert_eq!(it.emit(&lost, 0..5, None), Reply::Emitted(5));
    it.lose_tracker();
    let push = it.start("split");
    assert_eq!(it.emit(&lost, 5..9, None), Reply::Rejected(Rejection::UnknownExecution(lost.execution)));
    assert_eq!(it.emit(&push, 0..2, None), Reply::Emitted(2));
    assert_eq!(it.emit(&push, 1..3, None), Reply::Emitted(3));
    assert!(it.dispatch().is_empty());
    it.complete(&push, Action::ExecuteSuccess);
    let payloads: Vec<_> = it.finish(root).iter().map(|push| push.spec.payload.clone()).collect();
    assert_eq!(payloads, ["2-0", "2-1", "2-2"]);
}

#[test]
fn steps_over_no_items_succeed() {
    let mut it = Fixture::with_tracker();
    let root = it.submit(job(vec![
        step("split", &[]),
        fan_out("one", Children::ItemsFrom(name("split"))),
        fan_out("two", Children::ItemsFrom(name("one"))),
        step("reduce", &["two"]),
    ]));
    assert_eq!(steps_of(&it.finish(root)), ["split", "reduce"]);
    assert_eq!(it.final_state(root), FinalState::Succeeded);
}

#[test]
fn a_step_after_shards_runs_once_after_the_last_of_them() {
    let mut it = Fixture::with_tracker();
    let root = it.submit(job(vec![fan_out("shard", Children::Shards(8)), step("join", &["shard"])]));
    let shards = it.dispatch();
    assert_eq!(shards.len(), 8);
    for (index, push) in shards.iter().enumerate() {
        assert_eq!(push.spec.params["shard.index"], index.to_string());
        assert_eq!(push.spec.params["shard.total"], "8");
        assert!(it.dispatch().is_empty());
        it.complete(push, Action::ExecuteSuccess);
    }
    assert_eq!(steps_of(&it.finish(root)), ["join"]);
}

#[test]
fn returned_steps_continue_the_run_if_the_job_may_spawn_them() {
    let mut it = Fixture::with_tracker();
    let steps = workflow(vec![fan_out("resize", Children::EachItem)]);
    let mut spec = plain_job("album");
    let forbidden = it.submit(spec.clone());
    let push = it.dispatch().remove(0);
    assert!(matches!(
        it.emit(&push, 0..2, Some(Arc::clone(&steps))),
        Reply::Rejected(Rejection::Workflow(_))
    ));
    it.complete(&push, Action::ExecuteSuccess);
    assert_eq!((it.final_state(forbidden), it.tree_rows()), (FinalState::Dead, 0));

    spec.extension.may_spawn = vec![SpawnTarget { kind: Kind::new("resize").unwrap(), node_group: None }];
    let root = it.submit(spec);
    let push = it.dispatch().remove(0);
    assert_eq!(it.emit(&push, 0..2, Some(steps)), Reply::Emitted(2));
    it.complete(&push, Action::ExecuteSuccess);
    assert_eq!(steps_of(&it.finish_failing(root, "resize")), ["resize"; 2]);
    let retry = it.retry(root, StepChoices::default());
    assert_eq!(steps_of(&it.finish(retry)), ["resize"; 2]);
    assert_eq!(it.final_state(retry), FinalState::Succeeded);
}

#[test]
fn a_backfill_runs_each_time_once_although_it_is_cancelled_and_resumed() {
    let mut it = Fixture::with_tracker();
    let times: Vec<Timestamp> = (1..=30).map(|day| Timestamp::from_millis(day * 1000)).collect();
    let mut days = nested("days", Children::PlannedTimes(Arc::new(times.clone())), vec![step("close", &[])]);
    days.fan_out.parallel = 4;
    let root = it.submit(job(vec![days]));
    let mut done = it.dispatch();
    assert_eq!(done.len(), 4);
    done.iter().for_each(|push| it.complete(push, Action::ExecuteSuccess));
    it.run(cancel(root.job));
    assert_eq!(it.final_state(root), FinalState::Cancelled);
    let retry = it.retry(root, StepChoices::default());
    done.extend(it.finish(retry));
    assert_eq!(done.iter().map(|push| push.planned).collect::<Vec<_>>(), times);
    assert_eq!(place(&done[29]).root, retry);
}
