//! Pauses a JobTracker with SIGSTOP, so that it later resumes with an outdated view of the cluster.

use std::time::Duration;

use rustix::process::Signal;

use super::{Injection, names};

/// A fault of the network may delay an election.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) async fn run(injection: &Injection) {
    let (nodes, label) = injection.targets().await;
    let all = |signal| {
        let nodes = &nodes;
        async move {
            for node in nodes {
                node.signal(signal).await;
            }
            Ok(())
        }
    };
    injection.inject(label.into(), names(&nodes), all(Signal::STOP), all(Signal::CONT)).await;
}

/// Pauses the leader until another node leads, and for the planned time after that. An odd variant then pauses the successor.
pub(super) async fn until_replaced(injection: &Injection) {
    let cluster = &injection.cluster;
    for label in ["the leader", "its successor"].into_iter().take(1 + injection.variant(2)) {
        // Without an agreement, the best guess is paused.
        let _ = cluster.admin.await_common_leader(ELECTION_TIMEOUT).await;
        let leader = cluster.leader().await;
        let begin = async {
            leader.signal(Signal::STOP).await;
            cluster.admin.await_successor(&leader, ELECTION_TIMEOUT).await
        };
        let end = async {
            leader.signal(Signal::CONT).await;
            Ok(())
        };
        injection.inject(label.into(), vec![leader.name.clone()], begin, end).await;
    }
}
