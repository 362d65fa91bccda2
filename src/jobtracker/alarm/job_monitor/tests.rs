//! Tests the leader's rules about jobs against a real state machine.

use std::sync::Arc;
use std::time::Duration;

use raftsman_domain::{
    Action, Children, FanOut, JobSpec, Millis, Outcome, RepeatSchedule, Schedule, Timestamp,
};
use raftsman_state_machine::fixture::Fixture;
use raftsman_state_machine::schema::command::{
    Cancel, Complete, Completion, Dismiss, Dispatch, JobRef, OfflineReason, PauseQueue, RequestKey,
    ResumeQueue, RunRef, Submit, TrackerOffline, TrackerOnline,
};
use raftsman_state_machine::schema::level::{NEWEST, WORKFLOWS};
use raftsman_state_machine::{Command, LogEntry, ReadRows};

use super::*;
use crate::alarm::offline::OfflineMonitor;
use crate::alarm::readings;

mod causes;
mod completeness;
mod failures;
mod outcomes;
mod problems;
mod recovery;

const NOTHING: [&str; 0] = [];

/// A leader with one TaskTracker, whose alarms recover without delay. Times are in seconds.
struct Harness {
    fixture: Fixture,
    monitor: OfflineMonitor,
}

impl Harness {
    fn new() -> Harness {
        Harness::at_level(NEWEST)
    }

    fn at_level(level: u32) -> Harness {
        let mut harness = Harness {
            fixture: Fixture::at_level(level).checked_at_the_end(),
            monitor: OfflineMonitor::default(),
        };
        harness.monitor.options.recover_after = Duration::ZERO;
        let online = TrackerOnline {
            node_group: "trade".parse().unwrap(),
            identity: "w1".parse().unwrap(),
            incarnation: 1,
            capacity: 9,
            kinds: Vec::new(),
            held_executions: Vec::new(),
            extension: Default::default(),
            labels: None,
        };
        harness.apply(0, Command::TrackerOnline(online));
        harness
    }

    fn apply(&mut self, second: u64, command: Command) {
        let entry = LogEntry::new(Timestamp::from_millis(second * 1000), [command]);
        self.fixture.apply(entry);
    }

    fn submit(&mut self, spec: JobSpec) {
        let jobs = vec![Arc::new(spec)];
        self.apply(0, Command::Submit(Submit::new(RequestKey::None, jobs)));
    }

    fn start_runs(&mut self, second: u64) {
        self.apply(second, Command::Tick);
        self.apply(
            second,
            Command::Dispatch(Dispatch { session: "1.0".parse().unwrap(), runs_max: 9, only: None }),
        );
    }

    fn end_runs(&mut self, second: u64, action: Action) {
        self.end_runs_with(second, action, "");
    }

    fn end_runs_with(&mut self, second: u64, action: Action, error: &str) {
        let outcome = Outcome { action, result: bytes::Bytes::new(), error: error.into(), retry_after: None };
        let executing = self.fixture.machine.tables().indexes().executing_after(None);
        let results = executing
            .map(|(execution, run)| Completion {
                execution,
                run,
                outcome: outcome.clone(),
                resent: false,
                extension: Default::default(),
            })
            .collect();
        self.apply(second, Command::Complete(Complete { results }));
    }

    fn run_of(&self, task: &str, number: u64) -> RunId {
        let job = self.fixture.machine.tables().find_job(&"trade".parse().unwrap(), &task.parse().unwrap());
        RunId { job: job.unwrap().unwrap(), number }
    }

    fn dismiss(&mut self, second: u64, task: &str, number: u64) {
        let run = RunRef::Id(self.run_of(task, number));
        self.apply(
            second,
            Command::Dismiss(Dismiss { request: RequestKey::None, run, reason: String::new() }),
        );
    }

    fn problems(&self, second: u64) -> Vec<Problem> {
        self.monitor.problems(&self.fixture.machine, Timestamp::from_millis(second * 1000))
    }

    /// Returns the code of each problem, with its number of runs.
    fn codes(&self, second: u64) -> Vec<(&'static str, u64)> {
        self.problems(second).iter().map(|problem| (problem.code.as_str(), problem.runs)).collect()
    }

    fn raised_rules(&self) -> Vec<String> {
        self.monitor.raised(&self.fixture.machine).iter().map(|(rule, _)| rule.to_string()).collect()
    }

    /// Evaluates once, applies the changes and describes them.
    fn evaluate(&mut self, second: u64) -> Vec<String> {
        let command = self.monitor.evaluate(&self.fixture.machine, Timestamp::from_millis(second * 1000));
        let Some(Command::SetJobAlarms(set)) = command else { return Vec::new() };
        let describe = |(change, _): &JobChange| match change.to {
            AlarmState::Raised(_) => format!("raise {} {}", change.rule, change.subject),
            AlarmState::Recovered => format!("recover {}", change.rule),
        };
        let described = set.changes.iter().map(describe).collect();
        self.apply(second, Command::SetJobAlarms(set));
        described
    }
}

fn one_shot(task: &str) -> JobSpec {
    JobSpec::new("trade".parse().unwrap(), task.parse().unwrap(), "k".parse().unwrap())
}

fn repeating(task: &str, seconds: u64, count: Option<u64>) -> JobSpec {
    let mut spec = one_shot(task);
    spec.schedule =
        Schedule::Repeat(RepeatSchedule { interval: Millis::from_secs(seconds), count, first: None });
    spec
}

fn stale_after_100_seconds(task: &str) -> JobSpec {
    let mut spec = repeating(task, 3600, None);
    spec.extension.notify.no_success_for = Some(Millis::from_secs(100));
    spec
}

#[test]
fn hung_run_is_slow_only_if_it_makes_its_job_skip_occurrences() {
    let mut harness = Harness::at_level(NEWEST);
    harness.submit(repeating("often", 10, None));
    harness.submit(repeating("hourly", 3600, None));
    harness.submit(one_shot("once"));
    harness.start_runs(0);
    harness.apply(10, Command::Tick);
    assert_eq!(harness.evaluate(60), NOTHING);
    assert_eq!(harness.evaluate(61), ["raise job_slow trade/often"]);
}

#[test]
fn own_limit_raises_job_slow_until_the_run_ends() {
    let mut harness = Harness::new();
    let mut spec = one_shot("once");
    spec.extension.notify.running_longer_than = Some(Millis::from_secs(5));
    harness.submit(spec);
    harness.start_runs(0);
    assert_eq!(harness.evaluate(5), NOTHING);
    assert_eq!(harness.evaluate(6), ["raise job_slow trade/once"]);
    assert_eq!(harness.evaluate(7), NOTHING);
    harness.end_runs(8, Action::ExecuteSuccess);
    assert_eq!(harness.evaluate(9), ["recover job_slow"]);
}

#[test]
fn job_is_stale_counted_from_its_last_success_unless_its_group_is_paused() {
    let mut harness = Harness::new();
    harness.submit(stale_after_100_seconds("sync"));
    harness.start_runs(0);
    assert_eq!(harness.evaluate(100), NOTHING);
    assert_eq!(harness.evaluate(101), ["raise job_stale trade/sync"]);
    harness.end_runs(110, Action::ExecuteSuccess);
    assert_eq!(harness.evaluate(210), ["recover job_stale"]);
    assert_eq!(harness.evaluate(211), ["raise job_stale trade/sync"]);
    let pause = PauseQueue {
        node_group: "trade".parse().unwrap(),
        by: "ann".into(),
        reason: String::new(),
        until: None,
    };
    harness.apply(212, Command::PauseQueue(pause));
    assert_eq!(harness.evaluate(213), ["recover job_stale"]);
    harness.apply(214, Command::ResumeQueue(ResumeQueue { node_group: "trade".parse().unwrap() }));
    assert_eq!(harness.evaluate(313), NOTHING, "the time counts again from the end of the pause");
    assert_eq!(harness.evaluate(314), ["raise job_stale trade/sync"]);
}

#[test]
fn sweep_reaches_a_job_beyond_the_first_page() {
    let mut harness = Harness::new();
    (0..PAGE_ROWS_MAX).for_each(|n| harness.submit(repeating(&format!("t{n}"), 3600, None)));
    harness.submit(stale_after_100_seconds("last"));
    assert_eq!(harness.evaluate(101), NOTHING);
    assert_eq!(harness.evaluate(102), ["raise job_stale trade/last"]);
}

#[test]
fn failure_alarms_end_with_a_cancel_or_after_the_quiet_period() {
    let mut harness = Harness::new();
    harness.submit(repeating("broken", 3600, None));
    harness.submit(repeating("cancelled", 3600, None));
    harness.submit(repeating("ended", 3600, Some(1)));
    harness.submit(one_shot("once"));
    harness.start_runs(0);
    harness.end_runs(1, Action::ExecuteFailed);
    assert_eq!(harness.evaluate(2), NOTHING);
    let job = JobRef::Key("trade".parse().unwrap(), "cancelled".parse().unwrap());
    harness.apply(
        3,
        Command::Cancel(Cancel {
            request: RequestKey::None,
            job,
            reason: String::new(),
            rejects_approval: false,
        }),
    );
    assert_eq!(harness.evaluate(4), ["recover job_failed"]);
    assert_eq!(harness.evaluate(600), NOTHING);
    assert_eq!(harness.evaluate(601), ["recover job_failed", "recover run_failures"]);
    let mut rows = view::job_rows(harness.fixture.machine.tables()).unwrap();
    rows.retain(|_, row| row.is_raised());
    assert_eq!(rows.keys().map(|key| key.1.as_str()).collect::<Vec<_>>(), ["trade/broken"]);
}

#[test]
fn workflow_is_slow_although_it_has_no_execution() {
    let mut harness = Harness::new();
    let mut spec = one_shot("sharded");
    spec.extension.sharding = Some(Box::new(FanOut::of(Children::Shards(2))));
    spec.extension.notify.running_longer_than = Some(Millis::from_secs(5));
    harness.submit(spec);
    assert_eq!(harness.evaluate(5), NOTHING);
    assert_eq!(harness.evaluate(6), ["raise job_slow trade/sharded"]);
    harness.start_runs(7);
    harness.end_runs(8, Action::ExecuteSuccess);
    assert_eq!(harness.evaluate(9), ["recover job_slow"]);
}

#[test]
fn dead_child_does_not_count_as_a_dead_run() {
    // Newer levels count tolerated failures apart. A failure that is not tolerated also ends the root.
    for (level, tolerate, counted, roots) in [(WORKFLOWS, 1, 1, 0), (NEWEST, 1, 0, 0), (NEWEST, 0, 2, 1)] {
        let mut harness = Harness::at_level(level);
        let mut spec = one_shot("everywhere");
        spec.extension.sharding = Some(Box::new(FanOut { tolerate, ..FanOut::of(Children::Broadcast) }));
        let group = spec.node_group.clone();
        harness.submit(spec);
        let offline = TrackerOffline { session: "1.0".parse().unwrap(), reason: OfflineReason::Left };
        harness.apply(0, Command::TrackerOffline(offline));
        harness.apply(60, Command::Tick);
        let mut counts = readings::finished(harness.fixture.machine.tables()).unwrap();
        assert_eq!(counts[&group].dead, counted);
        readings::exclude_dead_children(&harness.fixture.machine, Timestamp::ZERO, &mut counts);
        assert_eq!(counts[&group].dead, roots);
    }
}
