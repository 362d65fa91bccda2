//! Scenarios about business calendars and spread.

use std::collections::BTreeSet;
use std::time::Duration;

use raftsman::client::JobUpdate;
use raftsman::domain::{MisfirePolicy, Timestamp};
use raftsman::protocol::pb::calendar_service_client::CalendarServiceClient;
use raftsman::protocol::{pb, timestamp};

use super::fixture::millis;
use crate::support::scenario::Scenario;

/// China's holidays of 2026, each as its month and its first and last day.
const HOLIDAYS: [(u8, u8, u8); 7] =
    [(1, 1, 3), (2, 15, 23), (4, 4, 6), (5, 1, 5), (6, 19, 21), (9, 25, 27), (10, 1, 7)];
const MAKE_UP_DAYS: [(u8, u8); 6] = [(1, 4), (2, 14), (2, 28), (5, 9), (9, 20), (10, 10)];
/// The fourth and the last working day of each month, according to PyPI's `chinesecalendar`.
const FOURTH: [u8; 12] = [7, 5, 5, 7, 9, 4, 6, 6, 4, 12, 5, 4];
const LAST: [u8; 12] = [30, 28, 31, 30, 29, 30, 31, 31, 30, 30, 30, 31];
const EVERY_SECOND: &str = "* * * * * ?";

pub(super) async fn chinese_working_days_are_right(scenario: &Scenario<'_>) {
    let _tracker = scenario.tracker("w1");
    let holidays =
        HOLIDAYS.iter().flat_map(|&(month, first, last)| (first..=last).map(move |day| (month, day, false)));
    let days = holidays.chain(MAKE_UP_DAYS.map(|(month, day)| (month, day, true)));
    let days = days.map(|(month, day, working)| pb::CalendarDay {
        date: date(month, day),
        working,
        name: String::new(),
    });
    scenario.set_calendar("cn", pb::SetCalendarRequest { days: days.collect(), ..Default::default() }).await;
    scenario
        .set_calendar("closed", pb::SetCalendarRequest { weekend: (1..=7).collect(), ..Default::default() })
        .await;
    let idle = scenario.client.submit_raw("work", "").cron(EVERY_SECOND, "UTC").calendar("closed");
    let idle = scenario.accepted(idle).await;
    scenario.partway().await;

    let daily = scenario.preview("0 0 9 * * ?", "cn", None, "2026-09-30T00:00:00Z", 5).await;
    assert_eq!(daily, [(9, 30), (10, 8), (10, 9), (10, 10), (10, 12)].map(|(month, day)| date(month, day)));
    for (expression, shift, days) in [("0 0 9 1 * ?", 4, FOURTH), ("0 0 9 L * ?", -1, LAST)] {
        let found = scenario.preview(expression, "cn", Some(shift), "2025-12-31T16:00:00Z", 12).await;
        assert_eq!(found, Vec::from_iter((1..).zip(days).map(|(month, day)| date(month, day))), "{shift}");
    }

    // A calendar without working days delays no other job, and its own job starts once it has one.
    assert!(scenario.preview(EVERY_SECOND, "closed", None, "2026-01-01T00:00:00Z", 1).await.is_empty());
    let other = scenario.accepted(scenario.client.submit_raw("work", "").cron(EVERY_SECOND, "UTC")).await;
    scenario.until_recorded("a cron job without a calendar", |record| record.starts.len() >= 2).await;
    assert_eq!(scenario.runs_of(&idle).await, []);
    scenario.set_calendar("closed", pb::SetCalendarRequest { no_weekend: true, ..Default::default() }).await;
    scenario
        .until_recorded("the first working day", |record| record.starts.iter().any(|it| it.job == idle))
        .await;
    let opened = scenario.client.get_calendar("closed").await.expect("the calendar exists").update_time;
    assert!(millis(scenario.runs_of(&idle).await[0].planned_time) > millis(opened));
    for job in [idle, other] {
        scenario.client.cancel(job.as_str()).await.expect("the job is cancelled");
    }
}

pub(super) async fn spread_neither_loses_nor_doubles_a_run(scenario: &Scenario<'_>) {
    const FAR_FUTURE: Timestamp = Timestamp::from_millis(4_000_000_000_000);
    const SPREAD: Duration = Duration::from_secs(6);
    let _tracker = scenario.tracker("w1");
    let job = || {
        let job = scenario.client.submit_raw("work", "").cron(EVERY_SECOND, "UTC").spread(SPREAD);
        job.start_time(FAR_FUTURE).rely_on_previous_cycle(false).misfire(MisfirePolicy::CatchUp(100))
    };
    let jobs = scenario.submit_many(6, job).await;
    let update_all = async |update: fn() -> JobUpdate| {
        for job in &jobs {
            scenario.client.update(job.as_str(), update()).await.expect("the update is valid");
        }
    };
    let mut offsets = Vec::new();
    for job in &jobs {
        let stored = async || scenario.client.get(job.as_str()).await.expect("the job exists");
        scenario.until("the first plan", async || stored().await.next_time.is_some()).await;
        let stored = stored().await;
        offsets.push(millis(stored.waiting.expect("the job waits").until_time) - millis(stored.next_time));
    }
    assert!(offsets.iter().all(|offset| u128::from(*offset) < SPREAD.as_millis()), "{offsets:?}");
    assert!(BTreeSet::from_iter(&offsets).len() > 1, "all jobs have the same offset: {offsets:?}");

    // A job whose offset exceeds a second always has delayed occurrences. The second update replaces the schedule.
    update_all(|| JobUpdate::new().start_time(None)).await;
    scenario.until_recorded("the first runs", |record| record.starts.len() >= 3).await;
    update_all(|| JobUpdate::new().priority(7)).await;
    scenario.partway().await;
    update_all(|| JobUpdate::new().end_time(FAR_FUTURE)).await;
    let updated = scenario.runner.read(|record| record.starts.iter().map(|start| start.planned_ms).max());
    let end = updated.expect("runs have started") + 1000 * (SPREAD.as_secs() + 3);

    for (job, offset) in jobs.iter().zip(offsets) {
        let until_end = async || {
            let mut runs = scenario.runs_of(job).await;
            runs.retain(|run| millis(run.planned_time) <= end);
            runs.sort_by_key(|run| millis(run.planned_time));
            runs
        };
        let have_ended = |runs: Vec<pb::Run>| {
            runs.last().is_some_and(|last| millis(last.planned_time) == end)
                && runs.iter().all(|run| run.end_time.is_some())
        };
        scenario.until("the runs after the last update", async || have_ended(until_end().await)).await;
        let runs = until_end().await;
        scenario.client.cancel(job.as_str()).await.expect("the job is cancelled");

        let planned: Vec<u64> = runs.iter().map(|run| millis(run.planned_time)).collect();
        assert_eq!(planned, Vec::from_iter((planned[0]..=end).step_by(1000)), "{runs:?}");
        for run in &runs {
            assert_eq!(run.state(), pb::RunState::Succeeded, "{run:?}");
            assert!(millis(run.attempts[0].dispatch_time) >= millis(run.planned_time) + offset, "{run:?}");
        }
    }
}

fn date(month: u8, day: u8) -> String {
    format!("2026-{month:02}-{day:02}")
}

impl Scenario<'_> {
    async fn set_calendar(&self, name: &str, days: pb::SetCalendarRequest) {
        let request = pb::SetCalendarRequest { name: name.into(), ..days };
        self.client.set_calendar(request).await.expect("the calendar is valid");
    }

    /// Returns the dates of the next occurrences in Shanghai.
    async fn preview(
        &self,
        expression: &str,
        calendar: &str,
        shift: Option<i32>,
        after: &str,
        count: i32,
    ) -> Vec<String> {
        let cron = pb::CronSchedule {
            expression: expression.into(),
            time_zone: "Asia/Shanghai".into(),
            calendar: calendar.into(),
            shift,
            ..Default::default()
        };
        let after_time = Some(timestamp(after.parse().expect("the time is valid")));
        let request = pb::PreviewCronRequest { cron: Some(cron), after_time, count, ..Default::default() };
        let preview = async |via, request| CalendarServiceClient::new(via).preview_cron(request).await;
        let occurrences = self.client.read(request, preview).await.expect("the preview is valid").instants;
        occurrences
            .iter()
            .map(|occurrence| {
                occurrence.local_time.split(' ').nth(1).expect("a weekday and a date").to_owned()
            })
            .collect()
    }

    async fn runs_of(&self, job: &str) -> Vec<pb::Run> {
        let target = Some(pb::list_runs_request::Target::JobId(job.into()));
        let request = pb::ListRunsRequest { target, page_size: 1000, ..Default::default() };
        self.client.list_runs(request).await.expect("the runs are listed").runs
    }
}
