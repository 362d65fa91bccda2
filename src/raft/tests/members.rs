//! Tests membership changes, address changes, handshakes and peer status.

use std::time::Duration;

use futures_util::FutureExt as _;
use raftsman_storage::NodeId;

use super::super::{CallError, MembershipError, RaftConfig, Role, pb};
use super::cluster::{Cluster, TIMEOUT, TestNode, run_scenario, stable_leader};
use super::invalid_requests::{client, peer_request};

async fn cluster_with_learner(config: RaftConfig) -> (Cluster, usize, NodeId) {
    let mut cluster = Cluster::start(3, config).await;
    for n in 0..20 {
        cluster.apply(&format!("early-{n}")).await;
    }
    let leader = cluster.leader().await;
    let learner = cluster.add_node();
    let member = cluster.nodes[learner].member.clone();
    cluster.nodes[leader].node.add_learner(member.clone()).await.expect("failed to add the learner");
    (cluster, leader, member.id)
}

fn ids(members: &[super::super::Member]) -> Vec<NodeId> {
    members.iter().map(|member| member.id).collect()
}

#[test]
fn a_learner_catches_up_is_promoted_and_removed() {
    run_scenario(async {
        let (mut cluster, leader, id) = cluster_with_learner(stable_leader()).await;
        let written = cluster.apply("with-learner").await;
        cluster.assert_converged(written).await;
        let leader_node = &cluster.nodes[leader].node;
        assert_eq!(ids(&leader_node.metrics().learners), [id]);

        leader_node.promote(id).await.expect("the learner has caught up and must be promoted");
        assert!(ids(&leader_node.metrics().voters).contains(&id));
        let written = cluster.apply("with-four").await;
        cluster.assert_converged(written).await;

        let leader_node = &cluster.nodes[leader].node;
        leader_node.remove(id).await.expect("failed to remove the member");
        let metrics = leader_node.metrics();
        assert!(!ids(&metrics.voters).contains(&id) && metrics.learners.is_empty());
        assert_eq!(leader_node.remove(id).await, Err(MembershipError::UnknownNode(id)));
        cluster.nodes.retain(|node| node.id() != id);
        let written = cluster.apply("with-three").await;
        cluster.assert_converged(written).await;
    });
}

#[test]
fn lagging_learner_catches_up_from_snapshot() {
    run_scenario(async {
        let config = RaftConfig { snapshot_entries: 1_000_000, keep_entries: 0, ..stable_leader() };
        let mut cluster = Cluster::start(3, config).await;
        let leader = cluster.leader().await;
        let mut written = 0;
        for n in 0..1_100 {
            let leader_node = &cluster.nodes[leader];
            written = leader_node
                .node
                .propose(super::cluster::entry(leader_node, &format!("c{n}")))
                .await
                .expect("the entry must be applied")
                .index;
        }
        cluster.nodes[leader].node.trigger_snapshot().await.expect("Raft is running");
        wait_for_metrics(&cluster.nodes[leader], |metrics| metrics.purged_index > 0).await;

        let learner = cluster.add_node();
        let member = cluster.nodes[learner].member.clone();
        cluster.nodes[leader].node.add_learner(member).await.expect("failed to add the learner");
        cluster.assert_converged(written + 1).await;
        assert!(
            cluster.nodes[learner].node.metrics().snapshot_index > 0,
            "the learner must have received a snapshot"
        );
    });
}

/// Polls the node's metrics every 5 ms until `reached` returns `true`.
async fn wait_for_metrics(node: &TestNode, reached: impl Fn(&super::super::NodeMetrics) -> bool) {
    let polling = async {
        let mut ticker = tokio::time::interval(Duration::from_millis(5));
        while !reached(&node.node.metrics()) {
            ticker.tick().await;
        }
    };
    tokio::time::timeout(TIMEOUT, polling).await.expect("the metrics must reach the expected state");
}

#[test]
fn member_restarted_at_new_address_is_updated_in_membership() {
    run_scenario(async {
        let mut cluster = Cluster::start(3, stable_leader()).await;
        let index = cluster.apply("all members joined").await;
        cluster.assert_converged(index).await;
        let follower = (cluster.leader().await + 1) % 3;
        let killed = cluster.nodes.swap_remove(follower).kill();
        cluster.apply("without it").await;
        cluster.restart(killed.with_new_port());
        let moved = cluster.nodes.last().expect("the node was restarted").member.clone();
        let index = cluster.apply("with it").await;
        for node in &cluster.nodes {
            node.node.wait_applied(index, TIMEOUT).await.expect("the node must apply the entry");
            wait_for_metrics(node, |metrics| metrics.voters.contains(&moved)).await;
        }
        let leader = cluster.leader().await;
        cluster.nodes[leader]
            .node
            .transfer_leader(moved.id)
            .await
            .expect("the member must be reachable at its new address");
    });
}

#[test]
fn a_follower_from_an_older_copy_of_its_directory_catches_up() {
    run_scenario(async {
        let mut cluster = Cluster::start(3, RaftConfig::default()).await;
        let index = cluster.apply("before the copy").await;
        cluster.assert_converged(index).await;
        let follower = (cluster.leader().await + 1) % 3;
        let mut killed = cluster.nodes.swap_remove(follower).kill();
        let copy = killed.backup();
        cluster.restart(killed);
        for n in 0..50 {
            cluster.apply(&format!("acknowledged-{n}")).await;
        }
        let index = cluster.apply("after the copy").await;
        cluster.assert_converged(index).await;
        let mut killed = cluster.nodes.pop().expect("the restarted node is the last one").kill();
        killed.restore(copy);
        cluster.restart(killed);
        cluster.assert_converged(index).await;
        let index = cluster.apply("after catching up").await;
        cluster.assert_converged(index).await;
    });
}

#[test]
fn leader_completes_abandoned_voter_change() {
    run_scenario(async {
        let mut cluster = Cluster::start(3, stable_leader()).await;
        let leader = cluster.leader().await;
        let learner = cluster.add_node();
        let member = cluster.nodes[learner].member.clone();
        cluster.nodes[leader].node.add_learner(member.clone()).await.expect("failed to add the learner");
        let index = cluster.apply("so that it has caught up").await;
        cluster.assert_converged(index).await;
        let left = cluster.nodes[leader].node.promote(member.id).now_or_never();
        assert!(left.is_none(), "the promotion must be abandoned before its first entry is committed");
        wait_for_metrics(&cluster.nodes[leader], |metrics| {
            metrics.voters.contains(&member) && !metrics.is_joint_consensus
        })
        .await;
    });
}

#[test]
fn only_leader_changes_membership_and_cluster_is_initialized_once() {
    run_scenario(async {
        let cluster = Cluster::start(3, stable_leader()).await;
        let leader = cluster.leader().await;
        let follower = &cluster.nodes[(leader + 1) % 3];
        let known = Some(cluster.nodes[leader].member.clone());
        let index = cluster.apply("leader known to all").await;
        cluster.assert_converged(index).await;
        let mut seen = follower.node.leadership();
        seen.wait_for(|seen| seen.leader.is_some()).await.expect("Raft is running");
        let rejection = follower.node.remove(cluster.nodes[leader].id()).await;
        assert_eq!(rejection, Err(MembershipError::NotLeader { leader: known }));
        let members = cluster.nodes.iter().map(|node| node.member.clone()).collect();
        let again = cluster.nodes[leader].node.initialize("test-cluster", members).await;
        assert_eq!(again, Err(MembershipError::AlreadyInitialized));
        assert_eq!(follower.node.initialize("other", vec![]).await, Err(MembershipError::AlreadyInitialized));
    });
}

#[test]
fn handshake_identifies_node_and_rejects_wrong_id() {
    run_scenario(async {
        let cluster = Cluster::start(3, RaftConfig::default()).await;
        let (caller, callee) = (&cluster.nodes[0], &cluster.nodes[1]);
        let address = callee.member.node.peer_addr.clone();
        let index = cluster.apply("all members joined").await;
        cluster.assert_converged(index).await;
        let info = caller.node.handshake(&address, None, TIMEOUT).await.expect("the handshake must succeed");
        assert_eq!(info.member, callee.member);
        assert_eq!((info.cluster.as_deref(), info.initialized), (Some("test-cluster"), true));

        let rejection =
            caller.node.handshake(&address, Some(77), TIMEOUT).await.expect_err("no node has id 77");
        assert!(matches!(rejection, CallError::Unreachable { .. }), "{rejection}");
        assert!(rejection.to_string().contains("not node 77"), "{rejection}");
    });
}

#[test]
fn peer_status_reports_role_and_digest() {
    run_scenario(async {
        let cluster = Cluster::start(3, stable_leader()).await;
        let written = cluster.apply("something").await;
        cluster.assert_converged(written).await;
        let leader = cluster.leader().await;
        let caller = &cluster.nodes[(leader + 1) % 3];
        let status = caller
            .node
            .peer_status(&cluster.nodes[leader].member, TIMEOUT)
            .await
            .expect("the peer must respond");
        assert_eq!((status.role, status.leader), (Role::Leader, Some(cluster.nodes[leader].id())));
        assert_eq!((status.applied_index, status.digest), (written, cluster.nodes[leader].digest()));
        assert_eq!(status.version, env!("CARGO_PKG_VERSION"));
    });
}

#[test]
fn follower_with_live_leader_rejects_votes_without_transfer() {
    run_scenario(async {
        let cluster = Cluster::start(3, stable_leader()).await;
        let written = cluster.apply("something").await;
        // Wait for all nodes, because the majority may not have included the follower that is queried below.
        cluster.assert_converged(written).await;
        let leader = cluster.leader().await;
        let follower = &cluster.nodes[(leader + 1) % 3];
        let term = follower.node.metrics().term;
        let candidacy = Some(pb::Candidacy {
            vote: Some(pb::Ballot { term: term + 1, node_id: 42, committed: false }),
            last_log: Some(pb::LogId { term, index: 1_000 }),
            leadership_transfer: false,
        });
        let mut client = client(follower).await;
        let pre = client
            .pre_vote(peer_request(follower, pb::PreVoteRequest { candidacy }))
            .await
            .expect("the pre-vote must get a response");
        let vote = client
            .vote(peer_request(follower, pb::VoteRequest { candidacy }))
            .await
            .expect("the vote must get a response");
        let granted = [pre.into_inner().verdict, vote.into_inner().verdict]
            .map(|verdict| verdict.expect("the response has a verdict").granted);
        assert_eq!((granted, follower.node.metrics().term), ([false, false], term));
    });
}
