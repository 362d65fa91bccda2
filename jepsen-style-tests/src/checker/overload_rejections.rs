//! Rule O1: excess requests are rejected promptly, with a documented error reason and a retry delay. The rule
//! checks the calls of the flooding clients, which never retry.

use super::analysis::Analysis;
use super::finding::Finding;
use super::operation::{Operation, Outcome};

/// What says that there is too much to do, or to keep.
const TOO_MUCH: [&str; 2] = ["BUSY", "DISK_LOW"];
/// What a client hears, or says itself, when nobody answered: leaders change, and a machine may have no time. So these are
/// no violation unless a third of the calls end so.
const NO_ANSWER: [&str; 6] =
    ["DEADLINE_EXCEEDED", "OUTCOME_UNKNOWN", "NO_LEADER", "NOT_LEADER", "NO_JOBTRACKER", "SHUTTING_DOWN"];
/// The deadline of a call is a second; the rest is for a machine that is shared.
const HANGS_NS: u64 = 6_000_000_000;

pub(super) fn judge(case: &Analysis<'_>) -> Finding {
    let mut finding = Finding::default();
    let Some(flood) = &case.evidence.info.flood else { return finding };
    let calls = case.operations.iter().filter(|call| call.node_group().is_some_and(|of| flood.is_of(of)));
    let (mut all, mut too_much, mut silent) = (0, 0, 0);
    for call in calls {
        all += 1;
        match (call.outcome, &call.failure) {
            (Outcome::Ok, _) => finding.count("taken", 1),
            (_, None) => finding.violation(format!("{} was never answered", call.req)),
            (_, Some(failure)) if TOO_MUCH.contains(&failure.reason.as_str()) => {
                too_much += 1;
                if failure.retry_after_ms.is_none_or(|delay| delay == 0) {
                    let (call, reason) = (&call.req, &failure.reason);
                    finding.violation(format!(
                        "{call} was refused as {reason}, and not told when to come again"
                    ));
                }
            }
            (_, Some(failure)) if NO_ANSWER.contains(&failure.reason.as_str()) => silent += 1,
            (_, Some(failure)) => {
                finding.violation(format!("{} was refused as {}, not as too much", call.req, failure.reason));
            }
        }
        if let Some(took) = took(call).filter(|took| *took > HANGS_NS) {
            finding.violation(format!("{} hung for {} ms", call.req, took / 1_000_000));
        }
    }
    finding.checked(all);
    finding.count("told that it is too much", too_much);
    finding.count("without an answer", silent);
    if silent * 3 > all {
        finding.violation(format!("{silent} of {all} calls had no answer within their deadline"));
    }
    if too_much == 0 {
        finding.doubt("nobody was told that it is too much: there was no flood");
    }
    finding
}

fn took(call: &Operation) -> Option<u64> {
    let over = call.ended.or(call.failure.as_ref().map(|failure| failure.at))?;
    Some(over.saturating_sub(call.invoked))
}
