//! A repeat job runs at multiples of its interval after its first time, also if that time has passed.

use raftsman_domain::{
    Action, JobPatch, JobSpec, Millis, OnConflict, RepeatSchedule, Schedule, SchedulePatch, Timestamp,
};

use crate::fixture::Fixture;
use crate::schema::level::{CHECKPOINTS, NEWEST};
use crate::tests::helpers::plain_job;

/// The fixture's clock starts at 1,000 seconds.
fn every_100_seconds(first: u64) -> JobSpec {
    let first = Some(Timestamp::from_millis(first * 1000));
    let schedule = Schedule::Repeat(RepeatSchedule { interval: Millis::from_secs(100), count: None, first });
    JobSpec { schedule, on_conflict: OnConflict::Replace, ..plain_job("payroll") }
}

/// Executes the runs that are due now and after each of these waits. Returns their scheduled times in seconds.
fn execute(it: &mut Fixture, waits: &[u64]) -> Vec<u64> {
    let mut times = Vec::new();
    for seconds in [0].iter().chain(waits) {
        it.wait(*seconds);
        for push in it.dispatch() {
            times.push(push.planned.as_millis() / 1000);
            it.complete(&push, Action::ExecuteSuccess);
        }
    }
    times
}

#[test]
fn only_a_recent_first_time_runs_at_once() {
    for (level, first, expected) in
        [(NEWEST, 730, vec![1030]), (NEWEST, 990, vec![990, 1090]), (CHECKPOINTS, 730, vec![1000, 1100])]
    {
        let mut it = Fixture::with_tracker_at(level);
        it.submit(every_100_seconds(first));
        it.raise_level(NEWEST);
        assert_eq!(execute(&mut it, &[50, 50]), expected);
    }
}

#[test]
fn a_replacement_does_not_repeat_the_first_time() {
    let mut it = Fixture::with_tracker();
    it.submit(every_100_seconds(990));
    assert_eq!(execute(&mut it, &[]), [990]);
    it.submit(JobSpec { payload: "new".into(), ..every_100_seconds(990) });
    assert_eq!(execute(&mut it, &[50, 50]), [1090]);
}

#[test]
fn an_update_moves_the_job_to_the_new_multiples() {
    let mut it = Fixture::with_tracker();
    let job = it.submit(every_100_seconds(5000)).job;
    it.wait(5);
    let schedule = SchedulePatch::Repeat {
        interval: None,
        count: None,
        first: Some(Some(Timestamp::from_millis(730_000))),
    };
    it.update(job, JobPatch { schedule: Some(schedule), ..JobPatch::default() });
    assert_eq!(execute(&mut it, &[50, 50, 50]), [1030, 1130]);
}

#[test]
fn a_shorter_interval_applies_before_the_first_run() {
    let mut it = Fixture::with_tracker();
    let job = it.submit(every_100_seconds(790)).job;
    let schedule = SchedulePatch::Repeat { interval: Some(Millis::from_secs(20)), count: None, first: None };
    it.update(job, JobPatch { schedule: Some(schedule), ..JobPatch::default() });
    assert_eq!(execute(&mut it, &[20, 20]), [1010, 1030]);
}
