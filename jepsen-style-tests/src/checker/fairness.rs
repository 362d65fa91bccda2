//! Rule O2: a node group that floods the cluster waits in its own queue and does not delay the jobs of a
//! quiet group. The limit is a fraction of the flooding group's wait in the same test run, not a fixed time,
//! so it scales with the speed of the host.

use super::analysis::Analysis;
use super::finding::Finding;
use super::operation::{Operation, OperationResult};
use super::reply::SubmitResult;
use crate::history::format::ExecEvent;

/// The p75 wait of the quiet jobs must be at most 1/n of the median wait of the flooding jobs. A job in the
/// same queue would wait just as long as they do. The slowest quarter is exempt, because a leader change may
/// delay it.
const WAIT_RATIO: u64 = 4;
/// The comparison is meaningless if the flooding jobs wait less than this.
const FLOOD_WAIT_MIN_NS: u64 = 2_000_000_000;
/// How long the effects of a fault may last.
const RECOVERY_NS: u64 = 20_000_000_000;

pub(super) fn evaluate(analysis: &Analysis<'_>) -> Finding {
    let mut finding = Finding::default();
    let Some(flood) = &analysis.evidence.info.flood else { return finding };
    let (mut flooding, mut quiet) = (Vec::new(), Vec::new());
    let during_flood = |call: &&Operation| (flood.from_ns..flood.to_ns).contains(&call.invoked);
    for call in analysis.operations.iter().filter(during_flood) {
        let Some(group) = call.node_group() else { continue };
        if flood.includes(group) {
            flooding.extend(waited(analysis, call));
            continue;
        }
        if call.failure.as_ref().is_some_and(|failure| failure.reason == "BUSY") {
            finding.violation(format!("{} of the quiet group {group} was rejected as BUSY", call.req));
        }
        let waited = waited(analysis, call);
        quiet.extend(
            waited.filter(|waited| !analysis.is_near_fault(call.invoked, call.invoked + waited, RECOVERY_NS)),
        );
    }
    finding.checked(quiet.len());
    let flood_wait = quantile(&mut flooding, 1, 2);
    let quiet_wait = quantile(&mut quiet, 3, 4);
    for (label, waited) in
        [("ms wait of flooding jobs, median", flood_wait), ("ms wait of quiet jobs, p75", quiet_wait)]
    {
        finding.count(label, usize::try_from(waited.unwrap_or(0) / 1_000_000).unwrap_or(usize::MAX));
    }
    match (flood_wait, quiet_wait) {
        (Some(flood_wait), Some(quiet_wait)) if flood_wait >= FLOOD_WAIT_MIN_NS => {
            if quiet_wait > flood_wait / WAIT_RATIO {
                finding.violation(format!(
                    "quiet jobs waited {} ms (p75), and flooding jobs {} ms (median)",
                    quiet_wait / 1_000_000,
                    flood_wait / 1_000_000
                ));
            }
        }
        (_, None) => {}
        (_, Some(_)) => finding.doubt("the flood built no backlog that could have delayed other jobs"),
    }
    finding
}

/// Returns the time from the submit of a new real-time job to its first start.
fn waited(analysis: &Analysis<'_>, call: &Operation) -> Option<u64> {
    let OperationResult::Submitted(results) = &call.result else { return None };
    let [SubmitResult::Accepted(id)] = results[..] else { return None };
    call.arguments["spec"]["job_type"].as_str().filter(|of| *of == "real_time")?;
    let begun = analysis
        .observations_of_job(id)
        .filter(|exec| exec.ev == ExecEvent::Begin)
        .map(|exec| exec.t)
        .min()?;
    Some(begun.saturating_sub(call.invoked))
}

/// Returns the quantile `numerator / denominator` of the values.
fn quantile(all: &mut [u64], numerator: usize, denominator: usize) -> Option<u64> {
    all.sort_unstable();
    all.get(all.len().saturating_sub(1) * numerator / denominator).copied()
}
