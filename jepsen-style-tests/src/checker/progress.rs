//! Rule V2: while permanent faults or a failover without DNS leave a healthy majority, new jobs keep being accepted and started, and the
//! leader rarely changes.

use std::collections::BTreeSet;

use super::analysis::{Analysis, FaultWindow};
use super::finding::Finding;
use super::operation::Outcome;
use super::values::Id;
use crate::history::format::{DNS_FAILOVER, Exec, ExecEvent, FaultOutcome, PERMANENT, SLOW_DISKS};

/// The longest time without a start: ten seconds, and five more for a shared host.
const GAP_NS_MAX: u64 = 15_000_000_000;
/// The same if all disks are slow, which adds thirty syncs of up to a second.
const SLOW_DISKS_GAP_NS_MAX: u64 = 45_000_000_000;
/// A faulty leader can run jobs for a while, its successor can be the other faulty node, and a stall of the
/// host can cause one more election.
const LEADER_CHANGES_MAX: usize = 3;

pub(super) fn evaluate(analysis: &Analysis<'_>) -> Finding {
    let mut finding = Finding::default();
    for fault in
        analysis.faults.iter().filter(|fault| [PERMANENT, DNS_FAILOVER].contains(&fault.kind.as_str()))
    {
        if fault.outcome == FaultOutcome::Installed {
            check(analysis, fault, &mut finding);
        } else {
            finding.doubt(format!("the permanent faults were not injected: {}", fault.detail));
        }
    }
    finding
}

fn check(analysis: &Analysis<'_>, fault: &FaultWindow, finding: &mut Finding) {
    let starts = starts_of_new_jobs(analysis, fault);
    finding.checked(starts.len());
    let mut times: Vec<u64> = starts.iter().map(|start| start.t).chain([fault.from, fault.to]).collect();
    times.sort_unstable();
    let (gap, since) = times.windows(2).map(|pair| (pair[1] - pair[0], pair[0])).max().unwrap_or_default();
    let gap_ms = usize::try_from(gap / 1_000_000).unwrap_or(usize::MAX);
    finding.count("ms without a start, max", gap_ms);
    let gap_max = if fault.detail.starts_with(SLOW_DISKS) { SLOW_DISKS_GAP_NS_MAX } else { GAP_NS_MAX };
    let last_third = fault.to - (fault.to - fault.from) / 3;
    if gap > gap_max {
        finding.violation(format!(
            "no new job started for {gap_ms} ms after {}; {}",
            analysis.when(since),
            fault.detail
        ));
    } else if starts.iter().all(|start| start.t < last_third) {
        finding.doubt(format!("the faults ended before jobs started again; raise --time; {}", fault.detail));
    }
    let dispatches = || starts.iter().map(|start| Id(start.execution).index());
    let Some((first, last)) = dispatches().min().zip(dispatches().max()) else { return };
    let terms: BTreeSet<u64> =
        analysis.log.entries.range(first..=last).map(|(_, entry)| entry.term).collect();
    let changes = terms.len().saturating_sub(1);
    finding.count("leader changes after the first start", changes);
    if changes > LEADER_CHANGES_MAX {
        finding.violation(format!(
            "the leader changed {changes} times after jobs started again; {}",
            fault.detail
        ));
    }
}

/// Returns the starts of the jobs that were submitted, acknowledged and started during the fault.
fn starts_of_new_jobs<'a>(analysis: &Analysis<'a>, fault: &FaultWindow) -> Vec<&'a Exec> {
    let is_during = |t: u64| fault.overlaps(t, t);
    let accepted: BTreeSet<&String> = (analysis.operations.iter())
        .filter(|operation| operation.f == "submit" && operation.outcome == Outcome::Ok)
        .filter(|operation| is_during(operation.invoked) && operation.ended.is_some_and(is_during))
        .filter_map(|operation| operation.job.as_ref())
        .collect();
    let starts = analysis.evidence.execs.iter().filter(|exec| exec.ev == ExecEvent::Begin);
    starts.filter(|start| is_during(start.t) && accepted.contains(&start.job)).collect()
}
