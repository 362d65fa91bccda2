//! Tests that a running execution can still submit while its node group is full or the disks are low.

use raftsman::domain::Millis;
use raftsman::protocol::SUBMITTER_HEADER;
use raftsman_test_kit::wait;
use serde_json::json;
use tokio::runtime::Runtime;
use tonic::transport::Channel;

use super::fixture::Node;
use crate::support::http_client::http;
use crate::support::raw_grpc::{RawTracker, hello};

#[test]
fn only_a_current_execution_gets_headroom() {
    let runtime = Runtime::new().unwrap();
    let nodes = [0, 1].map(|number| {
        Node::start(number, |options| {
            options.tokens = false;
            // The worker does not reconnect, so a busy machine must not end its session.
            options.raft.election_timeout_min = Millis::from_secs(10);
            options.raft.election_timeout_max = Millis::from_secs(11);
            options.sessions.stop_working_after = wait::TIMEOUT;
            options.sessions.reclaim_after = 2 * wait::TIMEOUT;
        })
    });
    let [leader, follower] = &nodes;
    let init = format!("cluster init --join {},{}", leader.tracker.peer_addr(), follower.tracker.peer_addr());
    assert!(nodes.iter().any(|node| node.run("", &init).0));
    leader.eventually("", "cluster transfer-leader --to n0");
    let submit = |node: &Node, submitter: &str| {
        let job = json!({ "node_group": "trade", "kind": "k", "task_id": fastrand::u64(..).to_string() });
        let request = http().post(format!("http://{}/v1/jobs", node.tracker.client_addr()));
        let request = request
            .header(SUBMITTER_HEADER, submitter)
            .header("content-type", "application/json")
            .body(job.to_string());
        runtime.block_on(async { request.send().await.unwrap().text().await.unwrap() })
    };
    let expect = |submitter: &str, text: &str| {
        for node in &nodes {
            let response = submit(node, submitter);
            assert!(response.contains(text), "{submitter:?}: {response}");
        }
    };
    let wait_for =
        |submitter: &str, text: &str| wait::until(text, || submit(leader, submitter).contains(text));

    expect("", "ACCEPTED");
    let (mut worker, execution) = runtime.block_on(async {
        let address = format!("http://{}", leader.tracker.client_addr());
        let channel = Channel::from_shared(address).unwrap().connect().await.unwrap();
        let mut hello = hello("trade", 1);
        hello.identity = "w1".into();
        let mut worker = RawTracker::open(channel, hello).await;
        let execution = worker.next_push().await[0].execution;
        (worker, execution)
    });
    let running = format!("{execution},trade,w1");

    leader.eventually("", "cluster limits --set group_waiting_max=1");
    wait_for("", "BUSY");
    expect(&running, "ACCEPTED");
    expect(&format!("{execution},trade,w2"), "BUSY");
    expect(&format!("{execution},shop,w1"), "BUSY");
    expect(&format!("{},trade,w1", execution + 1), "BUSY");

    // Two voters cannot commit without the follower, so its disk counts like the leader's.
    follower.set_free_percent(6);
    wait_for("", "DISK_LOW");
    expect(&running, "ACCEPTED");
    for node in &nodes {
        node.set_free_percent(4);
        wait_for(&running, "DISK_LOW");
        node.set_free_percent(6);
        wait_for(&running, "ACCEPTED");
    }

    runtime.block_on(worker.complete(execution, b""));
    expect(&running, "DISK_LOW");
}
