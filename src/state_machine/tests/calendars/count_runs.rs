//! A repeat job that counts runs gets all of them, however many occurrences it skips.

use raftsman_domain::{Action, JobId, JobPatch, JobSpec, Millis, OnConflict, RepeatSchedule, Schedule};

use crate::fixture::Fixture;
use crate::tests::helpers::{operation, plain_job};
use crate::{Command, ReadRows};

fn every(seconds: u64, count: u64) -> JobSpec {
    let repeat = RepeatSchedule { interval: Millis::from_secs(seconds), count: Some(count), first: None };
    let mut spec = JobSpec { schedule: Schedule::Repeat(repeat), ..plain_job("poll") };
    spec.extension.count_runs = true;
    spec
}

/// Executes the one ready run for some seconds, and returns its repeated count.
#[track_caller]
fn execute(it: &mut Fixture, seconds: u64) -> Option<u64> {
    it.wait(0);
    let push = it.only_push();
    it.wait(seconds);
    it.complete(&push, Action::ExecuteSuccess);
    push.repeated_count
}

fn has_ended(it: &Fixture, job: JobId) -> bool {
    it.machine.tables().periodic(job).unwrap().is_none()
}

#[test]
fn overlaps_use_up_the_count_only_on_request() {
    let mut plain = every(10, 3);
    (plain.extension.count_runs, plain.extension.counts_skipped) = (false, true);
    for (spec, expected) in [(every(10, 3), vec![Some(0), Some(1), Some(2)]), (plain, vec![None])] {
        let mut it = Fixture::with_tracker();
        let job = it.submit(spec).job;
        let mut counts = Vec::new();
        while !has_ended(&it, job) && counts.len() < 5 {
            counts.push(execute(&mut it, 55));
            it.reopen();
            it.wait(5);
        }
        assert_eq!(counts, expected);
    }
}

#[test]
fn misfires_and_suspensions_leave_the_count() {
    let mut it = Fixture::with_tracker();
    let job = it.submit(every(100, 3)).job;
    assert_eq!(execute(&mut it, 0), Some(0));
    it.wait(100_080);
    assert_eq!(execute(&mut it, 0), Some(1));
    it.run(Command::suspend(operation(job)));
    it.wait(1000);
    it.run(Command::Resume(operation(job)));
    it.wait(20);
    assert_eq!(execute(&mut it, 0), Some(2));
    assert!(has_ended(&it, job));
}

#[test]
fn repeated_count_continues_after_an_update_and_restarts_after_a_replacement() {
    let mut it = Fixture::with_tracker();
    let job = it.submit(every(10, 9)).job;
    assert_eq!(execute(&mut it, 0), Some(0));
    it.update(job, JobPatch::restoring(&every(20, 9)));
    it.wait(20);
    assert_eq!(execute(&mut it, 1), Some(1));
    it.submit(JobSpec { on_conflict: OnConflict::Replace, ..every(30, 9) });
    assert_eq!(execute(&mut it, 0), Some(0));
}

#[test]
fn only_repeat_jobs_can_count_runs() {
    for spec in [every(10, 3).into_on_demand(), JobSpec { schedule: Schedule::RealTime, ..every(10, 3) }] {
        assert_eq!(spec.check().unwrap_err().remove(0).field, "repeat.count_runs");
    }
    assert_eq!(every(10, 3).level(), 18);
}
