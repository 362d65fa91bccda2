//! Tests changes of a calendar under a job that the planner plans. Dates are in January 2027, and the calendar has no
//! weekend.

use std::sync::Arc;

use raftsman_dispatch::cron_planner::{self, UnplannedJob};
use raftsman_domain::{
    CalendarDay, CronSchedule, Day, DstRule, JobSpec, Millis, MisfirePolicy, RunId, Schedule, Timestamp,
    WorkCalendar,
};
use raftsman_state_machine::schema::calendar::SetCalendar;
use raftsman_state_machine::schema::command::{Plan, RaiseLevel, RequestKey, Submit};
use raftsman_state_machine::schema::level::NEWEST;
use raftsman_state_machine::schema::reply::SubmitReply;
use raftsman_state_machine::schema::row::FinalState;
use raftsman_state_machine::{Command, LogEntry, Reply, RunState, StateMachine};

use crate::replica::open_machine;

struct Script {
    machine: StateMachine,
    now: Timestamp,
}

impl Script {
    fn run(&mut self, command: Command) -> Reply {
        let entry = LogEntry::new(self.now, [command]);
        let mut applied = self.machine.apply(self.machine.applied_index() + 1, &entry).unwrap();
        assert_eq!(self.machine.check().unwrap(), [], "after {entry:?}");
        applied.replies.remove(0)
    }

    fn set_holidays(&mut self, holidays: &[i8]) {
        let holiday = |day: &i8| {
            let date = Day::new(jiff::civil::date(2027, 1, *day)).unwrap();
            (date, CalendarDay { working: false, name: String::new() })
        };
        let calendar =
            WorkCalendar { weekend: 0, days: holidays.iter().map(holiday).collect(), covered_until: None };
        let (name, calendar) = (super::calendar_name(), Some(Arc::new(calendar)));
        self.run(Command::SetCalendar(SetCalendar {
            name,
            calendar,
            expected_revision: None,
            extension: Default::default(),
        }));
    }

    /// Does the leader's work for one second.
    fn plan_and_tick(&mut self) {
        let unplanned = self.machine.tables().indexes().needs_plan().next();
        if let Some(job) = unplanned {
            let unplanned = UnplannedJob::read(self.machine.tables(), job).unwrap().unwrap();
            let jobs = Vec::from_iter(cron_planner::plan(&unplanned, self.now));
            assert_eq!(self.run(Command::Plan(Plan { jobs })), Reply::Done);
        }
        self.now = self.now + Millis::from_secs(1);
        self.run(Command::Tick);
    }
}

fn time(day: i8, hour: u8) -> Timestamp {
    format!("2027-01-{day:02}T{hour:02}:00:00Z").parse().unwrap()
}

fn shifted(expression: &str, shift: i32) -> JobSpec {
    let cron = CronSchedule { expression: expression.into(), time_zone: "UTC".into(), dst: DstRule::Auto };
    let mut spec = JobSpec::new("finance".parse().unwrap(), "payroll".parse().unwrap(), "k".parse().unwrap());
    (spec.schedule, spec.rely_on_previous_cycle) = (Schedule::Cron(cron), false);
    (spec.extension.calendar, spec.extension.shift) = (Some(super::calendar_name()), shift);
    spec
}

/// The day and the hour at which each run was created, apart from the skipped ones, which are only counted.
#[derive(Debug, Default, PartialEq, Eq)]
struct Runs {
    starts: Vec<(i8, u8)>,
    skipped: usize,
}

/// Returns the starts of a job that skips nothing.
fn starts(spec: JobSpec, holidays: &[i8], changes: &[(i8, &[i8])]) -> Vec<(i8, u8)> {
    let runs = runs(spec, holidays, changes);
    assert_eq!(runs.skipped, 0);
    runs.starts
}

/// Runs the job from the 10th to the 19th with the first holidays, and changes them at noon of the given days.
fn runs(spec: JobSpec, holidays: &[i8], changes: &[(i8, &[i8])]) -> Runs {
    let mut it = Script { machine: open_machine(Arc::default()), now: time(10, 0) };
    let (mut runs, mut number) = (Runs::default(), 0);
    it.run(Command::RaiseLevel(RaiseLevel { to: NEWEST }));
    it.set_holidays(holidays);
    let submit = Submit::new(RequestKey::None, vec![Arc::new(spec)]);
    let Reply::Submitted(replies) = it.run(Command::Submit(submit)) else { panic!("not a submit's reply") };
    let SubmitReply::Accepted(job) = replies[0] else { panic!("{replies:?}") };
    for (day, hour) in (10..20).flat_map(|day| [9, 12, 15].map(|hour| (day, hour))) {
        it.plan_and_tick();
        it.now = time(day, hour);
        for (_, holidays) in changes.iter().filter(|(at, _)| (*at, 12) == (day, hour)) {
            it.set_holidays(holidays);
            it.plan_and_tick();
        }
        it.plan_and_tick();
        while let Some(run) = it.machine.tables().run(RunId { job, number }).unwrap() {
            match run.state {
                RunState::Ended(row) if matches!(row.final_state, FinalState::Skipped { .. }) => {
                    runs.skipped += 1
                }
                RunState::Active(_) | RunState::Ended(_) => runs.starts.push((day, hour)),
            }
            number += 1;
        }
    }
    runs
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
}

#[test]
fn occurrence_that_moves_into_the_past_and_misfires_is_recorded_as_skipped() {
    let spec = JobSpec { misfire: MisfirePolicy::Skip, ..shifted("0 0 9 15 * ?", -1) };
    assert_eq!(runs(spec, &[], &[(14, &[15])]), Runs { starts: Vec::new(), skipped: 1 });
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
