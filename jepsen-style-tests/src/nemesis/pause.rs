//! Pauses a JobTracker with SIGSTOP, so that it later resumes with an outdated view of the cluster.

use rustix::process::Signal;

use super::{Injection, names};

pub(super) async fn run(strike: &Injection) {
    let (nodes, word) = strike.targets().await;
    let all = |signal| {
        let nodes = &nodes;
        async move {
            for node in nodes {
                node.signal(signal).await;
            }
            Ok(())
        }
    };
    strike.between(word.into(), names(&nodes), all(Signal::STOP), all(Signal::CONT)).await;
}
