//! Rules C1 and C3, checked against the log: no run of a job is dispatched after CANCELLED or
//! CANCEL_REQUESTED, and each cancel result matches the job's state at that log position.

use super::analysis::Analysis;
use super::command::{JobRef, JobType};
use super::finding::Finding;
use super::reply::CancelResult;
use super::trace::{Cancelled, End};
use super::values::Id;

/// Checks that no run of a job is dispatched after its cancel.
pub(super) fn evaluate_dispatches(analysis: &Analysis<'_>) -> Finding {
    let mut finding = Finding::default();
    for cancel in &analysis.trace.cancels {
        let (CancelResult::Cancelled(id) | CancelResult::CancelRequested(id)) = cancel.result else {
            continue;
        };
        finding.checked(1);
        finding.count(cancel.result.name(), 1);
        let job = analysis.trace.jobs.get(&id);
        let late = analysis.trace.of_job(id).filter(|execution| execution.position >= cancel.dispatched);
        let late = late.filter(|execution| {
            !job.is_some_and(|job| job.revived_between(cancel.index, execution.dispatched))
        });
        for execution in late {
            finding.violation(format!(
                "the cancel of {id} returned {} at {}, but {} was dispatched as {} at {}",
                cancel.result.name(),
                cancel.index,
                execution.run,
                execution.id,
                execution.dispatched
            ));
        }
    }
    finding
}

/// Checks that each cancel result is correct at its log position. For a one-shot job, all executions count.
/// For a recurring job only the active ones do, because its earlier runs finish independently.
pub(super) fn evaluate_results(analysis: &Analysis<'_>) -> Finding {
    let mut finding = Finding::default();
    for cancel in &analysis.trace.cancels {
        finding.checked(1);
        finding.count(cancel.result.name(), 1);
        match cancel.result {
            CancelResult::NotFound => not_found(analysis, &mut finding, cancel),
            CancelResult::AlreadyFinished { job, .. } => {
                if !cancel.executing.is_empty() {
                    finding.violation(format!(
                        "index {}: the cancel of {job} returned ALREADY_FINISHED while {:?} were running",
                        cancel.index, cancel.executing
                    ));
                }
            }
            CancelResult::Cancelled(id) => {
                let touched =
                    analysis.trace.of_job(id).filter(|execution| execution.position < cancel.dispatched);
                let one_shot = one_shot(analysis, id);
                let touched: Vec<Id> = touched
                    .filter(|execution| match execution.ended {
                        // The execution was still active at the position of the cancel.
                        None => true,
                        Some((ended, _)) if ended > cancel.index => true,
                        Some((_, End::Returned)) => false,
                        Some((_, End::Completed(_) | End::Reclaimed | End::Interrupted)) => one_shot,
                    })
                    .map(|execution| execution.id)
                    .collect();
                if !touched.is_empty() {
                    finding.violation(format!(
                        "index {}: the cancel of {id} returned CANCELLED, but {touched:?} had been executed",
                        cancel.index
                    ));
                }
            }
            CancelResult::CancelRequested(id) => {
                let touched =
                    analysis.trace.of_job(id).any(|execution| execution.position < cancel.dispatched);
                if !touched {
                    finding.violation(format!(
                        "index {}: the cancel of {id} returned CANCEL_REQUESTED, but the job was never \
                         dispatched",
                        cancel.index
                    ));
                }
            }
        }
    }
    finding
}

/// Returns whether the job has a single revision, a single run and no manual actions. If such a job is still
/// active after an execution, it is waiting for a retry.
fn one_shot(analysis: &Analysis<'_>, id: Id) -> bool {
    analysis.trace.jobs.get(&id).is_some_and(|job| {
        let once = matches!(job.spec().job_type, JobType::RealTime | JobType::TriggerTime);
        once && job.revisions.len() == 1 && !job.was_acted_on()
    })
}

fn not_found(analysis: &Analysis<'_>, finding: &mut Finding, cancel: &Cancelled) {
    let known = match &cancel.target {
        JobRef::Id { id } => analysis.trace.jobs.contains_key(id).then_some(*id),
        JobRef::Key { node_group, task_id } => analysis
            .trace
            .jobs
            .iter()
            .filter(|(_, job)| {
                let (index, _, spec) = &job.revisions[0];
                let named = spec.task_id == *task_id && spec.node_group == *node_group;
                *index < cancel.index && named
            })
            // A key refers to the last job that had it. If that job was deleted, the key refers to no job.
            .max_by_key(|(_, job)| {
                let revived = job.retried.iter().filter(|index| **index < cancel.index).max();
                job.revisions[0].0.max(revived.copied().unwrap_or(0))
            })
            .map(|(id, _)| *id),
    };
    let deleted =
        |id: &Id| analysis.trace.jobs[id].deleted.is_some_and(|(deleted, _)| deleted <= cancel.index);
    if let Some(id) = known.filter(|id| id.index() < cancel.index && !deleted(id)) {
        finding.violation(format!(
            "index {}: {:?} was not found, but exists as {id}",
            cancel.index, cancel.target
        ));
    }
}
