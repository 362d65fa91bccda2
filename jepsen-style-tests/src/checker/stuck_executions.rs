//! Rule L7: no run stays EXECUTING on a TaskTracker that lacks its execution, because it never started it or has ended
//! it. Rule L5 covers a TaskTracker that fails while the execution runs.

use super::analysis::Analysis;
use super::finding::Finding;
use super::trace::Execution;
use crate::history::format::ExecEvent;

/// The time without a fault after which such an execution must have ended in the log. It is twice the default of
/// `scheduler.reclaim_after`, and outlasts every runner that ignores an interrupt.
const SETTLED_WITHIN_NS: u64 = 20_000_000_000;

pub(super) fn evaluate(analysis: &Analysis<'_>) -> Finding {
    let mut finding = Finding::default();
    for execution in &analysis.trace.executions {
        let Some(lacked_from) = lacked_from(analysis, execution) else { continue };
        // The final power loss can end a stuck execution, so the time after the drain does not count.
        let drained = analysis.evidence.info.drained_ns;
        let ended = execution.ended.and_then(|(index, _)| analysis.time_of(index));
        let executing_until = ended.unwrap_or(drained).min(drained);
        finding.checked(1);
        if executing_until > analysis.faults_end_after(lacked_from, SETTLED_WITHIN_NS) + SETTLED_WITHIN_NS {
            let text = format!(
                "{} was still executing at {}, although its TaskTracker had lacked {} since {}",
                execution.run,
                analysis.when(executing_until),
                execution.id,
                analysis.when(lacked_from)
            );
            if analysis.log.gaps().is_empty() && analysis.trace.unknown_replies == 0 {
                finding.violation(text);
            } else {
                finding.doubt(text);
            }
        }
    }
    finding
}

/// Returns since when the TaskTracker has not been running the execution, or `None` if it may still run it.
fn lacked_from(analysis: &Analysis<'_>, execution: &Execution) -> Option<u64> {
    match analysis.observations_of(execution.id).max_by_key(|exec| exec.t) {
        None => analysis.time_of(execution.dispatched),
        Some(last) => (last.ev != ExecEvent::Begin).then_some(last.t),
    }
}
