//! Tests the feature level: its initial value in a new cluster, how it is raised, and which features it
//! enables.

use std::time::Duration;

use futures_util::future::join_all;
use raftsman::jobtracker::JobTracker;
use raftsman::protocol::pb::cluster_service_client::ClusterServiceClient;
use raftsman::protocol::pb::node_service_client::NodeServiceClient;
use raftsman::protocol::{Reason, RpcError, pb};
use raftsman::state_machine::StateMachine;
use raftsman::state_machine::schema::level::NEWEST;

use crate::jobs::job;
use crate::support::cluster::Cluster;

fn levels(cluster: &Cluster) -> Vec<u32> {
    cluster.nodes.iter().map(|node| node.with_state(StateMachine::feature_level)).collect()
}

fn pause() -> pb::PauseGroupRequest {
    let idempotency = Some(pb::Idempotency { request_id: "p1".into(), ..Default::default() });
    pb::PauseGroupRequest { node_group: "trade".into(), by: "ann".into(), idempotency, ..Default::default() }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_finished_upgrade_lets_the_next_leader_know_what_was_done() {
    let cluster = Cluster::as_released_first(3).await;
    let leader = cluster.leader().await;
    let mut client = ClusterServiceClient::new(cluster.channel((leader + 1) % 3).await);
    let status = client.status(pb::StatusRequest {}).await.expect("it answers").into_inner();
    assert_eq!(status.feature_level, 1, "an older JobTracker can join");
    assert!(status.nodes.iter().all(|node| node.feature_level_max == NEWEST), "{status:?}");
    assert!(
        status.nodes.iter().all(|node| node.build_commit == raftsman::domain::build_commit()),
        "{status:?}"
    );

    for already in [false, true] {
        let finished = client.finish_upgrade(pb::FinishUpgradeRequest {}).await.expect("all know it");
        assert_eq!(finished.into_inner(), pb::FinishUpgradeResponse { feature_level: NEWEST, already });
        assert_eq!(levels(&cluster), [NEWEST; 3]);
    }
    let mut nodes = NodeServiceClient::new(cluster.channel(leader).await);
    assert!(nodes.pause_group(pause()).await.expect("it is done").into_inner().changed);
    client.transfer_leader(pb::TransferLeaderRequest::default()).await.expect("another leads");
    let again = nodes.pause_group(pause()).await.expect("it is answered").into_inner();
    assert!(again.changed, "the first answer, though another leads");
    assert!(again.committed.expect("it was committed").replayed);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_upgrade_is_not_finished_while_a_member_is_away() {
    let cluster = Cluster::as_released_first(3).await;
    let leader = cluster.leader().await;
    let away = (leader + 1) % 3;
    cluster.nodes[away].shutdown().await;
    let mut client = ClusterServiceClient::new(cluster.channel(leader).await);
    let refused =
        client.finish_upgrade(pb::FinishUpgradeRequest {}).await.expect_err("who knows what it runs");
    assert!(refused.message().contains(&format!("n{} is not reachable", away + 1)), "{refused}");
    let status = client.status(pb::StatusRequest {}).await.expect("it answers").into_inner();
    assert_eq!(status.feature_level, 1);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_cluster_has_all_that_its_jobtrackers_know() {
    let cluster = Cluster::of(3).await;
    assert_eq!(levels(&cluster), [NEWEST; 3]);
    let mut client = ClusterServiceClient::new(cluster.channel(1).await);
    let status = client.status(pb::StatusRequest {}).await.expect("it answers").into_inner();
    assert_eq!(status.feature_level, NEWEST);
    let unknown = pb::InitRequest { feature_level: NEWEST + 1, ..cluster.all() };
    let refused = client.init(unknown).await.expect_err("no release knows it yet");
    assert!(refused.message().contains("feature_level"), "{refused}");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_init_that_arrives_during_the_creation_waits_for_the_level() {
    let cluster = &Cluster::unmade(3).await;
    let repeat = |node: usize| async move {
        let tracker = &cluster.nodes[node];
        while tracker.raft().identity().cluster().is_none() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        assert!(cluster.init_at(node).await.already);
        tracker.with_state(StateMachine::feature_level)
    };
    let (_, seen) = tokio::join!(cluster.init(), join_all((0..3).map(repeat)));
    assert_eq!(seen, [NEWEST; 3]);
    join_all(cluster.nodes.iter().map(JobTracker::shutdown)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_submit_during_the_creation_is_never_told_to_finish_an_upgrade() {
    let cluster = &Cluster::unmade(3).await;
    let submit = |node: usize| async move {
        let mut client = cluster.jobs(node).await;
        let jobs = vec![pb::Job { description: "needs level 8".into(), ..job(&format!("t{node}")) }];
        let request = pb::SubmitRequest { jobs, idempotency: None };
        while let Err(status) = client.submit(request.clone()).await {
            let error = RpcError::from(status);
            assert_ne!(error.reason, Reason::NodeBehind, "{error}");
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    };
    let submits = tokio::time::timeout(Duration::from_secs(60), join_all((0..3).map(submit)));
    let (submitted, _) = tokio::join!(submits, cluster.init());
    submitted.expect("every node accepts the job");
    join_all(cluster.nodes.iter().map(JobTracker::shutdown)).await;
}
