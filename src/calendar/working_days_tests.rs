//! Tests of calendars, shifts and windows.

use std::collections::BTreeSet;
use std::sync::Arc;

use jiff::ToSpan as _;
use jiff::civil::{Date, date};
use raftsman_domain::{
    CalendarDay, CronSchedule, Day, DstRule, JobSpec, Kind, Millis, NodeGroup, Schedule, TaskId, Timestamp,
    WorkCalendar,
};

use super::{PreparedCron, check_schedule};

fn at(text: &str) -> Timestamp {
    text.parse().unwrap()
}

fn cron(expression: &str, zone: &str) -> CronSchedule {
    CronSchedule { expression: expression.into(), time_zone: zone.into(), dst: DstRule::Auto }
}

/// National Day 2026 in China: 1 to 7 October are holidays, and Saturday 10 October is a working day.
fn national_day() -> WorkCalendar {
    let day = |day, working| {
        (Day::new(date(2026, 10, day)).unwrap(), CalendarDay { working, name: "National Day".into() })
    };
    let days = (1..=7).map(|holiday| day(holiday, false)).chain([day(10, true)]).collect();
    WorkCalendar { days, covered_until: Day::new(date(2026, 12, 31)), ..WorkCalendar::default() }
}

fn prepared(expression: &str, zone: &str, calendar: WorkCalendar, shift: i32) -> PreparedCron {
    PreparedCron::new(&cron(expression, zone)).unwrap().with_calendar(Arc::new(calendar), shift).unwrap()
}

#[test]
fn shifts_agree_with_counting_day_by_day() {
    let (after, until) = (at("2026-08-31T16:00:00Z"), at("2026-12-31T15:59:59Z"));
    let calendar = national_day();
    for expression in ["0 0 9 * * ?", "0 0 9 1 * ?", "0 0 9 L * ?", "0 0 9 ? * SAT"] {
        for shift in [-31_i32, -2, -1, 0, 1, 4, 31] {
            let plain = PreparedCron::new(&cron(expression, "Asia/Shanghai")).unwrap();
            let moved = |source: Date| {
                let mut working =
                    source.series(shift.signum().days()).filter(|day| calendar.is_working_day(*day));
                match shift.unsigned_abs() as usize {
                    0 => calendar.is_working_day(source).then_some(source),
                    n => working.nth(n - 1),
                }
            };
            let sources = plain.next_after(at("2026-05-01T00:00:00Z"), 400).into_iter();
            let expected: BTreeSet<Date> = sources.filter_map(|time| moved(plain.local_date(time))).collect();
            let expected: Vec<Date> =
                expected.range(date(2026, 9, 1)..=date(2026, 12, 31)).copied().collect();
            let cron = prepared(expression, "Asia/Shanghai", calendar.clone(), shift);
            let found = cron.occurrences_between(after, until, 1000);
            let dates: Vec<Date> = found.iter().map(|time| cron.local_date(*time)).collect();
            assert_eq!(dates, expected, "{expression} {shift}");
            assert_eq!(cron.count_between(after, until), found.len() as u64, "{expression} {shift}");
        }
    }
}

#[test]
fn per_second_expression_is_counted_by_the_day() {
    let cron = prepared("* * * * * ?", "UTC", national_day(), 0);
    assert_eq!(cron.count_between(at("2026-09-30T23:59:58Z"), at("2026-10-12T00:00:00Z")), 3 * 86_400 + 2);
    assert_eq!(cron.next_after(at("2026-09-30T23:59:59Z"), 1), [at("2026-10-08T00:00:00Z")]);
}

#[test]
fn shifted_occurrence_keeps_its_local_time_across_a_transition() {
    let cron = prepared("0 30 2 8 3 ?", "America/New_York", WorkCalendar::default(), 1);
    assert_eq!(cron.next_after(at("2026-03-01T00:00:00Z"), 1), [at("2026-03-09T06:30:00Z")]);
}

#[test]
fn schedule_without_a_working_day_waits() {
    let now = at("2026-11-01T00:00:00Z");
    let never = WorkCalendar { weekend: 0b111_1111, ..WorkCalendar::default() };
    let shifted = [-1, 0, 1].map(|shift| prepared("* * * * * ?", "UTC", never.clone(), shift));
    for cron in shifted.into_iter().chain([prepared("0 0 9 ? * SAT", "UTC", national_day(), 0)]) {
        assert!(cron.next_after(now, 1).is_empty() && cron.waits_for_working_day(now));
        assert!(!cron.within(None, Some(now)).waits_for_working_day(now));
    }
}

#[test]
fn exclusions_and_warnings_explain_the_calendar() {
    let (after, until) = (at("2026-09-30T12:00:00Z"), at("2026-10-12T09:00:00Z"));
    let daily = prepared("0 0 9 * * ?", "UTC", national_day(), 0);
    let reasons: Vec<String> = daily.exclusions(after, until, 99).into_iter().map(|it| it.reason).collect();
    assert_eq!(reasons, [vec!["holiday: National Day"; 7], vec!["weekend"]].concat());
    assert!(daily.warnings(after, until).is_empty());
    assert!(daily.warnings(after, at("2027-01-04T09:00:00Z"))[0].contains("until 2026-12-31"));
    let weekdays = prepared("0 0 9 ? * MON-FRI", "UTC", national_day(), 0);
    assert!(weekdays.warnings(after, until)[0].contains("2026-10-10"));
}

#[test]
fn start_is_inclusive_and_end_is_exclusive() {
    let (start, end) = (at("2026-10-01T09:00:00Z"), at("2026-10-03T09:00:00Z"));
    let cron = PreparedCron::new(&cron("0 0 9 * * ?", "UTC")).unwrap().within(Some(start), Some(end));
    assert_eq!(cron.next_after(Timestamp::ZERO, 9), [start, at("2026-10-02T09:00:00Z")]);
    assert_eq!(cron.count_between(Timestamp::ZERO, at("2027-01-01T00:00:00Z")), 2);
}

#[test]
fn empty_window_and_oversized_spread_are_rejected() {
    let now = at("2026-10-01T00:00:00Z");
    let mut spec =
        JobSpec::new(NodeGroup::new("a").unwrap(), TaskId::new("a").unwrap(), Kind::new("a").unwrap());
    spec.schedule = Schedule::Cron(cron("* * * * * ?", "UTC"));
    (spec.extension.end, spec.extension.spread) =
        (Some(at("2026-10-05T00:00:00Z")), Some(Millis::from_secs(60)));
    assert!(check_schedule(&spec, None, now).is_ok());
    assert!(
        check_schedule(&spec, Some(&national_day()), now).unwrap_err().to_string().starts_with("end_time")
    );
    spec.extension.spread = Some(Millis::from_secs(61));
    assert!(check_schedule(&spec, None, now).unwrap_err().to_string().starts_with("spread"));
}

#[test]
fn exclusions_explain_the_occurrences_that_a_shift_moves_into_the_range() {
    let first_of_month = prepared("0 0 9 1 * ?", "UTC", national_day(), -1);
    let moves = |after: &str| {
        let until = first_of_month.next_after(at(after), 1)[0];
        let exclusions = first_of_month.exclusions(at(after), until, 9);
        exclusions.into_iter().map(|it| (it.date, it.shifted_to)).collect::<Vec<_>>()
    };
    assert_eq!(moves("2026-10-02T00:00:00Z"), [(date(2026, 11, 1), Some(date(2026, 10, 30)))]);
    assert_eq!(moves("2026-10-31T00:00:00Z"), []);
}
