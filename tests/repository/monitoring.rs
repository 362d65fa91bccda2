//! Checks `monitoring/` against the manual: alert rules and dashboard panels use only existing metrics, and
//! each alert links to its runbook.
//!
//! `make test-monitoring` checks on a real Prometheus that the queries return data.

use std::collections::BTreeSet;

use crate::read;

/// Returns the identifiers in `text` that start with `prefix`.
fn words<'a>(text: &'a str, prefix: &'a str) -> impl Iterator<Item = &'a str> {
    let words = text.split(|c: char| !(c.is_ascii_alphanumeric() || c == '_'));
    words.filter(move |word| word.starts_with(prefix) && *word != prefix)
}

#[test]
fn every_metric_in_a_rule_or_panel_is_documented() {
    let page = read("docs/reference/metrics.md");
    let known: BTreeSet<&str> = words(&page, "raftsman_").collect();
    let dashboard = read("monitoring/dashboard.json");
    let used = ["monitoring/rules.yml", "monitoring/rules.test.yml"].map(read);
    let mut unknown = BTreeSet::new();
    let mut seen = BTreeSet::new();
    for name in used.iter().flat_map(|text| words(text, "raftsman_")).chain(words(&dashboard, "raftsman_")) {
        // A histogram has three series. A recording rule is named after the metric that it is derived from.
        let suffixes = ["", "_bucket", "_sum", "_count"];
        let is_known = |suffix: &&str| name.strip_suffix(*suffix).is_some_and(|name| known.contains(name));
        let is_recorded = used[0].contains(&format!("record: cluster:{name}:"));
        if !suffixes.iter().any(is_known) && !is_recorded {
            unknown.insert(name);
        }
        seen.insert(name);
    }
    assert!(seen.len() > 30, "only {} names were found", seen.len());
    assert!(unknown.is_empty(), "docs/reference/metrics.md does not list {unknown:?}");
}

#[test]
fn every_alert_links_to_its_runbook() {
    let (rules, page) = (read("monitoring/rules.yml"), read("docs/operations/monitoring.md"));
    let sections: BTreeSet<String> = page
        .lines()
        .filter_map(|line| line.strip_prefix("### "))
        .map(|title| title.to_lowercase().replace(' ', "-"))
        .collect();
    let alerts: Vec<&str> = rules.split("- alert: ").skip(1).collect();
    for alert in &alerts {
        let name = alert.lines().next().expect("the text is not empty");
        let (_, link) = alert
            .split_once("docs/operations/monitoring.md#")
            .unwrap_or_else(|| panic!("{name} has no runbook"));
        let section = link.lines().next().expect("the text is not empty");
        assert!(sections.contains(section), "docs/operations/monitoring.md has no section {section}");
        assert!(section.split("-and-").any(|part| part == name.to_lowercase()), "{name} links to {section}");
    }
    assert!(alerts.len() > 10, "only {} alerts were found", alerts.len());
}
