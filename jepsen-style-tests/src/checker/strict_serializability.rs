//! Rule A2: every response matches the log, and the log order respects real time. Responses include their log
//! position, so this checks strict serializability of the whole history:
//!
//! - The command at a response's position is that request, and its reply is that response.
//! - The model produces each reply when it replays the log. Rule Q1 checks the contents of reads.
//! - An operation that finished before another started is earlier in the log, and a read sees all such
//!   operations.
//! - An operation that definitely failed is not in the log.

use super::operation::{Operation, OperationResult, Outcome};
use super::reply::{Reply, SubmitResult};
use super::{Analysis, Finding};

pub(super) fn evaluate(analysis: &Analysis<'_>) -> Finding {
    let mut finding = Finding::default();
    positions(analysis, &mut finding);
    replies(analysis, &mut finding);
    real_time(analysis, &mut finding);
    finding
}

fn positions(analysis: &Analysis<'_>, finding: &mut Finding) {
    for operation in analysis.operations.iter().filter(|operation| operation.is_mutation()) {
        let logged_at = analysis.requests.get(&operation.req).map(Vec::as_slice).unwrap_or_default();
        match operation.outcome {
            Outcome::Fail if !logged_at.is_empty() => finding.violation(format!(
                "{} was rejected as definitely not applied, but is in the log at {}",
                operation.req, logged_at[0].0
            )),
            Outcome::Fail => {}
            Outcome::Unknown => {
                let which = if logged_at.is_empty() { "unknown, never applied" } else { "unknown, applied" };
                finding.count(which, 1);
            }
            Outcome::Ok => check_response(analysis, finding, operation, logged_at),
        }
    }
}

fn check_response(
    analysis: &Analysis<'_>,
    finding: &mut Finding,
    operation: &Operation,
    logged_at: &[(u64, usize)],
) {
    let Some(pos) = operation.pos else {
        return finding.count("responses without a position", 1);
    };
    finding.checked(1);
    finding.count("responses", 1);
    if !analysis.log.entries.contains_key(&pos) {
        return finding.doubt(format!("{}: no node exported the entry {pos}", operation.req));
    }
    if !logged_at.iter().any(|(index, _)| *index == pos) {
        return finding.violation(format!(
            "the response to {} ({}) has the position {pos}, but that entry does not contain the request",
            operation.req, operation.f
        ));
    }
    let at_pos = logged_at.iter().filter(|(index, _)| *index == pos);
    let replies: Vec<&Reply> = at_pos
        .filter_map(|(index, position)| analysis.replay.replies.get(index)?.get(*position)?.as_ref())
        .collect();
    if replies.is_empty() {
        return finding.doubt(format!("{}: the reply at {pos} is unknown", operation.req));
    }
    let same = replies.iter().any(|reply| match (&operation.result, reply) {
        (OperationResult::Submitted(reported), Reply::Submitted(applied)) => {
            // Jobs that were rejected before the proposal are not in the log.
            reported.iter().filter(|result| !matches!(result, SubmitResult::Refused(_))).eq(applied)
        }
        (OperationResult::Cancelled(reported), Reply::Cancelled(applied)) => reported == applied,
        (OperationResult::Acted(reported), Reply::Acted(applied)) => reported == applied,
        (OperationResult::Refused(reported), Reply::Refused(applied)) => *reported == applied.reason,
        // All jobs were rejected before the proposal. The empty request is logged so that a retry gets the
        // same result.
        (OperationResult::Refused(reported), Reply::Submitted(applied)) => {
            applied.is_empty() && reported == "invalid_argument"
        }
        (OperationResult::None, _) => true,
        _ => false,
    });
    if !same {
        finding.violation(format!(
            "{} ({}) returned {:?}, but the reply at {pos} is {:?}",
            operation.req, operation.f, operation.result, replies[0]
        ));
    }
}

fn replies(analysis: &Analysis<'_>, finding: &mut Finding) {
    let replay = &analysis.replay;
    finding.checked(replay.compared);
    finding.count("replies compared with the model", replay.compared);
    finding.count("replies filled in by the model", replay.filled_in);
    if let Some(disagreement) = &replay.disagreement {
        finding.violation(disagreement.clone());
    }
    if let Some(why) = &replay.stopped {
        finding.doubt(why.clone());
    }
}

/// Sweeps over invocations and completions, and checks that no operation is ordered before one that completed
/// before it started.
fn real_time(analysis: &Analysis<'_>, finding: &mut Finding) {
    let ok = analysis.operations.iter().filter(|operation| operation.outcome == Outcome::Ok);
    let mut edges: Vec<(u64, bool, &Operation)> = Vec::new();
    for operation in ok.filter(|operation| !operation.is_stale_read()) {
        edges.push((operation.invoked, true, operation));
        edges.extend(operation.ended.map(|ended| (ended, false, operation)));
    }
    // Operations that touch at the same nanosecond count as concurrent, so invocations sort first.
    edges.sort_by_key(|(t, begins, _)| (*t, !*begins));
    let mut written: Option<(u64, &Operation)> = None;
    let mut read: Option<(u64, &Operation)> = None;
    let mut lower_bounds = std::collections::BTreeMap::new();
    for (_, begins, operation) in edges {
        let index = if operation.is_read() { operation.rdx } else { operation.pos };
        let Some(index) = index else { continue };
        if begins {
            lower_bounds.insert(&operation.req, (written, read));
            continue;
        }
        let (written_before, read_before) = lower_bounds.get(&operation.req).copied().unwrap_or((None, None));
        finding.count("positions checked against real time", 1);
        // A write needs a higher index than all earlier writes and reads. A read may have the same index.
        let late = match operation.is_read() {
            true => {
                written_before.or(read_before).is_some() && {
                    let least = written_before.map_or(0, |(index, _)| index);
                    index < least.max(read_before.map_or(0, |(index, _)| index))
                }
            }
            false => {
                written_before.is_some_and(|(least, _)| index <= least)
                    || read_before.is_some_and(|(least, _)| index <= least)
            }
        };
        if late {
            let before = written_before.into_iter().chain(read_before).max_by_key(|(index, _)| *index);
            let (least, other) = before.expect("an earlier operation exists");
            finding.violation(format!(
                "{} ({}) started at {} and has index {index}, although {} ({}) had already completed \
                 with index {least}",
                operation.req,
                operation.f,
                analysis.when(operation.invoked),
                other.req,
                other.f
            ));
        }
        let mark = if operation.is_read() { &mut read } else { &mut written };
        if mark.is_none_or(|(most, _)| index > most) {
            *mark = Some((index, operation));
        }
    }
}
