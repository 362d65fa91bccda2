//! Tests of calendars, start, end, spread and fixed delays. The fixture starts at second 1000, and checks the invariants after every
//! entry.

mod count_runs;
mod first_time;
mod fixed_delay;

use std::sync::Arc;

use raftsman_domain::work_calendar::limits::CALENDARS_MAX;
use raftsman_domain::{
    Action, CronSchedule, DstRule, JobId, JobPatch, JobSpec, JobType, Millis, OnConflict, RepeatSchedule,
    RunId, Schedule, Timestamp, WorkCalendar,
};

use crate::fixture::Fixture;
use crate::schema::calendar::SetCalendar;
use crate::schema::command::{JobPlan, JobRef, Plan, RequestKey, Submit, Update};
use crate::schema::extension::PlanExtension;
use crate::schema::reply::Rejection;
use crate::tests::helpers::{cancel, operation, plain_job};
use crate::{Command, ReadRows, Reply};

fn at(secs: u64) -> Timestamp {
    Timestamp::from_millis(secs * 1000)
}

fn fixture() -> Fixture {
    let mut it = Fixture::with_tracker();
    assert_eq!(it.run(set(Some(0), None)), Reply::Changed(true));
    it
}

/// Without a weekend mask, the command deletes the calendar.
fn set(weekend: Option<u8>, expected_revision: Option<u64>) -> Command {
    let calendar = weekend.map(|weekend| Arc::new(WorkCalendar { weekend, ..WorkCalendar::default() }));
    Command::SetCalendar(SetCalendar {
        name: "cn".parse().unwrap(),
        calendar,
        expected_revision,
        extension: Default::default(),
    })
}

fn cron_job() -> JobSpec {
    let mut spec = JobSpec { rely_on_previous_cycle: false, ..plain_job("cron") };
    spec.schedule = Schedule::Cron(CronSchedule {
        expression: "* * * * * ?".into(),
        time_zone: "UTC".into(),
        dst: DstRule::Auto,
    });
    spec.extension.calendar = Some("cn".parse().unwrap());
    spec
}

fn repeat_job(interval_s: u64) -> JobSpec {
    let repeat = RepeatSchedule { interval: Millis::from_secs(interval_s), count: None, first: None };
    JobSpec { schedule: Schedule::Repeat(repeat), rely_on_previous_cycle: false, ..plain_job("repeat") }
}

fn plan(
    job: JobId,
    calendar_revision: u64,
    after: u64,
    times: &[u64],
    idle_until: Option<Timestamp>,
) -> Command {
    let plan = JobPlan {
        job,
        revision: 1,
        after: at(after),
        resumed: None,
        suspended: None,
        skipped: None,
        scheduled_times: times.iter().copied().map(at).collect(),
        ended: false,
        extension: PlanExtension { calendar_revision, idle_until, ..PlanExtension::default() }.into(),
    };
    Command::Plan(Plan { jobs: vec![plan] })
}

fn planned_times(it: &Fixture, job: JobId) -> Vec<Timestamp> {
    (0..20).filter_map(|number| it.active(RunId { job, number })).map(|run| run.due).collect()
}

fn is_conflict(reply: &Reply) -> bool {
    matches!(reply, Reply::Rejected(Rejection::CalendarConflict(_)))
}

#[test]
fn calendar_checks_its_revision_and_cannot_be_deleted_while_in_use() {
    let mut it = fixture();
    assert_eq!(it.run(set(Some(0), Some(1))), Reply::Changed(false));
    assert!(is_conflict(&it.run(set(Some(1), Some(0)))));
    let job = it.submit(cron_job()).job;
    it.reopen();
    assert!(is_conflict(&it.run(set(None, None))));
    it.run(cancel(job));
    assert_eq!(it.run(set(None, None)), Reply::Changed(true));
    assert!(matches!(it.run(set(None, None)), Reply::Rejected(Rejection::UnknownCalendar(_))));
}

#[test]
fn occurrences_after_a_change_wait_for_a_plan_of_the_new_revision() {
    let mut it = fixture();
    let job = it.submit(cron_job()).job;
    assert_eq!(it.run(plan(job, 1, 1000, &[1001, 1003, 1004, 1005, 1006], None)), Reply::Done);
    it.now = at(1002);
    it.run(set(Some(1), None));
    it.reopen();
    it.wait(5);
    assert_eq!(planned_times(&it, job), [at(1001)]);
    assert_eq!(it.run(plan(job, 1, 1002, &[1003], None)), Reply::Rejected(Rejection::PlanOutdated(job)));
    assert_eq!(it.run(plan(job, 2, 1002, &[1004], None)), Reply::Done);
    it.wait(1);
    assert_eq!(planned_times(&it, job), [at(1001), at(1004)]);
}

#[test]
fn job_without_a_working_day_is_replanned_only_after_a_change() {
    let mut it = fixture();
    let job = it.submit(cron_job()).job;
    assert_eq!(it.run(plan(job, 1, 1000, &[], Some(Timestamp::MAX))), Reply::Done);
    it.wait(100);
    assert_eq!(it.machine.tables().indexes().needs_plan().next(), None);
    it.run(set(Some(1), None));
    assert_eq!(it.machine.tables().indexes().needs_plan().next(), Some(job));
    assert_eq!(it.run(plan(job, 2, 1100, &[1101], None)), Reply::Done);
}

#[test]
fn repeat_job_is_anchored_at_a_past_start_and_stops_before_its_end() {
    let (mut it, mut spec) = (fixture(), repeat_job(10));
    (spec.extension.start, spec.extension.end) = (Some(at(903)), Some(at(1023)));
    let job = it.submit(spec).job;
    it.wait(40);
    assert_eq!(planned_times(&it, job), [at(1003), at(1013)]);
}

#[test]
fn update_during_the_delay_runs_the_occurrence_once_and_not_early() {
    let (mut it, mut spec) = (fixture(), repeat_job(100_000));
    spec.extension.spread = Some(Millis::from_secs(86_400));
    let job = it.submit(spec).job;
    let due = it.machine.tables().periodic(job).unwrap().unwrap().due_at().unwrap();
    assert!(due > at(1000));
    let mut patch = JobPatch::default();
    patch.extension.spread = Some(None);
    let (request, patch) = (RequestKey::None, Some(Box::new(patch)));
    it.run(Command::Update(Update {
        request,
        job: JobRef::Id(job),
        expected_revision: 0,
        patch,
        reason: String::new(),
    }));
    it.now = due - Millis::new(1);
    assert!(it.dispatch().is_empty());
    it.now = due;
    assert_eq!(it.dispatch().len(), 1);
    assert_eq!(planned_times(&it, job), [at(1000)]);
}

#[test]
fn overdue_planned_occurrences_survive_several_changes() {
    let mut it = fixture();
    let job = it.submit(cron_job()).job;
    it.run(plan(job, 1, 1000, &[1001, 1002, 1004, 1006], None));
    for (second, weekend) in [(1003, 1), (1005, 2)] {
        it.now = at(second);
        it.run(set(Some(weekend), None));
    }
    it.wait(5);
    assert_eq!(planned_times(&it, job), [at(1001), at(1002)]);
    assert_eq!(it.run(plan(job, 3, 1003, &[1004], None)), Reply::Done);
}

#[test]
fn job_that_was_suspended_during_a_change_resumes_with_the_new_revision() {
    let mut it = fixture();
    let job = it.submit(cron_job()).job;
    it.run(plan(job, 1, 1000, &[1005, 1006], None));
    it.run(Command::suspend(operation(job)));
    it.now = at(1001);
    it.run(set(Some(1), None));
    assert_eq!(it.machine.tables().indexes().needs_plan().next(), None);
    assert!(is_conflict(&it.run(set(None, None))));
    it.run(Command::Resume(operation(job)));
    assert_eq!(it.machine.tables().indexes().needs_plan().next(), Some(job));
    assert_eq!(it.machine.tables().periodic(job).unwrap().unwrap().extension.calendar_revision, 2);
    it.wait(10);
    assert_eq!(planned_times(&it, job), []);
}

#[test]
fn resume_during_the_delay_keeps_the_occurrence() {
    let (mut it, mut spec) = (fixture(), repeat_job(100_000));
    spec.extension.spread = Some(Millis::from_secs(86_400));
    let job = it.submit(spec).job;
    let due = it.machine.tables().periodic(job).unwrap().unwrap().due_at().unwrap();
    it.run(Command::suspend(operation(job)));
    it.now = due - Millis::from_secs(1);
    it.run(Command::Resume(operation(job)));
    it.wait(0);
    assert_eq!(planned_times(&it, job), []);
    it.wait(1);
    assert_eq!(planned_times(&it, job), [at(1000)]);
}

#[test]
fn restore_works_after_every_entry_of_a_change() {
    let (mut it, mut delayed) = (fixture(), repeat_job(2));
    delayed.extension.spread = Some(Millis::from_secs(60));
    it.submit(delayed);
    let job = it.submit(cron_job()).job;
    it.run(plan(job, 1, 1000, &[1001, 1003, 1020], None));
    it.now = at(1002);
    it.run(set(Some(1), None));
    it.run(plan(job, 2, 1002, &[], Some(Timestamp::MAX)));
    it.wait(70);
    for length in 1..=it.log.len() {
        super::restore::check(&mut Fixture::replay(&it.log[..length]), "calendars");
    }
}

#[test]
fn calendar_beyond_the_limit_is_rejected_but_existing_ones_still_change() {
    let mut it = fixture();
    let named = |number: usize| {
        let (name, calendar) = (format!("c{number}").parse().unwrap(), Some(Arc::default()));
        Command::SetCalendar(SetCalendar {
            name,
            calendar,
            expected_revision: None,
            extension: Default::default(),
        })
    };
    let replies = it.entry((1..=CALENDARS_MAX).map(named).collect());
    let (last, accepted) = replies.split_last().unwrap();
    assert!(accepted.iter().all(|reply| *reply == Reply::Changed(true)) && is_conflict(last), "{last:?}");
    assert_eq!(it.run(set(Some(1), None)), Reply::Changed(true));
}

#[test]
fn delayed_occurrences_keep_their_times_when_the_schedule_changes() {
    let cron_cases = [false, true].into_iter().flat_map(|is_replaced| {
        [None, Some("0 0 0 * * ?")].map(|expression| (cron_job(), is_replaced, expression))
    });
    for (mut spec, is_replaced, new_expression) in cron_cases.chain([(repeat_job(1), false, None)]) {
        let mut it = fixture();
        (spec.rely_on_previous_cycle, spec.extension.spread) = (true, Some(Millis::from_secs(86_400)));
        let job = it.submit(spec.clone()).job;
        it.run(plan(job, 1, 1000, &[1001, 1002, 1003, 1004], None));
        let delay = it.machine.tables().periodic(job).unwrap().unwrap().extension.delay;
        assert!(delay > Millis::from_secs(3));
        it.now = at(1003);
        (spec.on_conflict, spec.extension.end) = (OnConflict::Replace, Some(at(900_000)));
        if let (Schedule::Cron(cron), Some(expression)) = (&mut spec.schedule, new_expression) {
            cron.expression = expression.into();
        }
        let (request, patch) = (RequestKey::None, Some(Box::new(JobPatch::restoring(&spec))));
        it.run(if is_replaced {
            Command::Submit(Submit::new(request, vec![Arc::new(spec.clone())]))
        } else {
            Command::Update(Update {
                request,
                job: JobRef::Id(job),
                expected_revision: 0,
                patch,
                reason: String::new(),
            })
        });
        assert_eq!(it.machine.tables().job(job).unwrap().unwrap().revision, 2);
        for second in if spec.job_type() == JobType::Cron { 1001 } else { 1000 }..=1003 {
            it.now = at(second) + delay - Millis::new(1);
            it.wait(0);
            assert!(it.dispatch().is_empty());
            it.now = at(second) + delay;
            it.wait(0);
            let push = it.dispatch().remove(0);
            assert_eq!(push.due, at(second));
            it.complete(&push, Action::ExecuteSuccess);
        }
    }
}
