//! Tests membership changes, address changes, handshakes and peer status.

use std::time::Duration;

use futures_util::FutureExt as _;

use super::super::{CallError, MembershipError, RaftConfig, Role, pb};
use super::cluster::{Cluster, PATIENCE, TestNode, story};
use super::garbage::{client, from_a_peer};
use crate::store::NodeId;

async fn joined_by_learner(config: RaftConfig) -> (Cluster, usize, NodeId) {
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

fn names(members: &[super::super::Member]) -> Vec<NodeId> {
    members.iter().map(|member| member.id).collect()
}

#[test]
fn a_learner_catches_up_is_promoted_and_removed() {
    story(async {
        let (mut cluster, leader, id) = joined_by_learner(RaftConfig::default()).await;
        let written = cluster.apply("with-learner").await;
        cluster.agree_at(written).await;
        let boss = &cluster.nodes[leader].node;
        assert_eq!(names(&boss.metrics().learners), [id]);

        boss.promote(id).await.expect("the learner has caught up and must be promoted");
        assert!(names(&boss.metrics().voters).contains(&id));
        let written = cluster.apply("with-four").await;
        cluster.agree_at(written).await;

        let boss = &cluster.nodes[leader].node;
        boss.remove(id).await.expect("failed to remove the member");
        let metrics = boss.metrics();
        assert!(!names(&metrics.voters).contains(&id) && metrics.learners.is_empty());
        assert_eq!(boss.remove(id).await, Err(MembershipError::UnknownNode(id)));
        cluster.nodes.retain(|node| node.id() != id);
        let written = cluster.apply("with-three").await;
        cluster.agree_at(written).await;
    });
}

#[test]
fn a_learner_far_behind_is_fed_by_a_snapshot() {
    story(async {
        let config = RaftConfig { snapshot_entries: 1_000_000, keep_entries: 0, ..RaftConfig::default() };
        let mut cluster = Cluster::start(3, config).await;
        let leader = cluster.leader().await;
        let mut written = 0;
        for n in 0..1_100 {
            let boss = &cluster.nodes[leader];
            written = boss
                .node
                .propose(super::cluster::entry(boss, &format!("c{n}")))
                .await
                .expect("the entry must be applied")
                .index;
        }
        cluster.nodes[leader].node.trigger_snapshot().await.expect("Raft is running");
        until(&cluster.nodes[leader], |metrics| metrics.purged_index > 0).await;

        let learner = cluster.add_node();
        let member = cluster.nodes[learner].member.clone();
        cluster.nodes[leader].node.add_learner(member).await.expect("failed to add the learner");
        cluster.agree_at(written + 1).await;
        assert!(cluster.nodes[learner].node.metrics().snapshot_index > 0, "the learner must have received a snapshot");
    });
}

/// Polls the node's metrics every 5 ms until `reached` returns `true`.
async fn until(node: &TestNode, reached: impl Fn(&super::super::NodeMetrics) -> bool) {
    let looking = async {
        let mut beat = tokio::time::interval(Duration::from_millis(5));
        while !reached(&node.node.metrics()) {
            beat.tick().await;
        }
    };
    tokio::time::timeout(PATIENCE, looking).await.expect("the metrics must reach the expected state");
}

#[test]
fn a_member_that_comes_back_at_another_address_is_found_there_also_by_the_next_leader() {
    story(async {
        let mut cluster = Cluster::start(3, RaftConfig::default()).await;
        let index = cluster.apply("all members joined").await;
        cluster.agree_at(index).await;
        let follower = (cluster.leader().await + 1) % 3;
        let killed = cluster.nodes.swap_remove(follower).kill();
        cluster.apply("without it").await;
        cluster.restart(killed.moves());
        let moved = cluster.nodes.last().expect("the node was restarted").member.clone();
        let index = cluster.apply("with it").await;
        for node in &cluster.nodes {
            node.node.wait_applied(index, PATIENCE).await.expect("the node must apply the entry");
            until(node, |metrics| metrics.voters.contains(&moved)).await;
        }
        let leader = cluster.leader().await;
        cluster.nodes[leader].node.transfer_leader(moved.id).await.expect("the member must be reachable at its new address");
    });
}

#[test]
fn a_follower_from_an_older_copy_of_its_directory_catches_up() {
    story(async {
        let mut cluster = Cluster::start(3, RaftConfig::default()).await;
        let index = cluster.apply("before the copy").await;
        cluster.agree_at(index).await;
        let follower = (cluster.leader().await + 1) % 3;
        let mut killed = cluster.nodes.swap_remove(follower).kill();
        let copy = killed.backup();
        cluster.restart(killed);
        for n in 0..50 {
            cluster.apply(&format!("acknowledged-{n}")).await;
        }
        let index = cluster.apply("after the copy").await;
        cluster.agree_at(index).await;
        let mut killed = cluster.nodes.pop().expect("the restarted node is the last one").kill();
        killed.restore(copy);
        cluster.restart(killed);
        cluster.agree_at(index).await;
        let index = cluster.apply("after catching up").await;
        cluster.agree_at(index).await;
    });
}

#[test]
fn a_change_of_voters_that_was_left_half_done_is_ended_by_the_leader() {
    story(async {
        let mut cluster = Cluster::start(3, RaftConfig::default()).await;
        let leader = cluster.leader().await;
        let learner = cluster.add_node();
        let member = cluster.nodes[learner].member.clone();
        cluster.nodes[leader].node.add_learner(member.clone()).await.expect("failed to add the learner");
        let index = cluster.apply("so that it has caught up").await;
        cluster.agree_at(index).await;
        let left = cluster.nodes[leader].node.promote(member.id).now_or_never();
        assert!(left.is_none(), "the promotion must be abandoned before its first entry is committed");
        until(&cluster.nodes[leader], |metrics| metrics.voters.contains(&member) && !metrics.changing).await;
    });
}

#[test]
fn only_a_leader_changes_the_membership_and_only_one_cluster_is_made() {
    story(async {
        let cluster = Cluster::start(3, RaftConfig::default()).await;
        let leader = cluster.leader().await;
        let follower = &cluster.nodes[(leader + 1) % 3];
        let known = Some(cluster.nodes[leader].member.clone());
        let index = cluster.apply("leader known to all").await;
        cluster.agree_at(index).await;
        let mut seen = follower.node.leadership();
        seen.wait_for(|seen| seen.leader.is_some()).await.expect("Raft is running");
        let refused = follower.node.remove(cluster.nodes[leader].id()).await;
        assert_eq!(refused, Err(MembershipError::NotLeader { leader: known }));
        let members = cluster.nodes.iter().map(|node| node.member.clone()).collect();
        let again = cluster.nodes[leader].node.initialize("test-cluster", members).await;
        assert_eq!(again, Err(MembershipError::AlreadyInitialized));
        assert_eq!(follower.node.initialize("other", vec![]).await, Err(MembershipError::AlreadyInitialized));
    });
}

#[test]
fn a_handshake_tells_who_is_there_and_refuses_whoever_was_meant_instead() {
    story(async {
        let cluster = Cluster::start(3, RaftConfig::default()).await;
        let (asks, answers) = (&cluster.nodes[0], &cluster.nodes[1]);
        let address = answers.member.node.peer_addr.clone();
        let index = cluster.apply("all members joined").await;
        cluster.agree_at(index).await;
        let greeting = asks.node.greet(&address, None, PATIENCE).await.expect("the handshake must succeed");
        assert_eq!(greeting.member, answers.member);
        assert_eq!((greeting.cluster.as_deref(), greeting.initialized), (Some("test-cluster"), true));

        let refused = asks.node.greet(&address, Some(77), PATIENCE).await.expect_err("no node has id 77");
        assert!(matches!(refused, CallError::Unreachable { .. }), "{refused}");
        assert!(refused.to_string().contains("not node 77"), "{refused}");
    });
}

#[test]
fn the_status_of_each_peer_can_be_asked() {
    story(async {
        let cluster = Cluster::start(3, RaftConfig::default()).await;
        let written = cluster.apply("something").await;
        cluster.agree_at(written).await;
        let leader = cluster.leader().await;
        let asks = &cluster.nodes[(leader + 1) % 3];
        let status =
            asks.node.peer_status(&cluster.nodes[leader].member, PATIENCE).await.expect("the peer must respond");
        assert_eq!((status.role, status.leader), (Role::Leader, Some(cluster.nodes[leader].id())));
        assert_eq!((status.applied_index, status.digest), (written, cluster.nodes[leader].digest()));
        assert_eq!(status.version, env!("CARGO_PKG_VERSION"));
    });
}

#[test]
fn while_a_leader_is_heard_nobody_votes_for_another_without_a_transfer() {
    story(async {
        let cluster = Cluster::start(3, RaftConfig::default()).await;
        let written = cluster.apply("something").await;
        // Wait for all nodes, because the majority may not have included the follower that is queried below.
        cluster.agree_at(written).await;
        let leader = cluster.leader().await;
        let asked = &cluster.nodes[(leader + 1) % 3];
        let term = asked.node.metrics().term;
        let candidacy = Some(pb::Candidacy {
            vote: Some(pb::Ballot { term: term + 1, node_id: 42, committed: false }),
            last_log: Some(pb::LogId { term, index: 1_000 }),
            leadership_transfer: false,
        });
        let mut client = client(asked).await;
        let pre =
            client.pre_vote(from_a_peer(asked, pb::PreVoteRequest { candidacy })).await.expect("the pre-vote must get a response");
        let vote = client.vote(from_a_peer(asked, pb::VoteRequest { candidacy })).await.expect("the vote must get a response");
        let granted = [pre.into_inner().verdict, vote.into_inner().verdict]
            .map(|verdict| verdict.expect("the response has a verdict").granted);
        assert_eq!((granted, asked.node.metrics().term), ([false, false], term));
    });
}
