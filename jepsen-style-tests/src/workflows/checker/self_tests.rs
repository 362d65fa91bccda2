//! Gives each rule a handwritten valid history and faulty variants of it, which the rule must reject.

use super::check;
use crate::checker::{Id, Verdict};
use crate::workflows::evidence::{
    Case, EXPIRED, Event, FinishedRun, FinishedStep, Observation, Operation, WorkflowEvidence, item_text,
};
use crate::workflows::plan::{Action, DagStep, MAPPER, PRODUCER, Plan, REDUCER, When, Work};

/// Describes a fault, names the rule that must detect it, and introduces it.
type Mutation = (&'static str, &'static str, fn(&mut WorkflowEvidence));

pub(super) fn verdict(evidence: &WorkflowEvidence, rule: &str) -> Verdict {
    check(evidence).iter().find(|(id, ..)| *id == rule).unwrap().2.verdict()
}

pub(super) fn assert_detected(valid: &WorkflowEvidence, mutations: &[Mutation]) {
    let findings = check(valid);
    assert_eq!(Verdict::combine(findings.iter().map(|one| one.2.verdict())), Verdict::Valid, "{findings:?}");
    for (fault, rule, mutate) in mutations {
        let mut faulty = valid.clone();
        mutate(&mut faulty);
        assert_eq!(verdict(valid, rule), Verdict::Valid, "{fault}");
        assert_eq!(verdict(&faulty, rule), Verdict::Invalid, "{fault}");
    }
}

pub(super) fn history(plan: Plan, runs: Vec<FinishedRun>) -> WorkflowEvidence {
    let workloads = vec![plan.workload()];
    let case = Case { task: "task".into(), plan, operations: Vec::new(), runs, error: None };
    WorkflowEvidence { workloads, cases: vec![case], ..WorkflowEvidence::default() }
}

pub(super) fn run(id: &str, state: &str, steps: &[(&str, u32)]) -> FinishedRun {
    let steps = steps.iter().map(|&(state, succeeded)| FinishedStep { state: state.into(), succeeded });
    FinishedRun { id: id.into(), state: state.into(), steps: steps.collect(), outcome_unknown: false }
}

/// Adds an execution on `w1` that is dispatched at `log_index`, begins, and then has `events`.
pub(super) fn execute(
    evidence: &mut WorkflowEvidence,
    log_index: u64,
    child: (&str, &str, u32),
    events: &[Event],
) {
    for event in [Event::Began].iter().chain(events) {
        let t = evidence.observations.len() as u64;
        evidence.observations.push(Observation {
            t,
            tasktracker: "w1".into(),
            task: "task".into(),
            parent_run: child.0.into(),
            step: child.1.into(),
            index: child.2,
            job: format!("{child:?}"),
            run: String::new(),
            execution: Id::new(log_index, 0).0,
            event: event.clone(),
        });
    }
}

/// One of the two shards of `s0` fails in the first run. This blocks `s1` and starts the handler `s2`, and `s3`
/// always follows `s1`. The independent step `s4` tolerates its failure, so the retry leaves it alone.
fn dag() -> WorkflowEvidence {
    let step = |after: &[usize], when, (children, failing, tolerate): (u32, u32, u32)| DagStep {
        after: after.to_vec(),
        when,
        children,
        tolerate,
        work: Work { failing, recovers: true, ..Work::default() },
    };
    let plan = Plan::Dag(vec![
        step(&[], When::Success, (2, 1, 0)),
        step(&[0], When::Success, (1, 0, 0)),
        step(&[0], When::Failure, (1, 0, 0)),
        step(&[1], When::Always, (1, 0, 0)),
        step(&[], When::Success, (2, 1, 1)),
    ]);
    let one = ("SUCCEEDED", 1);
    let first = run("1.0/0", "DEAD", &[("FAILED", 1), ("BLOCKED", 0), one, one, one]);
    let retry = run("1.0/1", "SUCCEEDED", &[("SUCCEEDED", 2), one, ("NOT_NEEDED", 0), one, one]);
    let mut evidence = history(plan, vec![first, retry]);
    let executions = [
        (("1.0/0", "s0", 0), Event::Failed),
        (("1.0/0", "s0", 1), Event::Succeeded),
        (("1.0/0", "s3", 0), Event::Succeeded),
        (("1.0/0", "s2", 0), Event::Succeeded),
        (("1.0/0", "s4", 0), Event::Failed),
        (("1.0/0", "s4", 1), Event::Succeeded),
        (("1.0/1", "s0", 0), Event::Succeeded),
        (("1.0/1", "s1", 0), Event::Succeeded),
        (("1.0/1", "s3", 0), Event::Succeeded),
    ];
    for (log_index, (child, end)) in (10..).zip(executions) {
        execute(&mut evidence, log_index, child, &[end]);
    }
    evidence
}

#[test]
fn faults_in_a_graph_are_detected() {
    assert_detected(
        &dag(),
        &[
            ("digests differ", "S0", |e| e.cluster_problems.push("the digests differ".into())),
            ("a run never ends", "S1", |e| e.cases[0].error = Some("still executing".into())),
            ("a run is lost", "S1", |e| e.cases[0].runs[1] = run("1.0/1", EXPIRED, &[])),
            ("a child is created twice", "S2", |e| e.observations[0].job = "99.0".into()),
            ("a failed run succeeds", "S3", |e| e.cases[0].runs[0].state = "SUCCEEDED".into()),
            ("a dead run expires", "S3", |e| e.cases[0].runs[0] = run("1.0/0", EXPIRED, &[])),
            ("a step has the wrong state", "S3", |e| e.cases[0].runs[1].steps[2].state = "BLOCKED".into()),
            ("a blocked step executes", "S3", |e| execute(e, 30, ("1.0/0", "s1", 0), &[])),
            ("a retry repeats a successful shard", "S3", |e| execute(e, 30, ("1.0/1", "s0", 1), &[])),
            ("a handler never executes", "S3", |e| e.observations.retain(|one| one.step != "s2")),
            ("a step starts before an indirect predecessor ends", "S4", |e| e.observations[4].t = 2),
            ("a predecessor is dispatched again", "S4", |e| execute(e, 30, ("1.0/0", "s0", 1), &[])),
        ],
    );
}

#[test]
fn an_overloaded_host_or_a_missing_workload_makes_the_verdict_unknown() {
    let mut overloaded = WorkflowEvidence { was_overloaded: true, ..dag() };
    assert_eq!(verdict(&overloaded, "S1"), Verdict::Valid);
    overloaded.cases[0].error = Some("still executing".into());
    assert_eq!(verdict(&overloaded, "S1"), Verdict::Unknown);
    assert_eq!(verdict(&WorkflowEvidence { cases: Vec::new(), ..dag() }, "S1"), Verdict::Unknown);
}

/// Returns an item of the execution that was dispatched at `log_index`.
fn item(log_index: u64, number: u32) -> String {
    item_text(Id::new(log_index, 0).0, number)
}

fn reducer_inputs(evidence: &mut WorkflowEvidence) -> &mut Vec<(String, String)> {
    let mut inputs = evidence.observations.iter_mut().filter_map(|one| match &mut one.event {
        Event::Read(inputs) => Some(inputs),
        _ => None,
    });
    inputs.next().unwrap()
}

#[test]
fn faults_in_a_fan_out_are_detected() {
    let plan = Plan::Fanout { producers: 1, items: 2, parallel: 2, kills_tasktracker: true };
    let mut valid = history(plan, vec![run("1.0/0", EXPIRED, &[])]);
    execute(&mut valid, 10, ("1.0/0", PRODUCER, 0), &[Event::Dying]);
    execute(&mut valid, 11, ("1.0/0", PRODUCER, 0), &[Event::Succeeded]);
    let mut inputs = vec![(PRODUCER.to_owned(), Id::new(11, 0).0.to_string())];
    for index in 0..2 {
        execute(
            &mut valid,
            12,
            ("1.0/0", MAPPER, index),
            &[Event::Received(item(11, index)), Event::Succeeded],
        );
        inputs.push((MAPPER.to_owned(), item(11, index)));
    }
    execute(&mut valid, 13, ("1.0/0", REDUCER, 0), &[Event::Read(inputs), Event::Succeeded]);
    assert_detected(
        &valid,
        &[
            ("an item is lost", "S5", |e| reducer_inputs(e).truncate(2)),
            ("an item is duplicated", "S5", |e| reducer_inputs(e).push((MAPPER.into(), item(11, 1)))),
            ("a dead producer's item is reduced", "S5", |e| reducer_inputs(e)[1].1 = item(10, 0)),
            ("a dead producer is accepted", "S5", |e| reducer_inputs(e)[0].1 = Id::new(10, 0).0.to_string()),
            ("a dead producer's item is mapped", "S5", |e| {
                execute(e, 12, ("1.0/0", MAPPER, 2), &[Event::Received(item(10, 2))]);
            }),
            ("the reducer never runs", "S5", |e| e.observations.retain(|one| one.step != REDUCER)),
            ("the workflow fails", "S5", |e| e.cases[0].runs[0].state = "DEAD".into()),
        ],
    );
}

#[test]
fn faults_in_a_suspended_or_cancelled_tree_are_detected() {
    let mut valid =
        history(Plan::Tree { branches: 1, actions: Vec::new() }, vec![run("1.0/0", "SUCCEEDED", &[])]);
    let operation =
        |action, log_index| Operation { action, log_index, was_replayed: false, took_effect: true };
    valid.cases[0].operations = vec![operation(Action::Suspend, 20), operation(Action::Resume, 30)];
    for (log_index, index) in [(10, 0), (20, 1), (30, 2)] {
        execute(&mut valid, log_index, ("2.0/0", "leaf", index), &[Event::Succeeded]);
    }
    execute(&mut valid, 31, ("2.0/0", "join", 0), &[Event::Succeeded]);
    let mut cancelled = valid.clone();
    execute(&mut valid, 32, ("1.0/0", "cleanup", 0), &[Event::Succeeded]);
    assert_detected(
        &valid,
        &[
            ("a suspended tree dispatches", "S6", |e| execute(e, 21, ("2.0/0", "leaf", 1), &[])),
            ("a resumed tree omits a child", "S7", |e| e.observations.retain(|one| one.step != "join")),
            ("a tree is cancelled without a request", "S7", |e| {
                e.cases[0].runs[0].state = "CANCELLED".into()
            }),
        ],
    );
    // A replayed resume may have taken effect before the position in its response.
    valid.cases[0].operations[1].was_replayed = true;
    execute(&mut valid, 21, ("2.0/0", "leaf", 1), &[]);
    assert_eq!(verdict(&valid, "S6"), Verdict::NotExercised);

    cancelled.cases[0].operations.push(operation(Action::Cancel, 31));
    cancelled.cases[0].runs[0].state = "CANCELLED".into();
    assert_detected(
        &cancelled,
        &[
            ("a cancelled tree dispatches", "S6", |e| execute(e, 32, ("1.0/0", "cleanup", 0), &[])),
            ("an incomplete tree succeeds", "S7", |e| e.cases[0].runs[0].state = "SUCCEEDED".into()),
        ],
    );
}

#[test]
fn faults_in_routing_are_detected() {
    let routed = |shards| {
        let plan = Plan::Routes { shards, labels: [("zone".into(), "a".into())].into(), is_sticky: false };
        let mut evidence = history(plan, vec![run("1.0/0", "SUCCEEDED", &[("SUCCEEDED", 2)])]);
        execute(&mut evidence, 10, ("1.0/0", "shards", 0), &[Event::Succeeded]);
        evidence.observations.iter_mut().for_each(|one| one.tasktracker = "w2".into());
        execute(&mut evidence, 11, ("1.0/0", "shards", 1), &[Event::Succeeded]);
        evidence
    };
    assert_detected(
        &routed(Some(2)),
        &[
            ("a label is ignored", "S8", |e| e.observations[0].tasktracker = "w3".into()),
            ("a shard never succeeds", "S9", |e| e.observations.truncate(3)),
            ("a shard is counted twice", "S9", |e| e.cases[0].runs[0].steps[0].succeeded = 3),
            ("a surplus shard executes", "S9", |e| execute(e, 12, ("1.0/0", "shards", 2), &[])),
        ],
    );
    assert_detected(
        &routed(None),
        &[
            ("a pinned child moves", "S8", |e| execute(e, 12, ("1.0/0", "shards", 0), &[])),
            ("a TaskTracker gets two children", "S8", |e| execute(e, 12, ("1.0/0", "shards", 2), &[])),
        ],
    );
}
