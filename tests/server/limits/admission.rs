//! Tests admission control. The leader rejects a request before proposing it if a node group is full, disk
//! space is low or the backlog is too large.

use raftsman::domain::ExecutionId;
use raftsman::jobtracker::CommandError;
use raftsman::protocol::{Reason, RpcError, pb};
use raftsman::state_machine::Command;
use raftsman::state_machine::schema::command::SetLimits;
use raftsman::state_machine::schema::limits::Limits;
use raftsman::state_machine::schema::workflow::Emit;
use raftsman_test_kit::wait;

use crate::support::cluster::Cluster;
use crate::support::raw_grpc::job;

async fn submit(cluster: &Cluster, node: usize, request_id: &str) -> Result<pb::SubmitResponse, RpcError> {
    let idempotency = Some(pb::Idempotency { request_id: request_id.into(), ..Default::default() });
    let request = pb::SubmitRequest { jobs: vec![job(request_id)], idempotency };
    Ok(cluster.jobs(node).await.submit(request).await?.into_inner())
}

/// Submits new jobs until one is rejected for this reason.
async fn first_rejection(cluster: &Cluster, node: usize, reason: Reason) -> RpcError {
    let mut attempt = 0;
    wait::until_async(&format!("a submit to be rejected with {reason}"), async || {
        attempt += 1;
        submit(cluster, node, &format!("probe{attempt}")).await.err().filter(|error| error.reason == reason)
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_group_names_its_limit_and_still_recognises_a_retry() {
    let cluster = Cluster::of(3).await;
    let follower = (cluster.leader().await + 1) % 3;
    let first = submit(&cluster, follower, "accepted").await.expect("the group is empty");
    let limits = Limits { group_waiting_max: 1, ..Limits::default() };
    let command = Command::SetLimits(SetLimits { limits, expected: None });
    cluster.nodes[follower]
        .command(command.admission_queue(), command, wait::TIMEOUT)
        .await
        .expect("the limit is set");

    let busy = first_rejection(&cluster, follower, Reason::Busy).await;
    assert!(busy.message.starts_with("node group \"trade\" is full (`group_waiting_max` = 1"), "{busy}");
    let again = submit(&cluster, follower, "accepted").await.expect("the retry gets the first response");
    assert_eq!(again.results, first.results);
    assert!(again.committed.expect("the request is committed").replayed);
    let same_task = pb::SubmitRequest { jobs: vec![job("accepted")], idempotency: None };
    let exists =
        cluster.jobs(follower).await.submit(same_task).await.expect("the submit adds no job").into_inner();
    assert_eq!(exists.results[0].outcome(), pb::SubmitOutcome::Exists);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn submits_and_emits_are_rejected_when_no_majority_has_disk_space() {
    // Only the first node has space, whichever node leads.
    let cluster = Cluster::uninitialised_with(3, |node, mut options| {
        options.disk_free_min_percent = if node == 0 { 0 } else { 101 };
        options
    })
    .await;
    cluster.init().await;
    let node_id = cluster.nodes[0].raft().id().to_string();
    wait::until_async("the first node to lead", async || {
        let request = pb::TransferLeaderRequest { node: node_id.clone(), term: 0 };
        let mut client = pb::cluster_service_client::ClusterServiceClient::new(cluster.channel(0).await);
        let _ = client.transfer_leader(request).await;
        cluster.leader().await == 0
    })
    .await;
    assert!(!cluster.nodes[0].is_disk_low());
    first_rejection(&cluster, 0, Reason::DiskLow).await;

    // If it reached the state machine, this command would get a reply.
    let emit =
        Command::Emit(Emit { execution: ExecutionId::from_u64(1), first: 0, items: Vec::new(), steps: None });
    let rejected = cluster.nodes[0].command(emit.admission_queue(), emit, wait::TIMEOUT).await.err();
    assert!(matches!(rejected, Some(CommandError::DiskLow { .. })), "{rejected:?}");
    cluster.stop().await;
}
