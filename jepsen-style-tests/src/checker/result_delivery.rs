//! Rule F1: a TaskTracker reports every result. After a runner finishes, the log eventually contains a
//! completion of that execution (accepted or stale) or its return to the cluster. This also holds if the
//! TaskTracker is killed, because it stores results on disk. Only the Rust SDK syncs them, so a power loss excuses
//! the others.

use std::collections::BTreeSet;

use super::analysis::Analysis;
use super::command::Command;
use super::finding::Finding;
use super::values::Id;
use crate::cluster::language::Language;
use crate::history::format::{Exec, ExecEvent};

/// The end of an execution is recorded before its result is stored. A process that dies in between has no
/// result to report.
const STORED_WITHIN_NS: u64 = 500_000_000;
/// The time that a TaskTracker gets to report its results after a fault.
const RECOVERY_NS: u64 = 10_000_000_000;

pub(super) fn evaluate(analysis: &Analysis<'_>) -> Finding {
    let mut finding = Finding::default();
    let mut reported: BTreeSet<Id> =
        analysis.trace.completions.iter().map(|completed| completed.execution).collect();
    // A disconnected TaskTracker returns the executions that it stopped, even if they have just finished.
    for (_, logged) in analysis.log.commands() {
        if let Command::Return { executions, .. } = &logged.command {
            reported.extend(executions.iter().filter(|id| !analysis.trace.returned_by_leader.contains(id)));
        }
    }
    let complete = analysis.log.gaps().is_empty() && analysis.trace.unknown_replies == 0;
    for end in analysis.evidence.execs.iter().filter(|exec| exec.ev == ExecEvent::End) {
        let execution = Id(end.execution);
        let interrupted = analysis.observations_of(execution).any(|exec| exec.ev == ExecEvent::Interrupted);
        let died_then = analysis.faults.iter().any(|fault| {
            // The duplicate of `w1` is named `w1b`.
            let hits = fault.targets.iter().any(|target| target.starts_with(&end.tracker));
            let ends = ["kill", "twin", "power"].iter().any(|name| fault.kind.contains(name));
            // A failpoint ends the process at the end of its window.
            let panicked =
                fault.kind == "failpoint" && (end.t..=end.t + STORED_WITHIN_NS).contains(&fault.to);
            hits && (panicked || ends && fault.overlaps(end.t, end.t + STORED_WITHIN_NS))
        });
        if interrupted || died_then {
            finding.count("interrupted, or killed at that moment", 1);
            continue;
        }
        if !reported.contains(&execution) && lost_unsynced_results(analysis, end) {
            finding.count("unsynced results lost with the power", 1);
            continue;
        }
        finding.checked(1);
        if !reported.contains(&execution) {
            let text = format!(
                "{} finished {execution} of {} at {} but never reported it",
                end.tracker,
                end.run,
                analysis.when(end.t)
            );
            if complete { finding.violation(text) } else { finding.doubt(text) }
        }
    }
    finding
}

/// Returns whether the TaskTracker does not sync its results, and lost power before this process or a later one had
/// had the time to report the result.
fn lost_unsynced_results(analysis: &Analysis<'_>, end: &Exec) -> bool {
    let mut languages = analysis.evidence.info.languages.iter();
    let is_unsynced =
        languages.any(|(language, trackers)| *language != Language::Rust && trackers.contains(&end.tracker));
    let until = analysis.faults_end_after(end.t, RECOVERY_NS).saturating_add(RECOVERY_NS);
    let mut power_losses = analysis.faults.iter().filter(|fault| fault.kind == "tracker-power");
    is_unsynced && power_losses.any(|fault| fault.hits(&end.tracker) && (end.t..=until).contains(&fault.from))
}
