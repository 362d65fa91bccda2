//! Tests at-most-once dispatches that meet a planned transfer, a closed stream or a leaving TaskTracker.

use raftsman_domain::{ExecutionId, JobSpec};
use tokio::sync::watch;

use super::{Term, ToLeader, job, pushed};
use crate::session_messages::FromTracker;

fn payment(task: &str) -> JobSpec {
    let mut spec = job(task);
    spec.extension.at_most_once = true;
    spec
}

impl Term {
    fn pause(&mut self) -> watch::Receiver<bool> {
        let (sender, pause) = watch::channel(false);
        self.send(ToLeader::PauseDispatch(sender));
        self.commit();
        pause
    }

    /// Returns the number of runs that a second TaskTracker gets.
    fn runs_for_another(&mut self) -> usize {
        let (_, mut inbox) = self.hello_as("w2", "g", 8, &[]);
        self.commit();
        pushed(&mut inbox).len()
    }
}

#[test]
fn pause_waits_for_the_heartbeat_that_confirms_a_push() {
    let mut term = Term::begin();
    let (stream, mut inbox) = term.hello(&[]);
    term.submit_jobs(vec![payment("a")]);
    let running = pushed(&mut inbox).into_iter().collect();
    let pause = term.pause();
    term.submit("b");
    for (running, is_delivered) in [([].into(), false), (running, true)] {
        term.receive(stream, FromTracker::Heartbeat { sequence: 1, running });
        term.commit();
        assert_eq!((*pause.borrow(), pushed(&mut inbox).len()), (is_delivered, 0));
    }
    drop(pause);
    term.commit();
    assert_eq!(pushed(&mut inbox).len(), 1);
    assert!(*term.pause().borrow(), "a plain job can be pushed again");
}

#[test]
fn leaving_tasktracker_returns_only_the_executions_that_it_declares_unstarted() {
    for returned in 0..3 {
        let mut term = Term::begin();
        let (stream, mut inbox) = term.hello(&[]);
        term.submit_jobs(vec![payment("a"), payment("b")]);
        let highest_started = [None, Some(pushed(&mut inbox)[0]), Some(ExecutionId::from_u64(0))][returned];
        term.receive(stream, FromTracker::Left { highest_started });
        assert_eq!(term.runs_for_another(), returned);
    }
}

#[test]
fn closed_poll_stream_returns_only_the_executions_that_were_never_sent() {
    let mut term = Term::begin();
    let (stream, mut inbox) = term.hello(&[]);
    term.submit_jobs(vec![payment("a"), payment("b"), payment("c")]);
    term.send(ToLeader::PollerDetached { stream, highest_sent: pushed(&mut inbox)[0] });
    assert_eq!(term.runs_for_another(), 2);
}

#[test]
fn dispatch_that_commits_after_its_tasktracker_has_gone_is_returned() {
    for has_left in [false, true] {
        let mut term = Term::begin();
        term.submit_jobs(vec![payment("a")]);
        let (stream, mut inbox) = term.hello(&[]);
        term.commit_entry();
        let (dispatch, proposed) = term.state.build_entry(term.now, term.at).unwrap();
        if has_left {
            term.receive(stream, FromTracker::Left { highest_started: None });
        }
        term.send(ToLeader::Detached { stream });
        assert!(!*term.pause().borrow());
        let index = term.machine.read().applied_index() + 1;
        let applied = term.machine.write().apply(index, &dispatch).unwrap();
        term.state.handle_entry_result(term.now, proposed, Ok(applied)).unwrap();
        assert_eq!((pushed(&mut inbox).len(), term.runs_for_another()), (0, 1));
    }
}
