//! Checks that all JobTrackers have the same outboxes, that the leader drains each of them, and that the others could.

use std::collections::{BTreeMap, BTreeSet};

use super::{Finding, max_sample};

const CHECK: &str = "outbox";

/// An outbox as one JobTracker reports it.
struct Report<'a> {
    node: &'a str,
    state: &'a str,
    scope: &'a str,
    metrics: &'a str,
}

/// `pages` has the name and the metrics of each reachable JobTracker.
pub(super) fn findings(pages: &[(&str, String)]) -> Vec<Finding> {
    let mut outboxes = BTreeMap::<&str, Vec<Report<'_>>>::new();
    for (node, metrics) in pages {
        for labels in metrics.lines().filter_map(|line| line.strip_prefix("raftsman_outbox_info{")) {
            let [name, state, scope] = ["outbox", "state", "scope"].map(|name| label(labels, name));
            outboxes.entry(name).or_default().push(Report { node, state, scope, metrics });
        }
    }
    let mut findings = Vec::new();
    for (name, reports) in outboxes {
        let nodes = pages.iter().map(|(node, _)| *node);
        let missing = Vec::from_iter(nodes.filter(|node| reports.iter().all(|report| report.node != *node)));
        let fix = "give all JobTrackers the same [outbox] section";
        if !missing.is_empty() {
            findings.push(Finding::failed(
                CHECK,
                name,
                format!("it is not configured on {}", missing.join(", ")),
                fix,
            ));
        }
        if BTreeSet::from_iter(reports.iter().map(|report| report.scope)).len() > 1 {
            findings.push(Finding::failed(
                CHECK,
                name,
                "its node groups or kinds differ between the JobTrackers",
                fix,
            ));
        }
        if reports.iter().all(|report| report.state == "standby") {
            findings.push(Finding::failed(
                CHECK,
                name,
                "no JobTracker drains it",
                "check that the cluster has a leader with this outbox",
            ));
        }
        findings.extend(reports.iter().filter_map(|report| check_state(name, report)));
    }
    findings
}

/// The values of these labels need no escaping.
fn label<'a>(labels: &'a str, name: &str) -> &'a str {
    let value = labels.split(',').find_map(|label| label.strip_prefix(name)?.strip_prefix("=\""));
    value.and_then(|value| value.split('"').next()).unwrap_or_default()
}

fn check_state(name: &str, &Report { node, state, metrics, .. }: &Report<'_>) -> Option<Finding> {
    let (found, fix) = match state {
        "unreachable" => {
            (format!("{node} cannot use its URL or its database"), "that JobTracker's log gives the reason")
        }
        "claimed" => {
            ("another cluster has claimed its table".into(), "check its URL, or run `raftsman outbox claim`")
        }
        "connecting" => {
            (format!("{node} has not reached its database yet"), "run the check again in ten seconds")
        }
        "standby" => {
            return Some(Finding::passed(CHECK, name, format!("{node} could drain it as the leader")));
        }
        "draining" => {
            let [lag, lag_max, rejected] = ["lag_seconds", "lag_max_seconds", "rejected_rows"]
                .map(|metric| max_sample(metrics, &format!("raftsman_outbox_{metric}{{outbox=\"{name}\"}}")));
            let (lag, lag_max, rejected) = (lag?, lag_max?, rejected?);
            let bound = if rejected > 0.0 { "at least " } else { "" };
            let found =
                format!("{node} drains it with a lag of {lag:.0} s; rejected rows: {bound}{rejected}");
            if rejected > 0.0 {
                (
                    found,
                    "read the column error of raftsman_outbox; correct the rows and set it to NULL, or delete them",
                )
            } else if lag >= lag_max {
                (found, "check whether a node group is full or rate limited, or disk space is low")
            } else {
                return Some(Finding::passed(CHECK, name, found));
            }
        }
        _ => return None,
    };
    Some(Finding::failed(CHECK, name, found, fix))
}

#[cfg(test)]
mod tests {
    use super::super::tests::shown;
    use super::*;

    fn page(state: &str, scope: &str, lag: u32) -> String {
        format!(
            "raftsman_outbox_info{{outbox=\"shop\",state=\"{state}\",scope=\"{scope}\"}} 1\n\
             raftsman_outbox_lag_seconds{{outbox=\"shop\"}} {lag}\n\
             raftsman_outbox_lag_max_seconds{{outbox=\"shop\"}} 60\n\
             raftsman_outbox_rejected_rows{{outbox=\"shop\"}} 0\n"
        )
    }

    #[test]
    fn outbox_passes_only_if_all_jobtrackers_agree_and_the_leader_keeps_up() {
        assert_eq!(
            shown(&findings(&[("n1", page("draining", "a", 1)), ("n2", page("standby", "a", 0))])),
            "outbox | shop | ok | n1 drains it with a lag of 1 s; rejected rows: 0\n\
             outbox | shop | ok | n2 could drain it as the leader"
        );
        assert_eq!(
            shown(&findings(&[("n2", page("standby", "a", 0))])),
            "outbox | shop | wrong | no JobTracker drains it\noutbox | shop | ok | n2 could drain it as the leader"
        );
        assert_eq!(
            shown(&findings(&[
                ("n1", page("draining", "a", 60)),
                ("n2", page("unreachable", "b", 0)),
                ("n3", String::new())
            ])),
            "outbox | shop | wrong | it is not configured on n3\n\
             outbox | shop | wrong | its node groups or kinds differ between the JobTrackers\n\
             outbox | shop | wrong | n1 drains it with a lag of 60 s; rejected rows: 0\n\
             outbox | shop | wrong | n2 cannot use its URL or its database"
        );
    }
}
