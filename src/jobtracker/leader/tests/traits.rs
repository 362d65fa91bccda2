//! Tests what the leader and the state machine make of the traits that a TaskTracker declares.

use raftsman_domain::{JobSpec, Kind, TrackerTraits};
use raftsman_state_machine::ReadRows;

use super::{Term, job, pushed};

pub(super) const ALL: TrackerTraits =
    TrackerTraits { excludes_commands: true, fixed_identity: true, continues_at_most_once: true };

fn command(task: &str) -> JobSpec {
    JobSpec { kind: Kind::new("sh").unwrap(), ..job(task) }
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
