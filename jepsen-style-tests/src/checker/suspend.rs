//! Rule C5, checked against the log: between a suspend and its resume, only manually requested runs of the
//! job are dispatched. After a delete, none are. Rules K1 and K5 check the final states of the occurrences
//! during a suspension.

use super::analysis::Analysis;
use super::finding::Finding;
use super::trace::{Execution, Suspension};
use super::values::Id;

pub(super) fn evaluate(analysis: &Analysis<'_>) -> Finding {
    let mut finding = Finding::default();
    for (name, count) in &analysis.trace.action_results {
        finding.count(format!("returned {name}"), *count);
    }
    for (id, job) in &analysis.trace.jobs {
        for suspension in &job.suspensions {
            finding.checked(1);
            finding.count("suspended", 1);
            finding.count("resumed", usize::from(suspension.to.is_some()));
            finding.count("manual runs during a suspension", suspension.manual_runs.len());
            check_suspension(analysis, &mut finding, *id, suspension);
        }
        if let Some((deleted, _)) = job.deleted {
            finding.checked(1);
            finding.count("deleted", 1);
            for late in analysis.trace.of_job(*id).filter(|execution| execution.dispatched > deleted) {
                finding.violation(format!(
                    "{id} was deleted at {deleted}, but {} was dispatched as {} at {}",
                    late.run, late.id, late.dispatched
                ));
            }
        }
    }
    finding
}

fn check_suspension(analysis: &Analysis<'_>, finding: &mut Finding, id: Id, suspension: &Suspension) {
    let within = |execution: &&Execution| {
        execution.position >= suspension.from.dispatched
            && suspension.to.is_none_or(|resumed| execution.position < resumed.dispatched)
    };
    let is_manual = |execution: &&Execution| suspension.manual_runs.contains(&execution.run);
    for execution in analysis.trace.of_job(id).filter(within).filter(|execution| !is_manual(execution)) {
        finding.violation(format!(
            "{id} was suspended at {}, but {} was dispatched as {} at {}",
            suspension.from.index, execution.run, execution.id, execution.dispatched
        ));
    }
}
