//! Tests that `RaftNode::metrics` is never behind a returned membership change or the published leadership.
//!
//! openraft publishes its metrics last, which shows only if its thread is descheduled at that moment. These
//! tests make it pause at each of its log events.

use std::time::Duration;

use tracing::span::{Attributes, Id, Record};
use tracing::{Dispatch, Event, Metadata, Subscriber};

use super::super::{RaftConfig, Role};
use super::cluster::{Cluster, run_scenario};

const PAUSE: Duration = Duration::from_millis(2);

/// Ignores spans, because openraft passes them between threads that have different subscribers here.
struct PauseRaftCore;

impl Subscriber for PauseRaftCore {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.is_event() && metadata.target() == "openraft::core::raft_core"
    }

    #[expect(
        clippy::disallowed_methods,
        reason = "the pause is the injected fault, and no test waits for it"
    )]
    fn event(&self, _: &Event<'_>) {
        // `block_in_place` lets the tasks that openraft has just woken run on another thread.
        tokio::task::block_in_place(|| std::thread::sleep(PAUSE));
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}
    fn record_follows_from(&self, _: &Id, _: &Id) {}
    fn enter(&self, _: &Id) {}
    fn exit(&self, _: &Id) {}
}

/// Returns a cluster of one node that has not been initialized.
fn slow_cluster() -> Cluster {
    let mut cluster = Cluster::empty(RaftConfig::default(), Dispatch::new(PauseRaftCore));
    cluster.add_node();
    cluster
}

#[test]
fn metrics_show_the_voters_when_initialization_returns() {
    run_scenario(async {
        let cluster = slow_cluster();
        cluster.initialize().await;
        assert_eq!(cluster.nodes[0].node.metrics().voters, [cluster.nodes[0].member.clone()]);
    });
}

#[test]
fn metrics_show_a_leader_when_the_leadership_does() {
    run_scenario(async {
        let cluster = slow_cluster();
        let node = &cluster.nodes[0].node;
        let first_seen = async {
            node.leadership().wait_for(|seen| seen.leader.is_some()).await.expect("Raft is running");
            node.metrics()
        };
        let (metrics, ()) = tokio::join!(first_seen, cluster.initialize());
        assert_eq!((metrics.role, metrics.leader), (Role::Leader, Some(node.id())));
    });
}

#[test]
fn metrics_show_a_membership_change_when_it_returns() {
    run_scenario(async {
        let mut cluster = slow_cluster();
        cluster.initialize().await;
        cluster.leader().await;
        let learner = cluster.add_node();
        let (leader, member) = (&cluster.nodes[0].node, cluster.nodes[learner].member.clone());
        leader.add_learner(member.clone()).await.expect("failed to add the learner");
        assert_eq!(leader.metrics().learners, std::slice::from_ref(&member));
        leader.remove(member.id).await.expect("failed to remove the learner");
        assert_eq!(leader.metrics().learners, []);
    });
}
