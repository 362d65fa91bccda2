//! Tests that a reopened state machine rebuilds the same indexes.

use std::sync::Arc;

use raftsman_domain::{Millis, Step, Workflow};

use super::memory_base::MemoryBase;
use super::script::{self, Names};
use crate::{Command, StateMachine};

#[test]
fn reopening_rebuilds_the_waiting_and_ready_indexes() {
    let base = Arc::new(MemoryBase::default());
    let mut machine = StateMachine::open(Arc::clone(&base) as _).unwrap();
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
    for (index, line) in (1..).zip(&script) {
        let entry = script::entry(line, &Names::default(), machine.tables().meta().limits);
        machine.apply(index, &entry).unwrap();
    }
    let buffer = machine.seal().unwrap();
    base.write(&buffer);
    machine.flushed(&buffer);
    let reopened = StateMachine::open(base).unwrap();
    let (rebuilt, before) = (reopened.tables().indexes(), machine.tables().indexes());
    assert_eq!(rebuilt.differences(before), [""; 0]);
    assert_eq!(rebuilt.waiting(), 9_000);
    assert_eq!(reopened.check().unwrap(), []);
}

#[test]
fn reopening_links_a_waiting_child_to_its_parent() {
    let base = Arc::new(MemoryBase::default());
    let mut machine = StateMachine::open(Arc::clone(&base) as _).unwrap();
    let limits = machine.tables().meta().limits;
    let parse = |line: &str| script::entry(line, &Names::default(), limits);
    machine.apply(1, &parse("at 1 level 9")).unwrap();
    let mut entry = parse("at 1 submit t1 trade");
    let Command::Submit(submit) = &mut entry.commands[0] else { panic!("the line submits a job") };
    let step = Step { delay: Some(Millis::from_secs(60)), ..Step::new("later".parse().unwrap()) };
    let workflow = Workflow { steps: vec![step], ..Workflow::default() };
    Arc::make_mut(&mut submit.jobs[0]).extension.workflow = Some(Arc::new(workflow));
    machine.apply(2, &entry).unwrap();
    let buffer = machine.seal().unwrap();
    base.write(&buffer);
    machine.flushed(&buffer);
    let reopened = StateMachine::open(base).unwrap();
    let (rebuilt, before) = (reopened.tables().indexes(), machine.tables().indexes());
    assert_eq!(rebuilt.waiting(), 1);
    assert_eq!(rebuilt.workflows(), before.workflows());
    assert_eq!(reopened.check().unwrap(), []);
}
