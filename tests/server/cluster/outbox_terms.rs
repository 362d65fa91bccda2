//! Tests that the rows of an outbox are submitted only in the term in which they were read. `tests/outbox` has the tests
//! with databases.

use raftsman::api::outbox::{OutboxSubmitter, Verdict};
use raftsman::domain::Scope;
use raftsman::jobtracker::{JobTracker, OutboxOptions, OutboxSource};
use raftsman::state_machine::schema::outbox::OutboxRowId;
use raftsman_test_kit::wait;

use crate::support::cluster::Cluster;

const ROW: OutboxRowId = OutboxRowId { sequence: 1, random: [7; 16] };

/// Waits until the node leads in a term after `term`.
async fn submitter_of(node: &JobTracker, term: u64) -> (OutboxSubmitter, u64) {
    wait::until_async("the node to lead", async || node.leader().is_some_and(|leader| leader.term > term))
        .await;
    let leader = node.leader().expect("the node leads");
    let options = OutboxOptions {
        name: "shop".parse().expect("the name is valid"),
        source: OutboxSource::File("unused".into()),
        scope: Scope::default(),
        lag_max: OutboxOptions::LAG_MAX_DEFAULT,
    };
    let term = leader.term;
    (OutboxSubmitter::new(node, leader, &options), term)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn outbox_row_is_not_submitted_after_the_term_in_which_it_was_read() {
    let cluster = Cluster::of(3).await;
    let position = cluster.leader().await;
    let (first, second) = (&cluster.nodes[position], &cluster.nodes[(position + 1) % 3]);
    let (stale, term) = submitter_of(first, 0).await;
    let body = br#"{"task_id": "a", "node_group": "trade", "kind": "ship"}"#;
    let jobs = [stale.validate(vec![(ROW, body.to_vec())]).await.remove(0).1.unwrap()];

    first.raft().transfer_leader(second.raft().id()).await.unwrap();
    let (_, term) = submitter_of(second, term).await;
    assert!(stale.submit(&jobs).await.is_err(), "the row was forwarded to the new leader");

    second.raft().transfer_leader(first.raft().id()).await.unwrap();
    let (current, _) = submitter_of(first, term).await;
    assert!(stale.submit(&jobs).await.is_err(), "the row was submitted in a later term of its node");
    assert_eq!(current.submit(&jobs).await.unwrap(), [(ROW, Verdict::Submitted)]);
    assert_eq!(current.submit(&jobs).await.unwrap(), [(ROW, Verdict::Known)]);
    cluster.stop().await;
}
