//! No row quotes the error of a deleted job once retention cleanup has reached the job.

use raftsman_domain::{AlarmRule, JobId};

use super::at_level;
use crate::Command;
use crate::fixture::Fixture;
use crate::schema::alarm_delivery::{AlarmOccasion, Incident};
use crate::schema::command::{AlarmChange, AlarmState, AlarmsNotified};
use crate::schema::job_alarm::SetJobAlarms;
use crate::schema::level::{NEWEST, URL_JOBS};
use crate::tests::helpers::operation;

const ERROR: &str = "failed error=无效ada@example.test";
const QUOTE: &str = "无效ada@example.test";

impl Fixture {
    pub(in crate::tests) fn erase(&mut self, job: JobId) {
        self.run(Command::Delete(operation(job)));
        self.run(Command::Expire);
    }

    pub(in crate::tests) fn count_quotes(&self, text: &str) -> usize {
        self.rows().iter().filter(|(_, row)| format!("{row:?}").contains(text)).count()
    }

    fn open_incident(&mut self, rule: AlarmRule) {
        let (subject, row) = self.alarms(rule).remove(0);
        let mut command = AlarmsNotified::new(Vec::new());
        let incident = Incident { id: row.id, cause: Incident::cause_of_error(QUOTE) };
        command.extension.grouped.push((AlarmOccasion { rule, subject, id: row.id }, incident));
        self.run(Command::AlarmsNotified(command));
    }
}

fn first_job() -> JobId {
    "2.0".parse().unwrap()
}

#[test]
fn open_resolved_and_queued_alarms_lose_the_error_from_level_19_on() {
    for (level, quotes) in [(URL_JOBS, 3), (NEWEST, 0)] {
        let mut it = at_level(level);
        it.play("at 0 submit nightly trade every=1000");
        for (at, outcome) in [ERROR, "success", ERROR, "success", ERROR].into_iter().enumerate() {
            it.execute(at as u64 * 1000, outcome);
            it.open_incident(AlarmRule::JobFailed);
        }
        it.erase(first_job());
        assert_eq!((it.queued().len(), it.count_quotes(QUOTE)), (2, quotes));
    }
}

#[test]
fn incident_loses_the_error_after_its_alarm_has_moved_on_and_still_matches_it() {
    let mut it = at_level(NEWEST);
    it.play("at 0 submit first trade");
    it.execute(0, ERROR);
    it.open_incident(AlarmRule::RunFailures);
    it.play("at 0 submit second trade");
    it.execute(0, ERROR);
    it.erase(first_job());
    let alarm = it.only_alarm(AlarmRule::RunFailures);
    let incident = alarm.extension.incident.unwrap();
    assert!(!incident.cause.contains(QUOTE) && incident.has_cause(&Incident::cause_of_error(QUOTE)));
    assert!(!incident.has_cause(&Incident::cause_of_error("another")));
    assert!(alarm.reading.text.ends_with(QUOTE), "the second job keeps its error");
}

#[test]
fn leader_cannot_bring_the_error_back() {
    let mut it = at_level(NEWEST);
    it.play("at 0 submit first trade");
    it.execute(0, ERROR);
    let (subject, alarm) = it.alarms(AlarmRule::RunFailures).remove(0);
    it.erase(first_job());
    it.open_incident(AlarmRule::RunFailures);
    let change = AlarmChange { rule: AlarmRule::JobSlow, subject, to: AlarmState::Raised(alarm.reading) };
    it.run(Command::SetJobAlarms(SetJobAlarms {
        changes: vec![(change, alarm.extension.job.map(|job| *job))],
    }));
    assert_eq!(it.count_quotes(QUOTE), 0);
    let text = it.only_alarm(AlarmRule::RunFailures).reading.text;
    assert!(
        text.ends_with("in node group trade failed; the details were removed, because job 2.0 was deleted"),
        "{text}"
    );
}

#[test]
fn deletions_read_the_alarms_once_for_each_batch() {
    let rows_read = |alarms: usize| {
        let mut it = at_level(NEWEST);
        let jobs = |count, options: &str| {
            Vec::from_iter((0..count).map(|n| format!("t{count}-{n} trade {options}")))
        };
        it.play(&format!("at 0 submit {}", jobs(alarms, "every=9000").join(" , ")));
        it.execute(0, ERROR);
        let runs =
            Vec::from_iter((0..100).map(|n| it.submit(crate::tests::helpers::plain_job(&format!("d{n}")))));
        it.reopen();
        it.base.take_rows_read();
        it.entry(runs.iter().map(|run| Command::Delete(operation(run.job))).collect());
        it.run(Command::Expire);
        it.base.take_rows_read()
    };
    let (few, many) = (rows_read(1), rows_read(51));
    assert!(many - few < 50 * 10, "{few} and {many} rows");
}
