//! Compares the upcoming runs and the timeline with what a state machine and the real cron planner then do, in virtual time.

use std::collections::{BTreeMap, BTreeSet};

use fastrand::Rng;
use raftsman_domain::work_calendar::CalendarDay;
use raftsman_domain::{
    Action, CronSchedule, Day, DstRule, JobSpec, Outcome, RepeatSchedule, RunId, Schedule, SessionId,
    WorkCalendar,
};
use raftsman_jobtracker::dispatch::cron_planner::plan;
use raftsman_state_machine::fixture::Fixture;
use raftsman_state_machine::schema::calendar::SetCalendar;
use raftsman_state_machine::schema::command::{
    Complete, Completion, Dispatch, JobOperation, JobRef, PauseQueue, Plan, RequestKey, Submit, Suspend,
    TrackerOnline,
};
use raftsman_state_machine::schema::reply::Push;
use raftsman_state_machine::schema::row::{Row, SkipReason};
use raftsman_state_machine::views::listing::upcoming::BATCH_JOBS_MAX;
use raftsman_state_machine::{Command, Key, ReadRows, Reply};
use raftsman_test_seeds::Seeds;

use super::list_runs::Listing;
use super::timeline::Timeline;
use super::*;

const MINUTE: u64 = 60_000;
const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;
const GROUPS: [&str; 2] = ["trade", "stock"];
/// Time zones, each with a change of daylight saving time.
const TRANSITIONS: [(&str, &str); 5] = [
    ("America/New_York", "2027-03-14T07:00:00Z"),
    ("America/New_York", "2027-11-07T06:00:00Z"),
    ("Europe/Berlin", "2027-03-28T01:00:00Z"),
    ("Europe/Berlin", "2027-10-31T01:00:00Z"),
    ("Australia/Lord_Howe", "2027-10-02T15:30:00Z"),
];
const EXPRESSIONS: [&str; 7] = [
    "30 2 * * *",
    "30 1 * * *",
    "15 1-3 * * *",
    "0 * * * *",
    "0 2,14 * * MON-SAT",
    "0 0 * * SUN",
    "@every 137m",
];

/// A state machine with a leader that plans, and a worker in each node group. A run lasts for its priority in seconds.
struct World {
    fixture: Fixture,
    sessions: Vec<SessionId>,
    executing: Vec<(Timestamp, Push)>,
    /// The scheduled time and the start of each run.
    started: BTreeMap<RunId, (Timestamp, Timestamp)>,
}

impl World {
    fn at(now: Timestamp) -> World {
        let mut fixture = Fixture::new().checked_at_the_end();
        fixture.now = now;
        let connect = |group: &str| {
            let reply = fixture.run(Command::TrackerOnline(TrackerOnline {
                node_group: group.parse().unwrap(),
                identity: "worker".parse().unwrap(),
                incarnation: 1,
                capacity: 1000,
                kinds: Vec::new(),
                held_executions: Vec::new(),
                extension: Default::default(),
                labels: None,
            }));
            let Reply::Online(session) = reply else { panic!("{reply:?}") };
            session
        };
        let sessions = GROUPS.map(connect).to_vec();
        World { fixture, sessions, executing: Vec::new(), started: BTreeMap::new() }
    }

    fn run(&mut self, command: Command) {
        let reply = self.fixture.run(command);
        assert!(!matches!(reply, Reply::Rejected(_)), "{reply:?}");
    }

    fn submit(&mut self, spec: JobSpec) -> JobId {
        let (group, task) = (spec.node_group.clone(), spec.task_id.clone());
        self.run(Command::Submit(Submit::new(RequestKey::None, vec![Arc::new(spec)])));
        self.fixture.machine.tables().find_job(&group, &task).unwrap().expect("the job is accepted")
    }

    fn set_calendar(&mut self, calendar: WorkCalendar) {
        let (name, calendar) = ("office".parse().unwrap(), Some(Arc::new(calendar)));
        self.run(Command::SetCalendar(SetCalendar {
            name,
            calendar,
            expected_revision: None,
            extension: Default::default(),
        }));
    }

    fn suspend(&mut self, job: JobId, until: Option<Timestamp>) {
        let operation = JobOperation {
            request: RequestKey::None,
            job: JobRef::Id(job),
            expected_revision: 0,
            reason: "audit".into(),
        };
        self.run(Command::Suspend(Suspend { operation, by: "ann".into(), until }));
    }

    fn pause(&mut self, until: Option<Timestamp>) {
        let pause = PauseQueue {
            node_group: GROUPS[1].parse().unwrap(),
            by: "ann".into(),
            reason: "upgrade".into(),
            until,
        };
        self.run(Command::PauseQueue(pause));
    }

    /// Does what the leader and the workers do now.
    fn step(&mut self) {
        let now = self.fixture.now;
        let finished = self.executing.extract_if(.., |(end, _)| *end <= now).map(|(_, push)| {
            let action = if push.spec.kind.as_str() == "broken" {
                Action::ExecuteFailed
            } else {
                Action::ExecuteSuccess
            };
            let error = if action == Action::ExecuteFailed { "disk full" } else { "" };
            let outcome =
                Outcome { action, result: Default::default(), error: error.into(), retry_after: None };
            Completion {
                execution: push.execution,
                run: push.run,
                outcome,
                resent: false,
                extension: Default::default(),
            }
        });
        let results = finished.collect();
        self.fixture.entry(vec![Command::Complete(Complete { results }), Command::Tick]);
        let tables = self.fixture.machine.tables();
        let unplanned =
            tables.indexes().needs_plan().filter_map(|id| UnplannedJob::read(tables, id).unwrap());
        let mut commands = vec![
            Command::Plan(Plan { jobs: unplanned.filter_map(|job| plan(&job, now)).collect() }),
            Command::Tick,
        ];
        commands.extend(
            self.sessions
                .iter()
                .map(|session| Command::Dispatch(Dispatch { session: *session, runs_max: 1000, only: None })),
        );
        for reply in self.fixture.entry(commands) {
            let Reply::Dispatched(dispatched) = reply else { continue };
            for push in dispatched.pushes {
                self.started.insert(push.run, (push.planned, now));
                self.executing
                    .push((now + Millis::from_secs(push.spec.priority.unsigned_abs().into()), push));
            }
        }
    }

    /// Lets everything happen that is due until `end`, each at its exact time.
    fn run_until(&mut self, end: Timestamp) {
        loop {
            self.step();
            let due = self.fixture.machine.tables().indexes().next_due();
            let next = self.executing.iter().map(|(end, _)| *end).chain(due).min().unwrap_or(Timestamp::MAX);
            self.fixture.now = self.fixture.now.max(next.min(end));
            if next > end {
                return;
            }
        }
    }

    fn page(&self, request: &pb::ListUpcomingRunsRequest) -> pb::ListUpcomingRunsResponse {
        let (listing, tables) =
            (Listing::parse(request, self.fixture.now).unwrap(), self.fixture.machine.tables());
        listing.page(tables, &listing.waiting_runs(tables)).unwrap()
    }

    fn upcoming(&self, mut request: pb::ListUpcomingRunsRequest) -> Vec<pb::UpcomingRun> {
        let mut runs = Vec::new();
        loop {
            let page = self.page(&request);
            assert!(page.runs.len() <= usize::try_from(request.page_size).unwrap());
            runs.extend(page.runs);
            if page.next_page_token.is_empty() {
                return runs;
            }
            request.page_token = page.next_page_token;
        }
    }

    fn timeline(&self, request: &pb::GetTimelineRequest) -> pb::GetTimelineResponse {
        Timeline::parse(request, self.fixture.now).unwrap().page(self.fixture.machine.tables()).unwrap()
    }

    /// Counts the occurrences that were skipped for another reason than a suspension.
    fn skipped(&self, ignored: &BTreeSet<RunId>) -> u64 {
        let count = |row| match row {
            (Key::History(run), Row::History(row)) => match row.final_state {
                FinalState::Skipped { reason, count, .. }
                    if reason != SkipReason::Suspended && !ignored.contains(&run) =>
                {
                    count
                }
                _ => 0,
            },
            _ => 0,
        };
        self.fixture.rows().into_iter().map(count).sum()
    }
}

fn job(task: &str, schedule: Schedule) -> JobSpec {
    let spec = JobSpec::new(GROUPS[0].parse().unwrap(), task.parse().unwrap(), "report".parse().unwrap());
    JobSpec { schedule, priority: 0, ..spec }
}

fn cron(expression: &str, zone: &str, dst: DstRule) -> Schedule {
    Schedule::Cron(CronSchedule { expression: expression.into(), time_zone: zone.into(), dst })
}

fn every(ms: u64) -> Schedule {
    Schedule::Repeat(RepeatSchedule { interval: Millis::new(ms), count: None, first: None })
}

fn time(wire: Option<prost_types::Timestamp>) -> Timestamp {
    read_timestamp(wire.unwrap()).unwrap()
}

fn generated_job(rng: &mut Rng, number: usize, zone: &str, now: Timestamp) -> JobSpec {
    let mut spec = job(&format!("job-{number}"), Schedule::RealTime);
    spec.node_group = GROUPS[rng.usize(..2)].parse().unwrap();
    spec.rely_on_previous_cycle = rng.bool();
    let interval = Millis::new(rng.u64(HOUR..5 * HOUR));
    let repeat =
        Schedule::Repeat(RepeatSchedule { interval, count: rng.bool().then(|| rng.u64(8..25)), first: None });
    match rng.u8(..8) {
        0 => {
            return JobSpec {
                schedule: Schedule::TriggerTime(now + Millis::new(rng.u64(DAY..4 * DAY))),
                ..spec
            };
        }
        1 => {
            (spec.extension.fixed_delay, spec.extension.count_runs) = (true, rng.bool());
            spec.extension.end = rng.bool().then(|| now + Millis::new(rng.u64(2 * DAY..4 * DAY)));
            return JobSpec {
                schedule: repeat,
                priority: rng.i32(1..6000),
                rely_on_previous_cycle: true,
                ..spec
            };
        }
        2 | 3 => (spec.schedule, spec.extension.count_runs) = (repeat, rng.bool()),
        _ => {
            let rules = [
                DstRule::Auto,
                DstRule::SkipSecond,
                DstRule::SkipFirst,
                DstRule::ShiftFirst,
                DstRule::ShiftBoth,
            ];
            let expression = rng.choice(EXPRESSIONS).unwrap();
            spec.schedule = cron(expression, zone, rng.choice(rules).unwrap());
            if rng.bool() && !expression.starts_with('@') {
                (spec.extension.calendar, spec.extension.shift) =
                    (Some("office".parse().unwrap()), rng.i32(-1..=2));
            }
        }
    }
    let mut sometimes = |range| (rng.u8(..3) == 0).then(|| Millis::new(rng.u64(range)));
    spec.extension.spread = sometimes(MINUTE..8 * HOUR);
    spec.extension.start = sometimes(0..2 * DAY).map(|delay| now + delay);
    spec.extension.end = sometimes(3 * DAY..4 * DAY).map(|delay| now + delay);
    // With both a deadline and no overlap, the forecast marks only the skips that are certain.
    spec.start_deadline = sometimes(MINUTE..3 * HOUR).filter(|_| !spec.rely_on_previous_cycle);
    spec
}

fn generated_calendar(rng: &mut Rng, now: Timestamp) -> WorkCalendar {
    let date =
        jiff::Timestamp::from_millisecond((now.as_millis() + rng.u64(..4 * DAY)).cast_signed()).unwrap();
    let day = Day::new(date.to_zoned_datetime(jiff::tz::TimeZone::UTC).date()).unwrap();
    let days = [(day, CalendarDay { working: rng.bool(), name: String::new() })].into();
    WorkCalendar {
        weekend: rng.choice([0, 0b010_0000, WorkCalendar::WEEKEND_DEFAULT]).unwrap(),
        days,
        covered_until: None,
    }
}

/// Runs generated jobs for a day, disturbs them, and checks the forecast for the next three days. Returns it.
fn check_forecast(seed: u64) -> Vec<pb::UpcomingRun> {
    let rng = &mut Rng::with_seed(seed);
    let (zone, transition) = rng.choice(TRANSITIONS).unwrap();
    let transition: Timestamp = transition.parse().unwrap();
    let start = transition - Millis::new(2 * DAY + rng.u64(..12 * HOUR));
    let mut world = World::at(start);
    world.set_calendar(generated_calendar(rng, start));
    let jobs: Vec<_> = (0..12).map(|number| world.submit(generated_job(rng, number, zone, start))).collect();
    world.run_until(start + Millis::new(DAY));
    // Some suspensions end exactly at an occurrence.
    let end = |rng: &mut Rng| (rng.u8(..4) > 0).then(|| transition + Millis::new(rng.u64(..48) * HOUR / 2));
    for job in jobs {
        if rng.u8(..4) == 0 {
            world.suspend(job, end(rng));
        }
    }
    let pause_end = end(rng).map(|time| time + Millis::new(7));
    let has_endless_pause = rng.bool() && {
        world.pause(pause_end);
        pause_end.is_none()
    };
    let now = world.fixture.now + Millis::new(rng.u64(1..6 * HOUR));
    world.run_until(now);
    world.set_calendar(generated_calendar(rng, now));

    let to = now + Millis::new(3 * DAY);
    let request = pb::ListUpcomingRunsRequest {
        to_time: Some(timestamp(to)),
        page_size: rng.i32(5..200),
        ..Default::default()
    };
    let planned = |run: &pb::UpcomingRun| run.planned.unwrap();
    // The forecast follows the new calendar before the leader has planned again. The plan then adds only the occurrences
    // that the change has moved into the past, which it schedules at once.
    let before_plan = world.upcoming(request.clone());
    let moved = now + MILLISECOND;
    world.run_until(moved);
    let listed = world.upcoming(request.clone());
    let times = |runs: &[pb::UpcomingRun]| {
        let all = runs.iter().map(|run| (run.job_id.clone(), time(planned(run).scheduled_time)));
        Vec::from_iter(all.filter(|(_, scheduled)| *scheduled != moved))
    };
    assert_eq!(times(&before_plan), times(&listed), "seed {seed}");
    assert!(listed.is_sorted_by_key(|run| time(planned(run).due_time)), "seed {seed}");
    let later =
        listed.iter().skip_while(|run| time(planned(run).due_time) < transition).cloned().collect::<Vec<_>>();
    assert_eq!(
        world.upcoming(pb::ListUpcomingRunsRequest { from_time: Some(timestamp(transition)), ..request }),
        later,
        "seed {seed}"
    );
    check_timeline(&world, &listed, to);

    let is_due = |(key, row)| match (key, row) {
        (Key::Active(id), Row::Active(run)) if matches!(run.state, ActiveState::Ready { .. }) => Some(id),
        _ => None,
    };
    let already_due: BTreeSet<_> = world.fixture.rows().into_iter().filter_map(is_due).collect();
    let skipped_before = world.skipped(&already_due);
    world.started.clear();
    world.run_until(to - MILLISECOND);
    let started = world.started.iter().filter(|(run, _)| !already_due.contains(run));
    let mut started: Vec<_> =
        started.map(|(run, (scheduled, start))| (run.job.to_string(), *scheduled, *start)).collect();
    let expected_start = |run: &pb::UpcomingRun| {
        let plan = planned(run);
        let start = if plan.group_paused { Some(plan.resume_time?) } else { plan.due_time };
        (!plan.skipped_by_pause).then(|| (run.job_id.clone(), time(plan.scheduled_time), time(start)))
    };
    let mut expected: Vec<_> = listed.iter().filter_map(expected_start).collect();
    started.sort();
    expected.sort();
    let lacking = |all: &[_], some: &[_]| {
        all.iter()
            .filter(|run| !some.contains(*run))
            .cloned()
            .collect::<Vec<(String, Timestamp, Timestamp)>>()
    };
    assert!(
        expected == started,
        "seed {seed}: only listed {:?}, only started {:?}",
        lacking(&expected, &started),
        lacking(&started, &expected)
    );
    if !has_endless_pause {
        let skipped = listed.iter().filter(|run| planned(run).skipped_by_pause).count() as u64;
        assert_eq!(skipped, world.skipped(&already_due) - skipped_before, "seed {seed}");
    }
    listed
}

/// Checks that the timeline has the same planned runs as the list, also where it only counts them.
fn check_timeline(world: &World, listed: &[pb::UpcomingRun], to: Timestamp) {
    let from_time = Some(timestamp(world.fixture.now));
    let page = world.timeline(&pb::GetTimelineRequest {
        from_time,
        to_time: Some(timestamp(to)),
        runs_max: 3,
        ..Default::default()
    });
    for row in &page.rows {
        let runs: Vec<_> =
            listed.iter().filter(|run| run.job_id == row.job_id).filter_map(|run| run.planned).collect();
        assert_eq!(row.planned, runs[..runs.len().min(3)]);
        assert_eq!(
            (row.planned_count, row.last_planned_time),
            (runs.len() as u64, runs.last().and_then(|run| run.due_time))
        );
    }
    let periodic = listed.iter().filter(|run| run.job_type() != pb::JobType::TriggerTime).count() as u64;
    assert_eq!(page.rows.iter().map(|row| row.planned_count).sum::<u64>(), periodic);
}

#[test]
fn upcoming_runs_equal_the_runs_that_follow_across_daylight_saving_time() {
    let seeds = Seeds::select(0..8);
    let listed: Vec<_> = seeds.iter().flat_map(check_forecast).collect();
    let count = |is_wanted: fn(pb::PlannedRun) -> bool| {
        listed.iter().filter_map(|run| run.planned).filter(|run| is_wanted(*run)).count()
    };
    let reached = [
        count(|run| run.estimated),
        count(|run| run.skipped_by_pause),
        count(|run| run.resume_time.is_some() && !run.skipped_by_pause),
        count(|run| run.due_time != run.scheduled_time),
        listed.iter().filter(|run| run.job_type() == pb::JobType::TriggerTime).count(),
    ];
    assert!(!seeds.are_complete() || reached.iter().all(|count| *count >= 3), "{reached:?}");
}

#[test]
fn only_the_first_time_of_a_fixed_delay_is_certain_and_only_between_runs() {
    let mut world = World::at(Timestamp::from_millis(DAY));
    let mut spec = JobSpec { priority: 60, ..job("sync", every(HOUR)) };
    spec.extension.fixed_delay = true;
    world.submit(spec);
    let mut estimates_at = |ms| {
        world.run_until(Timestamp::from_millis(DAY + ms));
        let page = world.page(&pb::ListUpcomingRunsRequest { page_size: 2, ..Default::default() });
        Vec::from_iter(page.runs.iter().map(|run| run.planned.unwrap().estimated))
    };
    assert_eq!([estimates_at(MINUTE / 2), estimates_at(2 * MINUTE)], [[true, true], [false, true]]);
}

#[test]
fn every_job_is_listed_once_across_batches_and_captures() {
    let mut world = World::at(Timestamp::from_millis(DAY));
    let at = Timestamp::from_millis(DAY + HOUR);
    let repeat =
        Schedule::Repeat(RepeatSchedule { interval: Millis::new(DAY), count: None, first: Some(at) });
    let total = BATCH_JOBS_MAX + 2_110;
    let spec = |number: usize| {
        let mut spec =
            job(&number.to_string(), if number < 2_100 { Schedule::TriggerTime(at) } else { repeat.clone() });
        spec.extension.owner =
            (number.is_multiple_of(100) || number + 1 == total).then(|| "ann".parse().unwrap());
        Arc::new(spec)
    };
    world.run(Command::Submit(Submit::new(RequestKey::None, (0..total).map(spec).collect())));
    let request = pb::ListUpcomingRunsRequest { owner: "ann".into(), page_size: 1000, ..Default::default() };
    let tasks: Vec<usize> =
        world.upcoming(request.clone()).iter().map(|run| run.task_id.parse().unwrap()).collect();
    assert_eq!(tasks, Vec::from_iter((0..total).step_by(100).chain([total - 1])));
    let page_token = world.page(&request).next_batch_token;
    assert_eq!(world.page(&pb::ListUpcomingRunsRequest { page_token, ..request }).runs.len(), 2);
    assert!(
        world
            .timeline(&pb::GetTimelineRequest { owner: "ann".into(), ..Default::default() })
            .counts_incomplete
    );
}

#[test]
fn timeline_shows_durations_failures_and_pauses_and_says_what_it_omits() {
    let start = Timestamp::from_millis(DAY);
    let mut world = World::at(start);
    world.submit(JobSpec { priority: 20, ..job("dense", every(MINUTE)) });
    world.submit(JobSpec { kind: "broken".parse().unwrap(), ..job("failing", every(DAY)) });
    world.submit(job("idle", cron("@yearly", "UTC", DstRule::Auto)));
    let held = world.submit(job("held", cron("@yearly", "UTC", DstRule::Auto)));
    world.suspend(held, Some(start + Millis::new(2 * HOUR)));
    world.run_until(start + Millis::new(40 * MINUTE + 5_000));
    let mut request = pb::GetTimelineRequest { runs_max: 5, page_size: 2, ..Default::default() };
    let page = world.timeline(&request);
    assert_eq!((page.row_count, page.idle_count, page.counts_incomplete), (3, 1, false));
    let [failing, dense] = &page.rows[..] else { panic!("{page:?}") };
    assert_eq!((failing.runs[0].error_line.as_str(), failing.runs_omitted_before_time), ("disk full", None));
    assert_eq!(
        (dense.usual_duration, dense.usual_duration_runs),
        (Some(raftsman_protocol::duration(Millis::from_secs(20))), 20)
    );
    let seconds = |at| time(at).since(start).get() / 1000;
    let bars: Vec<_> = dense
        .runs
        .iter()
        .map(|run| (seconds(run.start_time), run.end_time.map(|end| seconds(Some(end)))))
        .collect();
    assert_eq!(
        bars,
        [(2160, Some(2180)), (2220, Some(2240)), (2280, Some(2300)), (2340, Some(2360)), (2400, None)]
    );
    assert_eq!(
        (seconds(dense.runs_omitted_before_time), dense.planned.len(), dense.planned_count),
        (2120, 5, 18 * 60)
    );

    request.page_token = page.next_page_token;
    let page = world.timeline(&request);
    let pause = &page.rows[0].pauses[0];
    assert_eq!((pause.of_group, pause.reason.as_str(), seconds(pause.until_time)), (false, "audit", 7200));
    assert_eq!((page.rows.len(), page.next_page_token.as_str()), (1, ""));
}

#[test]
fn empty_and_overlong_ranges_and_foreign_tokens_are_rejected() {
    let now = Timestamp::from_millis(DAY);
    let error = |to: u64, page_token: &str| {
        let to_time = Some(timestamp(Timestamp::from_millis(to)));
        let request =
            pb::ListUpcomingRunsRequest { to_time, page_token: page_token.into(), ..Default::default() };
        Listing::parse(&request, now).err().map(|status| status.message().to_owned()).unwrap_or_default()
    };
    assert!(error(DAY, "").contains("not after the start"));
    assert_eq!(error(367 * DAY, ""), "");
    assert!(error(367 * DAY + 1, "").contains("more than 366 days"));
    assert!(error(2 * DAY, "0123456789abcdef").contains("other filters"));
}
