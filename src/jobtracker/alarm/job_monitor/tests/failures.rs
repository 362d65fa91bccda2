//! Tests what keeps a failure open, and what closes it.

use raftsman_domain::{Backoff, RunOverrides};
use raftsman_state_machine::rules::backfills::{backfill_job, description};
use raftsman_state_machine::schema::checkpoint::{CheckpointOperation, WriteCheckpoint};
use raftsman_state_machine::schema::command::{
    JobOperation, Retry, RetryFrom, RetryTarget, Terminate, Trigger,
};
use raftsman_state_machine::schema::level::CHECKPOINTS;

use super::*;

impl Harness {
    fn execute(&mut self, second: u64, action: Action, error: &str) {
        self.start_runs(second);
        self.end_runs_with(second, action, error);
    }

    /// Backfills the first time of the job `load`.
    fn backfill(&mut self, source: &JobSpec) {
        let (job, range) = (self.run_of("load", 0).job, Timestamp::ZERO..Timestamp::from_millis(1));
        let task = self.fixture.machine.tables().backfill_task_id((job, source), &range).unwrap();
        let mut spec =
            backfill_job(source, task, FanOut::of(Children::PlannedTimes(Arc::new(vec![range.start]))));
        spec.extension.description =
            description(raftsman_domain::BackfillOrigin { job, missing_only: false }, &range);
        self.submit(spec);
    }

    fn export(&mut self, second: u64, customer: &'static str, action: Action) {
        self.request_export(second, customer);
        self.execute(second, action, "");
    }

    fn request_export(&mut self, second: u64, customer: &'static str) {
        let job = JobRef::Id(self.run_of("export", 0).job);
        let operation =
            JobOperation { request: RequestKey::None, job, expected_revision: 0, reason: String::new() };
        let overrides = Arc::new(RunOverrides { payload: Some(customer.into()), ..RunOverrides::default() });
        self.apply(second, Command::Trigger(Trigger { operation, overrides: Some(overrides) }));
    }
}

#[test]
fn failed_jobs_outlast_their_alarm_until_they_are_dismissed_retried_or_corrected() {
    let mut harness = Harness::new();
    for task in ["a", "b", "c"] {
        harness.submit(one_shot(task));
    }
    harness.execute(0, Action::ExecuteFailed, "invalid VAT number");
    assert_eq!(harness.evaluate(601), ["recover run_failures"]);
    assert_eq!(harness.codes(601), [("failed", 3)]);
    harness.dismiss(602, "a", 0);
    assert_eq!(harness.codes(602), [("failed", 2)]);
    for (number, action, open) in [(0, Action::ExecuteFailed, 2), (1, Action::ExecuteSuccess, 1)] {
        let target = RetryTarget::Run(harness.run_of("b", number));
        harness.apply(
            603,
            Command::Retry(Retry {
                request: RequestKey::None,
                target,
                reason: String::new(),
                from: RetryFrom::Failure,
            }),
        );
        harness.execute(603, action, "invalid VAT number");
        assert_eq!(harness.codes(603), [("failed", open)]);
    }
    harness.submit(one_shot("c"));
    harness.execute(604, Action::ExecuteSuccess, "");
    assert_eq!(harness.codes(604), []);
}

#[test]
fn failures_of_a_schedule_are_counted_by_cause_and_outlast_its_recovery() {
    let mut harness = Harness::new();
    harness.submit(repeating("load", 10, None));
    for (second, error) in [(0, "disk full"), (10, "row 17 is invalid"), (20, "row 4711 is invalid")] {
        harness.execute(second, Action::ExecuteFailed, error);
    }
    assert_eq!(harness.codes(20), [("failed", 1), ("failed", 2)]);
    harness.execute(30, Action::ExecuteSuccess, "");
    assert_eq!(harness.raised_rules(), NOTHING);
    assert_eq!(harness.codes(30), [("failed_earlier", 1), ("failed_earlier", 2)]);
}

#[test]
fn any_success_ends_the_alarm_of_an_on_demand_job_below_level_18() {
    let mut harness = Harness::at_level(17);
    harness.submit(one_shot("export").into_on_demand());
    harness.export(1, "acme", Action::ExecuteFailed);
    harness.export(2, "globex", Action::ExecuteSuccess);
    assert_eq!(harness.raised_rules(), NOTHING);
}

#[test]
fn success_of_an_on_demand_job_closes_only_the_failures_of_its_input() {
    let mut harness = Harness::new();
    harness.submit(one_shot("export").into_on_demand());
    harness.export(1, "acme", Action::ExecuteFailed);
    for second in 2..30 {
        harness.export(second, "globex", Action::ExecuteSuccess);
    }
    assert_eq!(harness.evaluate(30), NOTHING);
    assert_eq!(harness.raised_rules(), ["job_failed"]);
    assert_eq!(harness.codes(30), [("failed", 1)]);
    harness.export(31, "acme", Action::ExecuteSuccess);
    assert_eq!(harness.raised_rules(), NOTHING);
    assert_eq!(harness.codes(31), []);
}

#[test]
fn dismissing_its_last_unknown_outcome_settles_a_schedule() {
    for (level, rules) in [(CHECKPOINTS, &["job_failed"][..]), (NEWEST, &NOTHING)] {
        let (mut harness, mut spec) = (Harness::at_level(level), repeating("salaries", 10, None));
        spec.extension.at_most_once = true;
        harness.submit(spec);
        harness.execute(0, Action::ExecuteException, "");
        harness.execute(10, Action::ExecuteException, "");
        harness.dismiss(11, "salaries", 1);
        let problem = harness.problems(11).remove(0);
        assert_eq!((problem.run, problem.outcome_unknown), (Some(harness.run_of("salaries", 0)), true));
        assert_eq!(harness.raised_rules(), ["job_failed"]);
        harness.dismiss(12, "salaries", 0);
        assert_eq!(harness.codes(12), []);
        assert_eq!(harness.raised_rules(), rules);
    }
}

#[test]
fn backfill_closes_the_failure_of_its_time() {
    for action in [Action::ExecuteFailed, Action::ExecuteException] {
        let (mut harness, source) = (Harness::new(), repeating("load", 3600, None));
        harness.submit(source.clone());
        harness.execute(0, action, "");
        assert_eq!(harness.codes(0), [("failed", 1)]);
        harness.backfill(&source);
        harness.execute(1, Action::ExecuteSuccess, "");
        assert_eq!(harness.codes(1), []);
        assert_eq!(harness.raised_rules(), NOTHING);
    }
}

#[test]
fn different_exit_codes_have_different_alarms() {
    for (level, alarms) in [(CHECKPOINTS, 1), (NEWEST, 2)] {
        let mut harness = Harness::at_level(level);
        for (task, error) in [("thumbnail", "exit code 1"), ("backup", "exit code 137")] {
            harness.submit(one_shot(task));
            harness.execute(0, Action::ExecuteFailed, error);
        }
        assert_eq!(harness.raised_rules().len(), alarms);
    }
}

fn daily_with_one_retry() -> JobSpec {
    let mut spec = repeating("load", 86_400, None);
    (spec.retry.retries_max, spec.retry.backoff) = (1, Backoff::Fixed(Millis::from_secs(30)));
    spec
}

#[test]
fn failure_of_a_time_that_was_just_backfilled_leaves_no_problem() {
    let mut harness = Harness::new();
    harness.submit(daily_with_one_retry());
    harness.execute(0, Action::ExecuteException, "");
    harness.backfill(&daily_with_one_retry());
    harness.execute(1, Action::ExecuteSuccess, "");
    harness.execute(40, Action::ExecuteFailed, "");
    assert_eq!(harness.counted_failures(), 1);
    assert_eq!(harness.codes(40), []);
    assert_eq!(harness.raised_rules(), NOTHING);
}

#[test]
fn withdrawing_a_retry_that_has_begun_leaves_the_failure_open() {
    let mut harness = Harness::new();
    harness.submit(daily_with_one_retry());
    harness.execute(0, Action::ExecuteFailed, "");
    let target = RetryTarget::Run(harness.run_of("load", 0));
    harness.apply(
        1,
        Command::Retry(Retry {
            request: RequestKey::None,
            target,
            reason: String::new(),
            from: RetryFrom::Failure,
        }),
    );
    harness.start_runs(1);
    let (execution, run) = harness.fixture.machine.tables().indexes().executing_after(None).next().unwrap();
    let operation = CheckpointOperation::Result("5000".into());
    harness.apply(
        1,
        Command::Checkpoint(WriteCheckpoint { execution, name: "row".into(), operation, progress: None }),
    );
    harness.end_runs(1, Action::ExecuteLater);
    assert_eq!(harness.raised_rules(), ["job_failed"]);
    harness.apply(
        2,
        Command::Terminate(Terminate {
            request: RequestKey::None,
            run,
            reason: String::new(),
            cleanup: false,
        }),
    );
    assert_eq!(harness.codes(2), [("failed", 1)]);
    assert_eq!(harness.raised_rules(), ["job_failed"]);
    harness.dismiss(2, "load", 1);
    assert_eq!(harness.codes(2), []);
    assert_eq!(harness.raised_rules(), NOTHING);
}

#[test]
fn last_failure_of_a_schedule_can_be_dismissed_after_its_retention() {
    // From level 18 on, retention keeps the latest runs of a schedule by default.
    let (mut harness, later) = (Harness::at_level(17), 10 * 86_400);
    harness.submit(repeating("monthly", 30 * 86_400, None));
    harness.execute(0, Action::ExecuteFailed, "");
    harness.apply(later, Command::Expire);
    assert!(harness.fixture.machine.tables().run(harness.run_of("monthly", 0)).unwrap().is_none());
    assert_eq!(harness.codes(later), [("failed", 1)]);
    harness.dismiss(later, "monthly", 0);
    assert_eq!(harness.codes(later), []);
    assert_eq!(harness.raised_rules(), NOTHING);
}

#[test]
fn dropped_trigger_stays_open_until_its_input_succeeds() {
    let mut harness = Harness::new();
    harness.submit(JobSpec {
        start_deadline: Some(Millis::from_secs(5)),
        ..one_shot("export").into_on_demand()
    });
    harness.request_export(1, "acme");
    harness.apply(10, Command::Tick);
    harness.export(11, "globex", Action::ExecuteSuccess);
    assert_eq!(harness.evaluate(11), NOTHING);
    assert_eq!(harness.raised_rules(), ["job_skipped"]);
    assert_eq!(harness.codes(11), [("skipped_start_deadline", 1)]);
    harness.export(21, "acme", Action::ExecuteSuccess);
    assert_eq!(harness.codes(21), []);
}
