//! Rule C5, checked against the log: between a suspend and its resume, only manually requested runs of the
//! job are dispatched. After a delete, none are. Rules K1 and K5 check the final states of the occurrences
//! during a suspension.

use super::analysis::Analysis;
use super::finding::Finding;
use super::trace::{Execution, Suspension};
use super::values::Id;

pub(super) fn judge(case: &Analysis<'_>) -> Finding {
    let mut finding = Finding::default();
    for (word, count) in &case.trace.acts {
        finding.count(format!("returned {word}"), *count);
    }
    for (id, job) in &case.trace.jobs {
        for rest in &job.rests {
            finding.checked(1);
            finding.count("suspended", 1);
            finding.count("resumed", usize::from(rest.to.is_some()));
            finding.count("manual runs during a suspension", rest.asked.len());
            rests(case, &mut finding, *id, rest);
        }
        if let Some((deleted, _)) = job.deleted {
            finding.checked(1);
            finding.count("deleted", 1);
            for late in case.trace.of_job(*id).filter(|execution| execution.dispatched > deleted) {
                finding.violation(format!(
                    "{id} was deleted at {deleted}, but {} was dispatched as {} at {}",
                    late.run, late.id, late.dispatched
                ));
            }
        }
    }
    finding
}

fn rests(case: &Analysis<'_>, finding: &mut Finding, id: Id, rest: &Suspension) {
    let within = |execution: &&Execution| {
        execution.place >= rest.from.dispatched
            && rest.to.is_none_or(|resumed| execution.place < resumed.dispatched)
    };
    let asked = |execution: &&Execution| rest.asked.contains(&execution.run);
    for execution in case.trace.of_job(id).filter(within).filter(|execution| !asked(execution)) {
        finding.violation(format!(
            "{id} was suspended at {}, but {} was dispatched as {} at {}",
            rest.from.index, execution.run, execution.id, execution.dispatched
        ));
    }
}
