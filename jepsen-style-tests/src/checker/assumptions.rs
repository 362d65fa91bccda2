//! Rule A0: the recorded evidence is complete and well-formed. All other rules depend on this. A problem here
//! is caused by the harness or the host, so the verdict is unknown rather than invalid.

use std::collections::BTreeSet;

use super::{Analysis, Finding};

/// The maximum number of problems that are described. All of them are counted.
const REPORTED_MAX: usize = 5;

pub(super) fn evaluate(analysis: &Analysis<'_>) -> Finding {
    let mut finding = Finding::default();
    let evidence = analysis.evidence;
    finding.checked(analysis.operations.len());
    finding.count("operations", analysis.operations.len());
    let mut doubts = evidence.unreadable.clone();
    doubts.extend(analysis.malformed.iter().cloned());
    let mut seen = BTreeSet::new();
    for operation in &analysis.operations {
        if !seen.insert(&operation.req) {
            doubts.push(format!("two operations have the request id {}", operation.req));
        }
    }
    for fault in analysis.faults.iter().filter(|fault| !fault.closed) {
        doubts.push(format!("the fault {} {} was never healed", fault.kind, fault.detail));
    }
    if analysis.operations.is_empty() {
        doubts.push("the history has no operations".into());
    }
    if evidence.logs.values().all(Vec::is_empty) {
        doubts.push("no node exported its log".into());
    }
    if evidence.started_wall_ns().is_none() {
        doubts.push(format!("the start time {:?} of the test run is invalid", evidence.info.started_at));
    }
    finding.count("doubts", doubts.len());
    doubts.truncate(REPORTED_MAX);
    doubts.into_iter().for_each(|doubt| finding.doubt(doubt));
    finding
}
