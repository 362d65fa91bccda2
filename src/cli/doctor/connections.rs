//! Findings on the connections between JobTrackers. Each direction is checked, because firewalls and certificates often block
//! only one.

use std::time::Duration;

use raftsman_protocol::pb;

use super::Finding;

/// `views` holds the status that each reachable member reported. A member without one is reported elsewhere.
pub(super) fn findings(views: &[pb::StatusResponse]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for view in views {
        let Some(from) = view.nodes.iter().find(|node| node.node_id == view.node_id) else { continue };
        let is_running = |node: &&pb::ClusterNode| views.iter().any(|view| view.node_id == node.node_id);
        let others = view.nodes.iter().filter(|node| node.node_id != from.node_id).filter(is_running);
        findings.extend(others.map(|to| finding(from, to, view.round_trip_max)));
    }
    findings
}

fn finding(from: &pb::ClusterNode, to: &pb::ClusterNode, limit: Option<prost_types::Duration>) -> Finding {
    let subject = format!("{} -> {}", from.name, to.name);
    if to.health() != pb::NodeHealth::Up {
        let fix = format!(
            "check the route to {}, and that tls.peer_names on {} includes {}",
            to.peer_address, to.name, from.name
        );
        return Finding::failed("connection", &subject, &to.note, fix);
    }
    let millis = |time: Option<prost_types::Duration>| Some(Duration::try_from(time?).ok()?.as_millis());
    match (millis(to.round_trip), millis(limit)) {
        (Some(time), Some(limit)) if time > limit => Finding::failed(
            "connection",
            &subject,
            format!("round trip {time} ms; the timers allow {limit} ms"),
            "raise raft.election_timeout_min and raft.election_timeout_max on every node",
        ),
        (Some(time), _) => Finding::passed("connection", &subject, format!("round trip {time} ms")),
        (None, _) => Finding::passed("connection", &subject, "connected"),
    }
}

#[cfg(test)]
mod tests {
    use raftsman_domain::Millis;
    use raftsman_protocol::duration;

    use super::*;

    /// The status from one member. A peer without a round trip is unreachable.
    fn view(from: &str, round_trips: [Option<u64>; 4]) -> pb::StatusResponse {
        let node = |(name, round_trip): (&str, Option<u64>)| pb::ClusterNode {
            node_id: name.into(),
            name: name.into(),
            health: if round_trip.is_some() { pb::NodeHealth::Up } else { pb::NodeHealth::Down }.into(),
            round_trip: round_trip.map(|ms| duration(Millis::new(ms))),
            note: "rejected".into(),
            ..Default::default()
        };
        pb::StatusResponse {
            node_id: from.into(),
            nodes: ["n1", "n2", "n3", "stopped"].into_iter().zip(round_trips).map(node).collect(),
            round_trip_max: Some(duration(Millis::new(225))),
            ..Default::default()
        }
    }

    #[test]
    fn each_direction_between_running_members_is_checked() {
        let views = [
            view("n1", [Some(0), Some(150), Some(1), None]),
            view("n2", [Some(226), Some(0), Some(225), None]),
            view("n3", [None, Some(2), Some(0), None]),
        ];
        expect_test::expect![[r#"
            connection | n1 -> n2 | ok | round trip 150 ms
            connection | n1 -> n3 | ok | round trip 1 ms
            connection | n2 -> n1 | wrong | round trip 226 ms; the timers allow 225 ms
            connection | n2 -> n3 | ok | round trip 225 ms
            connection | n3 -> n1 | wrong | rejected
            connection | n3 -> n2 | ok | round trip 2 ms"#]]
        .assert_eq(&super::super::tests::shown(&findings(&views)));
    }
}
