//! Rule X1: the test run completed operations, also during faults, executed jobs, and injected the requested
//! faults. Each requested language submitted and finished jobs. Otherwise the test run proves nothing, so its
//! verdict is unknown, which counts as a failure.

use std::collections::BTreeMap;

use super::analysis::Analysis;
use super::finding::Finding;
use super::operation::{OperationResult, Outcome};
use super::reply::{CompleteResult, SubmitResult};
use super::trace::End;
use super::values::Id;
use crate::history::format::{ExecEvent, FaultOutcome};

/// The label of a count that `jst coverage` reports.
pub(crate) const REPEATS: &str = "repeats of finished work";
/// The host may stall for at most 1/n of the test run.
const STALLED_ONE_IN: u64 = 20;
/// A test run with fewer acknowledged operations is only a smoke test.
const ACKNOWLEDGED_MIN: usize = 20;

pub(super) fn evaluate(analysis: &Analysis<'_>) -> Finding {
    let mut finding = Finding::default();
    let acknowledged: Vec<_> =
        analysis.operations.iter().filter(|operation| operation.outcome == Outcome::Ok).collect();
    let under_faults = acknowledged.iter().filter(|operation| {
        let mut faults = analysis.faults.iter().filter(|fault| fault.outcome != FaultOutcome::Skipped);
        operation.ended.is_some_and(|ended| faults.any(|fault| fault.overlaps(operation.invoked, ended)))
    });
    let under_faults = under_faults.count();
    let unknown =
        analysis.operations.iter().filter(|operation| operation.outcome == Outcome::Unknown).count();
    let reclaimed = analysis.trace.executions.iter();
    let reclaimed =
        reclaimed.filter(|execution| matches!(execution.ended, Some((_, End::Reclaimed)))).count();
    let stale = analysis.trace.completions.iter();
    let stale = stale.filter(|completed| completed.result == CompleteResult::Stale).count();
    let terms: std::collections::BTreeSet<u64> =
        analysis.log.entries.values().map(|entry| entry.term).collect();
    let counts = [
        ("operations acknowledged", acknowledged.len()),
        ("acknowledged during faults", under_faults),
        ("outcome unknown", unknown),
        ("executions", analysis.trace.executions.len()),
        ("reclaimed", reclaimed),
        (REPEATS, repeats(analysis)),
        ("stale completions", stale),
        ("leader changes", terms.len().saturating_sub(1)),
        ("commands in the log", analysis.log.commands().count()),
    ];
    for (label, n) in counts {
        finding.count(label, n);
    }
    finding.checked(acknowledged.len());
    if acknowledged.len() < ACKNOWLEDGED_MIN {
        finding.doubt(format!(
            "only {} operations were acknowledged; at least {ACKNOWLEDGED_MIN} are required",
            acknowledged.len()
        ));
    }
    if analysis.trace.executions.is_empty() {
        finding.doubt("nothing was executed");
    }
    faults(analysis, &mut finding, under_faults);
    check_languages(analysis, &mut finding);
    check_host_stalls(analysis, &mut finding);
    finding
}

/// Checks that the cluster accepted jobs from the clients of each language, and results from its TaskTrackers.
fn check_languages(analysis: &Analysis<'_>, finding: &mut Finding) {
    let is_completed = |execution: u64| {
        let execution = analysis.trace.by_id.get(&Id(execution)).map(|i| &analysis.trace.executions[*i]);
        execution.is_some_and(|execution| matches!(execution.ended, Some((_, End::Completed(_)))))
    };
    for (language, trackers) in &analysis.evidence.info.languages {
        let operations =
            analysis.operations.iter().filter(|operation| operation.language() == language.name());
        let results = operations.flat_map(|operation| match &operation.result {
            OperationResult::Submitted(results) => results.as_slice(),
            _ => &[],
        });
        let submitted = results.filter(|result| matches!(result, SubmitResult::Accepted(_))).count();
        let ends = analysis.evidence.execs.iter().filter(|exec| exec.ev == ExecEvent::End);
        let executed =
            ends.filter(|exec| trackers.contains(&exec.tracker) && is_completed(exec.execution)).count();
        for (verb, jobs) in [("submitted", submitted), ("executed", executed)] {
            finding.count(format!("{verb} by {}", language.name()), jobs);
            if jobs == 0 {
                finding.doubt(format!("no job was {verb} by {}", language.name()));
            }
        }
    }
}

/// Counts the executions that did their work to the end but were reclaimed, after which their run started again.
fn repeats(analysis: &Analysis<'_>) -> usize {
    let executions = &analysis.trace.executions;
    let observed = |id, event| analysis.observations_of(id).any(|exec| exec.ev == event);
    let lost = executions.iter().filter(|execution| {
        matches!(execution.ended, Some((_, End::Reclaimed))) && observed(execution.id, ExecEvent::End)
    });
    lost.filter(|lost| {
        let mut later = executions[lost.position + 1..].iter();
        later.any(|next| next.run == lost.run && observed(next.id, ExecEvent::Begin))
    })
    .count()
}

/// Checks for host stalls. If there were too many, the history reflects the host rather than Raftsman.
fn check_host_stalls(analysis: &Analysis<'_>, finding: &mut Finding) {
    let info = &analysis.evidence.info;
    let lasted_ms = info.drained_ns.saturating_sub(info.started_ns) / 1_000_000;
    finding.count("ms of host stalls", usize::try_from(info.stalled_ms).unwrap_or(usize::MAX));
    if info.stalled_ms * STALLED_ONE_IN > lasted_ms {
        finding.doubt(format!("the host stalled for {} of {lasted_ms} ms", info.stalled_ms));
    }
}

fn faults(analysis: &Analysis<'_>, finding: &mut Finding, acknowledged_under_faults: usize) {
    let mut installed: BTreeMap<&str, usize> = BTreeMap::new();
    let mut skipped: BTreeMap<&str, usize> = BTreeMap::new();
    for fault in &analysis.faults {
        let of = if fault.outcome == FaultOutcome::Skipped { &mut skipped } else { &mut installed };
        *of.entry(&fault.kind).or_default() += 1;
    }
    for (label, n) in &installed {
        finding.count(format!("fault {label}"), *n);
    }
    for (label, n) in &skipped {
        finding.count(format!("skipped fault {label}"), *n);
    }
    let wanted = &analysis.evidence.info.nemeses;
    if wanted.is_empty() {
        return;
    }
    if installed.is_empty() {
        finding.doubt(format!("none of the faults {} was injected", wanted.join(", ")));
    } else if acknowledged_under_faults == 0 {
        finding.doubt("no operation was acknowledged during a fault");
    }
}
