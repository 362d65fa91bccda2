//! Tests the results that dismiss their own failure, in every shape of a job.

use expect_test::expect;
use raftsman_domain::{Action, JobSpec, Millis, RepeatSchedule, RunId, Schedule};

use super::{job, step};
use crate::fixture::Fixture;
use crate::rules::failures::FailureState;
use crate::schema::command::Complete;
use crate::schema::level::V0_1_3;
use crate::schema::row::{FinalState, Row};
use crate::schema::workflow::StepChoices;
use crate::tests::helpers::{completion, plain_job, round_trip};
use crate::{Command, Key};

impl Fixture {
    /// Ends the only ready run with a result that has `dismissed`, and returns the run and the command.
    pub(crate) fn dismiss_next(&mut self, action: Action) -> (RunId, Command) {
        let mut result = completion(&self.only_push(), action);
        result.extension.dismissed = true;
        let (run, command) = (result.run, Command::Complete(Complete { results: vec![result] }));
        self.run(command.clone());
        (run, command)
    }

    fn has_had_an_alarm(&self) -> bool {
        self.rows().iter().any(|(key, _)| matches!(key, Key::Alarm(..)))
    }

    fn is_open(&self, run: RunId) -> bool {
        self.machine.tables().failure_state(run).unwrap() != FailureState::Closed
    }
}

#[test]
fn dismissed_result_fails_its_run_quietly_and_the_run_can_be_retried() {
    let mut it = Fixture::with_tracker();
    it.submit(plain_job("a"));
    let (run, command) = it.dismiss_next(Action::ExecuteFailed);
    assert_eq!((it.final_state(run), it.ended(run).extension.dismissed), (FinalState::Failed, true));
    assert!(!it.has_had_an_alarm() && !it.is_open(run));

    let bytes = round_trip(&command);
    expect![
        "ff030000007d01000a011f0000000000000001fc00004000fc00003000000105706c61696e096469736b2066756c6c0000"
    ]
    .assert_eq(&format!("{bytes:x}"));
    assert_eq!(command.level(), V0_1_3);

    let retry = it.retry(run, StepChoices::default());
    it.finish_with(retry, |_| Action::ExecuteFailed);
    assert!(it.has_had_an_alarm() && it.is_open(retry));
}

#[test]
fn only_a_final_failure_can_be_dismissed() {
    for action in [Action::ExecuteSuccess, Action::ExecuteLater, Action::ExecuteException] {
        let mut it = Fixture::with_tracker();
        it.submit(plain_job("a"));
        let (run, _) = it.dismiss_next(action);
        assert!(!it.ended(run).extension.dismissed);
        assert_eq!(it.is_open(run), action != Action::ExecuteSuccess);
    }
}

#[test]
fn dismissed_result_neither_counts_as_a_failure_in_a_row_nor_ends_the_row() {
    let mut it = Fixture::with_tracker();
    let repeat = RepeatSchedule { interval: Millis::from_secs(10), count: None, first: None };
    let mut spec = JobSpec { schedule: Schedule::Repeat(repeat), ..plain_job("a") };
    spec.extension.notify.failures_in_a_row = 2;
    let job = it.submit(spec).job;
    it.wait(0);
    for (is_dismissed, in_a_row) in [(true, 0), (false, 1), (true, 1), (true, 1), (false, 2)] {
        if is_dismissed {
            it.dismiss_next(Action::ExecuteFailed);
        } else {
            let push = it.only_push();
            it.complete(&push, Action::ExecuteFailed);
        }
        let Some(Row::RunSummary(summary)) = it.get(&Key::RunSummary(job)) else { panic!("no summary") };
        assert_eq!((summary.failures_in_a_row, it.has_had_an_alarm()), (in_a_row, in_a_row == 2));
        it.wait(10);
    }
}

#[test]
fn workflow_stops_quietly_at_a_dismissed_step_unless_another_one_fails() {
    for other in [Action::ExecuteSuccess, Action::ExecuteFailed] {
        let mut it = Fixture::with_tracker();
        let cleanup = super::step_when(raftsman_domain::When::Always, "cleanup", &["check"]);
        let root = it.submit(job(vec![step("check", &[]), step("ship", &["check"]), cleanup]));
        it.dismiss_next(Action::ExecuteFailed);
        assert_eq!(super::steps_of(&it.finish_with(root, |_| other)), ["cleanup"]);
        assert!(it.ended(root).has_failed());
        let is_reported = other == Action::ExecuteFailed;
        assert_eq!((it.has_had_an_alarm(), it.is_open(root)), (is_reported, is_reported));
    }
}
