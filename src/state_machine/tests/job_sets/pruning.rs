//! What pruning ends, what it leaves alone, and what happens when a pruned job returns to the files.

use raftsman_domain::{Action, JobSpec};

use super::{MINUTE_MS, START_MS, apply, cron, every_minute, group, prune, real_time, trigger_at};
use crate::Reply;
use crate::fixture::Fixture;
use crate::schema::job_set::ApplyOutcome::{Ended, Updated};
use crate::schema::row::{JobLogKind, Row};
use crate::tests::helpers::cancel;

#[test]
fn a_due_occurrence_and_its_retry_finish_after_the_prune() {
    let mut it = Fixture::with_tracker();
    let job = it.create(&every_minute());
    it.prune();
    let is_logged = it.rows().iter().any(|(_, row)| {
        matches!(row, Row::JobLog(line) if matches!(&line.kind, JobLogKind::Operation { requester, .. }
            if requester.reason == "pruned from job set files: abc123"))
    });
    assert!(is_logged);
    let push = it.only_push();
    it.end_execution(&push, Action::ExecuteLater);
    it.advance_ms(2 * MINUTE_MS);
    assert_eq!(it.succeed().run, push.run);
    assert!(!it.is_active(job));
    assert_eq!(it.run_without_writes(prune("files")), Reply::Pruned(vec![false]));
    it.purge(job);
    assert_eq!(it.members(), 0);
}

#[test]
fn only_members_of_the_named_set_are_pruned() {
    let mut it = Fixture::with_tracker();
    it.submit_new(&cron());
    assert_eq!(it.run_without_writes(prune("files")), Reply::Pruned(vec![false]));
    it.apply_job(&cron());
    assert_eq!(it.run_without_writes(prune("theirs")), Reply::Pruned(vec![false]));
}

#[test]
fn a_job_that_the_set_never_applied_survives() {
    let mut it = Fixture::with_tracker();
    let applied = it.create(&cron());
    it.run(cancel(applied));
    let submitted = it.submit_new(&cron());
    it.prune();
    assert!(it.is_active(submitted));
}

#[test]
fn a_one_shot_job_that_is_not_due_is_cancelled_and_can_return() {
    let mut it = Fixture::with_tracker();
    let spec = trigger_at(START_MS + MINUTE_MS);
    let first = it.create(&spec);
    it.prune();
    assert!(!it.is_active(first));
    let second = it.create(&spec);
    it.prune();
    it.purge(second);
    assert_eq!(it.members(), 0);
}

#[test]
fn a_due_one_shot_job_runs_once() {
    let mut it = Fixture::with_tracker();
    it.create(&real_time());
    it.prune();
    it.succeed();
    assert_eq!(it.members(), 0);
    assert_eq!(it.apply_job(&real_time()).outcome, Ended);
}

#[test]
fn a_pruned_schedule_that_returns_is_created_again() {
    let mut it = Fixture::with_tracker();
    let job = it.create(&cron());
    it.prune();
    assert!(!it.is_active(job));
    assert_ne!(it.create(&cron()), job);
}

#[test]
fn a_pruned_schedule_restarts_while_its_last_run_is_finishing() {
    let mut it = Fixture::with_tracker();
    let job = it.create(&every_minute());
    let push = it.only_push();
    it.prune();
    it.advance_ms(1000);
    let result = it.apply_job(&every_minute());
    assert_eq!((result.outcome, result.job, result.joined), (Updated, Some(job), true));
    it.end_execution(&push, Action::ExecuteSuccess);
    assert_eq!(it.succeed().due.as_millis(), it.now.as_millis());
    it.advance_ms(MINUTE_MS);
    assert_eq!(it.succeed().run.job, job);
}

#[test]
fn a_moved_job_is_pruned_unless_it_was_applied_in_its_new_group() {
    for is_applied_again in [false, true] {
        let mut it = Fixture::with_tracker();
        let job = it.create(&cron());
        it.move_away(job);
        if is_applied_again {
            it.run(apply(&[&JobSpec { node_group: group("stock"), ..cron() }]));
        }
        it.prune();
        assert_eq!((it.is_active(job), it.members()), (is_applied_again, usize::from(is_applied_again)));
    }
}

#[test]
fn moving_a_pruned_job_removes_its_membership() {
    let mut it = Fixture::with_tracker();
    let job = it.create(&every_minute());
    it.prune();
    assert_eq!(it.members(), 1);
    it.move_away(job);
    assert_eq!(it.members(), 0);
}
