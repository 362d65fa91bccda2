//! Tests what becomes of the failures of a schedule that succeeds again.

use raftsman_domain::CloseFailures;
use raftsman_state_machine::rules::failures::FailureState;
use raftsman_state_machine::schema::command::{JobOperation, Retry, RetryFrom, RetryTarget};

use super::*;

impl Harness {
    fn finish_next(&mut self, second: u64, action: Action, error: &str) {
        self.start_runs(second);
        self.end_runs_with(second, action, error);
    }

    fn open_runs(&self, numbers: std::ops::Range<u64>) -> Vec<u64> {
        let state =
            |number| self.fixture.machine.tables().failure_state(self.run_of("load", number)).unwrap();
        numbers.filter(|number| state(*number) == FailureState::Open).collect()
    }

    /// Returns the error of each problem, and whether it is set apart as recovered.
    fn recovered(&self, second: u64) -> Vec<(String, bool)> {
        self.problems(second).into_iter().map(|it| (it.error, it.recovered_after.is_some())).collect()
    }
}

fn closing() -> JobSpec {
    let mut spec = repeating("load", 10, None);
    spec.extension.close_failures = CloseFailures::OnSuccess;
    spec
}

#[test]
fn only_causes_that_have_not_returned_since_the_last_success_are_recovered() {
    let mut harness = Harness::new();
    harness.submit(repeating("load", 10, None));
    harness.finish_next(0, Action::ExecuteFailed, "disk full");
    harness.finish_next(10, Action::ExecuteFailed, "timeout");
    assert!(harness.recovered(10).iter().all(|(_, is_recovered)| !is_recovered));
    harness.finish_next(20, Action::ExecuteSuccess, "");
    assert_eq!(harness.recovered(20), [("disk full".into(), true), ("timeout".into(), true)]);
    harness.finish_next(30, Action::ExecuteFailed, "timeout");
    harness.finish_next(40, Action::ExecuteFailed, "denied");
    let expected = [("denied".into(), false), ("disk full".into(), true), ("timeout".into(), false)];
    assert_eq!(harness.recovered(40), expected);
}

#[test]
fn unknown_outcome_is_neither_recovered_nor_closed() {
    let (mut harness, mut spec) = (Harness::new(), closing());
    spec.extension.at_most_once = true;
    harness.submit(spec);
    harness.finish_next(0, Action::ExecuteException, "");
    harness.finish_next(10, Action::ExecuteFailed, "");
    harness.finish_next(20, Action::ExecuteSuccess, "");
    assert_eq!(harness.open_runs(0..3), [0]);
    assert!(matches!(&harness.problems(20)[..], [it] if it.outcome_unknown && it.recovered_after.is_none()));
}

#[test]
fn scheduled_success_closes_any_number_of_failures_and_empties_the_dead_queue() {
    for (failures, still_protected) in [(3, 0), (260, 4)] {
        let mut harness = Harness::new();
        harness.submit(closing());
        (0..failures).for_each(|number| harness.finish_next(number * 10, Action::ExecuteException, ""));
        assert_eq!(harness.codes(failures * 10 - 1), [("failed", failures)]);
        harness.finish_next(failures * 10, Action::ExecuteSuccess, "");
        assert_eq!((harness.codes(failures * 10), harness.raised_rules().len()), (vec![], 0));
        let indexes = harness.fixture.machine.tables().indexes();
        assert_eq!(indexes.dead_since(&"trade".parse().unwrap(), Timestamp::ZERO).count(), still_protected);
    }
}

#[test]
fn manual_runs_neither_close_failures_nor_are_closed() {
    let mut harness = Harness::new();
    harness.submit(closing());
    harness.finish_next(0, Action::ExecuteException, "");
    let job = JobRef::Id(harness.run_of("load", 0).job);
    let trigger =
        JobOperation { request: RequestKey::None, job, expected_revision: 0, reason: String::new() };
    for (second, action) in [(1, Action::ExecuteFailed), (2, Action::ExecuteSuccess)] {
        harness.apply(second, Command::trigger(trigger.clone()));
        harness.finish_next(second, action, "");
    }
    assert_eq!(harness.open_runs(0..3), [0, 1]);
    harness.finish_next(10, Action::ExecuteSuccess, "");
    assert_eq!(harness.open_runs(0..4), [1]);

    // A closed run can still be retried, and the retry's failure needs a person.
    let target = RetryTarget::Run(harness.run_of("load", 0));
    harness.apply(
        11,
        Command::Retry(Retry {
            request: RequestKey::None,
            target,
            reason: String::new(),
            from: RetryFrom::Failure,
        }),
    );
    harness.finish_next(11, Action::ExecuteFailed, "");
    harness.finish_next(20, Action::ExecuteSuccess, "");
    assert_eq!(harness.open_runs(0..6), [1, 4]);
}

#[test]
fn run_that_fails_after_a_later_one_has_succeeded_waits_for_the_next_success() {
    let mut harness = Harness::new();
    harness.submit(JobSpec { rely_on_previous_cycle: false, ..closing() });
    harness.start_runs(0);
    harness.start_runs(10);
    let (execution, run) = harness.fixture.machine.tables().indexes().executing_after(None).last().unwrap();
    let outcome = Outcome {
        action: Action::ExecuteSuccess,
        result: bytes::Bytes::new(),
        error: String::new(),
        retry_after: None,
    };
    let success = Completion { execution, run, outcome, resent: false, extension: Default::default() };
    harness.apply(11, Command::Complete(Complete { results: vec![success] }));
    harness.end_runs(12, Action::ExecuteFailed);
    assert_eq!((harness.open_runs(0..2), harness.raised_rules()), (vec![0], vec!["job_failed".to_owned()]));
    harness.finish_next(20, Action::ExecuteSuccess, "");
    assert_eq!(harness.codes(20), []);
}
