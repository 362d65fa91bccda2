//! Tests feedback on real nodes. Feedback is retained while no client listens, delivered after a failover,
//! and redelivered after a handler fails.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use raftsman::client::{Feedback, JobAction, JobClient, JobUpdate, UpdateResult};
use raftsman::protocol::pb;
use raftsman::protocol::pb::job_client_service_client::JobClientServiceClient;
use raftsman::protocol::pb::node_service_client::NodeServiceClient;
use raftsman::state_machine::Command;
use raftsman::state_machine::schema::command::SetLimits;
use raftsman::state_machine::schema::limits::Limits;
use raftsman::tasktracker::TaskTracker;
use raftsman::{JobContext, JobResult, Payload};
use raftsman_test_kit::wait;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use crate::support::cluster::Cluster;
use crate::support::sdk::addresses;

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Double {
    number: u64,
}

impl Payload for Double {
    const KIND: &'static str = "double";
}

async fn double(_ctx: JobContext, job: Double) -> JobResult<u64> {
    anyhow::ensure!(job.number < 100, "{} is too much", job.number);
    Ok(job.number * 2)
}

async fn client(cluster: &Cluster, identity: &str) -> JobClient {
    let builder = JobClient::builder().addresses(addresses(cluster)).node_group("trade").identity(identity);
    builder.connect().await.expect("the client connects")
}

fn tracker(cluster: &Cluster, stop: &CancellationToken) -> tokio::task::JoinHandle<()> {
    let tracker = TaskTracker::builder("trade").addresses(addresses(cluster)).identity("w1").register(double);
    let until = stop.clone();
    tokio::spawn(async move {
        tracker.run_until(until.cancelled_owned()).await.expect("the TaskTracker runs until it is stopped")
    })
}

/// A JobClient that listens for feedback until it is stopped and passes each item to the test. Its handler
/// fails for the items that the `fails` predicate selects.
struct FeedbackListener {
    received: mpsc::UnboundedReceiver<Feedback>,
    stop: CancellationToken,
    task: tokio::task::JoinHandle<()>,
}

impl FeedbackListener {
    async fn of(
        cluster: &Cluster,
        group: &'static str,
        concurrency: u32,
        fails: impl Fn(&Feedback) -> bool + Send + Sync + 'static,
    ) -> FeedbackListener {
        let client = client(cluster, &format!("listener-of-{group}")).await;
        let (sender, received) = mpsc::unbounded_channel();
        let handler = move |feedback: Feedback| {
            let outcome = if fails(&feedback) { Err("not today") } else { Ok(()) };
            let _ = sender.send(feedback);
            std::future::ready(outcome)
        };
        let stop = CancellationToken::new();
        let until = stop.clone();
        let task = tokio::spawn(async move {
            let listen = client.listen(group, handler).concurrency(concurrency);
            listen.run_until(until.cancelled_owned()).await.expect("the listener runs until it is stopped");
        });
        FeedbackListener { received, stop, task }
    }

    async fn next(&mut self) -> Feedback {
        wait::within("feedback", self.received.recv()).await.expect("the listener is running")
    }

    /// Stops the listener and returns the feedback that the test has not read yet.
    async fn stop(mut self) -> Vec<Feedback> {
        self.stop.cancel();
        wait::within("the listener to stop", self.task).await.expect("the listener stops");
        std::iter::from_fn(|| self.received.try_recv().ok()).collect()
    }
}

async fn waiting(cluster: &Cluster, node: usize, group: &str) -> Vec<pb::StoredFeedback> {
    let mut clients = JobClientServiceClient::new(cluster.channel(node).await);
    let request = pb::ListFeedbackRequest { node_group: group.into(), ..Default::default() };
    clients.list_feedback(request).await.expect("the feedback is listed").into_inner().feedback
}

async fn counts(cluster: &Cluster, node: usize, group: &str) -> pb::FeedbackGroup {
    let mut clients = JobClientServiceClient::new(cluster.channel(node).await);
    let request = pb::ListFeedbackGroupsRequest { consistency: 0 };
    let groups =
        clients.list_feedback_groups(request).await.expect("the groups are listed").into_inner().groups;
    groups.into_iter().find(|one| one.node_group == group).unwrap_or_default()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn feedback_waits_for_a_client_of_its_group_and_survives_a_leader_change() {
    let cluster = Cluster::of(3).await;
    let stop = CancellationToken::new();
    let (tracker, submitter) = (tracker(&cluster, &stop), client(&cluster, "submitter").await);
    let other = FeedbackListener::of(&cluster, "mall", 16, |_| false).await;
    let mut runs = BTreeMap::new();
    for number in [1, 2, 100] {
        let submit =
            submitter.submit(Double { number }).feedback_to("shop").param("order", number.to_string());
        let job = submit.await.expect("the job is accepted");
        wait::within("the job to finish", job.wait(None)).await.expect("the job ends");
        runs.insert(format!("{}/0", job.id()), number);
    }
    let without_feedback = submitter.submit(Double { number: 3 }).await.expect("the job is accepted");
    wait::within("the job to finish", without_feedback.wait(None)).await.expect("the job ends");

    let leader = cluster.leader().await;
    let stored = waiting(&cluster, leader, "shop").await;
    assert_eq!(stored.len(), 3, "feedback is retained without a listener: {stored:?}");
    cluster.nodes[leader].shutdown().await;

    let mut listener = FeedbackListener::of(&cluster, "shop", 16, |_| false).await;
    let mut received = BTreeMap::new();
    for _ in 0..3 {
        let feedback = listener.next().await;
        let number = runs[feedback.run_id()];
        assert_eq!(feedback.params()["order"], number.to_string());
        assert_eq!((feedback.is_success(), feedback.attempt()), (number < 100, 1));
        if feedback.is_success() {
            assert_eq!(feedback.result::<u64>().expect("a number"), number * 2);
        } else {
            assert_eq!(feedback.error(), "100 is too much");
        }
        received.insert(feedback.run_id().to_owned(), number);
    }
    assert_eq!(received, runs, "each item is delivered once");
    let leader = cluster.leader_among(&[0, 1, 2].map(|node| node != leader)).await;
    let mut nodes = NodeServiceClient::new(cluster.channel(leader).await);
    let listed = nodes.list_nodes(pb::ListNodesRequest {
        r#type: pb::NodeType::Jobclient.into(),
        node_group: "shop".into(),
        ..Default::default()
    });
    let listed = listed.await.expect("the nodes are listed").into_inner().nodes;
    assert_eq!(listed.iter().map(|node| node.identity.as_str()).collect::<Vec<_>>(), ["listener-of-shop"]);
    assert!(listener.stop().await.is_empty(), "no item is delivered twice");
    let remaining = waiting(&cluster, leader, "shop").await;
    assert!(remaining.is_empty(), "a graceful stop acknowledges all items: {remaining:?}");
    let counted = counts(&cluster, leader, "shop").await;
    assert_eq!((counted.made, counted.heard, counted.dropped), (3, 3, 0));
    assert!(other.stop().await.is_empty(), "another group receives nothing");
    stop.cancel();
    wait::within("the TaskTracker to stop", tracker).await.expect("the TaskTracker stops");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn feedback_is_redelivered_after_a_handler_error_and_then_becomes_a_dead_letter() {
    let cluster = Cluster::of(1).await;
    let stop = CancellationToken::new();
    let (tracker, submitter) = (tracker(&cluster, &stop), client(&cluster, "submitter").await);
    let limits = Command::SetLimits(SetLimits {
        limits: Limits { feedback_tries_max: 2, ..Limits::default() },
        expected: None,
    });
    let queue = limits.admission_queue();
    cluster.nodes[0].command(queue, limits, wait::TIMEOUT).await.expect("limits are set");
    // The handler of "bad" fails until it is repaired.
    let repaired = Arc::new(Mutex::new(false));
    let is_repaired = Arc::clone(&repaired);
    let fails = move |feedback: &Feedback| {
        feedback.task_id() == "bad" && !*is_repaired.lock().expect("the lock is not poisoned")
    };
    let bad = submitter.submit(Double { number: 1 }).task_id("bad").feedback_to("shop");
    let bad = bad.await.expect("the job is accepted");
    wait::within("the job to finish", bad.wait(None)).await.expect("the job ends");
    let good = submitter.submit(Double { number: 2 }).task_id("good").feedback_to("shop");
    let good = good.await.expect("the job is accepted");
    wait::within("the job to finish", good.wait(None)).await.expect("the job ends");
    // Both items are already waiting, so "good" does not race with the redelivery of "bad". The listener takes one
    // item at a time, so "good" is sent only after "bad" has failed.
    let mut listener = FeedbackListener::of(&cluster, "shop", 1, fails).await;
    let first = listener.next().await;
    assert_eq!((first.job_id(), first.attempt()), (bad.id(), 1));
    let second = listener.next().await;
    assert_eq!((second.task_id(), second.attempt()), ("good", 1), "the failed item blocks no other");
    let again = listener.next().await;
    assert_eq!(
        (again.run_id(), again.attempt()),
        (first.run_id(), 2),
        "the item is redelivered with the same id"
    );
    let dead = wait::until_async("a dead letter", async || {
        waiting(&cluster, 0, "shop").await.into_iter().find(|item| item.state() == pb::FeedbackState::Dead)
    })
    .await;
    assert_eq!((dead.tries, dead.handler_error.as_str()), (2, "not today"));
    assert_eq!(counts(&cluster, 0, "shop").await.dead, 1);

    *repaired.lock().expect("the lock is not poisoned") = true;
    let mut clients = JobClientServiceClient::new(cluster.channel(0).await);
    let all_dead = pb::feedback_selection::Which::Dead(pb::AllDead {});
    let selection = Some(pb::FeedbackSelection { which: Some(all_dead) });
    let request = pb::RetryFeedbackRequest {
        node_group: "shop".into(),
        selection: selection.clone(),
        ..Default::default()
    };
    let moved = clients.retry_feedback(request).await.expect("the dead letter is retried").into_inner().moved;
    assert_eq!(moved, 1);
    let retried = listener.next().await;
    assert_eq!((retried.run_id(), retried.attempt()), (first.run_id(), 1), "the attempt count is reset");
    // The acknowledgement follows the handler.
    let counted = wait::until_async("the acknowledgement", async || {
        Some(counts(&cluster, 0, "shop").await).filter(|counted| counted.heard >= 2)
    })
    .await;
    listener.stop().await;
    assert_eq!((counted.made, counted.heard, counted.dead, counted.failed), (2, 2, 0, 2));
    let nothing = clients
        .drop_feedback(pb::DropFeedbackRequest { node_group: "shop".into(), selection, ..Default::default() })
        .await;
    assert_eq!(nothing.expect("an empty selection is valid").into_inner().moved, 0);
    stop.cancel();
    wait::within("the TaskTracker to stop", tracker).await.expect("the TaskTracker stops");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn feedback_setting_can_be_updated_until_the_job_ends() {
    let cluster = Cluster::of(1).await;
    let stop = CancellationToken::new();
    let (tracker, submitter) = (tracker(&cluster, &stop), client(&cluster, "submitter").await);
    let later = Duration::from_secs(3600);
    let without_feedback =
        submitter.submit(Double { number: 1 }).run_in(later).await.expect("the job is accepted");
    let with_feedback = submitter.submit(Double { number: 2 }).run_in(later).feedback_to("shop");
    let with_feedback = with_feedback.await.expect("the job is accepted");
    for (job, update) in [
        (&without_feedback, JobUpdate::new().feedback_to("shop")),
        (&with_feedback, JobUpdate::new().no_feedback()),
    ] {
        let response = submitter.update(job.id(), update).await.expect("the call succeeds");
        assert!(matches!(response, UpdateResult::Updated { revision: 2, .. }), "{response:?}");
        submitter.trigger(JobAction::on(job.id())).await.expect("the job is triggered");
        wait::within("the job to finish", job.wait(None)).await.expect("the job ends");
    }
    let stored = waiting(&cluster, 0, "shop").await;
    let jobs: Vec<&str> =
        stored.iter().flat_map(|stored| &stored.feedback).map(|it| it.job_id.as_str()).collect();
    assert_eq!(jobs, [without_feedback.id()]);
    stop.cancel();
    wait::within("the TaskTracker to stop", tracker).await.expect("the TaskTracker stops");
    cluster.stop().await;
}
