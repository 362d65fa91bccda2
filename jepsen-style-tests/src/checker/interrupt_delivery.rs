//! Rule C4: after CANCEL_REQUESTED, the TaskTracker is asked to stop the execution. Without faults this takes
//! at most one second. A new leader or connection repeats the interrupt, so it arrives at the latest when the
//! faults are healed.

use super::analysis::Analysis;
use super::finding::Finding;
use super::operation::OperationResult;
use super::reply::CancelResult;
use crate::history::format::ExecEvent;

/// The guarantee is one second. The rest is slack for a shared host.
const TOLD_WITHIN_NS: u64 = 2_500_000_000;
/// How long the effects of a fault may last.
const AFTERMATH_NS: u64 = 15_000_000_000;

pub(super) fn judge(case: &Analysis<'_>) -> Finding {
    let mut finding = Finding::default();
    for operation in &case.operations {
        let OperationResult::Cancelled(CancelResult::CancelRequested(id)) = &operation.answer else {
            continue;
        };
        let (Some(answered), Some(pos)) = (operation.ended, operation.pos) else { continue };
        let executing = case.trace.of_job(*id).filter(|execution| {
            let over = execution.ended.is_some_and(|(ended, _)| ended <= pos);
            execution.dispatched <= pos && !over
        });
        for execution in executing {
            let of_it =
                |ev: ExecEvent| case.seen_of(execution.id).find(move |exec| exec.ev == ev).map(|exec| exec.t);
            let Some(begun) = of_it(ExecEvent::Begin) else { continue };
            let until = answered.max(begun) + TOLD_WITHIN_NS;
            let ended = of_it(ExecEvent::End);
            if ended.is_some_and(|ended| ended <= until) {
                finding.count("finished before the deadline", 1);
                continue;
            }
            let disturbed = case.disturbed(operation.invoked, until, AFTERMATH_NS);
            let calm = case.calm_after(until, AFTERMATH_NS).saturating_add(AFTERMATH_NS);
            let until = if disturbed { calm } else { until };
            finding.checked(1);
            match of_it(ExecEvent::Interrupted) {
                Some(told) if told <= until => {
                    finding.count(
                        if disturbed { "interrupted around faults" } else { "interrupted in time" },
                        1,
                    );
                }
                // The execution or its process ended, so there was nothing left to interrupt.
                None if disturbed && ended.is_none_or(|ended| ended <= until) => {
                    finding.count("ended around faults", 1);
                }
                told => finding.violation(format!(
                    "the cancel of {} returned CANCEL_REQUESTED at {}; interrupt of {}: {}",
                    id,
                    case.when(answered),
                    execution.id,
                    told.map_or("never".into(), |told| format!("at {}", case.when(told)))
                )),
            }
        }
    }
    finding
}
