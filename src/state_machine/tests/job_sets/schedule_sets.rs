//! Tests the stored side of schedule sets: ownership, pruning, and schedules that return.

use raftsman_domain::{Action, JobId, JobSpec, Millis, OnConflict, RepeatSchedule, Schedule, Scope};

use super::{MINUTE_MS, cron, every_minute, priority, prune, real_time, set, submit};
use crate::fixture::Fixture;
use crate::rules::schedule_set::Declared;
use crate::schema::job_set::ApplyOutcome;
use crate::schema::level::{NEWEST, SCHEDULE_SETS, V0_1_3};
use crate::schema::schedule_set::{ChangeScheduleSet, Declarer, MembershipChange, ScheduleRef};
use crate::tests::helpers::{cancel, operation};
use crate::{Command, Reply};

const WAIT: Millis = Millis::from_secs(600);
const JOIN: MembershipChange = MembershipChange::Join { prune_after: WAIT };
const PRUNE: MembershipChange = MembershipChange::Prune { undeclared_for: WAIT };

impl Fixture {
    /// Returns a state machine with one member of the set `shop`.
    fn with_declared(spec: &JobSpec) -> (Fixture, JobId) {
        let mut it = Fixture::with_tracker();
        let job = it.submit_new(spec);
        assert!(it.changes("shop", JOIN, job));
        (it, job)
    }

    fn membership_command(&self, name: &str, change: MembershipChange, job: JobId) -> Command {
        let row = self.job(job);
        let (node_group, task_id) = (row.spec.node_group.clone(), row.spec.task_id.clone());
        let jobs = vec![ScheduleRef { node_group, task_id, job, revision: row.revision }];
        Command::ChangeScheduleSet(ChangeScheduleSet { set: set(name), change, jobs })
    }

    fn changes(&mut self, name: &str, change: MembershipChange, job: JobId) -> bool {
        self.run(self.membership_command(name, change, job)) == Reply::Pruned(vec![true])
    }

    fn is_missing(&self) -> bool {
        let JobSpec { node_group, task_id, .. } = cron();
        self.machine.tables().declared(&node_group, &task_id, &Scope::default()).unwrap() == Declared::Pruned
    }
}

fn registered(spec: JobSpec) -> JobSpec {
    JobSpec { on_conflict: OnConflict::Replace, ..spec }
}

#[test]
fn pruning_lets_the_last_run_finish_and_retention_removes_the_membership() {
    let (mut it, job) = Fixture::with_declared(&every_minute());
    let push = it.only_push();
    assert!(it.changes("shop", PRUNE, job) && it.is_missing() && it.is_active(job));
    it.end_execution(&push, Action::ExecuteException);
    it.advance_ms(5 * MINUTE_MS);
    assert_eq!(it.succeed().run, push.run);
    assert!(!it.is_active(job));
    it.purge(job);
    assert_eq!(it.members(), 0);
}

#[test]
fn schedule_can_return_while_its_last_run_executes() {
    let (mut it, job) = Fixture::with_declared(&every_minute());
    it.only_push();
    assert!(it.changes("shop", PRUNE, job));
    it.run(submit(&registered(every_minute())));
    assert!(!it.is_missing() && it.changes("shop", JOIN, job));
}

#[test]
fn suspension_survives_pruning_and_a_rollback() {
    let (mut it, job) = Fixture::with_declared(&every_minute());
    it.run(Command::suspend(operation(job)));
    assert!(it.changes("shop", PRUNE, job));
    let restored = it.submit_new(&registered(every_minute()));
    assert!(it.job(restored).suspended.is_some() && it.dispatch().is_empty());
    it.run(cancel(restored));
    let next = it.submit_new(&registered(every_minute()));
    assert_eq!(it.job(next).suspended, None);
}

#[test]
fn pruned_suspension_keeps_its_end() {
    for (level, returns_after) in [(NEWEST, 10), (NEWEST, 100), (V0_1_3, 10)] {
        for is_in_file in [false, true] {
            let mut it = Fixture::with_tracker_at(level);
            let job = if is_in_file { it.create(&every_minute()) } else { it.submit_new(&every_minute()) };
            it.suspend_for(job, 100);
            if is_in_file {
                it.prune();
            } else {
                assert!(it.changes("shop", JOIN, job) && it.changes("shop", PRUNE, job));
            }
            it.wait(returns_after);
            let restored = if is_in_file {
                it.create(&every_minute())
            } else {
                it.submit_new(&registered(every_minute()))
            };
            assert_eq!(it.job(restored).suspended.is_some(), returns_after < 100, "{level} {is_in_file}");
            it.wait(100 - returns_after);
            assert_eq!(it.job(restored).suspended.is_none(), level == NEWEST, "{level} {is_in_file}");
        }
    }
}

#[test]
fn cancelled_or_finished_schedule_is_neither_pruned_nor_missing() {
    let (mut it, job) = Fixture::with_declared(&cron());
    it.run(cancel(job));
    assert!(!it.changes("shop", PRUNE, job) && !it.is_missing());
    let successor = it.submit_new(&cron());
    assert!(!it.changes("shop", PRUNE, successor), "a later job with the key was never declared");

    let twice = RepeatSchedule { interval: Millis::new(MINUTE_MS), count: Some(2), first: None };
    let (mut it, job) = Fixture::with_declared(&JobSpec { schedule: Schedule::Repeat(twice), ..real_time() });
    it.succeed();
    it.advance_ms(MINUTE_MS);
    assert!(!it.changes("shop", PRUNE, job) && !it.is_missing());
}

#[test]
fn job_that_changed_after_the_decision_is_not_pruned() {
    let (mut it, job) = Fixture::with_declared(&cron());
    let stale = it.membership_command("shop", PRUNE, job);
    it.update(job, priority(1));
    assert_eq!(it.run_without_writes(stale), Reply::Pruned(vec![false]));
    assert!(it.changes("shop", PRUNE, job));
}

#[test]
fn only_the_owner_prunes_or_transfers_a_schedule() {
    let (mut it, job) = Fixture::with_declared(&cron());
    let transfer = MembershipChange::Transfer(Declarer { set: set("billing"), prune_after: WAIT });
    for change in [JOIN, PRUNE, transfer.clone()] {
        assert!(!it.changes("billing", change, job));
    }
    assert!(it.changes("shop", transfer, job));
    assert!(!it.changes("shop", PRUNE, job) && it.changes("billing", PRUNE, job));
}

#[test]
fn job_files_and_applications_do_not_prune_each_other() {
    let (mut it, job) = Fixture::with_declared(&cron());
    assert_eq!(it.run_without_writes(prune("shop")), Reply::Pruned(vec![false]));
    assert_eq!(it.apply_job(&cron()).outcome, ApplyOutcome::Unchanged);
    for name in ["shop", "files"] {
        assert!(!it.changes(name, JOIN, job) && !it.changes(name, PRUNE, job));
    }
    it.move_away(job);
    assert!(!it.changes("shop", JOIN, job));
    it.apply_job(&cron());
    it.prune();
    assert!(it.is_missing(), "a schedule that moves from files into code is registered again");
}

#[test]
fn nothing_changes_below_the_feature_level() {
    let mut it = Fixture::with_tracker_at(SCHEDULE_SETS - 1);
    let job = it.create(&cron());
    it.run(Command::suspend(operation(job)));
    it.prune();
    let job = it.submit_new(&registered(cron()));
    assert_eq!(it.job(job).suspended, None);
    assert_eq!(it.run_without_writes(it.membership_command("shop", JOIN, job)), Reply::Done);
    it.raise_level(NEWEST);
    assert!(it.changes("shop", JOIN, job));
}
