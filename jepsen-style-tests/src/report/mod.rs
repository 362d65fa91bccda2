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
pub(crate) fn render(case: &Analysis<'_>, verdict: Verdict, judged: &[RuleFinding]) -> String {
    let axis = svg::Axis::of(case);
    let plots = [
        ("Operations per second", traffic::rate(case, &axis)),
        ("Latency of operations, logarithmic", traffic::latency(case, &axis)),
        ("Terms and faults by target", timeline::draw(case, &axis)),
        ("Occurrences of recurring jobs", occurrences::draw(case, &axis)),
        ("Executions", executions::draw(case, &axis)),
    ];
    page::page(case, verdict, judged, &plots)
}
