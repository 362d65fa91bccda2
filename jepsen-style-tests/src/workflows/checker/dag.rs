//! Rules S3 and S4: a graph ends as an independent interpreter predicts, and no step starts early.

use std::collections::BTreeSet;

use super::ended_as;
use crate::checker::Finding;
use crate::workflows::evidence::{Case, EXPIRED, Event, Observation};
use crate::workflows::plan::{DagStep, Plan, When, step_name};

/// The expected outcome of one step in one run.
#[derive(Clone, Copy, Debug)]
struct Expected {
    state: &'static str,
    succeeded: u32,
    /// The children with an index below this number execute in this run.
    executes: u32,
    /// True if a retry takes the outcome over from the earlier run.
    is_kept: bool,
}

impl Expected {
    fn is_failure(&self) -> bool {
        matches!(self.state, "FAILED" | "BLOCKED")
    }
}

/// Predicts the first run, or the retry of the run that ended as `earlier`.
fn interpret(steps: &[DagStep], earlier: Option<&[Expected]>) -> Vec<Expected> {
    let mut outcomes: Vec<Expected> = Vec::new();
    for (position, step) in steps.iter().enumerate() {
        let predecessors: Vec<Expected> = step.after.iter().map(|before| outcomes[*before]).collect();
        // Everything downstream of a step that runs again is evaluated afresh.
        let carried = earlier.map(|run| run[position]).filter(|_| predecessors.iter().all(|one| one.is_kept));
        let without_children = |state| Expected { state, succeeded: 0, executes: 0, is_kept: false };
        let has_failure = predecessors.iter().any(Expected::is_failure);
        outcomes.push(match (carried, step.when) {
            (Some(old), _) if !old.is_failure() => Expected { executes: 0, is_kept: true, ..old },
            (_, When::Success) if has_failure => without_children("BLOCKED"),
            (_, When::Failure) if !has_failure => without_children("NOT_NEEDED"),
            _ => {
                let failing = if earlier.is_some() && step.work.recovers { 0 } else { step.work.failing };
                Expected {
                    state: if failing > step.tolerate { "FAILED" } else { "SUCCEEDED" },
                    succeeded: step.children - failing,
                    executes: step.children - carried.map_or(0, |old| old.succeeded),
                    is_kept: false,
                }
            }
        });
    }
    outcomes
}

pub(super) fn outcomes(case: &Case, observed: &[&Observation], finding: &mut Finding) {
    let Plan::Dag(steps) = &case.plan else { return };
    let mut earlier: Option<Vec<Expected>> = None;
    let mut expected_children = BTreeSet::new();
    finding.count("retries", case.runs.len().saturating_sub(1));
    for run in &case.runs {
        finding.checked(1);
        let expected = interpret(steps, earlier.as_deref());
        let state = if expected.iter().any(Expected::is_failure) { "DEAD" } else { "SUCCEEDED" };
        if !ended_as(run, state) {
            finding.violation(format!("{}: run {} is {} instead of {state}", case.task, run.id, run.state));
        }
        let predicted: Vec<_> = expected.iter().map(|step| (step.state, step.succeeded)).collect();
        let actual: Vec<_> = run.steps.iter().map(|step| (step.state.as_str(), step.succeeded)).collect();
        if run.state != EXPIRED && actual != predicted {
            finding
                .violation(format!("{}: run {} has {actual:?} instead of {predicted:?}", case.task, run.id));
        }
        for (position, step) in expected.iter().enumerate() {
            expected_children
                .extend((0..step.executes).map(|index| (run.id.clone(), step_name(position), index)));
        }
        earlier = Some(expected);
    }
    let executed: BTreeSet<_> =
        observed.iter().map(|one| (one.parent_run.clone(), one.step.clone(), one.index)).collect();
    for child in executed.difference(&expected_children) {
        finding.violation(format!("{}: child {child:?} executed although it should not", case.task));
    }
    for child in expected_children.difference(&executed) {
        finding.violation(format!("{}: child {child:?} never executed", case.task));
    }
}

pub(super) fn order(case: &Case, observed: &[&Observation], finding: &mut Finding) {
    let Plan::Dag(steps) = &case.plan else { return };
    let mut ancestors: Vec<BTreeSet<String>> = Vec::new();
    for (position, step) in steps.iter().enumerate() {
        let mut upstream: BTreeSet<String> = step.after.iter().copied().map(step_name).collect();
        upstream.extend(step.after.iter().flat_map(|before| ancestors[*before].iter().cloned()));
        let name = step_name(position);
        for start in observed.iter().filter(|one| one.step == name && one.event == Event::Began) {
            finding.checked(1);
            let earlier = || {
                observed
                    .iter()
                    .filter(|one| one.parent_run == start.parent_run && upstream.contains(&one.step))
            };
            let ended: BTreeSet<_> = earlier()
                .filter(|one| matches!(one.event, Event::Succeeded | Event::Failed) && one.t < start.t)
                .map(|one| one.child())
                .collect();
            // An execution that lost its lease may still be running, but it was dispatched before the successor.
            let unfinished =
                earlier().find(|one| one.execution > start.execution || !ended.contains(&one.child()));
            if let Some(unfinished) = unfinished {
                let (early, late) = (start.child(), unfinished.child());
                finding
                    .violation(format!("{}: child {early:?} started before {late:?} had ended", case.task));
            }
        }
        ancestors.push(upstream);
    }
}
