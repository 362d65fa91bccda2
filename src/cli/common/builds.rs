//! Identifies the builds that a cluster's members run, by version, commit and highest feature level.

use std::collections::BTreeMap;

use raftsman_protocol::pb;

/// Describes each build with the names of the members that run it. Members that are down are omitted.
pub(crate) fn describe(nodes: &[pb::ClusterNode]) -> Vec<String> {
    let mut builds: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for node in nodes.iter().filter(|node| !node.version.is_empty()) {
        let commit = if node.build_commit.is_empty() { "not reported" } else { &node.build_commit };
        let level = node.feature_level_max;
        let build = format!("{} (commit {commit}, feature level {level})", node.version);
        builds.entry(build).or_default().push(&node.name);
    }
    let line = |(build, mut names): (String, Vec<&str>)| {
        names.sort_unstable();
        format!("{build} on {}", names.join(", "))
    };
    builds.into_iter().map(line).collect()
}

/// Returns a reminder if all members support a higher feature level than the cluster has.
pub(crate) fn unfinished_upgrade(status: &pb::StatusResponse) -> Option<String> {
    let (level, supported) =
        (status.feature_level, status.nodes.iter().map(|node| node.feature_level_max).min()?);
    (level > 0 && supported > level).then(|| {
        format!(
            "all JobTrackers support feature level {supported}, but the cluster is at {level}; run \
             `raftsman cluster finish-upgrade` when you no longer need to roll back"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn builds_of_one_version_differ_by_commit_or_feature_level() {
        let node = |(name, commit, feature_level_max): (&str, &str, u32)| pb::ClusterNode {
            name: name.into(),
            version: if name == "down" { "" } else { "0.2.0" }.into(),
            build_commit: commit.into(),
            feature_level_max,
            ..Default::default()
        };
        let nodes = [
            ("n1", "", 19),
            ("n2", "", 19),
            ("n3", "", 20),
            ("n4", "aaaaaaa", 20),
            ("n5", "bbbbbbb", 20),
            ("down", "", 0),
        ];
        expect_test::expect![[r#"
            0.2.0 (commit aaaaaaa, feature level 20) on n4
            0.2.0 (commit bbbbbbb, feature level 20) on n5
            0.2.0 (commit not reported, feature level 19) on n1, n2
            0.2.0 (commit not reported, feature level 20) on n3"#]]
        .assert_eq(&describe(&nodes.map(node)).join("\n"));
    }
}
