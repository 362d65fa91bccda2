//! Tests what becomes of the executions of a TaskTracker that goes silent.

use std::sync::Arc;

use raftsman_domain::{
    Children, ExecutionId, JobSpec, Millis, RunId, Step, TrackerTraits, WarningCode, Workflow,
};
use raftsman_state_machine::schema::command::{
    JobOperation, JobRef, RequestKey, Retry, RetryFrom, RetryTarget, Terminate,
};
use raftsman_state_machine::schema::level;
use raftsman_state_machine::schema::row::FinalState;
use raftsman_state_machine::{Command, ReadRows};
use tokio::sync::mpsc;

use super::traits::ALL;
use super::{Term, ToLeader, job, pushed, success};
use crate::session_messages::{FromTracker, ToTracker};

fn terminated(inbox: &mut mpsc::Receiver<ToTracker>) -> Vec<ExecutionId> {
    let messages = std::iter::from_fn(|| inbox.try_recv().ok());
    Vec::from_iter(messages.filter_map(|message| match message {
        ToTracker::Terminate { execution, .. } => Some(execution),
        _ => None,
    }))
}

/// Starts a job on a TaskTracker with these traits, and returns its stream.
fn started(term: &mut Term, traits: TrackerTraits, spec: JobSpec) -> (u64, (ExecutionId, RunId)) {
    term.traits = traits;
    let (stream, mut inbox) = term.hello(&[]);
    term.commit();
    term.submit_jobs(vec![spec]);
    let execution = pushed(&mut inbox)[0];
    let (run, _) = term.machine.read().tables().indexes().execution(execution).unwrap();
    (stream, (execution, run))
}

fn payment() -> JobSpec {
    let mut spec = job("payment");
    spec.extension.at_most_once = true;
    spec
}

/// Starts an at-most-once job, and lets its TaskTracker go silent.
fn out_of_contact() -> (Term, (ExecutionId, RunId)) {
    let mut term = Term::begin();
    let (_, (execution, run)) = started(&mut term, ALL, payment());
    term.wait(11);
    assert_eq!(state(&term, run), "out of contact");
    (term, (execution, run))
}

/// Starts a job, lets its TaskTracker go silent until the execution is reclaimed, and connects it again.
fn reconnected(
    traits: TrackerTraits,
    is_at_most_once: bool,
) -> (Term, (u64, mpsc::Receiver<ToTracker>), (ExecutionId, RunId)) {
    let mut term = Term::begin();
    let (_, (execution, run)) =
        started(&mut term, traits, if is_at_most_once { payment() } else { job("backup") });
    term.wait(11);
    term.wait(60);
    assert_eq!(term.machine.read().tables().indexes().execution(execution), None);
    let connection = term.hello(&[execution]);
    term.commit();
    (term, connection, (execution, run))
}

fn state(term: &Term, run: RunId) -> String {
    let machine = term.machine.read();
    match (machine.tables().active_run(run).unwrap(), machine.tables().history_row(run).unwrap()) {
        (Some(live), _) if live.is_out_of_contact() => "out of contact".into(),
        (Some(live), _) if live.execution().is_some() => "executing".into(),
        (Some(live), _) => format!("ready after {} reclaims", live.reclaims),
        (None, Some(row)) if row.extension.outcome_unknown => format!("{:?}, unknown", row.final_state),
        (None, row) => format!("{:?}", row.unwrap().final_state),
    }
}

fn success_of((execution, run): (ExecutionId, RunId)) -> FromTracker {
    let mut result = success(execution);
    if let FromTracker::Completed { results, .. } = &mut result {
        results[0].run = Some(run);
    }
    result
}

fn retry_warnings(term: &Term, run: RunId) -> Vec<WarningCode> {
    let (target, from) = (RetryTarget::Run(run), RetryFrom::Failure);
    let retry = Command::Retry(Retry { request: RequestKey::None, target, reason: String::new(), from });
    let trial = term.machine.read().tables().plan(&retry.into(), term.at).unwrap();
    trial.plans[0].warnings.iter().filter(|it| it.needs_confirmation).map(|it| it.code).collect()
}

#[test]
fn result_counts_when_the_tasktracker_returns() {
    let (mut term, (execution, run)) = out_of_contact();
    term.wait(59);
    let (stream, mut inbox) = term.hello(&[execution]);
    term.wait(5);
    assert_eq!((state(&term, run), terminated(&mut inbox)), ("executing".into(), vec![]));
    term.receive(stream, success(execution));
    term.commit();
    assert_eq!(state(&term, run), "Succeeded");
}

#[test]
fn run_ends_at_the_limit() {
    let (mut term, (_, run)) = out_of_contact();
    term.wait(59);
    assert_eq!(state(&term, run), "out of contact");
    term.wait(1);
    assert_eq!(state(&term, run), "Dead, unknown");
}

#[test]
fn next_leader_continues_the_wait_and_allows_a_reconnect() {
    for (elapsed, remaining) in [(20, 40), (300, 10)] {
        let (mut term, (_, run)) = out_of_contact();
        term.at = term.at + Millis::from_secs(elapsed);
        term.propose(Command::Tick);
        let mut term = term.next();
        term.wait(remaining - 1);
        assert_eq!(state(&term, run), "out of contact");
        term.wait(1);
        assert_eq!(state(&term, run), "Dead, unknown");
    }
}

#[test]
fn run_ends_when_its_tasktracker_restarts_without_it() {
    let (mut term, (_, run)) = out_of_contact();
    let _connection = term.hello_of("g", 8, &[]);
    term.commit();
    assert_eq!(state(&term, run), "Dead, unknown");
}

#[test]
fn returning_tasktracker_is_asked_about_an_execution_that_its_hello_lacks() {
    let (mut term, (execution, run)) = out_of_contact();
    let (stream, mut inbox) = term.hello(&[]);
    term.commit();
    let mut messages = std::iter::from_fn(|| inbox.try_recv().ok());
    assert!(messages.any(|it| matches!(it, ToTracker::Ask(asked) if asked == [execution])));
    assert_eq!(state(&term, run), "executing");
    term.receive(stream, FromTracker::Unknown(vec![execution]));
    term.commit();
    assert_eq!(state(&term, run), "Dead, unknown");
}

#[test]
fn cancel_waits_for_the_tasktracker_but_terminate_does_not() {
    let (mut term, (_, run)) = out_of_contact();
    term.cancel("payment");
    term.wait(1);
    assert_eq!(state(&term, run), "out of contact");
    let (request, reason) = (RequestKey::None, String::new());
    term.propose(Command::Terminate(Terminate { request, run, reason, cleanup: false }));
    assert_eq!(state(&term, run), "Cancelled, unknown");
}

#[test]
fn run_times_out_under_the_next_leader() {
    let mut term = Term::begin();
    let (_, (_, run)) =
        started(&mut term, ALL, JobSpec { run_timeout: Some(Millis::from_secs(5)), ..payment() });
    term.wait(11);
    let mut term = term.next();
    term.wait(15);
    term.wait(20);
    assert_eq!(state(&term, run), "Dead, unknown");
}

#[test]
fn run_ends_at_once_before_the_upgrade_is_finished() {
    let mut term = Term::begin_at(level::V0_2_0);
    let (_, (_, run)) = started(&mut term, ALL, payment());
    term.wait(11);
    assert_eq!(state(&term, run), "Dead, unknown");
}

#[test]
fn retry_is_refused_while_the_execution_is_reported() {
    let (mut term, (stream, _inbox), (execution, run)) = reconnected(ALL, true);
    term.receive(stream, FromTracker::Heartbeat { sequence: 1, running: [execution].into() });
    term.commit();
    assert_eq!(retry_warnings(&term, run), [WarningCode::StillExecuting, WarningCode::RepeatsUnknownOutcome]);
    let row = term.machine.read().tables().history_row(run).unwrap().unwrap();
    let executor = |term: &Term| term.machine.read().tables().still_executing_on(run, &row).unwrap();
    assert_eq!(executor(&term), Some("w1".parse().unwrap()));
    term.receive(stream, FromTracker::Heartbeat { sequence: 2, running: [].into() });
    term.commit();
    assert_eq!(executor(&term), None);
    assert_eq!(retry_warnings(&term, run), [WarningCode::RepeatsUnknownOutcome]);
}

#[test]
fn retry_after_a_late_success_is_a_repeat() {
    let (mut term, (stream, _inbox), (execution, run)) = reconnected(ALL, true);
    term.receive(stream, success_of((execution, run)));
    term.commit();
    assert_eq!(retry_warnings(&term, run), [WarningCode::RepeatsUnknownOutcome, WarningCode::RepeatsSuccess]);
}

#[test]
fn retry_of_a_workflow_knows_what_became_of_a_lost_step() {
    let of = |step| Some(Arc::new(Workflow { steps: vec![step], ..Workflow::default() }));
    let pay = Step { at_most_once: true, kind: Some(job("any").kind), ..Step::new("pay".parse().unwrap()) };
    let mut shards = Step { workflow: of(pay.clone()), ..Step::new("shards".parse().unwrap()) };
    shards.fan_out.children = Children::Shards(1);
    for step in [pay, shards] {
        let mut spec = JobSpec { kind: "workflow".parse().unwrap(), ..job("order") };
        spec.extension.workflow = of(step);
        let mut term = Term::begin();
        let (_, (execution, run)) = started(&mut term, ALL, spec);
        let root = term
            .machine
            .read()
            .tables()
            .job(run.job)
            .unwrap()
            .unwrap()
            .spec
            .extension
            .parent
            .as_ref()
            .unwrap()
            .root;
        term.wait(11);
        term.wait(60);
        let (stream, _inbox) = term.hello(&[execution]);
        term.commit();
        assert_eq!(
            retry_warnings(&term, root),
            [WarningCode::StillExecuting, WarningCode::RepeatsUnknownOutcome]
        );
        term.receive(stream, success_of((execution, run)));
        term.commit();
        assert_eq!(retry_warnings(&term, root), [WarningCode::RepeatsSuccess]);
    }
}

#[test]
fn tasktracker_that_is_lost_while_it_drains_uses_no_reclaim() {
    for (is_draining, is_replaced) in [(true, false), (true, true), (false, false), (false, true)] {
        let mut term = Term::begin();
        let (stream, (_, run)) = started(&mut term, ALL, job("import"));
        if is_draining {
            term.receive(stream, FromTracker::Stopping);
        }
        term.send(ToLeader::Detached { stream });
        term.wait(if is_replaced { 3 } else { 11 });
        let _successor = is_replaced.then(|| term.hello_of("g", 8, &[]));
        term.commit();
        let live = term.machine.read().tables().active_run(run).unwrap().unwrap();
        assert_eq!(
            (live.attempts.len(), live.reclaims),
            (1, u32::from(!is_draining)),
            "replaced: {is_replaced}"
        );
    }
}

#[test]
fn only_a_declared_at_most_once_execution_continues_and_dismisses_its_run() {
    for (traits, is_at_most_once) in [(ALL, true), (ALL, false), (TrackerTraits::NONE, true)] {
        let continues = traits == ALL && is_at_most_once;
        let (mut term, (stream, mut inbox), (execution, run)) = reconnected(traits, is_at_most_once);
        assert_eq!(terminated(&mut inbox).is_empty(), continues);

        term.receive(stream, success_of((execution, run)));
        term.commit();
        let row = term.machine.read().tables().history_row(run).unwrap();
        let end = row.map(|row| (row.final_state, row.extension.outcome_unknown, row.extension.dismissed));
        assert_eq!(end, is_at_most_once.then_some((FinalState::Dead, true, continues)));
    }
}

#[test]
fn continuing_execution_is_stopped_when_its_job_is_deleted() {
    let (mut term, (stream, mut inbox), (execution, run)) = reconnected(ALL, true);
    let heartbeat = |sequence| FromTracker::Heartbeat { sequence, running: [execution].into() };
    term.receive(stream, heartbeat(1));
    assert_eq!(terminated(&mut inbox), []);
    let job = JobRef::Id(run.job);
    term.propose(Command::Delete(JobOperation {
        request: RequestKey::None,
        job,
        expected_revision: 0,
        reason: String::new(),
    }));
    term.receive(stream, heartbeat(2));
    assert_eq!(terminated(&mut inbox), [execution]);
}
