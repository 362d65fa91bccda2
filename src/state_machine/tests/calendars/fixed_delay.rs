//! A repeat job with a fixed delay is due one interval after its last run has ended, whatever else happens to it.

use raftsman_domain::{
    Action, Backoff, JobId, JobPatch, JobSpec, Millis, MisfirePolicy, OnConflict, RepeatSchedule,
    RetryPolicy, RunId, Schedule, Timestamp,
};

use crate::fixture::Fixture;
use crate::restore::{MissedPolicy, Restore};
use crate::schema::reply::Push;
use crate::schema::row::{FinalState, SkipReason};
use crate::tests::helpers::{operation, plain_job};
use crate::tests::workflows::{job, step};
use crate::{Command, ReadRows};

const MINUTELY: RepeatSchedule = RepeatSchedule { interval: Millis::from_secs(60), count: None, first: None };

/// A cluster with one job. All times are in seconds since its submit.
struct Poller {
    it: Fixture,
    job: JobId,
}

fn at(seconds: u64) -> Timestamp {
    Timestamp::from_millis(1_000_000) + Millis::from_secs(seconds)
}

fn delayed(repeat: RepeatSchedule) -> JobSpec {
    let mut spec = JobSpec { schedule: Schedule::Repeat(repeat), ..plain_job("poll") };
    spec.extension.fixed_delay = true;
    spec
}

fn every(seconds: u64) -> JobSpec {
    delayed(RepeatSchedule { interval: Millis::from_secs(seconds), ..MINUTELY })
}

impl Poller {
    fn new(spec: JobSpec) -> Poller {
        assert_eq!(spec.check(), Ok(()));
        let mut it = Fixture::with_tracker();
        let job = it.submit(spec).job;
        Poller { it, job }
    }

    /// Returns a job whose first run has lasted ten seconds.
    fn after_first_run(spec: JobSpec) -> Poller {
        let mut poller = Poller::new(spec);
        poller.execute(0, 10);
        poller
    }

    fn dispatch_at(&mut self, seconds: u64) -> Vec<Push> {
        self.it.now = at(seconds);
        self.it.wait(0);
        self.it.dispatch()
    }

    #[track_caller]
    fn start(&mut self, seconds: u64) -> Push {
        let mut pushes = self.dispatch_at(seconds);
        assert_eq!(pushes.len(), 1);
        pushes.remove(0)
    }

    #[track_caller]
    fn end(&mut self, push: &Push, seconds: u64) {
        assert!(self.dispatch_at(seconds).is_empty());
        self.it.complete(push, Action::ExecuteSuccess);
    }

    #[track_caller]
    fn execute(&mut self, from: u64, to: u64) {
        let push = self.start(from);
        self.end(&push, to);
    }

    fn next(&self) -> Option<u64> {
        let next = self.it.machine.tables().periodic(self.job).unwrap()?.next_scheduled_time()?;
        Some(next.since(at(0)).get() / 1000)
    }

    fn has_ended(&self) -> bool {
        self.it.machine.tables().periodic(self.job).unwrap().is_none()
    }

    fn update(&mut self, spec: &JobSpec) {
        self.it.update(self.job, JobPatch::restoring(spec));
    }

    #[track_caller]
    fn assert_second_occurrence_skipped(&self, reason: SkipReason) {
        let state = self.it.final_state(RunId { job: self.job, number: 1 });
        assert_eq!(state, FinalState::Skipped { reason, last: at(70), count: 1 });
    }
}

#[test]
fn long_runs_neither_overlap_nor_use_up_the_count() {
    let plain = delayed(RepeatSchedule { count: Some(2), ..MINUTELY });
    let mut with_steps = plain.clone();
    with_steps.extension.workflow.clone_from(&job(vec![step("fetch", &[])]).extension.workflow);
    for spec in [JobSpec { rely_on_previous_cycle: false, ..plain.clone() }, plain, with_steps] {
        let mut poller = Poller::new(spec);
        let first = poller.start(0);
        poller.it.reopen();
        assert_eq!(poller.next(), None);
        poller.end(&first, 500);
        assert!(poller.dispatch_at(559).is_empty());
        poller.execute(560, 561);
        assert!(poller.has_ended());
    }
}

#[test]
fn retries_outlast_the_interval_and_a_dead_run_starts_the_delay() {
    let retry = RetryPolicy { retries_max: 1, backoff: Backoff::Fixed(Millis::from_secs(200)) };
    let mut poller = Poller::new(JobSpec { retry, ..every(60) });
    for (time, next) in [(0, None), (200, Some(260))] {
        let push = poller.start(time);
        poller.it.complete(&push, Action::ExecuteException);
        assert_eq!((push.run.number, poller.next()), (0, next));
    }
}

#[test]
fn delay_begins_when_the_last_manual_run_has_ended() {
    let mut poller = Poller::after_first_run(every(60));
    for _ in 0..2 {
        poller.it.run(Command::trigger(operation(poller.job)));
    }
    for (start, end) in [(20, 100), (110, 300)] {
        let push = poller.start(start);
        poller.end(&push, end);
    }
    assert_eq!(poller.next(), Some(360));
}

#[test]
fn neither_a_manual_run_nor_a_new_interval_moves_the_first_occurrence() {
    for (first, start) in [(Some(at(500)), None), (None, Some(at(500)))] {
        let mut spec = delayed(RepeatSchedule { first, ..MINUTELY });
        spec.extension.start = start;
        let mut poller = Poller::new(spec.clone());
        poller.it.run(Command::trigger(operation(poller.job)));
        poller.execute(0, 10);
        spec.schedule =
            Schedule::Repeat(RepeatSchedule { interval: Millis::from_secs(7), first, count: None });
        poller.update(&spec);
        assert_eq!(poller.next(), Some(500));
    }
}

#[test]
fn job_ends_when_the_delay_reaches_its_end_time() {
    for (end, has_ended) in [(70, true), (71, false)] {
        let mut spec = every(60);
        spec.extension.end = Some(at(end));
        assert_eq!(Poller::after_first_run(spec).has_ended(), has_ended);
    }
}

#[test]
fn outage_misses_one_occurrence() {
    for misfire in [MisfirePolicy::RunOnceLate, MisfirePolicy::CatchUp(5)] {
        let mut poller = Poller::after_first_run(JobSpec { misfire, ..every(60) });
        let late = poller.start(1000);
        poller.end(&late, 1001);
        assert_eq!((late.run.number, late.planned, poller.next()), (1, at(70), Some(1061)));
    }
    for (spec, reason) in [
        (JobSpec { misfire: MisfirePolicy::Skip, ..every(60) }, SkipReason::Misfired),
        (JobSpec { start_deadline: Some(Millis::from_secs(5)), ..every(60) }, SkipReason::DeadlinePassed),
    ] {
        let mut poller = Poller::after_first_run(spec);
        assert!(poller.dispatch_at(1000).is_empty());
        poller.assert_second_occurrence_skipped(reason);
        assert_eq!(poller.next(), Some(1060));
    }
}

#[test]
fn resume_skips_an_overdue_occurrence_and_restarts_the_delay() {
    let mut poller = Poller::new(every(60));
    let suspend_until = |poller: &mut Poller, seconds| {
        poller.it.run(Command::suspend(operation(poller.job)));
        assert!(poller.dispatch_at(seconds).is_empty());
        poller.it.run(Command::Resume(operation(poller.job)));
        poller.next()
    };
    poller.execute(0, 10);
    assert_eq!(suspend_until(&mut poller, 50), Some(70));
    assert_eq!(suspend_until(&mut poller, 1000), Some(1060));
    poller.assert_second_occurrence_skipped(SkipReason::Suspended);
    // Nothing is missed while a run is active.
    let push = poller.start(1060);
    assert_eq!(suspend_until(&mut poller, 2000), None);
    poller.end(&push, 2010);
    assert_eq!(poller.start(2070).run.number, push.run.number + 1);
}

#[test]
fn new_interval_counts_from_the_end_of_the_last_run() {
    let mut poller = Poller::after_first_run(every(60));
    poller.it.now = at(30);
    for (interval, next) in [(600, 610), (40, 50), (5, 30)] {
        poller.update(&every(interval));
        assert_eq!(poller.next(), Some(next));
    }
    let push = poller.start(30);
    poller.update(&every(600));
    poller.update(&every(20));
    poller.end(&push, 100);
    assert_eq!(poller.next(), Some(120));
}

#[test]
fn update_switches_between_a_fixed_rate_and_a_fixed_delay() {
    let mut fixed_rate = every(60);
    fixed_rate.extension.fixed_delay = false;
    let mut poller = Poller::new(fixed_rate.clone());
    let push = poller.start(0);
    poller.update(&every(60));
    poller.end(&push, 100);
    assert_eq!(poller.next(), Some(160));
    poller.update(&fixed_rate);
    poller.execute(160, 170);
    assert_eq!(poller.next(), Some(220));
}

#[test]
fn replacement_waits_for_the_executing_run() {
    let mut poller = Poller::new(every(60));
    let push = poller.start(0);
    poller.it.submit(JobSpec { on_conflict: OnConflict::Replace, ..every(30) });
    poller.end(&push, 100);
    assert_eq!(poller.start(130).run.number, 1);
}

#[test]
fn restore_continues_the_schedule() {
    for (policy, is_executing, late_runs) in [
        (MissedPolicy::Skip, false, 0),
        (MissedPolicy::Skip, true, 0),
        (MissedPolicy::RunLate, false, 1),
        (MissedPolicy::RunLate, true, 1),
    ] {
        let mut poller = Poller::after_first_run(every(60));
        if is_executing {
            poller.start(70);
        }
        poller.it.now = at(1000);
        let mut restore = Restore::new(poller.it.now, policy);
        while restore.step(&mut poller.it.machine).unwrap() {}
        poller.it.lose_tracker();
        let pushes = poller.dispatch_at(1000);
        for push in &pushes {
            poller.end(push, 1000);
        }
        assert_eq!((pushes.len(), poller.next()), (late_runs, Some(1060)), "{policy:?} {is_executing}");
    }
}

#[test]
fn fixed_delay_needs_an_interval_and_excludes_a_spread() {
    let mut spread = every(60);
    spread.extension.spread = Some(Millis::from_secs(5));
    let specs = [spread, every(60).into_on_demand(), JobSpec { schedule: Schedule::RealTime, ..every(60) }];
    let fields = specs.map(|spec| spec.check().unwrap_err().remove(0).field);
    assert_eq!(fields, ["spread", "repeat.fixed_delay", "repeat.fixed_delay"]);
}

#[test]
fn replacement_with_other_retries_keeps_the_delay() {
    let mut poller = Poller::after_first_run(every(60));
    let retry = RetryPolicy { retries_max: 7, ..RetryPolicy::default() };
    poller.it.submit(JobSpec { on_conflict: OnConflict::Replace, retry, ..every(60) });
    assert_eq!(poller.next(), Some(70));
}
