//! Tests the run summaries and the alarms that the state machine writes when a run ends.

mod changed_causes;
mod deleted_jobs;

use std::sync::Arc;

use raftsman_domain::{AlarmRule, AlarmSubject, JobSpec, Timestamp};

use crate::fixture::Fixture;
use crate::schema::alarm::AlarmRow;
use crate::schema::command::{AlarmChange, AlarmState};
use crate::schema::job_alarm::{AlarmJob, SetJobAlarms};
use crate::schema::level::{HEALTH, NEWEST};
use crate::schema::limits::{ALARM_QUEUE_MAX, ALARM_QUEUE_MERGE_FROM, ALARM_QUEUE_PER_ALARM_MAX};
use crate::schema::row::{FinalState, Row};
use crate::schema::run_summary::RunSummaryRow;
use crate::schema::target::{SetTarget, TargetFormat, TargetRoute, TargetRow, WriteOnly};
use crate::{Command, Envelope, Key, LogEntry, ReadRows};

/// Returns a fixture with one TaskTracker in the node group `trade`. The first job gets the id 2.0.
fn at_level(level: u32) -> Fixture {
    let mut it = Fixture::at_level(level).checked_at_the_end();
    it.play("at 0 online w1 trade 200");
    it
}

impl Fixture {
    /// Applies a script line after `edit` has changed the jobs that it submits.
    fn play_with(&mut self, line: &str, edit: impl Fn(&mut JobSpec)) {
        let mut entry = self.parse(line);
        for Envelope { command, .. } in &mut entry.commands {
            if let Command::Submit(submit) = command {
                submit.jobs.iter_mut().for_each(|spec| edit(Arc::make_mut(spec)));
            }
        }
        self.apply(entry);
    }

    /// Starts all runs that are due, and ends them with `outcome`, in which `{n}` is the execution's id.
    fn execute(&mut self, at: u64, outcome: &str) {
        loop {
            self.play(&format!("at {at} tick + dispatch w1 100"));
            let executing = self.machine.tables().indexes().executing_after(None);
            let results: Vec<String> = executing
                .map(|(id, _)| format!("{id} {}", outcome.replace("{n}", &id.to_string())))
                .collect();
            if results.is_empty() {
                return;
            }
            self.play(&format!("at {at} complete {}", results.join(" , ")));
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
}

#[test]
fn nothing_is_recorded_below_level_8() {
    let mut it = at_level(7);
    it.play("at 0 submit nightly trade every=1000 , once trade");
    it.execute(0, "failed error=boom");
    assert_eq!(it.summary(), None);
    assert!(it.alarms(AlarmRule::JobFailed).is_empty());
    assert!(it.alarms(AlarmRule::RunFailures).is_empty());
}

#[test]
fn periodic_job_alarms_after_its_failures_in_a_row_and_recovers_on_success() {
    let mut it = at_level(NEWEST);
    it.play_with("at 0 submit nightly trade every=1000", |spec| spec.extension.notify.failures_in_a_row = 2);
    it.execute(0, "failed error=first");
    assert!(it.alarms(AlarmRule::JobFailed).is_empty());
    it.execute(1000, "exception error=second");
    let (subject, raised) = it.alarms(AlarmRule::JobFailed).remove(0);
    assert_eq!(subject.as_str(), "trade/nightly");
    assert_eq!(raised.reading.text, "job nightly in node group trade failed 2 times in a row: second");
    assert_eq!(raised.extension.job.as_ref().unwrap().run, Some("2.0/1".parse().unwrap()));
    it.execute(2000, "failed error=third");
    let refreshed = it.only_alarm(AlarmRule::JobFailed);
    assert_eq!((refreshed.id, refreshed.reading.value), (raised.id, 3));

    it.execute(3000, "success");
    assert_eq!(it.only_alarm(AlarmRule::JobFailed).recovered, Some(Timestamp::from_millis(3000)));
    assert_eq!(
        it.only_alarm(AlarmRule::JobFailed).reading.text,
        "a later run succeeded; job nightly in node group trade failed 3 times in a row: third"
    );
    let summary = it.summary().unwrap();
    let recent: Vec<_> = summary.recent.iter().map(|run| run.final_state).collect();
    assert_eq!(recent, [FinalState::Succeeded, FinalState::Failed, FinalState::Dead, FinalState::Failed]);
    assert_eq!((summary.failures_in_a_row, summary.last_error.as_str()), (0, "third"));
}

#[test]
fn silence_of_a_node_group_covers_the_alarms_of_its_jobs() {
    let cases = [(NEWEST, "trade", true), (NEWEST, "stock", false), (HEALTH - 1, "trade", false)];
    for (level, group, is_covered) in cases {
        let mut it = at_level(level);
        it.play(&format!("at 0 silence job_failed {group} until=5000"));
        it.play("at 0 submit nightly trade every=1000");
        it.execute(0, "failed error=boom");
        it.execute(1000, "success");
        assert_eq!(it.only_alarm(AlarmRule::JobFailed).silenced, is_covered, "{level} {group}");
    }
}

#[test]
fn run_whose_retries_are_cut_short_counts_as_failed() {
    let mut it = at_level(NEWEST);
    it.play("at 0 submit nightly trade every=1000 retries=3 delay=5000");
    it.execute(0, "exception error=boom");
    assert_eq!(it.only_alarm(AlarmRule::JobFailed).extension.job.unwrap().error, "boom");
}

#[test]
fn cancelled_run_and_job_that_opted_out_raise_no_alarm() {
    let mut it = at_level(NEWEST);
    it.play("at 0 submit nightly trade every=1000");
    it.play("at 0 tick + dispatch w1 1");
    it.play("at 1 cancel trade/nightly");
    it.play_with("at 1 submit quiet trade every=1000 , once trade", |spec| {
        spec.extension.notify.on_failure = false;
    });
    it.execute(1, "failed error=boom");
    assert_eq!(it.summary().unwrap().failures_in_a_row, 0);
    assert!(it.alarms(AlarmRule::JobFailed).is_empty());
    assert!(it.alarms(AlarmRule::RunFailures).is_empty());
}

#[test]
fn failure_after_a_success_notifies_again_and_survives_a_stale_recovery() {
    let mut it = at_level(NEWEST);
    it.play("at 0 submit nightly trade every=1000");
    it.execute(0, "failed");
    let first = it.only_alarm(AlarmRule::JobFailed);
    it.play(&format!("at 1 told job_failed trade/nightly {} ops raised", first.id));
    it.execute(1000, "success");
    it.execute(2000, "failed");
    let second = it.only_alarm(AlarmRule::JobFailed);
    assert!(second.id != first.id && second.notified.is_empty(), "{second:?}");

    for (seen, stays_raised) in [(first, true), (second, false)] {
        let subject = "trade/nightly".parse().unwrap();
        let change = AlarmChange { rule: AlarmRule::JobFailed, subject, to: AlarmState::Recovered };
        let changes = vec![(change, seen.extension.job.map(|job| *job))];
        let commands = vec![Command::SetJobAlarms(SetJobAlarms { changes })];
        it.apply(LogEntry::new(Timestamp::from_millis(2001), commands));
        assert_eq!(it.only_alarm(AlarmRule::JobFailed).is_raised(), stays_raised);
    }
}

#[test]
fn one_shot_failures_that_differ_in_numbers_share_an_alarm_per_owner() {
    let mut it = at_level(NEWEST);
    it.play("at 0 submit a trade , b trade , c trade");
    it.execute(0, "failed error=order:{n}");
    let alarm = it.only_alarm(AlarmRule::RunFailures);
    assert_eq!((alarm.reading.value, alarm.extension.job.unwrap().task_id.as_str()), (3, "c"));
    it.play_with("at 1 submit d trade", |spec| spec.extension.owner = Some("billing".parse().unwrap()));
    it.execute(1, "failed error=order:{n}");
    assert_eq!(it.alarms(AlarmRule::RunFailures).len(), 2);
}

#[test]
fn only_tags_that_a_route_names_separate_one_shot_failures() {
    let mut it = at_level(NEWEST);
    let target = TargetRow {
        format: TargetFormat::Webhook,
        url: WriteOnly::new("https://ops.example/".into()),
        secret: WriteOnly::default(),
        recipients: Vec::new(),
        route: TargetRoute { tags: vec!["eu".parse().unwrap()], ..TargetRoute::default() },
    };
    let set = SetTarget { name: "europe".parse().unwrap(), target: Some(Box::new(target)) };
    it.apply(LogEntry::new(Timestamp::from_millis(0), [Command::SetTarget(set)]));
    for n in 0..20 {
        let tags = [if n < 5 { "eu" } else { "asia" }.to_owned(), format!("order-{n}")];
        it.play_with(&format!("at 0 submit t{n} trade"), |spec| {
            spec.extension.tags = tags.iter().map(|tag| tag.parse().unwrap()).collect();
        });
    }
    it.execute(0, "failed error=boom");
    let mut counts: Vec<i64> =
        it.alarms(AlarmRule::RunFailures).iter().map(|(_, row)| row.reading.value).collect();
    counts.sort_unstable();
    assert_eq!(counts, [5, 15]);
}

#[test]
fn failures_with_one_origin_share_the_subject_of_their_first_message() {
    let (mut plain, mut it) = (at_level(NEWEST), at_level(NEWEST));
    plain.play("at 0 submit ann trade");
    plain.execute(0, "failed error=ann");
    for (task, line) in [("ann", 7), ("bob", 7), ("cem", 7), ("dora", 9)] {
        it.play(&format!("at 0 submit {task} trade"));
        it.execute(0, &format!("failed error={task} origin=E,app.py,send,{line}"));
    }
    let (subject, _) = plain.alarms(AlarmRule::RunFailures).remove(0);
    let alarms = it.alarms(AlarmRule::RunFailures);
    let mut counts = Vec::from_iter(alarms.iter().map(|(own, row)| (*own == subject, row.reading.value)));
    counts.sort_unstable();
    assert_eq!(counts, [(false, 1), (true, 3)]);
}

#[test]
fn many_different_errors_become_six_alarms() {
    let mut it = at_level(NEWEST);
    for n in 1..=50 {
        it.play(&format!("at {n} submit t{n} trade"));
        it.execute(n, &format!("failed error={}", "x".repeat(n as usize)));
    }
    let alarms = it.alarms(AlarmRule::RunFailures);
    let counts: Vec<i64> = alarms.iter().map(|(_, row)| row.reading.value).collect();
    assert_eq!(counts, [1, 1, 1, 1, 1, 45]);
    assert!(alarms[5].0.as_str().starts_with("trade/k#") && alarms[5].0.as_str().ends_with("-other"));
}

#[test]
fn alarm_does_not_shift_the_ids_of_its_entry() {
    let mut it = at_level(NEWEST);
    it.play("at 0 submit a trade + dispatch w1 1");
    it.play("at 1 complete 2.1 failed + submit b trade");
    assert!(it.only_alarm(AlarmRule::RunFailures).is_raised());
    let found = it.machine.tables().find_job(&"trade".parse().unwrap(), &"b".parse().unwrap());
    assert_eq!(found.unwrap(), Some("3.0".parse().unwrap()));
}

#[test]
fn full_rule_reports_failures_in_its_overflow_alarm_until_alarms_have_recovered() {
    let mut it = at_level(NEWEST);
    for n in 0..1005 {
        it.play(&format!("at 0 submit t{n} trade every=1000000"));
    }
    it.execute(0, "failed");
    let alarms = it.alarms(AlarmRule::JobFailed);
    let (subject, overflow) = &alarms[0];
    assert_eq!((alarms.len(), subject.as_str()), (1000, AlarmJob::OVERFLOW_SUBJECT));
    assert_eq!(overflow.extension.job.as_ref().unwrap().task_id.as_str(), "t1004");

    it.play("at 1 trigger trade/t0");
    it.execute(1, "success");
    it.play("at 70000 submit late trade every=1000000");
    it.execute(70_000, "failed");
    let alarms = it.alarms(AlarmRule::JobFailed);
    let has = |name: &str| alarms.iter().any(|(subject, _)| subject.as_str() == name);
    assert_eq!((alarms.len(), has("trade/late"), has("trade/t0")), (1000, true, false));
}

#[test]
fn batch_of_failures_scans_the_alarms_of_a_full_rule_once() {
    let mut it = at_level(NEWEST);
    let submit = |prefix: &str, count: usize| {
        let jobs = Vec::from_iter((0..count).map(|n| format!("{prefix}{n} trade every=1000000")));
        format!("at 0 submit {}", jobs.join(" , "))
    };
    it.play(&submit("t", 1005));
    it.execute(0, "failed");
    it.flush();
    it.play(&submit("u", 100));
    it.base.take_rows_read();
    it.execute(0, "failed");
    let rows_read = it.base.take_rows_read();
    assert!(rows_read < 2_000, "{rows_read} rows for 100 failures");
}

#[test]
fn full_rule_has_room_for_another_node_group_from_level_17_on() {
    for (level, expected) in [(16, 0), (NEWEST, 20)] {
        let mut it = at_level(level);
        for n in 0..1005 {
            it.play(&format!("at 0 submit t{n} trade every=1000000"));
        }
        it.execute(0, "failed");
        it.play("at 1 online w2 payroll 200");
        for n in 0..25 {
            it.play(&format!("at 1 submit p{n} payroll every=1000000"));
        }
        it.play("at 1 tick + dispatch w2 100");
        it.execute(1, "failed");
        let alarms = it.alarms(AlarmRule::JobFailed);
        let own = alarms.iter().filter(|(subject, _)| subject.as_str().starts_with("payroll/"));
        assert_eq!(own.count(), expected);
        it.check();
    }
}

#[test]
fn earlier_failures_are_queued_from_level_15_on_and_the_oldest_are_merged() {
    for (level, queued) in [(HEALTH - 1, 0), (NEWEST, ALARM_QUEUE_PER_ALARM_MAX)] {
        let mut it = at_level(level);
        it.play("at 0 submit nightly trade every=1000");
        for flap in 0..12 {
            it.execute(flap * 2000, &format!("failed error=flap{flap}"));
            it.execute(flap * 2000 + 1000, "success");
        }
        let rows = it.queued();
        assert_eq!(rows.len(), queued);
        if let Some(oldest) = rows.first() {
            assert_eq!(oldest.extension.job.as_ref().unwrap().error, "flap3");
            assert_eq!(oldest.merged_for(&"ops".parse().unwrap()), 3);
        }
        it.check();
    }
}

#[test]
fn alarm_of_a_replaced_job_is_closed_and_queued() {
    let mut it = at_level(NEWEST);
    for (at, error) in [(0, "old"), (1, "new")] {
        it.play(&format!("at {at} submit nightly trade every=1000"));
        it.execute(at, &format!("failed error={error}"));
        it.play(&format!("at {at} cancel trade/nightly"));
    }
    assert_eq!(
        it.queued()[0].reading.text,
        "closed because another job took its place; job nightly in node group trade failed: old"
    );
}

#[test]
fn full_queue_merges_into_the_next_occasion_and_keeps_alarms_that_it_cannot_take() {
    let mut it = at_level(NEWEST);
    let mut flap = |subject: usize| {
        it.play(&format!("at 1 raise backlog_age g{subject} + recover backlog_age g{subject}"));
    };
    let subjects = ALARM_QUEUE_MERGE_FROM / ALARM_QUEUE_PER_ALARM_MAX;
    (0..=ALARM_QUEUE_PER_ALARM_MAX).flat_map(|_| 0..subjects).chain([0, 0]).for_each(&mut flap);
    assert_eq!(it.queued().len(), ALARM_QUEUE_MERGE_FROM);
    assert_eq!(it.alarms(AlarmRule::BacklogAge)[0].1.merged_for(&"ops".parse().unwrap()), 2);

    // Beyond five errors, each new one evicts a recovered alarm.
    let mut fail = |number: usize| {
        let error: String = format!("{number:b}").replace('0', "x").replace('1', "y");
        it.play(&format!("at 2 submit t{number} trade"));
        it.execute(2, &format!("failed error={error}"));
        let raised = it.alarms(AlarmRule::RunFailures).into_iter().filter(|(_, row)| row.is_raised());
        let changes = raised.map(|(subject, row)| {
            let change = AlarmChange { rule: AlarmRule::RunFailures, subject, to: AlarmState::Recovered };
            (change, row.extension.job.map(|job| *job))
        });
        let commands = vec![Command::SetJobAlarms(SetJobAlarms { changes: changes.collect() })];
        it.apply(LogEntry::new(Timestamp::from_millis(2), commands));
    };
    (0..5 + ALARM_QUEUE_MAX - ALARM_QUEUE_MERGE_FROM + 1).for_each(&mut fail);
    let alarms = it.alarms(AlarmRule::RunFailures);
    assert_eq!((it.queued().len(), alarms.len()), (ALARM_QUEUE_MAX, 6));
    assert!(alarms[5].0.as_str().ends_with("-other"));
}

#[test]
fn queued_recovery_outlasts_the_longest_silence_and_other_occasions_last_a_week() {
    const DAY: u64 = 24 * 3600 * 1000;
    let mut it = at_level(NEWEST);
    it.play("at 1 raise backlog_age trade");
    let told = it.only_alarm(AlarmRule::BacklogAge).id;
    it.play(&format!("at 1 told backlog_age trade {told} ops raised + recover backlog_age trade"));
    it.play("at 1 raise dead_run trade + recover dead_run trade + raise dead_run trade");
    for (day, expected) in [(8, vec![told]), (96, vec![told]), (98, vec![])] {
        it.play(&format!("at {} expire", day * DAY));
        assert_eq!(it.queued().iter().map(|row| row.id).collect::<Vec<_>>(), expected, "day {day}");
    }
}
