//! Pauses a JobTracker with SIGSTOP, so that it later resumes with an outdated view of the cluster.

use rustix::process::Signal;

use super::{Injection, names};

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
