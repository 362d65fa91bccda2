//! An edit of a job file respects what has happened since the last apply.

use raftsman_domain::{
    Action, GateLimits, JobGate, JobSpec, Millis, MisfirePolicy, OnConflict, RepeatSchedule, Schedule, Step,
    Timestamp, When,
};

use super::{MINUTE_MS, START_MS, cron, definitions, every_minute, group, only_result, real_time, submit};
use crate::Command;
use crate::fixture::Fixture;
use crate::schema::job_set::ApplyOutcome;
use crate::schema::level::{CHECKPOINTS, NEWEST, PLANS};
use crate::tests::helpers::operation;
use crate::tests::workflows::{step, workflow};

#[test]
fn a_file_does_not_resume_a_later_manual_suspension() {
    for level in [CHECKPOINTS, NEWEST] {
        let mut it = Fixture::with_tracker_at(level);
        let mut suspended = definitions(&[&cron()]);
        suspended.jobs[0].extension.suspended = true;
        let job = only_result(it.run(Command::ApplyJobs(suspended.clone()))).job.unwrap();
        it.run(Command::Resume(operation(job)));
        it.run(Command::suspend(operation(job)));
        it.run(Command::ApplyJobs(suspended));
        assert_eq!(it.apply_job(&cron()).suspended, level == NEWEST);
    }
}

#[test]
fn only_a_declared_suspension_removes_the_end_of_a_manual_one() {
    for is_declared in [false, true] {
        let mut it = Fixture::with_tracker();
        let job = it.apply_job(&cron()).job.unwrap();
        it.suspend_for(job, 10);
        let mut file = definitions(&[&JobSpec { priority: 7, ..cron() }]);
        file.jobs[0].extension.suspended = is_declared;
        assert!(only_result(it.run(Command::ApplyJobs(file))).suspended);
        it.wait(10);
        assert_eq!(it.is_suspended(job), is_declared);
        assert!(!it.apply_job(&cron()).suspended);
    }
}

fn times(count: u64) -> JobSpec {
    let repeat = RepeatSchedule { interval: Millis::new(MINUTE_MS), count: Some(count), first: None };
    JobSpec { schedule: Schedule::Repeat(repeat), ..real_time() }
}

/// Returns a repeat job that skips late occurrences, so that a command which settles them can end it.
fn skipping(count: u64) -> JobSpec {
    let mut spec =
        JobSpec { misfire: MisfirePolicy::Skip, misfire_after: Millis::from_secs(1), ..times(count) };
    spec.extension.counts_skipped = true;
    spec
}

#[test]
fn a_used_count_creates_no_job_if_the_apply_itself_ends_the_holder_of_the_key() {
    let mut it = Fixture::with_tracker();
    it.create(&times(1));
    it.wait(0);
    it.succeed();
    let holder = it.submit_new(&JobSpec { payload: "other".into(), ..skipping(1) });
    it.advance_ms(MINUTE_MS);
    let result = it.apply_job(&times(1));
    assert_eq!((result.outcome, result.job), (ApplyOutcome::Ended, Some(holder)));
    assert_eq!(it.apply_job(&times(1)).outcome, ApplyOutcome::Ended);
    let job = it.create(&times(2));
    it.wait(0);
    it.succeed();
    assert!(!it.is_active(job));
}

#[test]
fn a_lower_count_creates_no_job_if_the_apply_itself_ends_the_schedule() {
    let mut it = Fixture::with_tracker();
    let job = it.create(&skipping(2));
    it.advance_ms(2 * MINUTE_MS);
    let result = it.apply_job(&skipping(1));
    assert_eq!((result.outcome, result.job), (ApplyOutcome::Ended, Some(job)));
}

#[test]
fn a_later_end_time_creates_a_job_only_if_another_occurrence_fits() {
    for level in [PLANS, NEWEST] {
        let mut it = Fixture::with_tracker_at(level);
        let start = it.now;
        let until = |seconds| {
            let mut spec = every_minute();
            spec.extension.end = Some(start + Millis::from_secs(seconds));
            spec
        };
        let job = it.create(&until(30));
        it.wait(0);
        it.succeed();
        assert!(!it.is_active(job));
        if level < NEWEST {
            it.raise_level(NEWEST);
        }
        assert_eq!(it.apply_job(&until(50)).outcome, ApplyOutcome::Ended);
        it.create(&until(90));
        it.wait(60);
        it.succeed();
    }
}

#[test]
fn another_count_gives_an_ended_job_only_the_missing_runs() {
    for (level, is_purged) in [(NEWEST, false), (NEWEST, true), (CHECKPOINTS, false)] {
        let mut it = Fixture::with_tracker_at(level);
        let job = it.create(&times(2));
        for seconds in [0, 60] {
            it.wait(seconds);
            it.succeed();
        }
        if is_purged {
            it.purge(job);
        } else if level < NEWEST {
            it.raise_level(NEWEST);
        }
        for count in [1, 2] {
            assert_eq!(it.apply_job(&times(count)).outcome, ApplyOutcome::Ended);
        }
        let job = it.create(&times(3));
        it.wait(if is_purged { 0 } else { 60 });
        assert_eq!(it.succeed().due, it.now);
        assert!(!it.is_active(job));
    }
}

#[test]
fn the_users_of_gates_are_scanned_once_and_stay_current() {
    let is_named = |it: &Fixture, name: &str| {
        let tables = it.machine.tables();
        it.machine.gate_users().is_named(tables, &(group("trade"), name.parse().unwrap())).unwrap()
    };
    let mut gated = cron();
    let limits = Some(GateLimits { concurrency: Some(1), ..GateLimits::default() });
    gated.extension.gate =
        Some(Box::new(JobGate { limits, ..JobGate::new("db".parse().unwrap(), "key".parse().unwrap()) }));
    let mut it = Fixture::with_tracker();
    for spec in [&gated, &cron(), &gated, &cron()] {
        it.apply_job(spec);
        assert_eq!(is_named(&it, "db"), spec.extension.gate.is_some());
    }
    it.flush();
    it.base.take_rows_read();
    assert!(!is_named(&it, "api"));
    assert_eq!(it.base.take_rows_read(), 0);
}

#[test]
fn a_replacement_with_new_work_keeps_the_anchor_of_its_expression() {
    for level in [CHECKPOINTS, NEWEST] {
        let mut it = Fixture::with_tracker_at(level);
        let job = it.create(&cron());
        it.wait(5);
        it.run(submit(&JobSpec { payload: "42".into(), on_conflict: OnConflict::Replace, ..cron() }));
        assert_eq!(it.job(job).schedule_since == it.job(job).created, level == NEWEST);
    }
}

#[test]
fn a_suspended_workflow_that_is_pruned_cleans_up() {
    for (plain, is_declared) in
        [real_time(), every_minute()].into_iter().flat_map(|it| [(it.clone(), true), (it, false)])
    {
        let mut spec = JobSpec { retry: Default::default(), ..plain };
        let unlock = Step { when: When::Always, ..step("unlock", &["pay"]) };
        spec.extension.workflow = Some(workflow(vec![step("lock", &[]), step("pay", &["lock"]), unlock]));
        let mut it = Fixture::with_tracker();
        let job = it.create(&spec);
        it.wait(1);
        it.succeed();
        let mut suspended = definitions(&[&spec]);
        suspended.jobs[0].extension.suspended = true;
        let is_announced = |it: &Fixture| it.machine.tables().prune_stops_run(job, &it.job(job)).unwrap();
        assert!(!is_announced(&it));
        it.run(if is_declared { Command::ApplyJobs(suspended) } else { Command::suspend(operation(job)) });
        assert!(is_announced(&it));
        it.prune();
        it.wait(1);
        assert_eq!(it.succeed().spec.kind.as_str(), "unlock");
        assert!(!it.is_active(job));
    }
}

#[test]
fn new_bounds_start_no_run_within_the_interval() {
    let bounded = |count, [first, start, end]: [Option<u64>; 3]| {
        let time =
            |seconds: Option<u64>| seconds.map(|seconds| Timestamp::from_millis(START_MS + seconds * 1000));
        let repeat = RepeatSchedule { interval: Millis::new(MINUTE_MS), count, first: time(first) };
        let mut spec = JobSpec { schedule: Schedule::Repeat(repeat), ..real_time() };
        (spec.extension.start, spec.extension.end) = (time(start), time(end));
        spec
    };
    let until = |count, end| bounded(count, [None, None, Some(end)]);
    for (versions, later_runs) in [
        (vec![until(None, 30), until(None, 900)], 1),
        (vec![until(Some(1), 600), until(Some(1), 900)], 0),
        (vec![bounded(Some(1), [None; 3]), every_minute()], 1),
        (vec![every_minute(), bounded(None, [Some(900), None, None]), every_minute()], 1),
        (vec![every_minute(), bounded(None, [None, Some(900), None]), every_minute()], 1),
    ] {
        let mut it = Fixture::with_tracker();
        it.create(&versions[0]);
        it.wait(1);
        it.succeed();
        for spec in &versions[1..] {
            it.apply_job(spec);
            it.wait(1);
            assert!(it.dispatch().is_empty(), "{versions:?}");
        }
        it.wait(60);
        assert_eq!(it.dispatch().len(), later_runs, "{versions:?}");
    }
}

#[test]
fn a_retry_that_its_file_suspends_and_then_prunes_ends() {
    for level in [CHECKPOINTS, NEWEST] {
        let mut it = Fixture::with_tracker_at(level);
        let job = it.create(&real_time());
        let push = it.only_push();
        it.end_execution(&push, Action::ExecuteException);
        let mut suspended = definitions(&[&real_time()]);
        suspended.jobs[0].extension.suspended = true;
        it.run(Command::ApplyJobs(suspended));
        it.prune();
        assert_eq!(it.is_active(job), level < NEWEST);
    }
}

#[test]
fn a_pruned_schedule_returns_with_the_successful_times_of_the_same_work() {
    for (payload, is_known) in [("", true), ("42", false)] {
        let mut it = Fixture::with_tracker();
        it.create(&every_minute());
        let time = it.succeed().planned;
        it.prune();
        it.wait(1);
        let job = it.create(&JobSpec { payload: payload.into(), ..every_minute() });
        assert_eq!(it.machine.tables().successful_times(job).unwrap().contains(time), is_known);
    }
}
