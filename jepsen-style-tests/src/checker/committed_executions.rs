//! Rule L2: every execution that a TaskTracker observed is in the committed log and starts only once. Every
//! dispatch is of a due run, goes to the run's node group, and fits into a free slot.

use std::collections::BTreeMap;

use super::analysis::Analysis;
use super::finding::Finding;
use super::trace::Execution;
use super::values::Id;
use crate::history::format::ExecEvent;

pub(super) fn evaluate(analysis: &Analysis<'_>) -> Finding {
    let mut finding = Finding::default();
    check_observations(analysis, &mut finding);
    check_dispatches(analysis, &mut finding);
    finding
}

fn check_observations(analysis: &Analysis<'_>, finding: &mut Finding) {
    let mut seen: BTreeMap<u64, _> = BTreeMap::new();
    let mut begun = BTreeMap::new();
    for exec in &analysis.evidence.execs {
        seen.entry(exec.execution).or_insert(exec);
        if exec.ev == ExecEvent::Begin
            && let Some(other) = begun.insert(exec.execution, exec)
        {
            finding.violation(format!(
                "{} started on {} at {} and again on {} at {}",
                Id(exec.execution),
                other.tracker,
                analysis.when(other.t),
                exec.tracker,
                analysis.when(exec.t)
            ));
        }
    }
    let complete = analysis.log.gaps().is_empty()
        && analysis.log.unreadable.is_empty()
        && analysis.trace.unknown_replies == 0;
    for (token, exec) in seen {
        finding.checked(1);
        finding.count("executions seen by TaskTrackers", 1);
        let Some(i) = analysis.trace.by_id.get(&Id(token)) else {
            let text =
                format!("{} started {} of {}, which is not in the log", exec.tracker, Id(token), exec.run);
            if complete {
                finding.violation(text)
            } else {
                finding.doubt(text)
            }
            continue;
        };
        let committed = &analysis.trace.executions[*i];
        if committed.run.to_string() != exec.run || committed.task_id != exec.job {
            finding.violation(format!(
                "{} saw {} as {} ({}); in the log it is {} ({})",
                exec.tracker, committed.id, exec.run, exec.job, committed.run, committed.task_id
            ));
        }
        let due_ms = exec.due_ns.div_euclid(1_000_000);
        if due_ms != committed.due && !is_planned_time_of_original(analysis, committed, due_ms) {
            finding.violation(format!(
                "{} saw {} due at {}; in the log it is due {} ms since 1970",
                exec.tracker, committed.id, exec.due, committed.due
            ));
        }
    }
}

/// From feature level 7 on, a manual retry shows the planned time of the run that it retries. If no TaskTracker saw that run, its
/// planned time is only known to be earlier.
fn is_planned_time_of_original(analysis: &Analysis<'_>, retry: &Execution, seen_ms: i64) -> bool {
    let Some(original) = analysis.trace.retry_of.get(&retry.run) else { return false };
    let original = original.map(|run| run.to_string());
    let seen = analysis.evidence.execs.iter().rfind(|exec| Some(&exec.run) == original.as_ref());
    seen.map_or(seen_ms < retry.due, |exec| exec.due_ns.div_euclid(1_000_000) == seen_ms)
}

fn check_dispatches(analysis: &Analysis<'_>, finding: &mut Finding) {
    for execution in &analysis.trace.executions {
        finding.count("dispatches", 1);
        if execution.due > execution.dispatched_at {
            finding.violation(format!(
                "{} was dispatched {} ms before it was due",
                execution.id,
                execution.due - execution.dispatched_at
            ));
        }
        let Some(session) = analysis.trace.trackers.get(&execution.session) else {
            finding.violation(format!(
                "{} was dispatched to the unknown session {}",
                execution.id, execution.session
            ));
            continue;
        };
        let (load, capacity) = execution.load;
        if load as u64 > capacity {
            finding.violation(format!(
                "{} is one of {load} on {}, which has {capacity} slots",
                execution.id, session.identity
            ));
        }
        let group = analysis.trace.jobs.get(&execution.run.job).map(|job| &job.spec().node_group);
        if let Some(group) = group.filter(|group| **group != session.node_group) {
            finding.violation(format!(
                "{} of node group {group} was dispatched to {} of {}",
                execution.id, session.identity, session.node_group
            ));
        }
    }
}
