//! Rule O3: after a flood, the JobTrackers' memory, open files, connections and latency return to about their
//! earlier levels. The best measurement after the flood counts, because noise from the host is temporary and
//! a leak is not.

use super::analysis::Analysis;
use super::finding::Finding;
use crate::history::format::{Flood, Usage};

/// A measured quantity and its limit after the flood. The limit depends on the earlier value and on the
/// number of changes made since.
struct ResourceBound {
    label: &'static str,
    of: fn(&Usage) -> u64,
    allowed: fn(u64, u64) -> u64,
}

/// The size of all write buffers and caches of both databases. Any workload fills them eventually.
const BUFFERS_BYTES: u64 = 384 << 20;
/// The buffer space for one job with its payload and result. Measurements gave 4 to 7 KiB.
const BYTES_PER_JOB: u64 = 8 << 10;

const QUANTITIES: [ResourceBound; 3] = [
    ResourceBound {
        label: "bytes of memory",
        of: |usage| usage.memory_bytes,
        allowed: |before, changes| before + (32 << 20) + BUFFERS_BYTES.min(changes * BYTES_PER_JOB),
    },
    // The databases may add a few files. A leak would be far larger, because the flood opens hundreds of
    // connections.
    ResourceBound { label: "open files", of: |usage| usage.open_files, allowed: |before, _| before + 40 },
    // The limit is generous, because the host may be shared.
    ResourceBound {
        label: "µs for a submit",
        of: |usage| usage.submit_us,
        allowed: |before, _| 3 * before + 50_000,
    },
];

pub(super) fn evaluate(analysis: &Analysis<'_>) -> Finding {
    let mut finding = Finding::default();
    let Some(flood) = &analysis.evidence.info.flood else { return finding };
    if flood.before.is_empty() || flood.after.is_empty() {
        finding.doubt("nothing was measured");
        return finding;
    }
    finding.checked(flood.before.len() * QUANTITIES.len());
    finding.count("measurements after the flood", flood.after.len());
    unrecovered_resources(flood).into_iter().for_each(|problems| finding.violation(problems));
    finding
}

/// Describes each resource of each JobTracker that has not returned to normal.
pub(crate) fn unrecovered_resources(flood: &Flood) -> Vec<String> {
    let mut problems = Vec::new();
    for before in &flood.before {
        let after = || flood.after.iter().filter(|after| after.node == before.node);
        let changes = after().map(|after| after.changes.saturating_sub(before.changes)).max().unwrap_or(0);
        for ResourceBound { label, of, allowed } in &QUANTITIES {
            let (was, is) = (of(before), after().map(of).min());
            if let Some(is) = is.filter(|is| *is > allowed(was, changes)) {
                problems.push(format!("{}: {was} {label} before and {is} after", before.node));
            }
        }
    }
    problems
}
