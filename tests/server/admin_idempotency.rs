//! Tests that an administrative change is applied only once, even if the request is retried at another
//! JobTracker or while it is still in flight.

use raftsman::protocol::pb::cluster_service_client::ClusterServiceClient;
use raftsman::protocol::pb::node_service_client::NodeServiceClient;
use raftsman::protocol::pb::{self, Idempotency};
use raftsman::protocol::{Reason, RpcError};
use tonic::transport::Channel;

use crate::sdk::SdkTracker;
use crate::support::cluster::Cluster;

async fn nodes(cluster: &Cluster, node: usize) -> NodeServiceClient<Channel> {
    NodeServiceClient::new(cluster.channel(node).await)
}

fn named(id: &str) -> Option<Idempotency> {
    Some(Idempotency { request_id: id.into(), ..Idempotency::default() })
}

fn pause(by: &str, id: &str) -> pb::PauseGroupRequest {
    pb::PauseGroupRequest {
        node_group: "trade".into(),
        by: by.into(),
        idempotency: named(id),
        ..Default::default()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_call_on_a_group_that_comes_again_gets_its_first_answer_at_each_jobtracker() {
    let cluster = Cluster::of(3).await;
    let leader = cluster.leader().await;
    let (first, second) = ((leader + 1) % 3, (leader + 2) % 3);
    let mut replayed = Vec::new();
    for node in [first, leader, second, first] {
        let paused = nodes(&cluster, node).await.pause_group(pause("ann", "p1")).await;
        let paused = paused.expect("it is answered").into_inner();
        assert!(paused.changed, "the first answer");
        replayed.push(paused.committed.expect("it is committed").replayed);
    }
    assert_eq!(replayed, [false, true, true, true]);
    let again = nodes(&cluster, first).await.pause_group(pause("ann", "p2")).await;
    assert!(!again.expect("it is answered").into_inner().changed, "another request finds it paused");
    let other = nodes(&cluster, second).await.pause_group(pause("bob", "p1")).await;
    assert_eq!(
        RpcError::from(other.expect_err("it asks for something else")).reason,
        Reason::IdempotencyMismatch
    );

    let resume = pb::ResumeGroupRequest { node_group: "trade".into(), idempotency: named("r1") };
    for node in [second, leader] {
        let resumed = nodes(&cluster, node).await.resume_group(resume.clone()).await;
        assert!(resumed.expect("it is answered").into_inner().changed);
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_that_is_deleted_is_not_unknown_to_who_asks_again() {
    let cluster = Cluster::of(3).await;
    let leader = cluster.leader().await;
    let (mut here, mut there) =
        (nodes(&cluster, (leader + 1) % 3).await, nodes(&cluster, (leader + 2) % 3).await);
    let agent = SdkTracker::of(&cluster);
    let online = pb::ListNodeEventsRequest { node_group: "trade".into(), ..Default::default() };
    while here.list_node_events(online.clone()).await.expect("it lists").into_inner().events.is_empty() {
        tokio::task::yield_now().await;
    }
    agent.stop().await;
    let delete = |id: &str| pb::DeleteNodeGroupRequest { name: "trade".into(), idempotency: named(id) };
    let reason = |status: tonic::Status| RpcError::from(status).reason;
    let mut tries = 0;
    // Its TaskTracker is offline a moment after it has ended.
    while let Err(refused) = here.delete_node_group(delete(&format!("d{tries}"))).await {
        assert_eq!(reason(refused), Reason::GroupInUse);
        tries += 1;
    }
    let again = there.delete_node_group(delete(&format!("d{tries}"))).await.expect("it was deleted");
    assert!(again.into_inner().committed.expect("it is committed").replayed);
    let anew = there.delete_node_group(delete("another")).await;
    assert_eq!(reason(anew.expect_err("it is gone")), Reason::GroupNotFound);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_old_change_of_the_limits_that_comes_again_does_not_undo_a_newer_one() {
    let cluster = Cluster::of(1).await;
    let mut client = ClusterServiceClient::new(cluster.channel(0).await);
    let mut set = async |id: &str, value: u64| {
        let changes = vec![pb::LimitChange { name: "reclaims_max".into(), value }];
        let answer = client.set_limits(pb::SetLimitsRequest { changes, idempotency: named(id) }).await;
        answer.expect("it is set").into_inner().committed.expect("it is committed").replayed
    };
    assert!(!set("a", 7).await);
    assert!(!set("b", 8).await);
    assert!(set("a", 7).await);
    let limits = client.get_limits(pb::GetLimitsRequest::default()).await.expect("it answers").into_inner();
    let now = limits.limits.into_iter().find(|limit| limit.name == "reclaims_max").expect("there is one");
    assert_eq!(now.value, 8);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_is_removed_is_not_unknown_to_who_asks_again() {
    let cluster = Cluster::of(3).await;
    let leader = cluster.leader().await;
    let (asked, removed) = ((leader + 1) % 3, cluster.nodes[(leader + 2) % 3].name().to_owned());
    let remove = |id: &str| pb::RemoveNodeRequest { node: removed.clone(), idempotency: named(id) };
    let mut voters = Vec::new();
    for node in [asked, leader, asked] {
        let mut client = ClusterServiceClient::new(cluster.channel(node).await);
        voters.push(client.remove_node(remove("m")).await.expect("it is removed").into_inner().voters);
    }
    assert_eq!(voters[0].len(), 2);
    assert!(voters.iter().all(|again| *again == voters[0]), "{voters:?}");
    let anew = ClusterServiceClient::new(cluster.channel(leader).await).remove_node(remove("n")).await;
    assert_eq!(RpcError::from(anew.expect_err("it is gone")).reason, Reason::NodeNotFound);
    cluster.stop().await;
}
