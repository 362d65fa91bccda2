//! Checks `monitoring/` against the manual: alert rules and dashboard panels use only existing metrics, and
//! each alert links to its runbook.
//!
//! `make test-monitoring` checks on a real Prometheus that the queries return data.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

fn read(path: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(path);
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// Whole words that begin so.
fn words<'a>(text: &'a str, prefix: &'a str) -> impl Iterator<Item = &'a str> {
    let words = text.split(|c: char| !(c.is_ascii_alphanumeric() || c == '_'));
    words.filter(move |word| word.starts_with(prefix) && *word != prefix)
}

#[test]
fn every_metric_in_a_rule_or_a_panel_is_on_the_page_of_metrics() {
    let page = read("docs/reference/metrics.md");
    let known: BTreeSet<&str> = words(&page, "raftsman_").collect();
    let dashboard = read("monitoring/dashboard.json");
    let used = ["monitoring/rules.yml", "monitoring/rules.test.yml"].map(read);
    let mut unknown = BTreeSet::new();
    let mut seen = BTreeSet::new();
    for name in used.iter().flat_map(|text| words(text, "raftsman_")).chain(words(&dashboard, "raftsman_")) {
        // A histogram has three, and what a rule records is named after what it is made of.
        let suffixes = ["", "_bucket", "_sum", "_count"];
        let is_known = |suffix: &&str| name.strip_suffix(*suffix).is_some_and(|name| known.contains(name));
        let is_recorded = used[0].contains(&format!("record: cluster:{name}:"));
        if !suffixes.iter().any(is_known) && !is_recorded {
            unknown.insert(name);
        }
        seen.insert(name);
    }
    assert!(seen.len() > 30, "only {} names were found", seen.len());
    assert!(unknown.is_empty(), "docs/reference/metrics.md has none of {unknown:?}");
}

#[test]
fn each_alert_has_a_section_that_says_what_to_do() {
    let (rules, page) = (read("monitoring/rules.yml"), read("docs/operations/monitoring.md"));
    let sections: BTreeSet<String> = page
        .lines()
        .filter_map(|line| line.strip_prefix("### "))
        .map(|title| title.to_lowercase().replace(' ', "-"))
        .collect();
    let alerts: Vec<&str> = rules.split("- alert: ").skip(1).collect();
    for alert in &alerts {
        let name = alert.lines().next().expect("split gives a line");
        let (_, link) = alert
            .split_once("docs/operations/monitoring.md#")
            .unwrap_or_else(|| panic!("{name} has no runbook"));
        let section = link.lines().next().expect("split gives a line");
        assert!(sections.contains(section), "docs/operations/monitoring.md has no section {section}");
        assert!(section.split("-and-").any(|part| part == name.to_lowercase()), "{name} leads to {section}");
    }
    assert!(alerts.len() > 10, "only {} alerts were found", alerts.len());
}
