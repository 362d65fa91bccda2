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
    finding
}

fn is_deduplication_error(reply: &Reply) -> bool {
    let reasons = ["request_too_old", "request_mismatch", "unknown_client"];
    matches!(reply, Reply::Refused(rejection) if reasons.contains(&rejection.reason.as_str()))
}
