//! Rule V1: the cluster recovers after all faults are healed. It elects a leader within seconds, every node
//! serves reads and writes, all jobs finish, and every node catches up.

use super::analysis::Analysis;
use super::finding::Finding;
use super::operation::{Operation, Outcome};

/// The time after healing within which the first write must be acknowledged.
const LEADER_NS: u64 = 5_000_000_000;
/// The time after healing within which every node must respond.
const NODE_NS: u64 = 10_000_000_000;
/// Additional time for a shared host.
const SLACK_NS: u64 = 5_000_000_000;

pub(super) fn evaluate(analysis: &Analysis<'_>) -> Finding {
    let mut finding = Finding::default();
    let healed = analysis.evidence.info.healed_ns;
    let after: Vec<&Operation> =
        analysis.operations.iter().filter(|operation| operation.invoked >= healed).collect();
    if after.is_empty() {
        finding.doubt("no operation was sent after healing");
        return finding;
    }
    let ok = |operation: &&&Operation| operation.outcome == Outcome::Ok;
    let writes = after.iter().filter(ok).filter(|operation| operation.is_mutation());
    match writes.filter_map(|operation| operation.ended).min() {
        None if after.iter().any(|operation| operation.is_mutation()) => {
            finding.violation("no write was acknowledged after healing");
        }
        None => finding.doubt("no write was sent after healing"),
        Some(first) => {
            finding.checked(1);
            let within = first - healed;
            finding.count(
                "ms from healing to the first write",
                usize::try_from(within / 1_000_000).unwrap_or(0),
            );
            if within > LEADER_NS + SLACK_NS {
                finding.violation(format!(
                    "the first write after healing was acknowledged only at {}",
                    analysis.when(first)
                ));
            }
        }
    }
    for node in &analysis.evidence.info.nodes {
        let through = |read: bool| {
            let mut operations = after.iter().filter(|operation| operation.node.as_ref() == Some(node));
            let mut known = false;
            let acknowledged = operations.any(|operation| {
                let this = operation.is_read() == read;
                known |= this;
                let in_time = operation.ended.is_some_and(|ended| ended <= healed + NODE_NS + SLACK_NS);
                this && operation.outcome == Outcome::Ok && (in_time || operation.invoked > healed + NODE_NS)
            });
            (known, acknowledged)
        };
        for (read, name) in [(false, "write"), (true, "read")] {
            match through(read) {
                (_, true) => finding.checked(1),
                (true, false) => {
                    finding.violation(format!("no {name} through {node} succeeded after healing"))
                }
                (false, false) => finding.doubt(format!("no {name} was sent to {node} after healing")),
            }
        }
    }
    caught_up(analysis, &mut finding);
    drained(analysis, &mut finding);
    finding
}

fn caught_up(analysis: &Analysis<'_>, finding: &mut Finding) {
    let acked = analysis.operations.iter().filter_map(|operation| operation.pos).max().unwrap_or(0);
    let logs = analysis.evidence.logs.iter().filter(|(node, _)| analysis.evidence.info.nodes.contains(node));
    for (node, log) in logs {
        let last = log.iter().map(|entry| entry.index).max().unwrap_or(0);
        finding.checked(1);
        if last < acked {
            finding
                .violation(format!("the log of {node} ends at index {last}, but {acked} was acknowledged"));
        }
    }
}

fn drained(analysis: &Analysis<'_>, finding: &mut Finding) {
    if !analysis.replay.is_complete() {
        return finding.doubt("the replay ended early, so the active executions are unknown");
    }
    let model = &analysis.replay.model;
    let of_ended = model.executing().filter(|(_, run)| !model.jobs[&run.job].spec.is_periodic());
    let left: Vec<String> = of_ended.map(|(execution, run)| format!("{run} ({execution})")).collect();
    finding.count("still executing at the end", left.len());
    if !left.is_empty() {
        finding.violation(format!("still executing after the drain: {}", left.join(", ")));
    }
}
