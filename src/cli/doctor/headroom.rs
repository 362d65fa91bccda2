//! Findings on what the cluster has to spare: voters that may fail, and room for gates and node groups.

use raftsman_domain::gate::limits::GATES_MAX;
use raftsman_protocol::pb;

use super::Finding;
use crate::common::output::counted;

/// A limit is reported once this share of it is used.
const USED_PERCENT_MIN: usize = 90;
/// The number of node groups that get their own label value in the metrics.
const LABELLED_GROUPS_MAX: usize = 256;

/// Fails if learners exist while the voters are too few to tolerate a failure. A member that is down has its own
/// finding, and a single JobTracker is a valid cluster.
pub(super) fn check_voters(members: &[pb::ClusterNode]) -> Finding {
    let (learners, voters): (Vec<_>, Vec<_>) =
        members.iter().partition(|node| node.role() == pb::NodeRole::Learner);
    let is_working = |node: &pb::ClusterNode| {
        node.health() == pb::NodeHealth::Up
            && node.disk_stalled_for.or(node.behind_for).or(node.loop_stalled_for).is_none()
    };
    let (working, majority) = (voters.iter().filter(|node| is_working(node)).count(), voters.len() / 2 + 1);
    let tolerance = match working.checked_sub(majority) {
        Some(spare) => format!("the cluster tolerates {}", counted(spare, "more failure", "more failures")),
        None => format!("a majority needs {majority}"),
    };
    let mut found = format!("{working} of {} working; {tolerance}", counted(voters.len(), "voter", "voters"));
    let mut names: Vec<&str> = learners.iter().map(|node| &*node.name).collect();
    names.sort_unstable();
    if !names.is_empty() {
        found = format!("{found}; learners do not vote: {}", names.join(", "));
    }
    if working < majority {
        return Finding::failed(
            "voters",
            "",
            found,
            "restore the other voters, or see `raftsman help backup`",
        );
    }
    let fix = "run `raftsman cluster promote NAME` for each learner, until three or five nodes vote";
    Finding::subject(names.is_empty() || voters.len() > majority, "voters", "", found, fix)
}

/// Gates that jobs have declared stay after those jobs end, and new gates are rejected at the limit.
pub(super) fn check_gates(gates: &[pb::Gate]) -> Option<Finding> {
    let idle = gates.iter().filter(|gate| gate.active_runs == 0 && gate.halted_keys == 0).count();
    let found = format!("{} of at most {GATES_MAX} gates exist, of which {idle} are idle", gates.len());
    let fix = "delete unused gates with `raftsman gate delete`, and use keys instead of separate gates";
    is_near(gates.len(), GATES_MAX as usize).then(|| Finding::failed("gates", "", found, fix))
}

/// Any number of node groups works, so this finding is only advice.
pub(super) fn check_groups(count: usize) -> Option<Finding> {
    let found = format!(
        "{count} node groups exist, and only {LABELLED_GROUPS_MAX} get their own metrics; delete unused ones with \
         `raftsman group delete`"
    );
    is_near(count, LABELLED_GROUPS_MAX).then(|| Finding::passed("node groups", "", found))
}

fn is_near(used: usize, limit: usize) -> bool {
    used * 100 >= limit * USED_PERCENT_MIN
}

#[cfg(test)]
mod tests {
    use super::super::tests::shown;
    use super::*;

    #[test]
    fn learners_are_a_problem_while_the_voters_tolerate_no_failure() {
        let check = |(voters, members, up): (u32, u32, u32)| {
            let node = |number| pb::ClusterNode {
                name: format!("n{number}"),
                role: if number <= voters { pb::NodeRole::Follower } else { pb::NodeRole::Learner }.into(),
                health: if number <= up { pb::NodeHealth::Up } else { pb::NodeHealth::Down }.into(),
                ..Default::default()
            };
            check_voters(&(1..=members).map(node).collect::<Vec<_>>())
        };
        expect_test::expect![[r#"
            voters |  | ok | 1 of 1 voter working; the cluster tolerates 0 more failures
            voters |  | wrong | 1 of 1 voter working; the cluster tolerates 0 more failures; learners do not vote: n2, n3
            voters |  | wrong | 2 of 2 voters working; the cluster tolerates 0 more failures; learners do not vote: n3
            voters |  | ok | 3 of 3 voters working; the cluster tolerates 1 more failure; learners do not vote: n4
            voters |  | wrong | 1 of 3 voters working; a majority needs 2"#]]
        .assert_eq(&shown(&[(1, 1, 1), (1, 3, 3), (2, 3, 3), (3, 4, 4), (3, 3, 1)].map(check)));
    }

    #[test]
    fn gates_and_node_groups_are_reported_near_their_limits() {
        let gates = vec![pb::Gate::default(); 3_687];
        assert_eq!((check_gates(&gates[1..]), check_groups(230)), (None, None));
        assert!(check_gates(&gates).unwrap().fix.unwrap().contains("gate delete"));
        assert!(check_groups(231).unwrap().found.contains("group delete"));
    }
}
