//! Changes of a calendar under a job that the real planner plans. Dates are in January 2027, and the calendar has no weekend.

use std::sync::Arc;

use super::{cron_job, fixture};
use crate::domain::{
    Action, CalendarDay, CronSchedule, Day, DstRule, JobId, JobSpec, MisfirePolicy, Schedule, Timestamp,
    WorkCalendar,
};
use crate::jobtracker::dispatch::cron_planner::{self, UnplannedJob};
use crate::state_machine::schema::calendar::SetCalendar;
use crate::state_machine::schema::command::Plan;
use crate::state_machine::tests::workflows::Fixture;
use crate::state_machine::{Command, Reply};

fn time(day: i8, hour: u8) -> Timestamp {
    format!("2027-01-{day:02}T{hour:02}:00:00Z").parse().unwrap()
}

fn shifted(expression: &str, shift: i32) -> JobSpec {
    let cron = CronSchedule { expression: expression.into(), time_zone: "UTC".into(), dst: DstRule::Auto };
    let mut spec = JobSpec { schedule: Schedule::Cron(cron), ..cron_job() };
    spec.extension.shift = shift;
    spec
}

fn set_holidays(it: &mut Fixture, holidays: &[i8]) {
    let holiday = |day: &i8| {
        (
            Day::new(jiff::civil::date(2027, 1, *day)).unwrap(),
            CalendarDay { working: false, name: String::new() },
        )
    };
    let calendar =
        WorkCalendar { weekend: 0, days: holidays.iter().map(holiday).collect(), covered_until: None };
    let (name, calendar) = ("cn".parse().unwrap(), Some(Arc::new(calendar)));
    it.run(Command::SetCalendar(SetCalendar { name, calendar, expected_revision: None }));
}

fn plan_if_needed(it: &mut Fixture, job: JobId) {
    if it.machine.tables().indexes().needs_plan().next().is_some() {
        let unplanned = UnplannedJob::read(it.machine.tables(), job).unwrap().unwrap();
        let jobs = Vec::from_iter(cron_planner::plan(&unplanned, it.now));
        assert_eq!(it.run(Command::Plan(Plan { jobs })), Reply::Done);
    }
}

/// Runs the job from the 10th to the 19th with the first holidays, and changes them at noon of the given days. Returns the
/// day and the hour of each start.
fn starts(spec: JobSpec, holidays: &[i8], changes: &[(i8, &[i8])]) -> Vec<(i8, u8)> {
    let (mut it, mut starts) = (fixture(), Vec::new());
    it.now = time(10, 0);
    set_holidays(&mut it, holidays);
    let job = it.submit(spec).job;
    for (day, hour) in (10..20).flat_map(|day| [9, 12, 15].map(|hour| (day, hour))) {
        plan_if_needed(&mut it, job);
        it.now = time(day, hour);
        for (_, holidays) in changes.iter().filter(|(at, _)| (*at, 12) == (day, hour)) {
            set_holidays(&mut it, holidays);
            plan_if_needed(&mut it, job);
            it.wait(1);
        }
        it.wait(1);
        for push in it.dispatch() {
            it.complete(&push, Action::ExecuteSuccess);
            starts.push((day, hour));
        }
    }
    starts
}

#[test]
fn occurrence_that_has_run_is_not_moved_into_the_future() {
    assert_eq!(starts(shifted("0 0 9 15 * ?", -1), &[15], &[(14, &[])]), [(14, 9)]);
    assert_eq!(starts(shifted("0 0 9 15 * ?", 1), &[], &[(15, &[15]), (16, &[15, 16])]), [(15, 9)]);
    assert_eq!(starts(shifted("0 0 9,15 15 * ?", -1), &[15], &[(14, &[])]), [(14, 9)]);
}

#[test]
fn pending_occurrence_that_moves_into_the_past_runs_once_at_once() {
    let monthly = || shifted("0 0 9 15 * ?", -1);
    assert_eq!(starts(monthly(), &[], &[(14, &[15])]), [(14, 12)]);
    assert_eq!(starts(monthly(), &[], &[(14, &[15]), (14, &[15, 20]), (14, &[])]), [(14, 12)]);
    assert_eq!(starts(shifted("0 0 9 12 * ?", 1), &[12, 13, 14], &[(14, &[])]), [(14, 12)]);
    assert_eq!(starts(JobSpec { misfire: MisfirePolicy::Skip, ..monthly() }, &[], &[(14, &[15])]), []);
}

#[test]
fn pending_occurrence_follows_a_change_that_keeps_it_in_the_future() {
    assert_eq!(starts(shifted("0 0 9 15 * ?", -1), &[], &[(13, &[15])]), [(14, 9)]);
    assert_eq!(starts(shifted("0 0 9 15 * ?", -1), &[15], &[(13, &[])]), [(15, 9)]);
    assert_eq!(starts(shifted("0 0 9,15 15 * ?", 1), &[], &[(15, &[20])]), [(15, 9), (15, 15)]);
}

#[test]
fn occurrence_that_moves_onto_one_that_has_run_merges_with_it() {
    let found = starts(shifted("0 0 9 13-16 * ?", -1), &[], &[(14, &[15])]);
    assert_eq!(found, [(13, 9), (14, 9), (16, 9)]);
}

#[test]
fn job_with_an_end_survives_a_change_that_is_corrected_in_time() {
    let mut spec = shifted("0 0 9 15 * ?", 0);
    spec.extension.end = Some(time(31, 0));
    assert_eq!(starts(spec, &[], &[(11, &[15]), (12, &[16])]), [(15, 9)]);
}
