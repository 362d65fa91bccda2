//! Findings on what operators have paused, suspended or silenced. A pause is deliberate, so it is open and fails no check.

use raftsman_client::ClientError;
use raftsman_protocol::pb;

use super::Finding;
use crate::common::json;
use crate::common::pause::{describe, describe_for_group};

/// Adds a node group's pause to its finding.
pub(super) fn with_pause(finding: Finding, group: &pb::NodeGroup) -> Finding {
    let Some(hold) = &group.paused else { return finding };
    Finding {
        found: format!("{}; paused {}", finding.found, describe_for_group(hold)),
        is_open: true,
        ..finding
    }
}

/// Returns a finding for each pause that the findings on the `shown` node groups do not describe.
pub(super) fn findings(
    response: Result<pb::ListPausesResponse, ClientError>,
    shown: &[pb::NodeGroup],
) -> Vec<Finding> {
    let listed = match response {
        Ok(listed) => listed,
        Err(error) => return vec![Finding::open("pause", format!("cannot read the pauses: {error}"))],
    };
    let finding = |subject: &str, what: &str, hold: &pb::Hold, command: &str| {
        let found = format!(
            "{what} since {} {}; to lift it, run `{command}`",
            json::time(hold.since_time),
            describe(hold)
        );
        Finding { subject: subject.to_owned(), ..Finding::open("pause", found) }
    };
    let mut findings = Vec::new();
    if let Some(hold) = &listed.all_groups {
        let except = match listed.resumed_groups.join(", ") {
            resumed if resumed.is_empty() => resumed,
            resumed => format!(" except {resumed}"),
        };
        findings.push(finding(
            "",
            &format!("all node groups{except} are paused"),
            hold,
            "raftsman group resume --all",
        ));
    }
    if let Some(hold) = &listed.all_alarms {
        findings.push(finding("", "all alarms are silenced", hold, "raftsman alarm unsilence --all"));
    }
    for pb::PausedGroup { node_group, hold } in &listed.groups {
        if let Some(own) = hold
            && !shown.iter().any(|group| group.name == *node_group && group.paused == *hold)
        {
            findings.push(finding(node_group, "paused", own, &format!("raftsman group resume {node_group}")));
        }
    }
    for job in listed.jobs {
        let pb::Suspension { since_time, by, reason, until_time } = job.suspension.unwrap_or_default();
        let hold = pb::Hold { since_time, by, reason, until_time, all_groups: false };
        let subject = format!("{}/{}", job.node_group, job.name);
        findings.push(finding(&subject, "suspended", &hold, &format!("raftsman job resume {}", job.job_id)));
    }
    if listed.more_jobs {
        let found = "further jobs are suspended or wait for an approval; list them with `raftsman job list --state suspended`";
        findings.push(Finding::open("pause", found));
    }
    findings
}
