//! Rule B4: every acknowledged job is executed at least once, unless it was cancelled, replaced or skipped by
//! its own policy. It finishes, and it has no more attempts than its retries and reclaims allow.

use std::collections::{BTreeMap, BTreeSet};

use super::analysis::Analysis;
use super::command::{Action, JobType};
use super::finding::Finding;
use super::model::State;
use super::operation::{OperationResult, Outcome};
use super::reply::{FinalState, SubmitResult};
use super::trace::End;
use super::values::{Id, RunRef};
use crate::history::format::ExecEvent;

pub(super) fn evaluate(analysis: &Analysis<'_>) -> Finding {
    let mut finding = Finding::default();
    let started: BTreeSet<u64> = analysis
        .evidence
        .execs
        .iter()
        .filter(|exec| exec.ev == ExecEvent::Begin)
        .map(|exec| exec.execution)
        .collect();
    results_were_executed(analysis, &mut finding, &started);
    acknowledged_jobs_ended(analysis, &mut finding, &started);
    // The final power loss can restart a stuck job, so the final state alone would hide this violation.
    for job in &analysis.evidence.info.undrained {
        finding.violation(format!("{job}: still unfinished long after all faults were healed"));
    }
    attempts_are_bounded(analysis, &mut finding);
    finding
}

/// Checks that a TaskTracker started every execution that succeeded.
fn results_were_executed(analysis: &Analysis<'_>, finding: &mut Finding, started: &BTreeSet<u64>) {
    for execution in &analysis.trace.executions {
        let Some((index, End::Completed(action))) = execution.ended else { continue };
        finding.checked(1);
        finding.count("completed executions", 1);
        if action == Action::Success && !started.contains(&execution.id.0) {
            finding.violation(format!(
                "{} succeeded at {index} with execution {}, which no TaskTracker started",
                execution.run, execution.id
            ));
        }
    }
}

fn acknowledged_jobs_ended(analysis: &Analysis<'_>, finding: &mut Finding, started: &BTreeSet<u64>) {
    let mut started_jobs: BTreeMap<Id, usize> = BTreeMap::new();
    for execution in analysis.trace.executions.iter().filter(|execution| started.contains(&execution.id.0)) {
        *started_jobs.entry(execution.run.job).or_default() += 1;
    }
    for operation in analysis.operations.iter().filter(|operation| operation.outcome == Outcome::Ok) {
        let OperationResult::Submitted(results) = &operation.result else { continue };
        for result in results {
            let SubmitResult::Accepted(id) = result else { continue };
            let Some(job) = analysis.trace.jobs.get(id) else { continue };
            let one_shot = matches!(job.spec().job_type, JobType::RealTime | JobType::TriggerTime);
            if !one_shot || job.revisions.len() > 1 || job.deleted.is_some() {
                continue;
            }
            finding.checked(1);
            if !analysis.replay.is_complete() {
                finding.count("jobs with an unknown final state", 1);
                continue;
            }
            let modeled_job = &analysis.replay.model.jobs[id];
            let first = modeled_job.runs.get(&0).map(|run| run.state);
            match first {
                Some(State::Ended(FinalState::Cancelled | FinalState::Skipped)) => {
                    finding.count("cancelled or skipped jobs", 1);
                }
                Some(State::Ended(_)) if started_jobs.contains_key(id) => finding.count("executed jobs", 1),
                Some(State::Ended(FinalState::Dead | FinalState::Failed)) => {
                    finding.count("failed without starting", 1);
                }
                Some(State::Ended(final_state)) => {
                    finding.violation(format!(
                        "{id} ({}) finished as {final_state:?} but never started",
                        job.spec().task_id
                    ));
                }
                Some(State::Waiting { until }) if until > analysis.replay.model.now => {
                    finding.count("not due yet", 1);
                }
                Some(
                    State::Waiting { .. } | State::Ready | State::Suspended { .. } | State::Executing(_),
                ) => {
                    finding.violation(format!(
                        "{id} ({}) was acknowledged but has not finished: {first:?}",
                        job.spec().task_id
                    ));
                }
                None => finding.violation(format!("{id} ({}) has no run", job.spec().task_id)),
            }
        }
    }
    if !analysis.replay.is_complete() {
        finding.doubt("the replay ended early, so the final states of jobs are unknown");
    }
}

/// Checks that each additional attempt is explained by an allowed retry, a reclaim or a returned execution.
fn attempts_are_bounded(analysis: &Analysis<'_>, finding: &mut Finding) {
    let mut tried: BTreeMap<RunRef, (u64, u64)> = BTreeMap::new();
    for execution in &analysis.trace.executions {
        let (attempts, reclaimed) = tried.entry(execution.run).or_default();
        *attempts += 1;
        *reclaimed += u64::from(matches!(
            execution.ended,
            Some((_, End::Reclaimed | End::Returned | End::Interrupted))
        ));
        let Some(job) = analysis.trace.jobs.get(&execution.run.job) else { continue };
        let allowed = job.revisions.iter().map(|(.., spec)| spec.max_retries).max().unwrap_or(0);
        if *attempts > allowed + 1 + *reclaimed + u64::from(execution.ended.is_none()) {
            finding.violation(format!(
                "{} had {attempts} attempts, but only {allowed} retries are allowed and {reclaimed} \
                 executions were reclaimed or returned",
                execution.run
            ));
        }
    }
    let most = tried.values().map(|(attempts, _)| *attempts).max().unwrap_or(0);
    finding.count("most attempts at one run", usize::try_from(most).unwrap_or(usize::MAX));
}
