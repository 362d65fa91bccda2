//! Tests that JobClients that long-poll for feedback get the same guarantees as those that use a stream: at
//! any JobTracker, across a leader change, when responses are lost and when handlers fail.

use std::collections::BTreeSet;
use std::time::Duration;

use raftsman::protocol::pb;
use raftsman::protocol::pb::job_client_service_client::JobClientServiceClient;
use raftsman::protocol::{Reason, RpcError};
use tonic::transport::Channel;

use crate::jobs::job;
use crate::sdk::SdkTracker;
use crate::support::cluster::Cluster;

type Client = JobClientServiceClient<Channel>;

/// A JobClient that polls for feedback. It tries each JobTracker in turn until one responds.
struct FeedbackPoller {
    clients: Vec<Client>,
    turn: usize,
    is: pb::HearRequest,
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
            is: pb::HearRequest { node_group, identity, start_number, ..Default::default() },
        }
    }

    /// One answered call. What it says of handlers is said once, and what comes is not taken yet.
    async fn ask(&mut self) -> Vec<pb::Feedback> {
        loop {
            self.turn += 1;
            let client = self.turn % self.clients.len();
            match self.clients[client].hear(self.is.clone()).await {
                Ok(answer) => {
                    (self.is.heard, self.is.failed) = Default::default();
                    return answer.into_inner().feedback;
                }
                Err(status) => {
                    let fault = RpcError::from(status);
                    assert!(fault.reason.is_retryable(), "{fault}");
                }
            }
        }
    }

    async fn next(&mut self) -> Vec<pb::Feedback> {
        loop {
            let told = self.ask().await;
            if !told.is_empty() {
                return told;
            }
        }
    }
}

/// The runs of so many jobs whose ends the group hears; each has ended.
async fn ended(cluster: &Cluster, count: usize) -> Vec<String> {
    let mut runs = Vec::new();
    for number in 0..count {
        let mut job = job(&format!("t{number}"));
        (job.kind, job.payload) = ("double".into(), br#"{"number":21}"#.to_vec().into());
        (job.need_feedback, job.submit_node_group) = (true, "shop".into());
        let request = pb::SubmitRequest { jobs: vec![job], idempotency: None };
        let answer = cluster.jobs(0).await.submit(request).await.expect("it is accepted").into_inner();
        let id = answer.results[0].job_id.clone();
        let target = Some(pb::wait_request::Target::JobId(id.clone()));
        let waited = cluster.jobs(0).await.wait(pb::WaitRequest { target, timeout: None }).await;
        assert_eq!(waited.expect("it is known").into_inner().state(), pb::JobState::Succeeded);
        runs.push(format!("{id}/0"));
    }
    runs
}

fn ids(told: &[pb::Feedback]) -> Vec<String> {
    told.iter().map(|one| one.run_id.clone()).collect()
}

async fn counts(client: &mut Client) -> (u64, u64, u64, u64) {
    let groups = client.list_feedback_groups(pb::ListFeedbackGroupsRequest::default()).await;
    let groups = groups.expect("they are listed").into_inner().groups;
    let shop = groups.into_iter().find(|one| one.node_group == "shop").unwrap_or_default();
    (shop.made, shop.heard, shop.failed, shop.pending)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn feedback_comes_wherever_it_is_asked_for_until_it_is_heard_and_survives_the_leader() {
    let cluster = Cluster::of(3).await;
    let agent = SdkTracker::of(&cluster);
    let mut asker = FeedbackPoller::of(&cluster, 7).await;
    let all = ended(&cluster, 3).await;
    // A follower can report the last job's end before the leader has queued its feedback.
    let mut lost = Vec::new();
    while lost.len() < all.len() {
        lost = asker.next().await;
    }
    assert_eq!(ids(&lost), all);
    assert_eq!((&lost[0].result[..], lost[0].success, lost[0].attempt), (&b"42"[..], true, 1));
    assert_eq!(asker.ask().await, lost, "no call has named them, so the answer may have been lost");
    asker.is.heard = vec![all[0].clone()];
    asker.is.handling = vec![all[1].clone()];
    assert_eq!(ids(&asker.ask().await), [all[2].clone()]);

    let old = cluster.leader().await;
    cluster.nodes[old].shutdown().await;
    // The next leader knows of nobody who asked, and has what was not heard.
    asker.is.handling.clear();
    asker.is.heard = vec![all[1].clone()];
    assert_eq!(ids(&asker.next().await), [all[2].clone()]);
    asker.is.failed =
        vec![pb::FeedbackFailure { run_id: all[2].clone(), attempt: 1, error: "not today".into() }];
    let again = asker.next().await;
    assert_eq!((ids(&again), again[0].attempt), (vec![all[2].clone()], 2), "told again, under the same id");
    asker.is.heard = vec![all[2].clone()];
    asker.is.leave = true;
    assert_eq!(asker.ask().await, []);
    let other = (old + 1) % 3;
    assert_eq!(counts(&mut asker.clients[other]).await, (3, 3, 1, 0));
    agent.stop().await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_is_told_to_one_and_what_a_silent_or_leaving_one_had_to_others() {
    let cluster = Cluster::with(1, |options| options.sessions.heartbeat = Duration::from_millis(200)).await;
    let agent = SdkTracker::of(&cluster);
    let (mut silent, mut leaving) =
        (FeedbackPoller::of(&cluster, 7).await, FeedbackPoller::of(&cluster, 8).await);
    (silent.is.window, leaving.is.window) = (2, 1);
    let runs = ended(&cluster, 4).await;
    let (one, other) = tokio::join!(silent.next(), leaving.next());
    assert_eq!(other.len(), 1, "as many as it takes");
    assert!(one.len() <= 2 && ids(&one).iter().all(|run| !ids(&other).contains(run)), "{one:?} {other:?}");
    leaving.is.leave = true;
    leaving.ask().await;
    let mut left = FeedbackPoller::of(&cluster, 9).await;
    let mut heard = BTreeSet::new();
    while heard.len() < runs.len() {
        for told in left.next().await {
            assert_eq!(told.attempt, 1, "nobody's handler failed");
            left.is.heard.push(told.run_id.clone());
            heard.insert(told.run_id);
        }
    }
    assert_eq!(heard, runs.into_iter().collect());
    agent.stop().await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_is_wrong_with_a_question_is_named() {
    let cluster = Cluster::of(1).await;
    let mut asker = FeedbackPoller::of(&cluster, 0).await;
    let failure = pb::FeedbackFailure { run_id: "42".into(), ..Default::default() };
    (asker.is.window, asker.is.failed) = (1_025, vec![failure]);
    (asker.is.handling, asker.is.heard) = (vec!["x".into()], vec!["42.0/0".into(); 1_025]);
    let refused = asker.clients[0].hear(asker.is.clone()).await.expect_err("it is refused");
    let fault = RpcError::from(refused);
    let fields: Vec<&str> = fault.violations.iter().map(|wrong| wrong.field.as_ref()).collect();
    assert_eq!(fields, ["start_number", "window", "handling", "heard", "failed.run_id"]);
    let nameless = asker.clients[0].hear(pb::HearRequest { start_number: 7, ..Default::default() }).await;
    let fault = RpcError::from(nameless.expect_err("it is refused"));
    assert_eq!(fault.reason, Reason::InvalidArgument);
    assert_eq!(fault.violations.len(), 2, "{fault}");
    cluster.stop().await;
}
