//! Rule C2: a run whose cancel returned CANCELLED never starts, before or after the cancel, even on a zombie
//! TaskTracker. The rule compares client results with the TaskTrackers' records. It uses the log only to
//! exclude executions of revisions that had already been replaced.

use super::analysis::Analysis;
use super::finding::Finding;
use super::operation::{Operation, OperationResult};
use super::reply::CancelResult;
use super::trace::JobTrace;
use super::values::Id;
use crate::history::format::ExecEvent;

pub(super) fn evaluate(analysis: &Analysis<'_>) -> Finding {
    let mut finding = Finding::default();
    for operation in &analysis.operations {
        let OperationResult::Cancelled(CancelResult::Cancelled(id)) = &operation.result else { continue };
        let Some(acknowledged) = operation.ended else { continue };
        finding.checked(1);
        finding.count("returned CANCELLED", 1);
        let job = analysis.trace.jobs.get(id);
        if job.is_some_and(|job| !job.retried.is_empty()) {
            finding.count("rerun manually, not checked", 1);
            continue;
        }
        let prefix = format!("{id}/");
        // Earlier runs of a recurring job may have started. A one-shot job has only one run per revision.
        let periodic = job.is_none_or(|job| job.revisions.iter().any(|(.., spec)| spec.is_periodic()));
        let replaced = job.map(|job| replaced(analysis, operation, *id, job)).unwrap_or_default();
        finding.count("executions of replaced revisions", replaced.len());
        let counts =
            |t: u64, execution: u64| (!periodic || t > acknowledged) && !replaced.contains(&Id(execution));
        let mut seen = analysis.observations_of_job(*id);
        let begun = seen.find(|exec| exec.ev == ExecEvent::Begin && counts(exec.t, exec.execution));
        if let Some(begun) = begun {
            finding.violation(format!(
                "the cancel of {id} returned CANCELLED at {} ({}), but {} started {} at {}",
                analysis.when(acknowledged),
                operation.req,
                begun.tracker,
                begun.run,
                analysis.when(begun.t)
            ));
        }
        let mut effects = analysis.evidence.effects.iter();
        let effect =
            effects.find(|effect| effect.run.starts_with(&prefix) && counts(effect.t, effect.execution));
        if let Some(effect) = effect {
            finding.violation(format!(
                "the cancel of {id} returned CANCELLED at {} ({}), but {} wrote at {}",
                analysis.when(acknowledged),
                operation.req,
                effect.run,
                analysis.when(effect.t)
            ));
        }
    }
    finding
}

/// Returns the executions that were dispatched before the cancelled revision and ended before the cancel. A
/// replaced revision gets no further executions, so every later dispatch belongs to the cancelled run.
fn replaced(analysis: &Analysis<'_>, operation: &Operation, id: Id, job: &JobTrace) -> Vec<Id> {
    let Some(index) = operation.pos else { return Vec::new() };
    let cancelled_revision =
        job.revisions.iter().zip(&job.dispatched).rev().find(|((at, ..), _)| *at <= index);
    let Some((_, dispatched)) = cancelled_revision else { return Vec::new() };
    let earlier = analysis.trace.of_job(id).filter(|execution| execution.position < *dispatched);
    earlier
        .filter(|execution| execution.ended.is_some_and(|(ended, _)| ended <= index))
        .map(|execution| execution.id)
        .collect()
}
