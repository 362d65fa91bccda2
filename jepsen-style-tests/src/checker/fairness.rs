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
const PART: u64 = 4;
/// The comparison is meaningless if the flooding jobs wait less than this.
const LINE_NS: u64 = 2_000_000_000;
/// How long the effects of a fault may last.
const AFTERMATH_NS: u64 = 20_000_000_000;

pub(super) fn judge(case: &Analysis<'_>) -> Finding {
    let mut finding = Finding::default();
    let Some(flood) = &case.evidence.info.flood else { return finding };
    let (mut loud, mut quiet) = (Vec::new(), Vec::new());
    let meanwhile = |call: &&Operation| (flood.from_ns..flood.to_ns).contains(&call.invoked);
    for call in case.operations.iter().filter(meanwhile) {
        let Some(group) = call.node_group() else { continue };
        if flood.is_of(group) {
            loud.extend(waited(case, call));
            continue;
        }
        if call.failure.as_ref().is_some_and(|failure| failure.reason == "BUSY") {
            finding.violation(format!("{} of the quiet group {group} was rejected as BUSY", call.req));
        }
        let waited = waited(case, call);
        quiet.extend(
            waited.filter(|waited| !case.disturbed(call.invoked, call.invoked + waited, AFTERMATH_NS)),
        );
    }
    finding.checked(quiet.len());
    let line = part_of(&mut loud, 1, 2);
    let most = part_of(&mut quiet, 3, 4);
    for (what, waited) in [("ms wait of flooding jobs, median", line), ("ms wait of quiet jobs, p75", most)] {
        finding.count(what, usize::try_from(waited.unwrap_or(0) / 1_000_000).unwrap_or(usize::MAX));
    }
    match (line, most) {
        (Some(line), Some(most)) if line >= LINE_NS => {
            if most > line / PART {
                finding.violation(format!(
                    "quiet jobs waited {} ms (p75), and flooding jobs {} ms (median)",
                    most / 1_000_000,
                    line / 1_000_000
                ));
            }
        }
        (_, None) => {}
        (_, Some(_)) => finding.doubt("the flood built no backlog that could have delayed other jobs"),
    }
    finding
}

/// Returns the time from the submit of a new real-time job to its first start.
fn waited(case: &Analysis<'_>, call: &Operation) -> Option<u64> {
    let OperationResult::Submitted(answers) = &call.answer else { return None };
    let [SubmitResult::Accepted(id)] = answers[..] else { return None };
    call.asked["spec"]["job_type"].as_str().filter(|of| *of == "real_time")?;
    let begun = case.seen_of_job(id).filter(|exec| exec.ev == ExecEvent::Begin).map(|exec| exec.t).min()?;
    Some(begun.saturating_sub(call.invoked))
}

/// Returns the quantile `numerator / denominator` of the values.
fn part_of(all: &mut [u64], some: usize, of: usize) -> Option<u64> {
    all.sort_unstable();
    all.get(all.len().saturating_sub(1) * some / of).copied()
}
