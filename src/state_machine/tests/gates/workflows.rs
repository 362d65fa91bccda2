//! Gates on workflows and steps.

use raftsman_domain::{Action, Children, GateHold, GateLimits, Item, JobSpec, SpawnTarget, Step};

use super::{at_gate, ordered, per_key};
use crate::Command;
use crate::fixture::Fixture;
use crate::schema::reply::{Rejection, SubmitReply};
use crate::schema::row::FinalState;
use crate::schema::workflow::Emit;
use crate::tests::helpers::plain_job;
use crate::tests::workflows::{fan_out, job, step, workflow};

fn gated_workflow(task: &str, steps: Vec<Step>) -> JobSpec {
    let mut spec = JobSpec { task_id: task.parse().unwrap(), ..job(steps) };
    spec.extension.gate = at_gate("a");
    spec
}

#[test]
fn a_workflow_holds_a_run_permit_through_all_its_steps() {
    let mut it = Fixture::with_gate(GateLimits { hold: GateHold::Run, ..per_key(1) });
    for task in ["w1", "w2"] {
        it.submit(gated_workflow(task, vec![step("x", &[]), step("y", &["x"])]));
    }
    for task in ["w1", "w1", "w2", "w2"] {
        let push = it.expect_starts(&[task]).remove(0);
        it.complete(&push, Action::ExecuteSuccess);
    }
}

#[test]
fn steps_inherit_a_gate_that_holds_permits_per_execution() {
    let mut it = Fixture::with_gate(per_key(2));
    let run = it.submit(gated_workflow("w", vec![fan_out("x", Children::Shards(5))]));
    let pushes = it.expect_starts(&["w", "w"]);
    pushes.iter().for_each(|push| it.complete(push, Action::ExecuteSuccess));
    assert_eq!(it.finish(run).len(), 3);
}

#[test]
fn children_can_use_the_keys_of_their_items() {
    let mut it = Fixture::with_gate(per_key(1));
    let mut each =
        Step { gate: at_gate(""), ..fan_out("each", Children::ItemsFrom("list".parse().unwrap())) };
    each.gate.as_mut().unwrap().key_from_item = true;
    it.submit(job(vec![step("list", &[]), each]));
    let push = it.dispatch().remove(0);
    let items = ["a", "a", "b\n"].map(|key| Item { key: key.into(), ..Item::default() }).to_vec();
    it.run(Command::Emit(Emit { execution: push.execution, first: 0, items, steps: None }));
    it.complete(&push, Action::ExecuteSuccess);
    let key = |push: &crate::schema::reply::Push| push.spec.extension.gate.as_ref().unwrap().key.to_string();
    assert_eq!(it.dispatch().iter().map(key).collect::<Vec<_>>(), ["a", "b "]);
}

#[test]
fn a_step_that_would_wait_for_its_workflow_is_rejected_or_fails() {
    let mut it = Fixture::with_gate(ordered());
    let steps = || vec![Step { gate: at_gate("a"), ..step("x", &[]) }];
    let reply = it.try_submit(gated_workflow("w", steps()));
    assert!(matches!(reply, SubmitReply::Refused(why) if matches!(*why, Rejection::GateConflict(_))));

    let mut spec = plain_job("spawner");
    spec.extension.gate = at_gate("a");
    spec.extension.may_spawn = vec![SpawnTarget { kind: "x".parse().unwrap(), node_group: None }];
    let run = it.submit(spec);
    let push = it.dispatch().remove(0);
    it.emit(&push, 0..0, Some(workflow(steps())));
    it.complete(&push, Action::ExecuteSuccess);
    assert_eq!(it.final_state(run), FinalState::Dead);
    assert!(it.ended(run).error.contains("deadlock"), "{}", it.ended(run).error);
}

#[test]
fn a_failed_child_does_not_halt_its_key() {
    let mut it = Fixture::with_gate(GateLimits { halt_on_failure: true, ..ordered() });
    it.submit(job(vec![Step { gate: at_gate("a"), ..step("x", &[]) }]));
    let push = it.dispatch().remove(0);
    it.complete(&push, Action::ExecuteFailed);
    it.submit_all(&["a1"]);
    it.expect_starts(&["a1"]);
}
