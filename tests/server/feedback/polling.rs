//! Tests that JobClients that long-poll for feedback get the same guarantees as those that use a stream: at
//! any JobTracker, across a leader change, when responses are lost and when handlers fail.

use std::collections::BTreeSet;

use raftsman::protocol::pb::job_client_service_client::JobClientServiceClient;
use raftsman::protocol::{Reason, RpcError, pb};
use raftsman_test_kit::wait;
use tonic::transport::Channel;

use crate::support::cluster::Cluster;
use crate::support::raw_grpc::job;
use crate::support::sdk::SdkTracker;

type Client = JobClientServiceClient<Channel>;

/// A JobClient that polls for feedback. It tries each JobTracker in turn until one responds.
struct FeedbackPoller {
    clients: Vec<Client>,
    turn: usize,
    request: pb::HearRequest,
}

impl FeedbackPoller {
    async fn of(cluster: &Cluster, start_number: u64) -> FeedbackPoller {
        let mut clients = Vec::new();
        for node in 0..cluster.nodes.len() {
            clients.push(JobClientServiceClient::new(cluster.channel(node).await));
        }
        let (node_group, identity) = ("shop".into(), format!("c{start_number}"));
        FeedbackPoller {
            clients,
            turn: 0,
            request: pb::HearRequest { node_group, identity, start_number, ..Default::default() },
        }
    }

    /// Polls until one call succeeds. Handler results are sent once, and the returned items are not yet
    /// acknowledged.
    async fn poll(&mut self) -> Vec<pb::Feedback> {
        let response = wait::until_async("a JobTracker to respond", async || {
            self.turn += 1;
            let client = self.turn % self.clients.len();
            let result = self.clients[client].hear(self.request.clone()).await.map_err(RpcError::from);
            result.inspect_err(|error| assert!(error.reason.is_retryable(), "{error}"))
        })
        .await;
        (self.request.heard, self.request.failed) = Default::default();
        response.into_inner().feedback
    }

    async fn next(&mut self) -> Vec<pb::Feedback> {
        wait::until_async("feedback", async || {
            Some(self.poll().await).filter(|feedback| !feedback.is_empty())
        })
        .await
    }
}

/// Runs `count` jobs that send feedback to the group `shop`, and returns their run ids.
async fn finished_runs(cluster: &Cluster, count: usize) -> Vec<String> {
    let mut runs = Vec::new();
    for number in 0..count {
        let mut job = job(&format!("t{number}"));
        (job.kind, job.payload) = ("double".into(), br#"{"number":21}"#.to_vec().into());
        (job.need_feedback, job.submit_node_group) = (true, "shop".into());
        let request = pb::SubmitRequest { jobs: vec![job], idempotency: None };
        let response = cluster.jobs(0).await.submit(request).await.expect("the job is accepted").into_inner();
        let id = response.results[0].job_id.clone();
        let target = Some(pb::wait_request::Target::JobId(id.clone()));
        let waited = cluster.jobs(0).await.wait(pb::WaitRequest { target, timeout: None }).await;
        assert_eq!(waited.expect("the job exists").into_inner().state(), pb::JobState::Succeeded);
        runs.push(format!("{id}/0"));
    }
    runs
}

fn ids(feedback: &[pb::Feedback]) -> Vec<String> {
    feedback.iter().map(|one| one.run_id.clone()).collect()
}

async fn counts(client: &mut Client) -> (u64, u64, u64, u64) {
    let groups = client.list_feedback_groups(pb::ListFeedbackGroupsRequest::default()).await;
    let groups = groups.expect("the groups are listed").into_inner().groups;
    let shop = groups.into_iter().find(|one| one.node_group == "shop").unwrap_or_default();
    (shop.made, shop.heard, shop.failed, shop.pending)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn feedback_is_redelivered_at_any_node_until_acknowledged_and_survives_a_leader_change() {
    let cluster = Cluster::of(3).await;
    let tracker = SdkTracker::of(&cluster);
    let mut poller = FeedbackPoller::of(&cluster, 7).await;
    let all = finished_runs(&cluster, 3).await;
    // A follower can report the last job's end before the leader has queued its feedback.
    let lost = wait::until_async("the feedback of all jobs", async || {
        Some(poller.poll().await).filter(|feedback| feedback.len() >= all.len())
    })
    .await;
    assert_eq!(ids(&lost), all);
    assert_eq!((&lost[0].result[..], lost[0].success, lost[0].attempt), (&b"42"[..], true, 1));
    assert_eq!(poller.poll().await, lost, "no poll has named the items, so the response may have been lost");
    poller.request.heard = vec![all[0].clone()];
    poller.request.handling = vec![all[1].clone()];
    assert_eq!(ids(&poller.poll().await), [all[2].clone()]);

    let old = cluster.leader().await;
    cluster.nodes[old].shutdown().await;
    // The next leader knows no pollers, but it has all unacknowledged feedback.
    poller.request.handling.clear();
    poller.request.heard = vec![all[1].clone()];
    assert_eq!(ids(&poller.next().await), [all[2].clone()]);
    poller.request.failed =
        vec![pb::FeedbackFailure { run_id: all[2].clone(), attempt: 1, error: "not today".into() }];
    let again = poller.next().await;
    assert_eq!(
        (ids(&again), again[0].attempt),
        (vec![all[2].clone()], 2),
        "the item is redelivered with the same id"
    );
    poller.request.heard = vec![all[2].clone()];
    poller.request.leave = true;
    assert_eq!(poller.poll().await, []);
    let other = (old + 1) % 3;
    assert_eq!(counts(&mut poller.clients[other]).await, (3, 3, 1, 0));
    tracker.stop().await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_item_goes_to_one_poller_and_moves_when_that_poller_leaves_or_is_silent() {
    let cluster = Cluster::of(1).await;
    let tracker = SdkTracker::of(&cluster);
    let (mut silent, mut leaving) =
        (FeedbackPoller::of(&cluster, 7).await, FeedbackPoller::of(&cluster, 8).await);
    (silent.request.window, leaving.request.window) = (2, 1);
    let runs = finished_runs(&cluster, 4).await;
    let (one, other) = tokio::join!(silent.next(), leaving.next());
    assert_eq!(other.len(), 1, "the window limits the number of items");
    assert!(one.len() <= 2 && ids(&one).iter().all(|run| !ids(&other).contains(run)), "{one:?} {other:?}");
    leaving.request.leave = true;
    leaving.poll().await;
    let mut survivor = FeedbackPoller::of(&cluster, 9).await;
    let mut received = BTreeSet::new();
    wait::until_async("the feedback of all runs", async || {
        for feedback in survivor.poll().await {
            assert_eq!(feedback.attempt, 1, "no handler has failed");
            survivor.request.heard.push(feedback.run_id.clone());
            received.insert(feedback.run_id);
        }
        received.len() >= runs.len()
    })
    .await;
    assert_eq!(received, runs.into_iter().collect());
    tracker.stop().await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_feedback_poll_names_its_fields() {
    let cluster = Cluster::of(1).await;
    let mut poller = FeedbackPoller::of(&cluster, 0).await;
    let failure = pb::FeedbackFailure { run_id: "42".into(), ..Default::default() };
    (poller.request.window, poller.request.failed) = (1_025, vec![failure]);
    (poller.request.handling, poller.request.heard) = (vec!["x".into()], vec!["42.0/0".into(); 1_025]);
    let rejected = poller.clients[0].hear(poller.request.clone()).await.expect_err("the request is rejected");
    let error = RpcError::from(rejected);
    let fields: Vec<&str> = error.violations.iter().map(|violation| violation.field.as_ref()).collect();
    assert_eq!(fields, ["start_number", "window", "handling", "heard", "failed.run_id"]);
    let nameless = poller.clients[0].hear(pb::HearRequest { start_number: 7, ..Default::default() }).await;
    let error = RpcError::from(nameless.expect_err("the request is rejected"));
    assert_eq!(error.reason, Reason::InvalidArgument);
    assert_eq!(error.violations.len(), 2, "{error}");
    cluster.stop().await;
}
