//! Rule L1: at each log position, at most one execution can complete a run. Execution ids, which are the
//! fencing tokens, only increase. A job that relies on its previous cycle has at most one execution across
//! all its runs.

use std::collections::BTreeSet;

use super::analysis::Analysis;
use super::finding::Finding;
use super::trace::JobTrace;
use super::values::{Id, RunRef};

pub(super) fn evaluate(analysis: &Analysis<'_>) -> Finding {
    let mut finding = Finding::default();
    let trace = &analysis.trace;
    let mut runs: BTreeSet<RunRef> = BTreeSet::new();
    let mut highest: Option<Id> = None;
    for execution in &trace.executions {
        finding.checked(1);
        if let Some(highest) = highest.filter(|highest| execution.id <= *highest) {
            finding.violation(format!("execution {} was created after {highest}", execution.id));
        }
        highest = highest.max(Some(execution.id));
        finding.count("further attempts at a run", usize::from(!runs.insert(execution.run)));
        let relies = trace.jobs.get(&execution.run.job).is_some_and(relies_on_its_previous_cycle);
        for other in &execution.concurrent {
            let same_run = trace.executions[trace.by_id[other]].run == execution.run;
            if same_run || relies {
                let label = if same_run { "held the run" } else { "of its previous cycle had not ended" };
                finding.violation(format!(
                    "{} was dispatched as {} at {} while {other} {label}",
                    execution.run, execution.id, execution.dispatched
                ));
            }
        }
    }
    if analysis.trace.unknown_replies > 0 {
        finding.doubt(format!("{} replies are unknown", analysis.trace.unknown_replies));
    }
    finding
}

/// Returns whether all revisions rely on the previous cycle, and the job had no manual runs, which ignore
/// that setting.
fn relies_on_its_previous_cycle(job: &JobTrace) -> bool {
    let relies = job.revisions.iter().all(|(.., spec)| spec.rely_on_prev_cycle && spec.is_periodic());
    relies && job.retried.is_empty()
}
