//! Tests the cluster changes that an operator can request: initialisation, membership, leadership transfer
//! and limits.

use raftsman::protocol::pb::cluster_service_client::ClusterServiceClient;
use raftsman::protocol::pb::leadership_service_client::LeadershipServiceClient;
use raftsman::protocol::{Certainty, Reason, RpcError, pb};
use raftsman_test_kit::wait;

use crate::support::cluster::Cluster;
use crate::support::raw_http::get_text;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn retried_leadership_transfer_happens_once() {
    let cluster = Cluster::of(3).await;
    let first = cluster.leader().await;
    let mut client = ClusterServiceClient::new(cluster.channel((first + 1) % 3).await);
    let term = client.status(pb::StatusRequest {}).await.expect("the node responds").into_inner().term;
    let request = pb::TransferLeaderRequest { node: String::new(), term };
    let moved =
        client.transfer_leader(request.clone()).await.expect("the leadership is transferred").into_inner();
    assert!(moved.term > term);
    // The transfer needs only a majority, so this node may still forward calls to the previous leader.
    let raft = cluster.nodes[(first + 1) % 3].raft();
    wait::until_async("the node to learn of the new leader", async || {
        raft.live_leader().is_some_and(|leader| leader.term >= moved.term)
    })
    .await;
    let repeated = client.transfer_leader(request).await.expect("the node responds").into_inner();
    assert_eq!((repeated.term, repeated.leader), (moved.term, moved.leader), "the retry transfers nothing");
    let outdated = pb::TransferLeaderRequest { node: cluster.nodes[first].name().into(), term };
    let rejected = client.transfer_leader(outdated).await.expect_err("the named node does not lead");
    assert!(rejected.message().contains("an election overlapped"), "{rejected}");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn transfer_to_the_leader_changes_nothing_and_transfer_to_a_dead_node_is_rejected() {
    let cluster = Cluster::of(3).await;
    let first = cluster.leader().await;
    let mut client = ClusterServiceClient::new(cluster.channel(first).await);
    let name = |node: usize| cluster.nodes[node].name().to_owned();
    let request = |node| pb::TransferLeaderRequest { node: name(node), term: 0 };
    let term = client.status(pb::StatusRequest {}).await.expect("the node responds").into_inner().term;
    let same =
        client.transfer_leader(request(first)).await.expect("the node is already the leader").into_inner();
    assert_eq!((same.term, same.leader.expect("there is a leader").name), (term, name(first)));
    let submit = pb::SubmitRequest { jobs: vec![crate::support::raw_grpc::job("t1")], idempotency: None };
    cluster.jobs(first).await.submit(submit.clone()).await.expect("the leader still accepts writes");

    let (dead, live) = ((first + 1) % 3, (first + 2) % 3);
    cluster.nodes[dead].shutdown().await;
    let raft = cluster.nodes[first].raft();
    wait::until_async("the leader to notice the stopped node", async || {
        let silence = raft.metrics().time_since_ack.get(&cluster.nodes[dead].raft().id()).copied();
        silence.is_none_or(|silence| silence.as_secs() >= 2)
    })
    .await;
    let rejected = client.transfer_leader(request(dead)).await.expect_err("the target has stopped");
    assert!(rejected.message().contains("does not respond"), "{rejected}");
    cluster.jobs(first).await.submit(submit).await.expect("the leader still accepts writes");
    let any_node = pb::TransferLeaderRequest::default();
    let moved = client.transfer_leader(any_node).await.expect("one follower is running").into_inner();
    assert_eq!(moved.leader.expect("there is a leader").name, name(live));
    cluster.stop().await;
}

/// A removed node no longer applies the log and misses token revocations, so it must serve no requests.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removed_node_redirects_its_callers_until_it_is_added_again() {
    for steps_from_the_leader in [1, 0] {
        let cluster = Cluster::of(3).await;
        let removed = (cluster.leader().await + steps_from_the_leader) % 3;
        let (node, member) = (&cluster.nodes[removed], (removed + 1) % 3);
        let mut admin = ClusterServiceClient::new(cluster.channel(member).await);
        let mut leadership = LeadershipServiceClient::new(cluster.channel(removed).await);
        let mut events =
            leadership.subscribe(pb::SubscribeRequest {}).await.expect("the subscription opens").into_inner();
        let remove = pb::RemoveNodeRequest { node: node.name().into(), idempotency: None };
        admin.remove_node(remove).await.expect("two members remain");
        cluster.leader_among(&[0, 1, 2].map(|node| node != removed)).await;

        let submit = pb::SubmitRequest { jobs: vec![crate::support::raw_grpc::job("t1")], idempotency: None };
        let mut at_removed = cluster.jobs(removed).await;
        let written = at_removed.submit(submit.clone()).await.map(drop);
        let read = at_removed.list_jobs(pb::ListJobsRequest::default()).await.map(drop);
        let stale = pb::ListJobsRequest { consistency: pb::Consistency::Stale.into(), ..Default::default() };
        let stale = at_removed.list_jobs(stale).await.map(drop);
        while wait::within("the subscription to end", events.message())
            .await
            .expect("the subscription ends")
            .is_some()
        {}
        let subscribed = leadership.subscribe(pb::SubscribeRequest {}).await.map(drop);
        for response in [written, read, stale, subscribed] {
            let error = RpcError::from(response.expect_err("the node is not a member"));
            assert_eq!(
                (error.reason, error.certainty),
                (Reason::NotLeader, Certainty::NotApplied),
                "{error}"
            );
            assert!(error.message.contains("was removed"), "{error}");
        }
        let listed = cluster.jobs(member).await.list_jobs(pb::ListJobsRequest::default()).await;
        assert_eq!(listed.expect("a member responds").into_inner().jobs, []);
        assert!(get_text(node.client_addr(), "/readyz").await.1.contains("removed from the cluster"));

        let peer_address = node.raft().identity().node.peer_addr.clone();
        admin
            .add_node(pb::AddNodeRequest { peer_address, idempotency: None })
            .await
            .expect("the node is added");
        wait::until_async("the node to rejoin", async || !node.raft().is_removed()).await;
        at_removed.submit(submit).await.expect("the node forwards calls again");
        cluster.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_inits_at_all_nodes_create_one_cluster() {
    for _ in 0..3 {
        let cluster = Cluster::uninitialised(3).await;
        let responses = futures_util::future::join_all((0..3).map(|node| cluster.init_at(node))).await;
        let ids: Vec<&str> = responses.iter().map(|response| response.cluster_id.as_str()).collect();
        assert!(ids.iter().all(|id| *id == ids[0]), "{responses:?}");
        assert_eq!(
            responses.iter().filter(|response| !response.already).count(),
            1,
            "exactly one call created the cluster"
        );
        for node in &cluster.nodes {
            assert_eq!(node.raft().identity().cluster().as_deref(), Some(ids[0]));
            assert_eq!(node.raft().metrics().voters.len(), 3);
        }
        cluster.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn limits_change_on_all_nodes_and_an_invalid_change_has_no_effect() {
    let cluster = Cluster::of(3).await;
    let follower = (cluster.leader().await + 1) % 3;
    let mut client = ClusterServiceClient::new(cluster.channel(follower).await);
    let change = |name: &str, value| pb::LimitChange { name: name.into(), value };
    let changes = vec![change("finished_retention", 60_000), change("reclaims_max", 2)];
    let set = client
        .set_limits(pb::SetLimitsRequest { changes, ..Default::default() })
        .await
        .expect("the changes are valid")
        .into_inner();
    for (changes, field) in [
        (vec![change("reclaims_max", 1), change("nonsense", 1)], "nonsense"),
        (vec![change("reclaims_max", 1), change("request_window", 1)], "request_window"),
        (vec![], "changes"),
    ] {
        let rejected = client
            .set_limits(pb::SetLimitsRequest { changes, ..Default::default() })
            .await
            .expect_err("the request is invalid");
        assert_eq!(rejected.code(), tonic::Code::InvalidArgument);
        assert!(rejected.message().contains(field), "{}", rejected.message());
    }
    for node in 0..3 {
        let mut client = ClusterServiceClient::new(cluster.channel(node).await);
        let seen =
            client.get_limits(pb::GetLimitsRequest::default()).await.expect("the node responds").into_inner();
        assert_eq!(seen.limits, set.limits);
        let value =
            |name: &str| seen.limits.iter().find(|limit| limit.name == name).expect("the limit exists").value;
        assert_eq!((value("finished_kept"), value("reclaims_max")), (60_000, 2));
    }
    cluster.stop().await;
}

/// A worker that has one address can fail over only to the members that it has heard of.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn subscriber_learns_of_a_member_that_joins_later() {
    let cluster = Cluster::uninitialised(2).await;
    let [first, second] = [0, 1].map(|node| cluster.nodes[node].peer_addr().to_string());
    let mut admin = ClusterServiceClient::new(cluster.channel(0).await);
    let init = pb::InitRequest { addresses: vec![first], ..Default::default() };
    admin.init(init).await.expect("the cluster is created");
    cluster.leader_among(&[true, false]).await;
    let mut leadership = LeadershipServiceClient::new(cluster.channel(0).await);
    let mut events =
        leadership.subscribe(pb::SubscribeRequest {}).await.expect("the subscription opens").into_inner();
    let mut next_members = async || {
        let event = wait::within("an update", events.message()).await.expect("the stream works");
        event.expect("the stream is open").jobtrackers.len()
    };
    assert_eq!(next_members().await, 1);
    let add = pb::AddNodeRequest { peer_address: second, idempotency: None };
    admin.add_node(add).await.expect("the node is added");
    while next_members().await != 2 {}
    cluster.stop().await;
}
