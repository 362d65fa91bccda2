//! Rule X2: no node panics or exits unexpectedly. Exits caused by an injected disk failure or a failpoint are
//! expected.

use super::analysis::Analysis;
use super::finding::Finding;

/// The faults after which a process may exit with an error.
const FATAL_FAULTS: &[&str] = &["dead", "wipe", "full"];

/// A failpoint's panic has the path of the `fail` crate. Any other panic is a violation, even with failpoints
/// enabled.
const FAILPOINT: &str = "/fail-";

/// The fault kind that the harness records when a process exits unexpectedly.
const UNEXPECTED_END: &str = "unexpected_end";

pub(super) fn evaluate(analysis: &Analysis<'_>) -> Finding {
    let mut finding = Finding::default();
    finding.checked(analysis.evidence.info.nodes.len());
    let armed =
        |node: &str| analysis.faults.iter().any(|fault| fault.kind == "failpoint" && fault.hits(node));
    let excused = |node: &str| {
        analysis.faults.iter().any(|fault| {
            let kind = format!("{} {}", fault.kind, fault.detail);
            fault.hits(node) && FATAL_FAULTS.iter().any(|name| kind.contains(name))
        })
    };
    for crash in &analysis.evidence.crashes {
        if crash.line.contains(FAILPOINT) && armed(&crash.node) {
            finding.count("panics at failpoints", 1);
        } else if excused(&crash.node) {
            finding.count("crashes caused by a fault", 1);
        } else {
            finding.violation(format!("{}: {}", crash.node, crash.line));
        }
    }
    for end in analysis.faults.iter().filter(|fault| fault.kind == UNEXPECTED_END) {
        for node in end.targets.iter().filter(|target| analysis.evidence.info.nodes.contains(target)) {
            if excused(node) {
                finding.count("exits caused by a fault", 1);
            } else {
                finding.violation(format!(
                    "{node} exited unexpectedly at {}: {}",
                    analysis.when(end.from),
                    end.detail
                ));
            }
        }
    }
    finding
}
