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

pub(super) fn judge(case: &Analysis<'_>) -> Finding {
    let mut finding = Finding::default();
    let begun: BTreeSet<u64> = case
        .evidence
        .execs
        .iter()
        .filter(|exec| exec.ev == ExecEvent::Begin)
        .map(|exec| exec.execution)
        .collect();
    results_were_executed(case, &mut finding, &begun);
    acknowledged_jobs_ended(case, &mut finding, &begun);
    // The final power loss can restart a stuck job, so the final state alone would hide this violation.
    for job in &case.evidence.info.undrained {
        finding.violation(format!("{job}: still unfinished long after all faults were healed"));
    }
    attempts_are_bounded(case, &mut finding);
    finding
}

/// Checks that a TaskTracker started every execution that succeeded.
fn results_were_executed(case: &Analysis<'_>, finding: &mut Finding, begun: &BTreeSet<u64>) {
    for execution in &case.trace.executions {
        let Some((index, End::Completed(action))) = execution.ended else { continue };
        finding.checked(1);
        finding.count("completed executions", 1);
        if action == Action::Success && !begun.contains(&execution.id.0) {
            finding.violation(format!(
                "{} succeeded at {index} with execution {}, which no TaskTracker started",
                execution.run, execution.id
            ));
        }
    }
}

fn acknowledged_jobs_ended(case: &Analysis<'_>, finding: &mut Finding, begun: &BTreeSet<u64>) {
    let mut begun_jobs: BTreeMap<Id, usize> = BTreeMap::new();
    for execution in case.trace.executions.iter().filter(|execution| begun.contains(&execution.id.0)) {
        *begun_jobs.entry(execution.run.job).or_default() += 1;
    }
    for operation in case.operations.iter().filter(|operation| operation.outcome == Outcome::Ok) {
        let OperationResult::Submitted(answers) = &operation.answer else { continue };
        for answer in answers {
            let SubmitResult::Accepted(id) = answer else { continue };
            let Some(job) = case.trace.jobs.get(id) else { continue };
            let one_shot = matches!(job.spec().job_type, JobType::RealTime | JobType::TriggerTime);
            if !one_shot || job.revisions.len() > 1 || job.deleted.is_some() {
                continue;
            }
            finding.checked(1);
            if !case.replay.is_whole() {
                finding.count("jobs with an unknown final state", 1);
                continue;
            }
            let fates = &case.replay.model.jobs[id];
            let first = fates.runs.get(&0).map(|run| run.state);
            match first {
                Some(State::Ended(FinalState::Cancelled | FinalState::Skipped)) => {
                    finding.count("cancelled or skipped jobs", 1);
                }
                Some(State::Ended(_)) if begun_jobs.contains_key(id) => finding.count("executed jobs", 1),
                Some(State::Ended(FinalState::Dead | FinalState::Failed)) => {
                    finding.count("failed without starting", 1);
                }
                Some(State::Ended(fate)) => {
                    finding.violation(format!(
                        "{id} ({}) finished as {fate:?} but never started",
                        job.spec().task_id
                    ));
                }
                Some(State::Waiting { until }) if until > case.replay.model.now => {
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
    if !case.replay.is_whole() {
        finding.doubt("the replay ended early, so the final states of jobs are unknown");
    }
}

/// Checks that each additional attempt is explained by an allowed retry, a reclaim or a returned execution.
fn attempts_are_bounded(case: &Analysis<'_>, finding: &mut Finding) {
    let mut tried: BTreeMap<RunRef, (u64, u64)> = BTreeMap::new();
    for execution in &case.trace.executions {
        let (attempts, taken_back) = tried.entry(execution.run).or_default();
        *attempts += 1;
        *taken_back += u64::from(matches!(
            execution.ended,
            Some((_, End::Reclaimed | End::Returned | End::Interrupted))
        ));
        let Some(job) = case.trace.jobs.get(&execution.run.job) else { continue };
        let allowed = job.revisions.iter().map(|(.., spec)| spec.max_retries).max().unwrap_or(0);
        if *attempts > allowed + 1 + *taken_back + u64::from(execution.ended.is_none()) {
            finding.violation(format!(
                "{} had {attempts} attempts, but only {allowed} retries are allowed and {taken_back} \
                 executions were reclaimed or returned",
                execution.run
            ));
        }
    }
    let most = tried.values().map(|(attempts, _)| *attempts).max().unwrap_or(0);
    finding.count("most attempts at one run", usize::try_from(most).unwrap_or(usize::MAX));
}
