//! Tests of steps and children that must not start, and of what later steps learn about them.

use raftsman_domain::{Action, Children, FanOut, JobSpec, Millis, When};

use super::{job, nested, step, step_when};
use crate::Command;
use crate::fixture::Fixture;
use crate::schema::command::{Dispatch, TrackerOnline};
use crate::schema::level::{CHECKPOINTS, NEWEST};
use crate::schema::row::FinalState;
use crate::schema::workflow::StepChoices;
use crate::tests::helpers::{group, plain_job, pushes};

#[test]
fn each_blocked_predecessor_is_an_input() {
    for (level, expected) in [(NEWEST, vec!["load", "index"]), (CHECKPOINTS, Vec::new())] {
        let mut it = Fixture::with_tracker_at(level);
        let report = step_when(When::Always, "report", &["load", "index"]);
        it.submit(job(vec![
            step("extract", &[]),
            step("load", &["extract"]),
            step("index", &["load"]),
            report,
        ]));
        let push = it.start("extract");
        it.complete(&push, Action::ExecuteFailed);
        let push = it.start("report");
        let (rows, link) =
            (it.machine.tables(), it.active(push.run).unwrap().extension.child.clone().unwrap());
        let scope = rows.input_scope(&link, level, None).unwrap().unwrap();
        let (mut cursor, mut names) = (Some((0, 0)), Vec::new());
        while let Some(first) = cursor {
            let page = rows.inputs(&scope, None, first, 1).unwrap();
            if let Some((name, child)) = page.rows.first() {
                let end = child.row.end.as_ref().unwrap();
                assert_eq!(end.final_state, FinalState::Cancelled);
                assert_eq!(end.error, "the step was blocked after step extract failed");
                names.push(name.to_string());
            }
            cursor = page.next;
        }
        assert_eq!(names, expected);
    }
}

fn three_shards_with_a_deadline() -> JobSpec {
    let mut spec = JobSpec { start_deadline: Some(Millis::from_secs(5)), ..plain_job("sharded") };
    spec.extension.sharding = Some(Box::new(FanOut { parallel: 2, ..FanOut::of(Children::Shards(3)) }));
    spec
}

#[test]
fn shards_that_missed_the_start_deadline_run_only_in_a_retry() {
    let mut it = Fixture::with_tracker();
    let run = it.submit(three_shards_with_a_deadline());
    it.wait(6);
    assert!(it.finish(run).is_empty());
    let retry = it.retry(run, StepChoices::default());
    it.wait(6);
    assert_eq!(it.finish(retry).len(), 3);
}

#[test]
fn all_shards_run_if_one_has_met_the_start_deadline() {
    let mut it = Fixture::with_tracker();
    let run = it.submit(three_shards_with_a_deadline());
    let first =
        pushes(it.run(Command::Dispatch(Dispatch { session: it.session(), runs_max: 1, only: None })));
    it.wait(6);
    it.complete(&first[0], Action::ExecuteSuccess);
    assert_eq!(it.finish(run).len(), 2);
}

#[test]
fn a_nested_broadcast_leaves_out_trackers_that_lack_a_needed_kind() {
    for (kinds, total) in [(vec!["stop", "start"], 2), (vec!["stop"], 1), (vec!["mail"], 1)] {
        let mut it = Fixture::with_tracker();
        it.run(Command::TrackerOnline(TrackerOnline {
            node_group: group(),
            identity: "other".parse().unwrap(),
            incarnation: 1,
            capacity: 1,
            kinds: kinds.iter().map(|kind| kind.parse().unwrap()).collect(),
            held_executions: Vec::new(),
            extension: Default::default(),
            labels: None,
        }));
        let steps =
            vec![step("stop", &[]), step("start", &["stop"]), step_when(When::Failure, "mail", &["start"])];
        let run = it.submit(job(vec![nested("hosts", Children::Broadcast, steps)]));
        assert_eq!(it.progress(run).steps[0].total, Some(total), "{kinds:?}");
    }
}
