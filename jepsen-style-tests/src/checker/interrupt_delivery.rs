//! Rule C4: after CANCEL_REQUESTED, the TaskTracker is asked to stop the execution. Without faults this takes
//! at most one second. A new leader or connection repeats the interrupt, so it arrives at the latest when the
//! faults are healed.

use super::analysis::Analysis;
use super::finding::Finding;
use super::operation::OperationResult;
use super::reply::CancelResult;
use crate::history::format::ExecEvent;

/// The guarantee is one second. The rest is slack for a shared host.
const INTERRUPT_DEADLINE_NS: u64 = 2_500_000_000;
/// How long the effects of a fault may last.
const RECOVERY_NS: u64 = 15_000_000_000;

pub(super) fn evaluate(analysis: &Analysis<'_>) -> Finding {
    let mut finding = Finding::default();
    for operation in &analysis.operations {
        let OperationResult::Cancelled(CancelResult::CancelRequested(id)) = &operation.result else {
            continue;
        };
        let (Some(acknowledged), Some(pos)) = (operation.ended, operation.pos) else { continue };
        let executing = analysis.trace.of_job(*id).filter(|execution| {
            let over = execution.ended.is_some_and(|(ended, _)| ended <= pos);
            execution.dispatched <= pos && !over
        });
        for execution in executing {
            let time_of = |ev: ExecEvent| {
                analysis.observations_of(execution.id).find(move |exec| exec.ev == ev).map(|exec| exec.t)
            };
            let Some(begun) = time_of(ExecEvent::Begin) else { continue };
            let until = acknowledged.max(begun) + INTERRUPT_DEADLINE_NS;
            let ended = time_of(ExecEvent::End);
            if ended.is_some_and(|ended| ended <= until) {
                finding.count("finished before the deadline", 1);
                continue;
            }
            let is_near_fault = analysis.is_near_fault(operation.invoked, until, RECOVERY_NS);
            let faults_end = analysis.faults_end_after(until, RECOVERY_NS).saturating_add(RECOVERY_NS);
            let until = if is_near_fault { faults_end } else { until };
            finding.checked(1);
            match time_of(ExecEvent::Interrupted) {
                Some(interrupted) if interrupted <= until => {
                    finding.count(
                        if is_near_fault { "interrupted around faults" } else { "interrupted in time" },
                        1,
                    );
                }
                // The execution or its process ended, so there was nothing left to interrupt.
                None if is_near_fault && ended.is_none_or(|ended| ended <= until) => {
                    finding.count("ended around faults", 1);
                }
                interrupted => finding.violation(format!(
                    "the cancel of {} returned CANCEL_REQUESTED at {}; interrupt of {}: {}",
                    id,
                    analysis.when(acknowledged),
                    execution.id,
                    interrupted
                        .map_or("never".into(), |interrupted| format!("at {}", analysis.when(interrupted)))
                )),
            }
        }
    }
    finding
}
