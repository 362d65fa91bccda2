//! The queues in which the reports of runs wait for their targets.

use expect_test::expect;
use raftsman_domain::{Action, BizLogLevel, BizLogLine, JobSpec, ReportOn, RunId};

use super::{every_minute, real_time, webhook};
use crate::fixture::Fixture;
use crate::schema::codec::{decode_row, encode_row};
use crate::schema::command::{AlarmsNotified, BizLog, ExecutionLines};
use crate::schema::job_set::ApplyOutcome;
use crate::schema::level::{PLANS, URL_JOBS};
use crate::schema::row::Row;
use crate::schema::target::{REPORTS_MAX, REPORTS_PER_SOURCE_MAX, SetTarget, TargetFormat, TargetRow};
use crate::tests::helpers::round_trip;
use crate::{Command, Key, ReadRows};

fn set_target(name: &str, edit: impl FnOnce(&mut TargetRow)) -> Command {
    let mut target = webhook();
    target.route.extension.reports = true;
    edit(&mut target);
    Command::SetTarget(SetTarget { name: name.parse().unwrap(), target: Some(target) })
}

fn removal(name: &str, runs: Vec<RunId>) -> Command {
    let mut command = AlarmsNotified::new(Vec::new());
    command.extension.reported = Some((name.parse().unwrap(), runs));
    Command::AlarmsNotified(command)
}

fn reporting(mut spec: JobSpec, report_on: Option<ReportOn>) -> JobSpec {
    spec.extension.report_on = report_on;
    spec
}

impl Fixture {
    /// Submits a job, and ends its first run.
    fn run_job(&mut self, spec: &JobSpec, output: Option<&str>, action: Action) -> RunId {
        self.submit_new(spec);
        self.run(Command::Tick);
        let push = self.only_push();
        if let Some(text) = output {
            let line = BizLogLine { at: self.now, level: BizLogLevel::Info, text: text.into() };
            let lines = vec![ExecutionLines { execution: push.execution, first: 1, lines: vec![line] }];
            self.run(Command::BizLog(BizLog { lines }));
        }
        self.end_execution(&push, action);
        push.run
    }

    /// Returns the run of each report, and how many dropped ones it counts.
    fn reports_of(&self, target: &str) -> Vec<(RunId, u64)> {
        let row = self.machine.tables().reports(&target.parse().unwrap()).unwrap().unwrap_or_default();
        row.reports.iter().map(|report| (report.run, report.dropped)).collect()
    }
}

#[test]
fn run_is_reported_only_as_its_job_asks_and_only_to_the_targets_that_ask() {
    for report_on in [None, Some(ReportOn::Success), Some(ReportOn::Output)] {
        for output in [None, Some("done")] {
            for action in [Action::ExecuteSuccess, Action::ExecuteFailed] {
                for spec in [real_time(), every_minute()] {
                    let mut it = Fixture::with_tracker();
                    it.run(set_target("asks", |_| {}));
                    it.run(set_target("alarms", |target| target.route.extension.reports = false));
                    it.run(set_target("sales", |target| {
                        target.route.owners = vec!["sales".parse().unwrap()]
                    }));
                    let run = it.run_job(&reporting(spec, report_on), output, action);
                    let succeeded = action == Action::ExecuteSuccess;
                    let is_reported = report_on == Some(ReportOn::Success) && succeeded
                        || report_on == Some(ReportOn::Output) && output.is_some();
                    let case = format!("{report_on:?} {output:?} {action:?}");
                    assert_eq!(
                        it.reports_of("asks"),
                        Vec::from_iter(is_reported.then_some((run, 0))),
                        "{case}"
                    );
                    assert!(
                        it.reports_of("alarms").is_empty() && it.reports_of("sales").is_empty(),
                        "{case}"
                    );
                    let has_alarm = it.rows().iter().any(|(key, _)| matches!(key, Key::Alarm(..)));
                    assert_eq!(has_alarm, !succeeded, "{case}");
                }
            }
        }
    }
}

#[test]
fn report_stays_until_its_target_has_it_or_no_longer_asks() {
    let mut it = Fixture::with_tracker();
    let names = ["sent", "edited", "opted-out", "deleted"];
    for name in names {
        it.run(set_target(name, |_| {}));
    }
    let spec = reporting(real_time(), Some(ReportOn::Success));
    let [first, second] = [(); 2].map(|()| it.run_job(&spec, None, Action::ExecuteSuccess));
    it.reopen();
    it.run(removal("sent", vec![first]));
    it.run(set_target("edited", |target| target.format = TargetFormat::Discord));
    it.run(set_target("opted-out", |target| target.route.extension.reports = false));
    it.run(Command::SetTarget(SetTarget { name: "deleted".parse().unwrap(), target: None }));
    let expected = [vec![(second, 0)], vec![(first, 0), (second, 0)], Vec::new(), Vec::new()];
    assert_eq!(names.map(|name| it.reports_of(name)), expected);
}

#[test]
fn busy_job_displaces_only_its_own_reports_and_each_dropped_one_is_counted() {
    let mut it = Fixture::with_tracker().checked_at_the_end();
    it.run(set_target("ops", |_| {}));
    let mut succeed = |kind: &str| {
        let spec = JobSpec { kind: kind.parse().unwrap(), ..reporting(real_time(), Some(ReportOn::Success)) };
        let run = it.run_job(&spec, None, Action::ExecuteSuccess);
        let reports = it.reports_of("ops");
        (run, reports.iter().map(|(_, dropped)| *dropped as usize + 1).sum::<usize>(), reports)
    };
    let nightly = succeed("nightly").0;
    let busy = 2 * REPORTS_PER_SOURCE_MAX + 10;
    let (_, counted, reports) = (0..busy).map(|_| succeed("busy")).fold(None, |_, last| Some(last)).unwrap();
    assert_eq!((reports[0].0, reports.len(), counted), (nightly, 1 + REPORTS_PER_SOURCE_MAX, 1 + busy));
    let others = (0..REPORTS_MAX).map(|number| succeed(&format!("kind{number}")));
    let (_, counted, reports) = others.fold(None, |_, last| Some(last)).unwrap();
    assert_eq!((reports.len(), counted), (REPORTS_MAX, 1 + busy + REPORTS_MAX));
}

#[test]
fn turning_reports_on_does_not_repeat_a_finished_job() {
    let mut it = Fixture::with_tracker();
    it.create(&real_time());
    it.succeed();
    let applied = it.apply_job(&reporting(real_time(), Some(ReportOn::Output)));
    assert!(applied.outcome != ApplyOutcome::Created && it.dispatch().is_empty(), "{applied:?}");
}

#[test]
fn older_nodes_never_get_a_new_format_or_a_report() {
    let only_format = |format| {
        set_target("ops", |target| (target.format, target.route.extension.reports) = (format, false))
    };
    assert!(only_format(TargetFormat::Slack).level() < PLANS);
    let formats = [TargetFormat::Teams, TargetFormat::Discord, TargetFormat::Telegram].map(only_format);
    let job = super::submit(&reporting(real_time(), Some(ReportOn::Output)));
    for command in formats.into_iter().chain([set_target("ops", |_| {}), removal("ops", Vec::new()), job]) {
        assert_eq!(command.level(), URL_JOBS, "{command:?}");
        round_trip(&command);
    }
}

#[test]
fn rows_of_reports_have_fixed_bytes() {
    let mut it = Fixture::with_tracker();
    it.run(set_target("ops", |target| target.format = TargetFormat::Telegram));
    it.run_job(&reporting(real_time(), Some(ReportOn::Output)), Some("done"), Action::ExecuteSuccess);
    let mut text = String::new();
    for (key, row) in it.rows().into_iter().filter(|(_, row)| matches!(row, Row::Target(_) | Row::Reports(_)))
    {
        let bytes = encode_row(&row);
        text += &format!("{}\n{}\n", key.to_bytes().escape_ascii(), bytes.escape_ascii());
        assert_eq!(decode_row(bytes), Ok(row));
    }
    expect![[r#"
        *ops\x00
        \xff\x03\x00\x00\x00P\x01\x00*\x01 \x00\x00\x00\x00\x00\x00\x00\n\x18https://example.com/hook\x00\x00\x00\x00\x00\x00
        6ops\x00
        6\x01,\x00\x00\x00\x00\x00\x00\x00\x01\xfc\x00\x00@\x00\x00\x05trade\x01t\x03own\x00\x00\xfc\x00\x00@\x00\x01\xfc\x00\x00@\x00\x00\x00\x01\x00\x00\xfc@B\x0f\x00\x01\x00
    "#]].assert_eq(&text);
}
