//! Generates `report.html`, a self-contained report of a test run. It shows the verdict, followed by plots of
//! throughput, latency, faults, leaders and executions on a common time axis.

mod executions;
mod occurrences;
mod page;
mod svg;
mod timeline;
mod traffic;

use crate::checker::{Analysis, RuleFinding, Verdict};

/// Renders the whole page.
pub(crate) fn render(analysis: &Analysis<'_>, verdict: Verdict, findings: &[RuleFinding]) -> String {
    let axis = svg::Axis::of(analysis);
    let plots = [
        ("Operations per second", traffic::rate(analysis, &axis)),
        ("Latency of operations, logarithmic", traffic::latency(analysis, &axis)),
        ("Terms and faults by target", timeline::draw(analysis, &axis)),
        ("Occurrences of recurring jobs", occurrences::draw(analysis, &axis)),
        ("Executions", executions::draw(analysis, &axis)),
    ];
    page::page(analysis, verdict, findings, &plots)
}
