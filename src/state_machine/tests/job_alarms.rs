//! Tests the run summaries and the alarms that the state machine writes when a run ends.

use std::sync::Arc;

use raftsman_domain::{AlarmRule, AlarmSubject, JobSpec, Timestamp};

use super::script::{self, Names};
use crate::schema::alarm::AlarmRow;
use crate::schema::command::{AlarmChange, AlarmState};
use crate::schema::job_alarm::{AlarmJob, SetJobAlarms};
use crate::schema::level::HEALTH;
use crate::schema::limits::{ALARM_QUEUE_MAX, ALARM_QUEUE_MERGE_FROM, ALARM_QUEUE_PER_ALARM_MAX};
use crate::schema::row::{FinalState, Row};
use crate::schema::run_summary::RunSummaryRow;
use crate::schema::target::{SetTarget, TargetFormat, TargetRoute, TargetRow, WriteOnly};
use crate::{Command, EmptyBaseStore, Key, LogEntry, StateMachine};

/// A state machine with one TaskTracker in the node group `trade`. The first job gets the id 2.0.
struct Harness {
    machine: StateMachine,
    names: Names,
}

impl Harness {
    fn at_level(level: u32) -> Harness {
        let machine = StateMachine::open(Arc::new(EmptyBaseStore)).unwrap();
        let mut harness = Harness { machine, names: Names::default() };
        harness.run(&format!("at 0 level {level} + online w1 trade 200"));
        harness
    }

    fn apply(&mut self, entry: &LogEntry) {
        let applied = self.machine.apply(self.machine.applied_index() + 1, entry).unwrap();
        self.names.remember(entry, &applied);
    }

    fn run(&mut self, line: &str) {
        self.run_with(line, |_| ());
    }

    /// Applies a script line after `edit` has changed the jobs that it submits.
    fn run_with(&mut self, line: &str, edit: impl Fn(&mut JobSpec)) {
        let mut entry = script::entry(line, &self.names, self.machine.tables().meta().limits);
        for command in &mut entry.commands {
            if let Command::Submit(submit) = command {
                submit.jobs.iter_mut().for_each(|spec| edit(Arc::make_mut(spec)));
            }
        }
        self.apply(&entry);
    }

    /// Starts all runs that are due, and ends them with `outcome`, in which `{n}` is the execution's id.
    fn execute(&mut self, at: u64, outcome: &str) {
        loop {
            self.run(&format!("at {at} tick + dispatch w1 100"));
            let executing = self.machine.tables().indexes().executing_after(None);
            let results: Vec<String> = executing
                .map(|(id, _)| format!("{id} {}", outcome.replace("{n}", &id.to_string())))
                .collect();
            if results.is_empty() {
                return;
            }
            self.run(&format!("at {at} complete {}", results.join(" , ")));
        }
    }

    fn alarms(&self, rule: AlarmRule) -> Vec<(AlarmSubject, AlarmRow)> {
        let (from, to) = Key::alarms_of(rule);
        let rows = self.machine.tables().scan(std::ops::Bound::Included(&from), &to);
        rows.map(|row| match row.unwrap() {
            (Key::Alarm(_, subject), Row::Alarm(row)) => (subject, *row),
            other => panic!("{other:?} is not an alarm"),
        })
        .collect()
    }

    fn queued(&self) -> Vec<AlarmRow> {
        let (from, to) = Key::queued_alarms();
        let rows = self.machine.tables().scan(std::ops::Bound::Included(&from), &to);
        rows.map(|row| match row.unwrap() {
            (_, Row::Alarm(row)) => *row,
            other => panic!("{other:?} is not an alarm"),
        })
        .collect()
    }

    fn only_alarm(&self, rule: AlarmRule) -> AlarmRow {
        let mut alarms = self.alarms(rule);
        assert_eq!(alarms.len(), 1, "{alarms:?}");
        alarms.remove(0).1
    }

    fn summary(&self) -> Option<Arc<RunSummaryRow>> {
        self.machine.tables().run_summary("2.0".parse().unwrap()).unwrap()
    }

    fn check(&self) {
        let violations: Vec<String> = self.machine.check().unwrap().iter().map(ToString::to_string).collect();
        assert!(violations.is_empty(), "{violations:#?}");
    }
}

#[test]
fn nothing_is_recorded_below_level_8() {
    let mut harness = Harness::at_level(7);
    harness.run("at 0 submit nightly trade every=1000 , once trade");
    harness.execute(0, "failed error=boom");
    assert_eq!(harness.summary(), None);
    assert!(harness.alarms(AlarmRule::JobFailed).is_empty());
    assert!(harness.alarms(AlarmRule::RunFailures).is_empty());
}

#[test]
fn periodic_job_alarms_after_its_failures_in_a_row_and_recovers_on_success() {
    let mut harness = Harness::at_level(8);
    harness
        .run_with("at 0 submit nightly trade every=1000", |spec| spec.extension.notify.failures_in_a_row = 2);
    harness.execute(0, "failed error=first");
    assert!(harness.alarms(AlarmRule::JobFailed).is_empty());
    harness.execute(1000, "exception error=second");
    let (subject, raised) = harness.alarms(AlarmRule::JobFailed).remove(0);
    assert_eq!(subject.as_str(), "trade/nightly");
    assert_eq!(raised.reading.text, "job nightly in node group trade failed 2 times in a row: second");
    assert_eq!(raised.extension.job.as_ref().unwrap().run, Some("2.0/1".parse().unwrap()));
    harness.execute(2000, "failed error=third");
    let refreshed = harness.only_alarm(AlarmRule::JobFailed);
    assert_eq!((refreshed.id, refreshed.reading.value), (raised.id, 3));

    harness.execute(3000, "success");
    assert_eq!(harness.only_alarm(AlarmRule::JobFailed).recovered, Some(Timestamp::from_millis(3000)));
    assert_eq!(
        harness.only_alarm(AlarmRule::JobFailed).reading.text,
        "a later run succeeded; job nightly in node group trade failed 3 times in a row: third"
    );
    let summary = harness.summary().unwrap();
    let recent: Vec<_> = summary.recent.iter().map(|run| run.final_state).collect();
    assert_eq!(recent, [FinalState::Succeeded, FinalState::Failed, FinalState::Dead, FinalState::Failed]);
    assert_eq!((summary.failures_in_a_row, summary.last_error.as_str()), (0, "third"));
    harness.check();
}

#[test]
fn silence_of_a_node_group_covers_the_alarms_of_its_jobs() {
    let cases = [(HEALTH, "trade", true), (HEALTH, "stock", false), (HEALTH - 1, "trade", false)];
    for (level, group, is_covered) in cases {
        let mut harness = Harness::at_level(level);
        harness.run(&format!("at 0 silence job_failed {group} until=5000"));
        harness.run("at 0 submit nightly trade every=1000");
        harness.execute(0, "failed error=boom");
        harness.execute(1000, "success");
        assert_eq!(harness.only_alarm(AlarmRule::JobFailed).silenced, is_covered, "{level} {group}");
    }
}

#[test]
fn run_whose_retries_are_cut_short_counts_as_failed() {
    let mut harness = Harness::at_level(8);
    harness.run("at 0 submit nightly trade every=1000 retries=3 delay=5000");
    harness.execute(0, "exception error=boom");
    assert_eq!(harness.only_alarm(AlarmRule::JobFailed).extension.job.unwrap().error, "boom");
}

#[test]
fn cancelled_run_and_job_that_opted_out_raise_no_alarm() {
    let mut harness = Harness::at_level(8);
    harness.run("at 0 submit nightly trade every=1000");
    harness.run("at 0 tick + dispatch w1 1");
    harness.run("at 1 cancel trade/nightly");
    harness.run_with("at 1 submit quiet trade every=1000 , once trade", |spec| {
        spec.extension.notify.on_failure = false;
    });
    harness.execute(1, "failed error=boom");
    assert_eq!(harness.summary().unwrap().failures_in_a_row, 0);
    assert!(harness.alarms(AlarmRule::JobFailed).is_empty());
    assert!(harness.alarms(AlarmRule::RunFailures).is_empty());
}

#[test]
fn failure_after_a_success_notifies_again_and_survives_a_stale_recovery() {
    let mut harness = Harness::at_level(8);
    harness.run("at 0 submit nightly trade every=1000");
    harness.execute(0, "failed");
    let first = harness.only_alarm(AlarmRule::JobFailed);
    harness.run(&format!("at 1 told job_failed trade/nightly {} ops raised", first.id));
    harness.execute(1000, "success");
    harness.execute(2000, "failed");
    let second = harness.only_alarm(AlarmRule::JobFailed);
    assert!(second.id != first.id && second.notified.is_empty(), "{second:?}");

    for (seen, stays_raised) in [(first, true), (second, false)] {
        let subject = "trade/nightly".parse().unwrap();
        let change = AlarmChange { rule: AlarmRule::JobFailed, subject, to: AlarmState::Recovered };
        let changes = vec![(change, seen.extension.job.map(|job| *job))];
        let commands = vec![Command::SetJobAlarms(SetJobAlarms { changes })];
        harness.apply(&LogEntry { at: Timestamp::from_millis(2001), commands });
        assert_eq!(harness.only_alarm(AlarmRule::JobFailed).is_raised(), stays_raised);
    }
}

#[test]
fn one_shot_failures_that_differ_in_numbers_share_an_alarm_per_owner() {
    let mut harness = Harness::at_level(8);
    harness.run("at 0 submit a trade , b trade , c trade");
    harness.execute(0, "failed error=order:{n}");
    let alarm = harness.only_alarm(AlarmRule::RunFailures);
    assert_eq!((alarm.reading.value, alarm.extension.job.unwrap().task_id.as_str()), (3, "c"));
    harness.run_with("at 1 submit d trade", |spec| spec.extension.owner = Some("billing".parse().unwrap()));
    harness.execute(1, "failed error=order:{n}");
    assert_eq!(harness.alarms(AlarmRule::RunFailures).len(), 2);
    harness.check();
}

#[test]
fn only_tags_that_a_route_names_separate_one_shot_failures() {
    let mut harness = Harness::at_level(8);
    let target = TargetRow {
        format: TargetFormat::Webhook,
        url: WriteOnly::new("https://ops.example/".into()),
        secret: WriteOnly::default(),
        recipients: Vec::new(),
        route: TargetRoute { tags: vec!["eu".parse().unwrap()], ..TargetRoute::default() },
    };
    let set = SetTarget { name: "europe".parse().unwrap(), target: Some(Box::new(target)) };
    harness.apply(&LogEntry { at: Timestamp::from_millis(0), commands: vec![Command::SetTarget(set)] });
    for n in 0..20 {
        let tags = [if n < 5 { "eu" } else { "asia" }.to_owned(), format!("order-{n}")];
        harness.run_with(&format!("at 0 submit t{n} trade"), |spec| {
            spec.extension.tags = tags.iter().map(|tag| tag.parse().unwrap()).collect();
        });
    }
    harness.execute(0, "failed error=boom");
    let mut counts: Vec<i64> =
        harness.alarms(AlarmRule::RunFailures).iter().map(|(_, row)| row.reading.value).collect();
    counts.sort_unstable();
    assert_eq!(counts, [5, 15]);
}

#[test]
fn many_different_errors_become_six_alarms() {
    let mut harness = Harness::at_level(8);
    for n in 1..=50 {
        harness.run(&format!("at {n} submit t{n} trade"));
        harness.execute(n, &format!("failed error={}", "x".repeat(n as usize)));
    }
    let alarms = harness.alarms(AlarmRule::RunFailures);
    let counts: Vec<i64> = alarms.iter().map(|(_, row)| row.reading.value).collect();
    assert_eq!(counts, [1, 1, 1, 1, 1, 45]);
    assert!(alarms[5].0.as_str().starts_with("trade/k#") && alarms[5].0.as_str().ends_with("-other"));
}

#[test]
fn alarm_does_not_shift_the_ids_of_its_entry() {
    let mut harness = Harness::at_level(8);
    harness.run("at 0 submit a trade + dispatch w1 1");
    harness.run("at 1 complete 2.1 failed + submit b trade");
    assert!(harness.only_alarm(AlarmRule::RunFailures).is_raised());
    let found = harness.machine.tables().find_job(&"trade".parse().unwrap(), &"b".parse().unwrap());
    assert_eq!(found.unwrap(), Some("3.0".parse().unwrap()));
}

#[test]
fn full_rule_reports_failures_in_its_overflow_alarm_until_alarms_have_recovered() {
    let mut harness = Harness::at_level(8);
    for n in 0..1005 {
        harness.run(&format!("at 0 submit t{n} trade every=1000000"));
    }
    harness.execute(0, "failed");
    let alarms = harness.alarms(AlarmRule::JobFailed);
    let (subject, overflow) = &alarms[0];
    assert_eq!((alarms.len(), subject.as_str()), (1000, AlarmJob::OVERFLOW_SUBJECT));
    assert_eq!(overflow.extension.job.as_ref().unwrap().task_id.as_str(), "t1004");

    harness.run("at 1 trigger trade/t0");
    harness.execute(1, "success");
    harness.run("at 70000 submit late trade every=1000000");
    harness.execute(70_000, "failed");
    let alarms = harness.alarms(AlarmRule::JobFailed);
    let has = |name: &str| alarms.iter().any(|(subject, _)| subject.as_str() == name);
    assert_eq!((alarms.len(), has("trade/late"), has("trade/t0")), (1000, true, false));
    harness.check();
}

#[test]
fn earlier_failures_are_queued_from_level_15_on_and_the_oldest_are_merged() {
    for (level, queued) in [(HEALTH - 1, 0), (HEALTH, ALARM_QUEUE_PER_ALARM_MAX)] {
        let mut harness = Harness::at_level(level);
        harness.run("at 0 submit nightly trade every=1000");
        for flap in 0..12 {
            harness.execute(flap * 2000, &format!("failed error=flap{flap}"));
            harness.execute(flap * 2000 + 1000, "success");
        }
        let rows = harness.queued();
        assert_eq!(rows.len(), queued);
        if let Some(oldest) = rows.first() {
            assert_eq!(oldest.extension.job.as_ref().unwrap().error, "flap3");
            assert_eq!(oldest.merged_for(&"ops".parse().unwrap()), 3);
        }
        harness.check();
    }
}

#[test]
fn alarm_of_a_replaced_job_is_closed_and_queued() {
    let mut harness = Harness::at_level(HEALTH);
    for (at, error) in [(0, "old"), (1, "new")] {
        harness.run(&format!("at {at} submit nightly trade every=1000"));
        harness.execute(at, &format!("failed error={error}"));
        harness.run(&format!("at {at} cancel trade/nightly"));
    }
    assert_eq!(
        harness.queued()[0].reading.text,
        "closed because another job took its place; job nightly in node group trade failed: old"
    );
    harness.check();
}

#[test]
fn full_queue_merges_into_the_next_occasion_and_keeps_alarms_that_it_cannot_take() {
    let mut harness = Harness::at_level(HEALTH);
    let mut flap = |subject: usize| {
        harness.run(&format!("at 1 raise backlog_age g{subject} + recover backlog_age g{subject}"));
    };
    let subjects = ALARM_QUEUE_MERGE_FROM / ALARM_QUEUE_PER_ALARM_MAX;
    (0..=ALARM_QUEUE_PER_ALARM_MAX).flat_map(|_| 0..subjects).chain([0, 0]).for_each(&mut flap);
    assert_eq!(harness.queued().len(), ALARM_QUEUE_MERGE_FROM);
    assert_eq!(harness.alarms(AlarmRule::BacklogAge)[0].1.merged_for(&"ops".parse().unwrap()), 2);

    // Beyond five errors, each new one evicts a recovered alarm.
    let mut fail = |number: usize| {
        let error: String = format!("{number:b}").replace('0', "x").replace('1', "y");
        harness.run(&format!("at 2 submit t{number} trade"));
        harness.execute(2, &format!("failed error={error}"));
        let raised = harness.alarms(AlarmRule::RunFailures).into_iter().filter(|(_, row)| row.is_raised());
        let changes = raised.map(|(subject, row)| {
            let change = AlarmChange { rule: AlarmRule::RunFailures, subject, to: AlarmState::Recovered };
            (change, row.extension.job.map(|job| *job))
        });
        let commands = vec![Command::SetJobAlarms(SetJobAlarms { changes: changes.collect() })];
        harness.apply(&LogEntry { at: Timestamp::from_millis(2), commands });
    };
    (0..5 + ALARM_QUEUE_MAX - ALARM_QUEUE_MERGE_FROM + 1).for_each(&mut fail);
    let alarms = harness.alarms(AlarmRule::RunFailures);
    assert_eq!((harness.queued().len(), alarms.len()), (ALARM_QUEUE_MAX, 6));
    assert!(alarms[5].0.as_str().ends_with("-other"));
    harness.check();
}

#[test]
fn queued_recovery_outlasts_the_longest_silence_and_other_occasions_last_a_week() {
    const DAY: u64 = 24 * 3600 * 1000;
    let mut harness = Harness::at_level(HEALTH);
    harness.run("at 1 raise backlog_age trade");
    let told = harness.only_alarm(AlarmRule::BacklogAge).id;
    harness.run(&format!("at 1 told backlog_age trade {told} ops raised + recover backlog_age trade"));
    harness.run("at 1 raise dead_run trade + recover dead_run trade + raise dead_run trade");
    for (day, expected) in [(8, vec![told]), (96, vec![told]), (98, vec![])] {
        harness.run(&format!("at {} expire", day * DAY));
        assert_eq!(harness.queued().iter().map(|row| row.id).collect::<Vec<_>>(), expected, "day {day}");
    }
    harness.check();
}
