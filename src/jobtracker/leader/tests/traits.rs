//! Tests what the leader and the state machine make of the traits that a TaskTracker declares.

use raftsman_domain::{ExecutionId, JobSpec, Kind, RunId, TrackerTraits};
use raftsman_state_machine::schema::command::{JobOperation, JobRef, RequestKey};
use raftsman_state_machine::schema::row::FinalState;
use raftsman_state_machine::{Command, ReadRows};
use tokio::sync::mpsc;

use super::{Term, job, pushed, success};
use crate::session_messages::{FromTracker, ToTracker};

const ALL: TrackerTraits =
    TrackerTraits { excludes_commands: true, fixed_identity: true, continues_at_most_once: true };

fn command(task: &str) -> JobSpec {
    JobSpec { kind: Kind::new("sh").unwrap(), ..job(task) }
}

fn terminated(inbox: &mut mpsc::Receiver<ToTracker>) -> Vec<ExecutionId> {
    let messages = std::iter::from_fn(|| inbox.try_recv().ok());
    Vec::from_iter(messages.filter_map(|message| match message {
        ToTracker::Terminate { execution, .. } => Some(execution),
        _ => None,
    }))
}

/// Starts a job, lets its TaskTracker go silent until the execution is reclaimed, and connects it again.
fn reconnected(
    traits: TrackerTraits,
    is_at_most_once: bool,
) -> (Term, (u64, mpsc::Receiver<ToTracker>), (ExecutionId, RunId)) {
    let mut term = Term::begin();
    term.traits = traits;
    let (_, mut inbox) = term.hello(&[]);
    term.commit();
    let mut spec = job("backup");
    spec.extension.at_most_once = is_at_most_once;
    term.submit_jobs(vec![spec]);
    let execution = pushed(&mut inbox)[0];
    let (run, _) = term.machine.read().tables().indexes().execution(execution).unwrap();
    term.wait(11);
    assert_eq!(term.machine.read().tables().indexes().execution(execution), None);
    let connection = term.hello(&[execution]);
    term.commit();
    (term, connection, (execution, run))
}

#[test]
fn command_goes_only_to_a_tasktracker_that_does_not_exclude_it() {
    let mut term = Term::begin();
    term.traits = ALL;
    let (_, mut excluding) = term.hello_as("new", "g", 1, &[]);
    term.commit();
    term.submit_jobs(vec![command("a"), job("b")]);
    assert_eq!(pushed(&mut excluding).len(), 1);
    term.traits = TrackerTraits::NONE;
    let (_, mut silent) = term.hello_as("old", "g", 1, &[]);
    term.commit();
    assert_eq!((pushed(&mut excluding).len(), pushed(&mut silent).len()), (0, 1));
}

#[test]
fn declarations_of_a_resumed_session_take_effect() {
    let mut term = Term::begin();
    let (_, mut inbox) = term.hello(&[]);
    term.commit();
    term.submit_jobs(vec![command("a")]);
    let running = pushed(&mut inbox);
    assert_eq!(running.len(), 1);

    // The session is as a cluster below the floor has stored it, which ignored both declarations.
    (term.traits, term.secret_kinds) = (ALL, [job("b").kind].into());
    let (_, mut inbox) = term.hello(&running);
    term.commit();
    term.submit_jobs(vec![command("c")]);
    assert_eq!(pushed(&mut inbox), []);
    term.submit_jobs(vec![job("b")]);
    let machine = term.machine.read();
    let (run, _) = machine.tables().indexes().execution(pushed(&mut inbox)[0]).unwrap();
    assert!(machine.tables().job(run.job).unwrap().unwrap().spec.extension.secret_payload);
    assert!(machine.tables().indexes().execution(running[0]).is_some());
}

#[test]
fn only_a_declared_at_most_once_execution_continues_and_dismisses_its_run() {
    for (traits, is_at_most_once) in [(ALL, true), (ALL, false), (TrackerTraits::NONE, true)] {
        let continues = traits == ALL && is_at_most_once;
        let (mut term, (stream, mut inbox), (execution, run)) = reconnected(traits, is_at_most_once);
        assert_eq!(terminated(&mut inbox).is_empty(), continues);

        let mut result = success(execution);
        if let FromTracker::Completed { results, .. } = &mut result {
            results[0].run = Some(run);
        }
        term.receive(stream, result);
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
