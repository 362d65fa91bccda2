//! Tests the cluster changes that an operator can request: initialisation, membership, leadership transfer
//! and limits.

use raftsman::protocol::pb::cluster_service_client::ClusterServiceClient;
use raftsman::protocol::pb::leadership_service_client::LeadershipServiceClient;
use raftsman::protocol::{Certainty, Reason, RpcError, pb};

use crate::health_and_metrics::get;
use crate::support::cluster::Cluster;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_transfer_of_leadership_that_is_repeated_happens_once() {
    let cluster = Cluster::of(3).await;
    let first = cluster.leader().await;
    let mut client = ClusterServiceClient::new(cluster.channel((first + 1) % 3).await);
    let term = client.status(pb::StatusRequest {}).await.expect("it answers").into_inner().term;
    let request = pb::TransferLeaderRequest { node: String::new(), term };
    let moved = client.transfer_leader(request.clone()).await.expect("it moves").into_inner();
    assert!(moved.term > term);
    let repeated = client.transfer_leader(request).await.expect("it answers").into_inner();
    assert_eq!((repeated.term, repeated.leader), (moved.term, moved.leader), "nothing moved again");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_transfer_to_the_leader_itself_changes_nothing_and_one_to_a_dead_node_is_refused() {
    let cluster = Cluster::of(3).await;
    let first = cluster.leader().await;
    let mut client = ClusterServiceClient::new(cluster.channel(first).await);
    let name = |node: usize| cluster.nodes[node].name().to_owned();
    let request = |node| pb::TransferLeaderRequest { node: name(node), term: 0 };
    let term = client.status(pb::StatusRequest {}).await.expect("it answers").into_inner().term;
    let same = client.transfer_leader(request(first)).await.expect("it leads already").into_inner();
    assert_eq!((same.term, same.leader.expect("somebody leads").name), (term, name(first)));
    let submit = pb::SubmitRequest { jobs: vec![crate::jobs::job("t1")], idempotency: None };
    cluster.jobs(first).await.submit(submit.clone()).await.expect("it still takes writes");

    let (dead, live) = ((first + 1) % 3, (first + 2) % 3);
    cluster.nodes[dead].shutdown().await;
    let silent = || {
        let raft = cluster.nodes[first].raft();
        raft.metrics().time_since_ack.get(&cluster.nodes[dead].raft().id()).is_none_or(|s| s.as_secs() >= 2)
    };
    while !silent() {
        tokio::time::sleep(std::time::Duration::from_millis(20)).await;
    }
    let refused = client.transfer_leader(request(dead)).await.expect_err("nobody is there");
    assert!(refused.message().contains("does not respond"), "{refused}");
    cluster.jobs(first).await.submit(submit).await.expect("it still takes writes");
    let anybody = pb::TransferLeaderRequest::default();
    let moved = client.transfer_leader(anybody).await.expect("there is one").into_inner();
    assert_eq!(moved.leader.expect("somebody leads").name, name(live));
    cluster.stop().await;
}

/// Its tables stand still, with the tokens that were revoked since: nothing may be done on its word.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_was_removed_and_still_runs_sends_its_callers_on_until_it_is_added_again() {
    for steps_from_the_leader in [1, 0] {
        let cluster = Cluster::of(3).await;
        let gone = (cluster.leader().await + steps_from_the_leader) % 3;
        let (node, stays) = (&cluster.nodes[gone], (gone + 1) % 3);
        let mut admin = ClusterServiceClient::new(cluster.channel(stays).await);
        let mut leadership = LeadershipServiceClient::new(cluster.channel(gone).await);
        let mut news = leadership.subscribe(pb::SubscribeRequest {}).await.expect("it tells").into_inner();
        let remove = pb::RemoveNodeRequest { node: node.name().into(), idempotency: None };
        admin.remove_node(remove).await.expect("two are left");
        cluster.leader_among(&[0, 1, 2].map(|node| node != gone)).await;

        let submit = pb::SubmitRequest { jobs: vec![crate::jobs::job("t1")], idempotency: None };
        let mut there = cluster.jobs(gone).await;
        let written = there.submit(submit.clone()).await.map(drop);
        let read = there.list_jobs(pb::ListJobsRequest::default()).await.map(drop);
        let stale = pb::ListJobsRequest { consistency: pb::Consistency::Stale.into(), ..Default::default() };
        let stale = there.list_jobs(stale).await.map(drop);
        while news.message().await.expect("the subscription ends").is_some() {}
        let subscribed = leadership.subscribe(pb::SubscribeRequest {}).await.map(drop);
        for answer in [written, read, stale, subscribed] {
            let fault = RpcError::from(answer.expect_err("it is no member"));
            assert_eq!(
                (fault.reason, fault.certainty),
                (Reason::NotLeader, Certainty::NotApplied),
                "{fault}"
            );
            assert!(fault.message.contains("was removed"), "{fault}");
        }
        let listed = cluster.jobs(stays).await.list_jobs(pb::ListJobsRequest::default()).await;
        assert_eq!(listed.expect("a member answers").into_inner().jobs, []);
        assert!(get(node.client_addr(), "/readyz").await.1.contains("removed from the cluster"));

        let peer_address = node.raft().identity().node.peer_addr.clone();
        admin.add_node(pb::AddNodeRequest { peer_address, idempotency: None }).await.expect("it is taken");
        while node.raft().is_removed() {
            tokio::time::sleep(std::time::Duration::from_millis(20)).await;
        }
        there.submit(submit).await.expect("it passes calls on again");
        cluster.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_init_at_all_nodes_at_once_makes_one_cluster() {
    for _ in 0..3 {
        let cluster = Cluster::unmade(3).await;
        let answers = futures_util::future::join_all((0..3).map(|node| cluster.init_at(node))).await;
        let made: Vec<&str> = answers.iter().map(|answer| answer.cluster_id.as_str()).collect();
        assert!(made.iter().all(|id| *id == made[0]), "{answers:?}");
        assert_eq!(answers.iter().filter(|answer| !answer.already).count(), 1, "one of them made it");
        for node in &cluster.nodes {
            assert_eq!(node.raft().identity().cluster().as_deref(), Some(made[0]));
            assert_eq!(node.raft().metrics().voters.len(), 3);
        }
        cluster.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn limits_change_by_name_on_all_nodes_and_a_wrong_one_changes_nothing() {
    let cluster = Cluster::of(3).await;
    let follower = (cluster.leader().await + 1) % 3;
    let mut client = ClusterServiceClient::new(cluster.channel(follower).await);
    let change = |name: &str, value| pb::LimitChange { name: name.into(), value };
    let changes = vec![change("finished_retention", 60_000), change("reclaims_max", 2)];
    let set = client
        .set_limits(pb::SetLimitsRequest { changes, ..Default::default() })
        .await
        .expect("they are right")
        .into_inner();
    for (changes, field) in [
        (vec![change("reclaims_max", 1), change("nonsense", 1)], "nonsense"),
        (vec![change("reclaims_max", 1), change("request_window", 1)], "request_window"),
        (vec![], "changes"),
    ] {
        let refused = client
            .set_limits(pb::SetLimitsRequest { changes, ..Default::default() })
            .await
            .expect_err("it is wrong");
        assert_eq!(refused.code(), tonic::Code::InvalidArgument);
        assert!(refused.message().contains(field), "{}", refused.message());
    }
    for node in 0..3 {
        let mut client = ClusterServiceClient::new(cluster.channel(node).await);
        let seen = client.get_limits(pb::GetLimitsRequest::default()).await.expect("it answers").into_inner();
        assert_eq!(seen.limits, set.limits);
        let value =
            |name: &str| seen.limits.iter().find(|limit| limit.name == name).expect("it is one").value;
        assert_eq!((value("finished_kept"), value("reclaims_max")), (60_000, 2));
    }
    cluster.stop().await;
}
