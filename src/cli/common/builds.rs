//! Identifies the builds that a cluster's members run, by version, commit and highest feature level.
//!
//! Several releases have the same version and report no commit; their feature levels differ.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use raftsman_domain::{Millis, level};
use raftsman_protocol::pb;

use super::connect::ConnectOptions;

/// The timeout is short because an advertised address may be unreachable from this host, and the build is
/// only informational.
const MEMBER_TIMEOUT: Millis = Millis::from_secs(1);

/// Describes each build with the names of the members that run it. Members that are down are omitted.
pub(crate) fn describe(nodes: &[pb::ClusterNode]) -> Vec<String> {
    let mut builds: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for node in nodes.iter().filter(|node| !node.version.is_empty()) {
        let commit = if node.build_commit.is_empty() { "not reported" } else { &node.build_commit };
        let level = node.feature_level_max.max(level::FIRST);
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

/// An older release drops the fields that it does not know from the status of newer members. If one produced `status`, this asks
/// the other members directly.
pub(crate) async fn fill_in_missing(connect: &ConnectOptions, status: &mut pb::StatusResponse) {
    if status.nodes.iter().any(|node| !node.build_commit.is_empty()) {
        return;
    }
    let others =
        status.nodes.iter_mut().filter(|node| node.node_id != status.node_id && !node.version.is_empty());
    join_all(others.map(|node| async move {
        let response = tokio::time::timeout(MEMBER_TIMEOUT.into(), connect.member(node)).await;
        let Ok(Ok((_, view))) = response else { return };
        if let Some(own) = view.nodes.into_iter().find(|own| own.node_id == view.node_id) {
            node.build_commit = own.build_commit;
            node.feature_level_max = node.feature_level_max.max(own.feature_level_max);
        }
    }))
    .await;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn builds_of_one_version_differ_by_commit_or_feature_level() {
        let node = |(name, commit, feature_level_max): (&str, &str, u32)| pb::ClusterNode {
            name: name.into(),
            version: if name == "down" { "" } else { "0.1.0" }.into(),
            build_commit: commit.into(),
            feature_level_max,
            ..Default::default()
        };
        let nodes = [
            ("n1", "", 0),
            ("n2", "", 1),
            ("n3", "", 6),
            ("n4", "aaaaaaa", 7),
            ("n5", "bbbbbbb", 7),
            ("down", "", 0),
        ];
        expect_test::expect![[r#"
            0.1.0 (commit aaaaaaa, feature level 7) on n4
            0.1.0 (commit bbbbbbb, feature level 7) on n5
            0.1.0 (commit not reported, feature level 1) on n1, n2
            0.1.0 (commit not reported, feature level 6) on n3"#]]
        .assert_eq(&describe(&nodes.map(node)).join("\n"));
    }
}
