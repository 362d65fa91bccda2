//! Tests that a reopened state machine rebuilds the same indexes.

use std::sync::Arc;

use raftsman_domain::{Millis, Step, Workflow};

use crate::fixture::Fixture;
use crate::{Command, StateMachine};

#[test]
fn reopening_rebuilds_the_waiting_and_ready_indexes() {
    let mut it = Fixture::new().checked_at_the_end();
    let submits = |group: &str, options: &str| {
        // More jobs than the rebuild reads or passes on in one batch.
        let jobs: Vec<String> = (0..3_000).map(|n| format!("t{n} {group} {options}")).collect();
        format!("at 1 submit {}", jobs.join(" , "))
    };
    let script = [
        submits("later", "at=9000000 priority=3"),
        submits("soon", "at=8000000"),
        submits("ready", ""),
        submits("hurried", "deadline=60"),
        submits("again", "every=60000"),
    ];
    script.iter().for_each(|line| drop(it.play(line)));
    it.flush();
    let old = std::mem::replace(&mut it.machine, StateMachine::open(Arc::clone(&it.base) as _).unwrap());
    let (rebuilt, before) = (it.machine.tables().indexes(), old.tables().indexes());
    assert_eq!(rebuilt.differences(before), [""; 0]);
    assert_eq!(rebuilt.waiting(), 9_000);
}

#[test]
fn reopening_links_a_waiting_child_to_its_parent() {
    let mut it = Fixture::new().checked_at_the_end();
    let mut entry = it.parse("at 1 submit t1 trade");
    let Command::Submit(submit) = &mut entry.commands[0].command else { panic!("the line submits a job") };
    let step = Step { delay: Some(Millis::from_secs(60)), ..Step::new("later".parse().unwrap()) };
    let workflow = Workflow { steps: vec![step], ..Workflow::default() };
    Arc::make_mut(&mut submit.jobs[0]).extension.workflow = Some(Arc::new(workflow));
    it.apply(entry);
    it.flush();
    let old = std::mem::replace(&mut it.machine, StateMachine::open(Arc::clone(&it.base) as _).unwrap());
    let (rebuilt, before) = (it.machine.tables().indexes(), old.tables().indexes());
    assert_eq!(rebuilt.waiting(), 1);
    assert_eq!(rebuilt.workflows(), before.workflows());
}
