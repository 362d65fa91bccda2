//! Parks and signals the work of a case, and tests what explanations and alarms say about waits and unknown outcomes.

use raftsman_domain::{Action, AlarmRule, Millis, Outcome, RunId};
use raftsman_jobtracker::alarm::offline::OfflineMonitor;
use raftsman_state_machine::schema::checkpoint::{CheckpointOperation, Signal, WriteCheckpoint};
use raftsman_state_machine::schema::command::{Complete, Completion, JobRef, RequestKey};
use raftsman_state_machine::schema::level::NEWEST;
use raftsman_state_machine::schema::row::ActiveState;
use raftsman_state_machine::{Command, RunState};

use super::super::subject::Target;
use super::Case;
use super::cluster::{Cluster, name};
use super::operations::Operation;
use super::shapes::{SHORT_INTERVAL, Shape, Timing};
use super::states::State;

pub(super) const SIGNAL: &str = "packed";
/// The length of a timed wait, which outlasts the thresholds of the alarms.
pub(super) const WAIT: Millis = Millis::from_secs(300);

pub(super) fn signal(run: RunId, name: &str) -> Command {
    let (job, number) = (JobRef::Id(run.job), Some(run.number));
    Command::Signal(Box::new(Signal {
        request: RequestKey::None,
        job,
        number,
        name: name.into(),
        payload: "7".into(),
    }))
}

impl Cluster {
    /// Executes the ready work, which begins a wait.
    pub(super) fn park(&mut self, operation: &CheckpointOperation) {
        self.dispatch();
        let work = self.active_runs().into_iter().filter(|(_, live)| live.kind.as_str() == "work");
        for (execution, number) in
            work.filter_map(|(run, live)| Some((live.execution()?.0, (run.number, live.executions))))
        {
            let name = match operation {
                CheckpointOperation::Snooze(_) => String::new(),
                _ => format!("wait-{}-{}", number.0, number.1),
            };
            self.apply(Command::Checkpoint(WriteCheckpoint {
                execution,
                name,
                operation: operation.clone(),
                progress: None,
            }));
        }
        self.complete(|kind| (kind == "work").then_some(Action::ExecuteLater));
    }

    fn in_state(shape: Shape, timing: Timing, state: State) -> Cluster {
        let case =
            Case { shape, timing, state, first_level: NEWEST, has_approvers: false, operations: Vec::new() };
        let mut cluster = Cluster::new(case);
        cluster.reach_state();
        cluster
    }

    fn first_run(&self) -> RunId {
        RunId { job: *self.jobs.first().unwrap(), number: 0 }
    }

    fn pass(&mut self, time: Millis) {
        self.now = self.now + time;
        self.apply(Command::Tick);
    }

    fn alarms(&mut self) -> Vec<(AlarmRule, String)> {
        let mut monitor = OfflineMonitor::default();
        self.evaluate_for_two_minutes(&mut monitor);
        monitor.raised(&self.machine)
    }
}

#[test]
fn explanations_name_the_wait_and_what_the_run_has_stored() {
    let mut snoozing = Cluster::in_state(Shape::Plain, Timing::FixedDelay, State::Ready);
    snoozing.park(&CheckpointOperation::Snooze(WAIT));
    let mut misspelled = Cluster::in_state(Shape::Plain, Timing::Once, State::AwaitingSignal);
    misspelled.apply(signal(misspelled.first_run(), "pakced"));
    let mut cancelled = Cluster::in_state(Shape::Plain, Timing::Once, State::Parked);
    cancelled.perform(Operation::Cancel);
    let others = [
        (Shape::Plain, State::Parked),
        (Shape::Chain, State::SignalStep),
        (Shape::Plain, State::OutcomeUnknown),
        (Shape::Step, State::OutcomeUnknown),
    ];
    let others = others.map(|(shape, state)| Cluster::in_state(shape, Timing::Once, state));
    let mut text = String::new();
    for cluster in [snoozing, misspelled, cancelled].into_iter().chain(others) {
        text += &format!("{:?} {:?}\n", cluster.case.shape, cluster.case.state);
        for cause in cluster.explain(&Target::Run(cluster.first_run())) {
            text += &format!("  {}: {} [{}]\n", cause.code, cause.description, cause.remedy);
        }
    }
    expect_test::expect![[r#"
        Plain Ready
          parked: it snoozes until 1970-01-01T00:21:40.006Z [wait, or give up the run with `raftsman job terminate 3.0/0`]
          fixed_delay: the job has a fixed delay of 86400s, which begins once it has no active run []
        Plain AwaitingSignal
          awaiting_signal: it waits for signal "packed" until 1970-01-01T01:16:40.006Z [send the signal with `raftsman job signal 3.0/0 packed --payload <your data>`]
          checkpoints: it has 1 checkpoint, from which a later execution continues [see `raftsman job checkpoints 3.0/0`]
          unread_signals: it has 1 unread signal: "pakced" [see `raftsman job checkpoints 3.0/0`]
        Plain Parked
          cancelled: it was cancelled [it needs no retry, because it was stopped on purpose or a later run has taken over; see `raftsman job logs 3.0/0`]
          checkpoints: it has 1 checkpoint, from which a retry continues unless it has `--from-start` [see `raftsman job checkpoints 3.0/0`]
        Plain Parked
          parked: it waits at checkpoint "wait-0-1" until 1970-01-01T00:21:40.006Z [wait, or end the wait now with `raftsman job trigger 3.0 --if-safe`]
          checkpoints: it has 1 checkpoint, from which a later execution continues [see `raftsman job checkpoints 3.0/0`]
        Chain SignalStep
          awaiting_signal: it waits for signal "packed" until 1971-01-02T00:16:40.003Z [send the signal with `raftsman job signal 3.3/0 packed --payload <your data>`]
          predecessors: it waits for step inbox []
          predecessors: it waits for step work []
        Plain OutcomeUnknown
          outcome_unknown: the outcome is unknown: the run is at most once, and its execution was lost [check whether the work was done or still runs on its worker; retry the run only if neither, and otherwise settle it with `raftsman job dismiss 3.0/0 --reason <your finding>`]
        Step OutcomeUnknown
          outcome_unknown: step work failed: job 3.3 is dead: the outcome is unknown: the run is at most once, and its execution was lost [check whether the work was done or still runs on its worker; retry the run only if neither, and otherwise settle it with `raftsman job dismiss 3.0/0 --reason <your finding>`]
          step_failed: it failed: job 3.3 is dead: the outcome is unknown: the run is at most once, and its execution was lost [check whether the work was done or still runs on its worker; retry the run only if neither, and otherwise settle it with `raftsman job dismiss 3.0/0 --reason <your finding>`]
    "#]].assert_eq(&text);
}

#[test]
fn parked_run_that_causes_skips_raises_an_alarm_whose_command_releases_it() {
    for (shape, state) in [
        (Shape::Plain, State::Parked),
        (Shape::Plain, State::AwaitingSignal),
        (Shape::Step, State::AwaitingSignal),
        (Shape::Nested, State::SignalStep),
    ] {
        let mut cluster = Cluster::in_state(shape, Timing::Frequent, state);
        cluster.pass(SHORT_INTERVAL);
        let alarms = cluster.alarms();
        let [(AlarmRule::JobSlow, text)] = &alarms[..] else { panic!("{shape:?} {state:?}: {alarms:?}") };
        match Vec::from_iter(text.split('`').nth(1).unwrap().split(' ').skip(2))[..] {
            ["signal", run, word, "--payload", "<your", "data>"] => {
                _ = cluster.apply(signal(name(run), word))
            }
            ["terminate", _] if state == State::Parked => cluster.perform(Operation::Terminate),
            _ => panic!("{text}"),
        }
        assert!(cluster.active_runs().iter().all(|(_, live)| live.parked().is_none()), "{text}");
    }
}

#[test]
fn short_snoozes_do_not_hide_a_blocked_schedule() {
    let mut cluster = Cluster::in_state(Shape::Plain, Timing::Frequent, State::Ready);
    for _ in 0..7 {
        cluster.park(&CheckpointOperation::Snooze(SHORT_INTERVAL));
        cluster.pass(SHORT_INTERVAL);
    }
    cluster.dispatch();
    let problem = OfflineMonitor::default().problems(&cluster.machine, cluster.now).remove(0);
    assert!(
        problem.code.as_str() == "blocks_schedule" && cluster.now.since(problem.since) > problem.threshold,
        "{problem:?}"
    );
}

#[test]
fn run_is_not_late_while_it_is_parked_or_when_it_wakes() {
    for timing in [Timing::Once, Timing::Repeat, Timing::FixedDelay] {
        let mut cluster = Cluster::in_state(Shape::Plain, timing, State::Parked);
        for _ in 0..2 {
            cluster.pass(Millis::new(WAIT.get() / 2));
            let problems = OfflineMonitor::default().problems(&cluster.machine, cluster.now);
            assert!(problems.is_empty(), "{problems:?}");
        }
        // The rules about lateness and the age of a queue read these values.
        let (_, ready) = cluster.machine.tables().indexes().ready_groups().next().unwrap();
        assert_eq!(ready.first_occurrence(), None);
        let state = cluster.active_runs()[0].1.state.clone();
        assert!(
            matches!(state, ActiveState::Ready { since } if cluster.now.since(since) < SHORT_INTERVAL),
            "{state:?}"
        );
    }
}

#[test]
fn unknown_outcome_asks_for_a_check_before_the_retry() {
    for (shape, timing) in
        [(Shape::Plain, Timing::Once), (Shape::Plain, Timing::Repeat), (Shape::Nested, Timing::Once)]
    {
        let cluster = Cluster::in_state(shape, timing, State::OutcomeUnknown);
        let advice = cluster.advice(&OfflineMonitor::default().problems(&cluster.machine, cluster.now)[0]);
        assert_eq!(advice.code(), "check_outcome");
        assert_eq!(cluster.explain(&Target::Run(cluster.first_run()))[0].remedy, advice.remedy());
    }
}

#[test]
fn advice_after_a_signal_timeout_lets_the_run_wait_again() {
    for (shape, ending) in
        [(Shape::Plain, "/0 --rerun wait-0-1 --if-safe"), (Shape::Step, "retry 3.0/0 --if-safe")]
    {
        let mut cluster = Cluster::in_state(shape, Timing::Once, State::AwaitingSignal);
        cluster.pass(Millis::from_secs(3601));
        cluster.finish(Action::ExecuteFailed);
        let advice = cluster.explain(&Target::Run(cluster.first_run())).remove(0).advice.unwrap();
        assert!(advice.command.ends_with(ending), "{advice:?}");
    }
}

#[test]
fn late_success_replaces_the_advice_to_retry() {
    let mut cluster = Cluster::in_state(Shape::Plain, Timing::Once, State::OutcomeUnknown);
    let run = cluster.first_run();
    let RunState::Ended(row) = cluster.runs(run.job).remove(0).state else { panic!("the run is active") };
    let outcome = Outcome {
        action: Action::ExecuteSuccess,
        result: "".into(),
        error: String::new(),
        retry_after: None,
    };
    let late = Completion {
        execution: row.attempts[0].execution,
        run,
        outcome,
        resent: false,
        extension: Default::default(),
    };
    cluster.apply(Command::Complete(Complete { results: vec![late] }));
    let cause = cluster.explain(&Target::Run(run)).remove(0);
    assert!(
        cause.description.ends_with("EXECUTE_SUCCESS") && cause.remedy.contains("job dismiss"),
        "{cause:?}"
    );
}
