//! Tests nodes that stop in the middle of an operation, and the state that callers see afterwards.

use raftsman::domain::Identity;
use raftsman::protocol::pb;
use raftsman::state_machine::Command;
use raftsman::state_machine::schema::command::ClientOpen;
use raftsman_test_kit::wait;

use crate::support::cluster::Cluster;
use crate::support::raw_grpc::{RawTracker, job};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn interrupted_init_can_be_repeated() {
    let cluster = Cluster::uninitialised(3).await;
    let founder = cluster.nodes[0].raft();
    // The interrupted init stored only the cluster id.
    founder.identity().join(&format!("{:016x}", founder.id())).expect("the id is stored");
    assert!(!cluster.init().await.already);
    let request = pb::SubmitRequest { jobs: vec![job("t1")], idempotency: None };
    let response = cluster.jobs(1).await.submit(request).await.expect("there is a leader").into_inner();
    assert_eq!(response.results[0].outcome(), pb::SubmitOutcome::Accepted);
    assert!(cluster.init().await.already);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stopping_leader_completes_the_calls_in_flight() {
    let cluster = Cluster::of(3).await;
    let node = cluster.nodes[cluster.leader().await].clone();
    let in_flight = node.serving_guard();
    let stop = tokio::spawn({
        let node = node.clone();
        async move { node.shutdown().await }
    });
    let mut leadership = node.leadership();
    let another =
        leadership.wait_for(|seen| seen.leader.as_ref().is_some_and(|leader| leader.id != node.raft().id()));
    wait::within("the next leader", another).await.expect("the node still runs");
    let command = Command::ClientOpen(ClientOpen { identity: Identity::new("c1").expect("a name") });
    let done = node.command(command.admission_queue(), command, wait::TIMEOUT).await;
    done.expect("the next leader applies the command");
    drop(in_flight);
    wait::within("the shutdown", stop).await.expect("the node stops");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn terminate_at_a_follower_recognises_a_run_that_has_just_finished() {
    let cluster = Cluster::of(3).await;
    let leader = cluster.leader().await;
    let mut tracker = RawTracker::attach(cluster.channel(leader).await, "trade", 4).await;
    let (mut jobs, mut follower) = (cluster.jobs(leader).await, cluster.jobs((leader + 1) % 3).await);
    for n in 0..30 {
        let request = pb::SubmitRequest { jobs: vec![job(&format!("t{n}"))], idempotency: None };
        jobs.submit(request).await.expect("the job is accepted");
        let push = tracker.next_push().await.remove(0);
        let request = pb::TerminateRequest { run_id: push.run_id.clone(), ..pb::TerminateRequest::default() };
        let (_, response) = tokio::join!(tracker.complete(push.execution, b""), follower.terminate(request));
        let outcome = response.expect("the call succeeds").into_inner().outcome();
        let allowed = [pb::TerminateOutcome::Requested, pb::TerminateOutcome::AlreadyFinished];
        assert!(allowed.contains(&outcome), "the run was either executing or finished: {outcome:?}");
    }
    cluster.stop().await;
}
