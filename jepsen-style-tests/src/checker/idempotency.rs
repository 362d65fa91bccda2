//! Rule B2: a request takes effect once. Every retry gets the original result, on any node.

use std::collections::BTreeMap;

use super::operation::{OperationResult, Outcome};
use super::reply::{Reply, SubmitResult};
use super::{Analysis, Finding};

pub(super) fn evaluate(analysis: &Analysis<'_>) -> Finding {
    let mut finding = Finding::default();
    for (request, positions) in &analysis.requests {
        let replies: Vec<&Reply> = positions
            .iter()
            .filter_map(|(index, position)| analysis.replay.replies.get(index)?.get(*position)?.as_ref())
            .filter(|reply| !is_deduplication_error(reply))
            .collect();
        let Some(first) = replies.first() else { continue };
        finding.checked(1);
        if positions.len() > 1 {
            finding.count("duplicate requests", 1);
        }
        if let Some(other) = replies.iter().find(|reply| reply != &first) {
            finding.violation(format!(
                "{request} is in the log {} times, with different replies: {first:?}, then {other:?}",
                positions.len()
            ));
        }
    }
    let mut made_by = BTreeMap::new();
    for operation in analysis.operations.iter().filter(|operation| operation.outcome == Outcome::Ok) {
        let OperationResult::Submitted(results) = &operation.result else { continue };
        for result in results {
            let SubmitResult::Accepted(id) = result else { continue };
            if let Some(other) = made_by.insert(*id, &operation.req).filter(|other| **other != operation.req)
            {
                finding.violation(format!("{other} and {} both returned the new job {id}", operation.req));
            }
        }
    }
    check_jobs_per_submit(analysis, &mut finding);
    finding
}

/// Checks that a task id has no more jobs than submits. This needs no request ids, so it also covers the keys that an
/// SDK chooses, and finds a retry under a new key.
fn check_jobs_per_submit(analysis: &Analysis<'_>, finding: &mut Finding) {
    let mut submits: BTreeMap<String, usize> = BTreeMap::new();
    for operation in analysis.operations.iter().filter(|operation| operation.f.starts_with("submit")) {
        operation.task_ids().into_iter().for_each(|task| *submits.entry(task).or_default() += 1);
    }
    for (id, job) in &analysis.trace.jobs {
        let task = &job.revisions[0].2.task_id;
        // Rule B1 reports a job without any submit.
        match submits.get_mut(task) {
            Some(0) => {
                finding.violation(format!("{id} is another job of {task}, which has more jobs than submits"))
            }
            Some(left) => *left -= 1,
            None => {}
        }
    }
}

fn is_deduplication_error(reply: &Reply) -> bool {
    let reasons = ["request_too_old", "request_mismatch", "unknown_client"];
    matches!(reply, Reply::Refused(rejection) if reasons.contains(&rejection.reason.as_str()))
}
