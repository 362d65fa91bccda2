//! Tests of `schedule_runs_min`, which keeps the latest runs of schedules and the ends of logs beyond the other limits.

use expect_test::expect;
use raftsman_domain::{
    Action, BizLogLevel, BizLogLine, Children, JobId, JobSpec, Millis, Position, RepeatSchedule, RunId,
    Schedule, Step, Workflow,
};

use super::helpers::{cancel, operation, plain_job};
use super::random::Rng;
use crate::fixture::Fixture;
use crate::schema::codec::{decode_row, encode_row};
use crate::schema::command::{BizLog, Dismiss, ExecutionLines, RequestKey, RunRef, SetLimits};
use crate::schema::level::{NEWEST, V0_1_3};
use crate::schema::limits::{KEPT_LOG_BYTES_MAX, Limits};
use crate::schema::row::{JobLogKind, KeptRow, Row};
use crate::{Command, Effect, Key, LogEntry};

const DAY: u64 = 24 * 3600;

#[test]
fn schedule_keeps_its_latest_runs_and_their_logs_however_old_they_are() {
    let mut it = cluster(NEWEST, |_| ());
    let monthly = it.schedule("monthly");
    let runs: Vec<RunId> = (0..25).map(|number| it.trigger(monthly, &[format!("run {number}")])).collect();
    let one_shot = it.one_shot("one-shot", &["gone".into()], Action::ExecuteSuccess);
    it.clean_up_after(400 * DAY);
    assert_eq!(it.retained(monthly), runs[5..]);
    assert_eq!(it.output(runs[5]), ["run 5"]);
    assert!(it.output(runs[4]).is_empty() && it.retained(one_shot.job).is_empty());

    let newest = it.trigger(monthly, &[]);
    it.clean_up_after(1);
    assert_eq!(it.retained(monthly), [&runs[6..], &[newest]].concat());
    assert!(it.output(runs[5]).is_empty());
}

#[test]
fn scheduled_workflow_keeps_the_logs_of_the_steps_of_its_latest_runs() {
    let mut it = cluster(NEWEST, |limits| limits.extension.schedule_runs_min = Some(2));
    let (mut spec, interval) = (plain_job("monthly"), Millis::from_secs(3000 * DAY));
    let step = Step { kind: Some(spec.kind.clone()), ..Step::new("load".parse().unwrap()) };
    spec.extension.workflow = Some(Workflow { steps: vec![step], ..Workflow::default() }.into());
    spec.schedule =
        Schedule::Repeat(RepeatSchedule { interval, count: None, first: Some(it.now + interval) });
    let (monthly, lines) = (it.submit(spec).job, long_log(30));
    let steps = [(); 3].map(|()| it.trigger(monthly, &lines));
    let one_shot = it.one_shot("one-shot", &["gone".into()], Action::ExecuteSuccess);
    it.clean_up_after(400 * DAY);
    assert_eq!(steps.map(|step| it.retained(step.job).len()), [0, 1, 1]);
    assert_eq!(it.output(steps[1]), lines[15..]);
    assert!(it.output(steps[0]).is_empty() && it.retained(one_shot.job).is_empty());

    it.trigger(monthly, &[]);
    it.clean_up_after(1);
    assert_eq!(steps.map(|step| it.output(step).len()), [0, 0, 15]);
    it.entry(vec![cancel(monthly), Command::Delete(operation(monthly))]);
    it.clean_up_after(8 * DAY);
    let is_left = |(key, _): &(Key, Row)| matches!(key, Key::Kept(_) | Key::Job(_) | Key::JobLog(..));
    assert_eq!(it.rows().into_iter().find(is_left), None);
}

#[test]
fn every_child_of_a_fan_out_keeps_its_log_while_there_is_room() {
    for (level, expected) in [(NEWEST, 14), (V0_1_3, 10)] {
        let mut it = cluster(level, |_| ());
        let (mut spec, interval) = (plain_job("monthly"), Millis::from_secs(3000 * DAY));
        let mut step = Step { kind: Some(spec.kind.clone()), ..Step::new("load".parse().unwrap()) };
        (step.fan_out.children, step.fan_out.parallel) = (Children::Shards(14), 1);
        spec.extension.workflow = Some(Workflow { steps: vec![step], ..Workflow::default() }.into());
        spec.schedule =
            Schedule::Repeat(RepeatSchedule { interval, count: None, first: Some(it.now + interval) });
        let monthly = it.submit(spec).job;
        it.run(Command::trigger(operation(monthly)));
        let children = [(); 14].map(|()| it.execute_with_log(&long_log(1), Action::ExecuteSuccess));
        let logged = |it: &Fixture| children.iter().filter(|child| !it.output(**child).is_empty()).count();
        it.clean_up_after(400 * DAY);
        assert_eq!(logged(&it), expected);

        let kept = it.machine.tables().meta().extension.kept_log_bytes;
        it.limit(|limits| limits.job_log_bytes_max = 2 * kept);
        it.clean_up_after(1);
        assert_eq!(logged(&it), 10);
    }
}

#[test]
fn nothing_is_kept_before_the_upgrade_is_finished() {
    let mut it = cluster(17, |_| ());
    let monthly = it.schedule("monthly");
    it.trigger(monthly, &["gone".into()]);
    it.clean_up_after(8 * DAY);
    assert_eq!(it.retained(monthly), []);
    it.raise_level(NEWEST);
    let run = it.trigger(monthly, &[]);
    it.clean_up_after(8 * DAY);
    assert_eq!(it.retained(monthly), [run]);
}

#[test]
fn only_a_new_cluster_gets_the_larger_log_limit() {
    let limit = |it: &Fixture| it.machine.tables().meta().limits.biz_log_bytes_max;
    let mut upgraded = cluster(17, |_| ());
    upgraded.raise_level(NEWEST);
    assert_eq!((limit(&cluster(NEWEST, |_| ())), limit(&upgraded)), (1 << 20, 64 << 10));
}

#[test]
fn lowered_age_or_count_limit_turns_the_default_off_until_it_is_set() {
    let lowerings: [fn(&mut Limits); 5] = [
        |limits| limits.finished_kept = Millis::from_secs(DAY),
        |limits| limits.finished_runs_max = 1000,
        |limits| limits.job_log_kept = Millis::from_secs(DAY),
        |limits| limits.extension.dead_kept = Millis::from_secs(DAY),
        |limits| limits.extension.dead_runs_max = 1000,
    ];
    for lower in lowerings {
        let mut it = cluster(NEWEST, lower);
        let monthly = it.schedule("monthly");
        it.trigger(monthly, &[]);
        it.clean_up_after(8 * DAY);
        assert_eq!(it.retained(monthly), []);
        it.limit(|limits| limits.extension.schedule_runs_min = Some(1));
        let run = it.trigger(monthly, &[]);
        it.clean_up_after(8 * DAY);
        assert_eq!(it.retained(monthly), [run]);
    }
}

#[test]
fn only_the_end_of_a_long_log_is_kept() {
    let mut it = cluster(NEWEST, |_| ());
    let monthly = it.schedule("monthly");
    let lines = long_log(100);
    let run = it.trigger(monthly, &lines);
    it.clean_up_after(8 * DAY);
    assert_eq!(it.output(run), lines[85..]);
    assert!(it.machine.tables().meta().job_log_bytes <= KEPT_LOG_BYTES_MAX);
}

#[test]
fn end_of_a_log_is_kept_while_its_failure_is_open() {
    let mut it = cluster(NEWEST, |_| ());
    let dead = it.one_shot("dead", &["the reason".into()], Action::ExecuteException);
    it.clean_up_after(8 * DAY);
    assert_eq!(it.output(dead), ["the reason"]);
    it.limit(|limits| limits.finished_kept = Millis::from_secs(90 * DAY));
    let dismiss = Dismiss { request: RequestKey::None, run: RunRef::Id(dead), reason: String::new() };
    it.run(Command::Dismiss(dismiss));
    it.clean_up_after(1);
    assert_eq!((it.retained(dead.job), it.output(dead)), (vec![dead], Vec::new()));
}

#[test]
fn kept_runs_go_when_their_schedule_ends_or_the_limit_is_turned_off() {
    let endings: [fn(&mut Fixture, JobId); 3] = [
        |it, job| drop(it.run(cancel(job))),
        |it, job| drop(it.entry(vec![cancel(job), Command::Delete(operation(job))])),
        |it, _| it.limit(|limits| limits.extension.schedule_runs_min = Some(0)),
    ];
    for end in endings {
        let mut it = cluster(NEWEST, |_| ());
        let monthly = it.schedule("monthly");
        let runs: Vec<RunId> = (0..20).map(|_| it.trigger(monthly, &["output".into()])).collect();
        it.clean_up_after(8 * DAY);
        assert_eq!(it.retained(monthly), runs);
        end(&mut it, monthly);
        it.clean_up_after(8 * DAY);
        let is_left = |(key, _): &(Key, Row)| matches!(key, Key::Kept(_) | Key::History(_) | Key::JobLog(..));
        assert_eq!(it.rows().into_iter().find(is_left), None);
    }
}

#[test]
fn size_limits_win_but_purge_the_latest_runs_last() {
    const BYTES_MAX: u64 = 20_000;
    let mut it = cluster(NEWEST, |limits| {
        (limits.extension.finished_bytes_max, limits.job_log_bytes_max) = (BYTES_MAX, 3 * BYTES_MAX);
    });
    let monthly = it.schedule("monthly");
    let small = it.trigger(monthly, &["sent 412 invoices".into()]);
    let verbose: Vec<JobId> = (0..8).map(|number| it.schedule(&format!("verbose-{number}"))).collect();
    for round in 0..20 {
        it.one_shot(&format!("flood-{round}"), &long_log(30), Action::ExecuteSuccess);
        verbose.iter().for_each(|job| _ = it.trigger(*job, &long_log(2)));
        it.clean_up_after(1);
        let tables = it.machine.tables();
        assert!(tables.history_bytes() <= BYTES_MAX && tables.meta().job_log_bytes <= 3 * BYTES_MAX);
        assert_eq!(
            (it.retained(monthly), it.output(small)),
            (vec![small], vec!["sent 412 invoices".to_owned()])
        );
    }
    assert!(verbose.iter().all(|job| (1..20).contains(&it.retained(*job).len())));
}

/// The fixture checks the invariants, which include the totals of the table and a retention record for every other line.
#[test]
fn random_histories_keep_exactly_the_latest_runs() {
    const KEPT: usize = 3;
    for seed in 0..2 {
        let mut rng = Rng(seed);
        let mut it = cluster(NEWEST, |limits| {
            limits.extension.schedule_runs_min = Some(KEPT as u32);
            (limits.finished_runs_max, limits.job_log_kept) =
                (rng.below(6), Millis::from_secs(1 + rng.below(4)));
        });
        let mut schedules: Vec<(JobId, Vec<RunId>)> =
            (0..7).map(|number| (it.schedule(&format!("schedule-{number}")), Vec::new())).collect();
        for step in 0..90 {
            let (job, runs) = &mut schedules[rng.below(7) as usize];
            match rng.below(10) {
                0..5 => runs.push(it.trigger(*job, &long_log(1 + rng.below(19) as usize))),
                5 | 6 => _ = it.one_shot(&format!("job-{step}"), &long_log(1), Action::ExecuteSuccess),
                7 => it.reopen(),
                _ => it.clean_up_after(rng.below(4)),
            }
        }
        it.clean_up_after(8 * DAY);
        for (job, runs) in schedules {
            let latest = &runs[runs.len().saturating_sub(KEPT)..];
            assert_eq!(it.retained(job), latest, "seed {seed}");
            assert!(latest.iter().all(|run| !it.output(*run).is_empty()), "seed {seed}");
        }
        super::determinism::check(&it);
    }
}

#[test]
fn row_has_its_released_bytes() {
    let row = Row::Kept(KeptRow { run_bytes: 300, log_bytes: 90, log_end: Position::new(4, 2) });
    assert_eq!(decode_row(encode_row(&row)).as_ref(), Ok(&row));
    let key = Key::Kept("4.0/7".parse().unwrap());
    expect!["3500000000004000000000000000000007 35010900000000000000fb2c015afc02004000"].assert_eq(&format!(
        "{:x} {:x}",
        bytes::Bytes::from(key.to_bytes()),
        encode_row(&row)
    ));
}

fn cluster(level: u32, edit: impl FnOnce(&mut Limits)) -> Fixture {
    let mut it = Fixture::with_tracker_at(level).checked_at_the_end();
    it.limit(edit);
    it
}

/// Each line has 1,000 bytes.
fn long_log(lines: usize) -> Vec<String> {
    (0..lines).map(|number| format!("{number:01000}")).collect()
}

impl Fixture {
    fn limit(&mut self, edit: impl FnOnce(&mut Limits)) {
        let mut limits = self.machine.tables().meta().limits;
        edit(&mut limits);
        self.run(Command::SetLimits(SetLimits { limits, expected: None }));
    }

    /// Submits a schedule that is not due during a test.
    fn schedule(&mut self, task: &str) -> JobId {
        let interval = Millis::from_secs(3000 * DAY);
        let repeat = RepeatSchedule { interval, count: None, first: Some(self.now + interval) };
        self.submit(JobSpec { schedule: Schedule::Repeat(repeat), ..plain_job(task) }).job
    }

    fn trigger(&mut self, job: JobId, lines: &[String]) -> RunId {
        self.run(Command::trigger(operation(job)));
        self.execute_with_log(lines, Action::ExecuteSuccess)
    }

    fn one_shot(&mut self, task: &str, lines: &[String], action: Action) -> RunId {
        let mut spec = plain_job(task);
        spec.retry.retries_max = 0;
        self.submit(spec);
        self.execute_with_log(lines, action)
    }

    fn execute_with_log(&mut self, lines: &[String], action: Action) -> RunId {
        let (push, at) = (self.only_push(), self.now);
        for (index, chunk) in lines.chunks(7).enumerate() {
            let line = |text: &String| BizLogLine { at, level: BizLogLevel::Info, text: text.clone() };
            let (execution, first) = (push.execution, 7 * index as u64);
            let lines = vec![ExecutionLines { execution, first, lines: chunk.iter().map(line).collect() }];
            self.run(Command::BizLog(BizLog { lines }));
        }
        self.complete(&push, action);
        push.run
    }

    /// Repeats the cleanup until it has nothing more to do and the sweep has seen every kept row.
    fn clean_up_after(&mut self, seconds: u64) {
        self.advance_ms(seconds * 1000);
        let mut idle_passes = 0;
        for _ in 0..10_000 {
            let applied = self.apply(LogEntry::new(self.now, [Command::Expire]));
            if applied.effects.contains(&Effect::MoreToExpire) {
                idle_passes = 0;
            } else if self.machine.tables().meta().extension.kept_swept.is_none() {
                idle_passes += 1;
            }
            if idle_passes == 2 {
                return self.check();
            }
        }
        panic!("the cleanup does not end");
    }

    fn retained(&self, job: JobId) -> Vec<RunId> {
        let of_job = |(key, _)| if let Key::History(run) = key { Some(run) } else { None };
        self.rows().into_iter().filter_map(of_job).filter(|run| run.job == job).collect()
    }

    fn output(&self, run: RunId) -> Vec<String> {
        let mut lines = Vec::new();
        for row in self.rows() {
            if let (Key::JobLog(of, _), Row::JobLog(row)) = row
                && of == run
                && let JobLogKind::Biz { text, .. } = row.kind
            {
                lines.push(text);
            }
        }
        lines
    }
}
