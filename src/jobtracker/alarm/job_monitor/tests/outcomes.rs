//! Tests that a schedule without successes is reported in any state, and that the decisions of operators are not.

use raftsman_domain::{Backoff, Step, Workflow};
use raftsman_state_machine::schema::checkpoint::{CheckpointOperation, WriteCheckpoint};
use raftsman_state_machine::schema::command::{Drain, Terminate};
use raftsman_state_machine::schema::level::CHECKPOINTS;
use raftsman_state_machine::{MissedPolicy, Restore};

use super::problems::{approval, with_steps, work};
use super::*;

impl Harness {
    fn terminate(&mut self, second: u64, task: &str) {
        let run = self.run_of(task, 0);
        self.apply(
            second,
            Command::Terminate(Terminate {
                request: RequestKey::None,
                run,
                reason: String::new(),
                cleanup: false,
            }),
        );
    }

    fn cancel(&mut self, second: u64, run: RunId) {
        let job = JobRef::Id(run.job);
        self.apply(
            second,
            Command::Cancel(Cancel {
                request: RequestKey::None,
                job,
                reason: String::new(),
                rejects_approval: false,
            }),
        );
    }

    fn reject(&mut self, second: u64) {
        let pending = self.problems(second).into_iter().find(|it| it.condition == Condition::Approval);
        self.cancel(second, pending.unwrap().child.unwrap());
    }

    /// The failures that the rules about rates count.
    pub(super) fn counted_failures(&self) -> u64 {
        readings::finished(self.fixture.machine.tables())
            .unwrap()
            .values()
            .map(|it| it.failed + it.dead)
            .sum()
    }
}

fn retrying_every_25_seconds() -> JobSpec {
    let mut spec = repeating("import", 10, None);
    (spec.retry.retries_max, spec.retry.backoff) = (20, Backoff::Fixed(Millis::from_secs(25)));
    spec
}

#[test]
fn schedule_behind_a_failing_run_with_a_checkpoint_is_reported_until_it_succeeds() {
    let mut harness = Harness::new();
    harness.submit(retrying_every_25_seconds());
    harness.start_runs(0);
    let (execution, _) = harness.fixture.machine.tables().indexes().executing_after(None).next().unwrap();
    let operation = CheckpointOperation::Result("5000".into());
    harness.apply(
        0,
        Command::Checkpoint(WriteCheckpoint { execution, name: "row".into(), operation, progress: None }),
    );
    for second in [0, 25, 50] {
        harness.start_runs(second);
        harness.end_runs_with(second, Action::ExecuteException, "401 Unauthorized");
    }
    assert_eq!(harness.evaluate(60), NOTHING);
    assert_eq!(harness.evaluate(61), ["raise job_slow trade/import"]);
    assert!(harness.text().contains("401 Unauthorized"), "{}", harness.text());
    harness.apply(75, Command::Tick);
    assert_eq!(harness.evaluate(75), NOTHING, "a retry that is ready is no recovery");
    harness.start_runs(76);
    assert_eq!(harness.evaluate(76), NOTHING, "nor is one that executes");
    harness.end_runs(77, Action::ExecuteSuccess);
    assert_eq!(harness.evaluate(77), ["recover job_slow"]);
}

#[test]
fn schedule_that_skips_nothing_is_reported_whether_its_runs_hang_or_retry() {
    for (fixed_delay, fails) in [(false, false), (false, true), (true, false), (true, true)] {
        let (mut harness, mut spec) = (Harness::new(), retrying_every_25_seconds());
        (spec.rely_on_previous_cycle, spec.extension.fixed_delay) = (fixed_delay, fixed_delay);
        harness.submit(spec);
        for second in [0, 25, 50] {
            harness.start_runs(second);
            if fails {
                harness.end_runs(second, Action::ExecuteException);
            }
        }
        assert_eq!(harness.evaluate(60), NOTHING);
        assert_eq!(harness.evaluate(61), ["raise job_slow trade/import"], "{fixed_delay} {fails}");
        assert_eq!(harness.codes(100), [("no_success", 1)]);
    }
}

#[test]
fn run_with_a_fixed_delay_may_take_twice_its_usual_time() {
    let (mut harness, mut spec) = (Harness::new(), repeating("import", 10, None));
    spec.extension.fixed_delay = true;
    harness.submit(spec);
    harness.start_runs(0);
    harness.end_runs(100, Action::ExecuteSuccess);
    harness.start_runs(110);
    assert_eq!(harness.evaluate(310), NOTHING);
    assert_eq!(harness.evaluate(311), ["raise job_slow trade/import"]);
}

#[test]
fn drain_silences_every_time_limit_of_a_schedule() {
    for start_deadline in [None, Some(Millis::from_secs(5))] {
        let (mut harness, mut spec) = (Harness::new(), stale_after_100_seconds("rollup"));
        (spec.start_deadline, spec.extension.finish_within) = (start_deadline, Some(Millis::from_secs(50)));
        let (node_group, identity) = ("trade".parse().unwrap(), "w1".parse().unwrap());
        harness.apply(
            0,
            Command::Drain(Drain {
                node_group,
                identity,
                by: "ann".into(),
                reason: String::new(),
                leave: false,
            }),
        );
        harness.submit(spec);
        for second in [0, 200, 3600, 3800] {
            harness.apply(second, Command::Tick);
            assert_eq!(harness.evaluate(second), NOTHING);
        }
    }
}

#[test]
fn rejection_is_quiet_at_any_depth() {
    let inner = Arc::new(Workflow { steps: vec![approval("review")], ..Workflow::default() });
    let nested = Step { workflow: Some(inner), ..Step::new("region".parse().unwrap()) };
    for (level, step) in [(CHECKPOINTS, approval("review")), (NEWEST, approval("review")), (NEWEST, nested)] {
        let mut harness = Harness::at_level(level);
        harness.submit(with_steps(one_shot("release"), vec![step, work("build")]));
        harness.start_runs(0);
        harness.reject(1);
        assert_eq!(harness.evaluate(100), NOTHING);
        harness.end_runs(101, Action::ExecuteSuccess);
        let quiet =
            [harness.text().is_empty(), harness.codes(101).is_empty(), harness.counted_failures() == 0];
        assert_eq!(quiet, [level == NEWEST; 3]);
    }
}

#[test]
fn decision_does_not_close_the_failure_of_another_step() {
    for (rejects, rules) in [(true, &["run_failures"][..]), (false, &NOTHING)] {
        let mut harness = Harness::new();
        harness.submit(with_steps(one_shot("release"), vec![approval("review"), work("build")]));
        harness.start_runs(0);
        harness.end_runs(1, Action::ExecuteFailed);
        if rejects {
            harness.reject(2);
        } else {
            harness.terminate(2, "release");
        }
        assert_eq!(harness.raised_rules(), rules);
        assert_eq!(harness.codes(2), [("failed", 1)]);
    }
}

#[test]
fn stopped_run_is_quiet_unless_its_outcome_is_unknown() {
    for (cancels, at_most_once) in [(false, false), (false, true), (true, false), (true, true)] {
        let (mut harness, mut spec) = (Harness::new(), one_shot("pay"));
        spec.extension.at_most_once = at_most_once;
        harness.submit(spec);
        harness.start_runs(0);
        if cancels {
            harness.cancel(1, harness.run_of("pay", 0));
        } else {
            harness.terminate(1, "pay");
        }
        harness.end_runs(2, Action::ExecuteException);
        assert_eq!([harness.raised_rules().len(), harness.codes(2).len()], [usize::from(at_most_once); 2]);
        harness.dismiss(3, "pay", 0);
        assert_eq!(harness.codes(3), []);
    }
}

#[test]
fn work_that_a_restore_skips_is_reported_until_it_is_dismissed() {
    let mut harness = Harness::new();
    harness.submit(one_shot("invoice"));
    harness.submit(repeating("payroll", 3600, None));
    let mut restore = Restore::new(Timestamp::from_millis(100_000), MissedPolicy::Skip);
    while restore.step(&mut harness.fixture.machine).unwrap() {}
    assert_eq!(harness.raised_rules(), ["job_skipped"]);
    assert_eq!(harness.evaluate(100), ["raise job_skipped trade/payroll"]);
    assert_eq!(harness.codes(100), [("skipped_by_restore", 1); 2]);
    harness.dismiss(101, "invoice", 0);
    harness.dismiss(101, "payroll", 0);
    assert_eq!(harness.codes(101), []);
}

#[test]
fn problem_does_not_quote_the_pause_of_another_node_group() {
    let mut harness = Harness::new();
    let step = Step { node_group: Some("legal".parse().unwrap()), ..work("check") };
    harness.submit(with_steps(repeating("close", 10, None), vec![step]));
    let pause = PauseQueue {
        node_group: "legal".parse().unwrap(),
        by: "ann".into(),
        reason: "lawsuit".into(),
        until: None,
    };
    harness.apply(0, Command::PauseQueue(pause));
    harness.apply(0, Command::Tick);
    harness.apply(10, Command::Tick);
    let problem = harness.problems(61).remove(0);
    assert!(problem.description.ends_with("node group legal is paused"), "{}", problem.description);
}
