//! Two processes that claim the same identity.

use raftsman_domain::ExecutionId;

use super::{Term, pushed};
use crate::leader::ToLeader;
use crate::session_messages::{FromTracker, SessionRejection, ToTracker};

/// Returns a term in which a TaskTracker with one execution has lost its stream, or its leader.
fn disconnected(has_new_leader: bool) -> (Term, Vec<ExecutionId>) {
    let mut term = Term::begin();
    let (stream, mut inbox) = term.hello(&[]);
    term.submit("a");
    let running = pushed(&mut inbox);
    assert_eq!(running.len(), 1);
    term.send(ToLeader::Detached { stream });
    (if has_new_leader { term.next() } else { term }, running)
}

#[test]
fn process_that_reconnects_keeps_its_identity_and_executions() {
    for has_new_leader in [false, true] {
        let (mut term, running) = disconnected(has_new_leader);
        let (_, mut rival) = term.hello_of("g", 8, &[]);
        term.wait(1);
        let _holder = term.hello(&running);
        term.wait(2);
        let is_rejected =
            matches!(rival.try_recv(), Ok(ToTracker::Rejected(SessionRejection::IdentityInUse)));
        let is_running = term.machine.read().tables().indexes().execution(running[0]).is_some();
        assert_eq!([is_rejected, is_running], [true; 2]);
    }
}

#[test]
fn restarted_process_is_admitted_after_the_grace_unless_it_has_left() {
    for has_left in [false, true] {
        let (mut term, running) = disconnected(true);
        let (stream, mut restarted) = term.hello_of("g", 8, &[]);
        if has_left {
            term.send(ToLeader::Detached { stream });
        }
        term.wait(2);
        assert_eq!(matches!(restarted.try_recv(), Ok(ToTracker::Welcome { .. })), !has_left);
        assert_eq!(term.machine.read().tables().indexes().execution(running[0]).is_some(), has_left);
    }
}

#[test]
fn only_the_first_of_two_simultaneous_processes_is_admitted() {
    let mut term = Term::begin();
    let [(_, mut first), (_, mut second)] = [7, 8].map(|start| term.hello_of("g", start, &[]));
    term.wait(0);
    assert!(matches!(first.try_recv(), Ok(ToTracker::Welcome { .. })));
    assert!(matches!(second.try_recv(), Ok(ToTracker::Rejected(SessionRejection::IdentityInUse))));
}

#[test]
fn process_that_ran_beside_a_rival_keeps_its_executions_for_the_whole_lease() {
    for ran_beside in [false, true] {
        let mut term = Term::begin();
        let is_rival_admitted = |term: &mut Term| {
            let (_, mut rival) = term.hello_of("g", 8, &[]);
            term.wait(1);
            matches!(rival.try_recv(), Ok(ToTracker::Welcome { .. }))
        };
        let (stream, mut inbox) = term.hello(&[]);
        term.submit("a");
        let running = pushed(&mut inbox).into_iter().collect();
        assert!(!is_rival_admitted(&mut term));
        if ran_beside {
            term.receive(stream, FromTracker::Heartbeat { sequence: 1, running });
        }
        term.send(ToLeader::Detached { stream });
        (0..5).for_each(|_| term.wait(1));
        assert_eq!(is_rival_admitted(&mut term), !ran_beside);
        (0..5).for_each(|_| term.wait(1));
        assert!(is_rival_admitted(&mut term));
    }
}
