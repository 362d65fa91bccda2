//! Rule O1: excess requests are rejected promptly, with a documented error reason and a retry delay. The rule
//! checks the calls of the flooding clients, which never retry.

use super::analysis::Analysis;
use super::finding::Finding;
use super::operation::{Operation, Outcome};

/// The error reasons that indicate overload or a lack of disk space.
const OVERLOAD_REASONS: [&str; 2] = ["BUSY", "DISK_LOW"];
/// The error reasons of calls that were not served. Leader changes and a busy host cause some of these, so
/// they are a violation only if they affect more than a third of the calls.
const NO_RESPONSE_REASONS: [&str; 6] =
    ["DEADLINE_EXCEEDED", "OUTCOME_UNKNOWN", "NO_LEADER", "NOT_LEADER", "NO_JOBTRACKER", "SHUTTING_DOWN"];
/// The deadline of a call is one second. The rest is slack for a shared host.
const HANGS_NS: u64 = 6_000_000_000;

pub(super) fn evaluate(analysis: &Analysis<'_>) -> Finding {
    let mut finding = Finding::default();
    let Some(flood) = &analysis.evidence.info.flood else { return finding };
    let calls =
        analysis.operations.iter().filter(|call| call.node_group().is_some_and(|of| flood.includes(of)));
    let (mut all, mut rejected, mut unserved) = (0, 0, 0);
    for call in calls {
        all += 1;
        match (call.outcome, &call.failure) {
            (Outcome::Ok, _) => finding.count("accepted", 1),
            (_, None) => finding.violation(format!("{} never completed", call.req)),
            (_, Some(failure)) if OVERLOAD_REASONS.contains(&failure.reason.as_str()) => {
                rejected += 1;
                if failure.retry_after_ms.is_none_or(|delay| delay == 0) {
                    let (call, reason) = (&call.req, &failure.reason);
                    finding.violation(format!("{call} was rejected as {reason} without a retry delay"));
                }
            }
            (_, Some(failure)) if NO_RESPONSE_REASONS.contains(&failure.reason.as_str()) => unserved += 1,
            (_, Some(failure)) => {
                finding.violation(format!(
                    "{} was rejected as {}, which does not indicate overload",
                    call.req, failure.reason
                ));
            }
        }
        if let Some(took) = took(call).filter(|took| *took > HANGS_NS) {
            finding.violation(format!("{} hung for {} ms", call.req, took / 1_000_000));
        }
    }
    finding.checked(all);
    finding.count("rejected for overload", rejected);
    finding.count("without a response", unserved);
    if unserved * 3 > all {
        finding.violation(format!("{unserved} of {all} calls had no response within their deadline"));
    }
    if rejected == 0 {
        finding.doubt("no call was rejected, so the cluster was not overloaded");
    }
    finding
}

fn took(call: &Operation) -> Option<u64> {
    let over = call.ended.or(call.failure.as_ref().map(|failure| failure.at))?;
    Some(over.saturating_sub(call.invoked))
}
