//! Evaluates the workflow rules. Like the main checker, it is pure and shares no code with Raftsman. It uses
//! the TaskTrackers' observations, the acknowledged operations and the final states. Only the rules for gates,
//! calendars, job sets and digests read the log.

mod calendar;
mod dag;
mod fanout;
mod gates;
#[cfg(test)]
mod job_set_tests;
mod job_sets;
#[cfg(test)]
mod program_tests;
mod programs;
mod replicas;
mod routes;
#[cfg(test)]
mod script_tests;
mod scripts;
#[cfg(test)]
mod self_tests;
mod tree;

use std::collections::{BTreeMap, BTreeSet};

use super::evidence::{Case, EXPIRED, Event, FinishedRun, Observation, WorkflowEvidence};
use super::plan::{Plan, WorkflowWorkload};
use crate::checker::Finding;

/// Checks one workflow, given the observations of its descendants.
type Check = fn(&Case, &[&Observation], &mut Finding);

/// The code, name and check of each rule that applies to single workflows that have ended.
const RULES: [(&str, &str, Check); 8] = [
    ("S2", "single creation", single_creation),
    ("S3", "graph outcomes", dag::outcomes),
    ("S4", "step order", dag::order),
    ("S5", "items", fanout::items),
    ("S6", "stopped trees", tree::dispatches),
    ("S7", "tree outcomes", tree::outcome),
    ("S8", "labels", routes::labels),
    ("S9", "shards", routes::shards),
];

/// These rules also apply to a program that never ended, which is a likely effect of a violation.
const PROGRAM_RULES: [(&str, &str, Check); 4] = [
    ("R1", "checkpoint durability", programs::checkpoints),
    ("R2", "signal delivery", programs::signals),
    ("R3", "at most once", programs::at_most_once),
    ("R4", "program outcomes", programs::outcomes),
];

/// Returns the code, name and finding of each rule.
pub(crate) fn check(evidence: &WorkflowEvidence) -> Vec<(&'static str, &'static str, Finding)> {
    let mut by_task: BTreeMap<&str, Vec<&Observation>> = BTreeMap::new();
    for observation in &evidence.observations {
        by_task.entry(observation.task.as_str()).or_default().push(observation);
    }
    let mut findings =
        vec![("S0", "cluster health", health(evidence)), ("S1", "completion", completion(evidence))];
    let evaluate = |(id, name, check_case): (&'static str, &'static str, Check),
                    applies: fn(&Case) -> bool| {
        let mut finding = Finding::default();
        for case in evidence.cases.iter().filter(|case| applies(case)) {
            let observed = by_task.get(case.task.as_str()).map(Vec::as_slice).unwrap_or_default();
            check_case(case, observed, &mut finding);
        }
        (id, name, finding)
    };
    findings.extend(RULES.map(|rule| evaluate(rule, |case| case.error.is_none())));
    findings.extend(scripts::check(evidence));
    findings.extend(PROGRAM_RULES.map(|rule| evaluate(rule, |case| matches!(case.plan, Plan::Program(_)))));
    findings.extend(job_sets::check(evidence, &by_task));
    findings.extend(replicas::check(evidence));
    findings
}

fn health(evidence: &WorkflowEvidence) -> Finding {
    let mut finding = Finding::default();
    finding.checked(1);
    for problem in &evidence.cluster_problems {
        finding.violation(problem);
    }
    finding
}

fn completion(evidence: &WorkflowEvidence) -> Finding {
    let mut finding = Finding::default();
    for workload in &evidence.workloads {
        let count = evidence.cases.iter().filter(|case| case.plan.workload() == *workload).count();
        finding.count(workload.name(), count);
        if count == 0 {
            finding.doubt(format!("the workload {} submitted nothing", workload.name()));
        }
    }
    let has_short_retention = evidence.workloads.contains(&WorkflowWorkload::Fanout);
    for case in &evidence.cases {
        finding.checked(1);
        let has_expired = case.runs.iter().any(|run| run.state == EXPIRED);
        finding.count("expired unread", usize::from(has_expired));
        match &case.error {
            Some(error) if evidence.was_overloaded => {
                finding.doubt(format!("the host was overloaded; {}: {error}", case.task));
            }
            Some(error) => finding.violation(format!("{}: {error}", case.task)),
            None if has_expired && !has_short_retention => {
                finding.violation(format!("{}: an acknowledged run was not found", case.task));
            }
            None => {}
        }
    }
    finding
}

fn single_creation(case: &Case, observed: &[&Observation], finding: &mut Finding) {
    let mut jobs: BTreeMap<_, BTreeSet<&str>> = BTreeMap::new();
    for observation in observed {
        jobs.entry(observation.child()).or_default().insert(observation.job.as_str());
    }
    finding.checked(jobs.len());
    for (child, jobs) in jobs.iter().filter(|(_, jobs)| jobs.len() > 1) {
        finding.violation(format!("{}: child {child:?} was created as the jobs {jobs:?}", case.task));
    }
}

/// Returns whether a run ended in `state`. An expired run can have had any state but DEAD, because the dead
/// queue is exempt from the short retention.
fn ended_as(run: &FinishedRun, state: &str) -> bool {
    run.state == state || (run.state == EXPIRED && state != "DEAD")
}

/// Returns the number of children of which at least one execution succeeded.
fn successful_children(observed: &[&Observation]) -> usize {
    let successes = observed.iter().filter(|observation| observation.event == Event::Succeeded);
    successes.map(|observation| observation.child()).collect::<BTreeSet<_>>().len()
}
