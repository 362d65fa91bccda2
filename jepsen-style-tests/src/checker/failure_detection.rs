//! Rule L5: executions are reclaimed only after a fault, so a healthy TaskTracker loses none. If a
//! TaskTracker stalls for longer than the session timeout while the cluster is otherwise healthy, its
//! executions are reclaimed in time.

use super::analysis::{Analysis, FaultWindow};
use super::finding::Finding;
use super::trace::{End, Execution};
use crate::history::format::{ExecEvent, FaultOutcome};

/// The default of `scheduler.reclaim_after`, plus the second that the guarantee allows, plus slack for a
/// shared host.
const RECLAIM_DEADLINE_NS: u64 = (10 + 1 + 3) * 1_000_000_000;
/// The maximum time between a fault and a reclaim that it causes.
const CAUSE_NS: u64 = 30_000_000_000;

pub(super) fn evaluate(analysis: &Analysis<'_>) -> Finding {
    let mut finding = Finding::default();
    for execution in &analysis.trace.executions {
        let Some((index, End::Reclaimed)) = execution.ended else { continue };
        let Some(t) = analysis.time_of(index) else { continue };
        finding.checked(1);
        finding.count("reclaimed", 1);
        if is_cancelled_before_delivery(analysis, execution) {
            finding.count("cancelled before delivery", 1);
        } else if !analysis.is_near_fault(t, t, CAUSE_NS) {
            finding.violation(format!(
                "{} of {} was reclaimed at {}, although no fault had affected its TaskTracker",
                execution.id,
                execution.run,
                analysis.when(t)
            ));
        }
    }
    for pause in analysis.faults.iter().filter(|fault| is_isolated_long_pause(analysis, fault)) {
        let held =
            analysis.trace.executions.iter().filter(|execution| held_through(analysis, execution, pause));
        for execution in held {
            finding.checked(1);
            finding.count("held by a paused TaskTracker", 1);
            let ended = execution.ended.and_then(|(index, _)| analysis.time_of(index));
            if ended.is_none_or(|ended| ended > pause.from + RECLAIM_DEADLINE_NS) {
                finding.violation(format!(
                    "{} held run {} (execution {}) while paused from {} to {}, and the run was not \
                     reclaimed in time",
                    pause.targets.join(", "),
                    execution.run,
                    execution.id,
                    analysis.when(pause.from),
                    analysis.when(pause.to)
                ));
            }
        }
    }
    finding
}

/// A session moves from a follower to the leader without any fault. The leader then pushes the undelivered executions
/// again, and ends those that were cancelled in the meantime with a reclaim.
fn is_cancelled_before_delivery(analysis: &Analysis<'_>, execution: &Execution) -> bool {
    analysis.observations_of(execution.id).next().is_none()
        && analysis.trace.cancels.iter().any(|cancel| cancel.executing.contains(&execution.id))
}

/// Returns whether the fault paused a TaskTracker beyond the reclaim deadline, with no other fault during the
/// pause or shortly before it.
fn is_isolated_long_pause(analysis: &Analysis<'_>, fault: &FaultWindow) -> bool {
    let trackers = !fault.targets.iter().any(|target| analysis.evidence.info.nodes.contains(target));
    let alone = !analysis.faults.iter().any(|other| {
        let elsewhere = other.targets != fault.targets || other.kind != fault.kind;
        let counts = other.outcome != FaultOutcome::Skipped;
        counts && elsewhere && other.overlaps(fault.from.saturating_sub(RECLAIM_DEADLINE_NS), fault.to)
    });
    fault.kind.contains("pause") && trackers && alone && fault.to > fault.from + RECLAIM_DEADLINE_NS
}

fn held_through(analysis: &Analysis<'_>, execution: &Execution, pause: &FaultWindow) -> bool {
    let in_session =
        analysis.trace.trackers.get(&execution.session).is_some_and(|session| pause.hits(&session.identity));
    let begun =
        analysis.observations_of(execution.id).any(|exec| exec.ev == ExecEvent::Begin && exec.t < pause.from);
    let over =
        analysis.observations_of(execution.id).any(|exec| exec.ev != ExecEvent::Begin && exec.t < pause.from);
    in_session && begun && !over
}
