//! Kills a JobTracker with SIGKILL. It loses its memory, but its files stay intact.

use super::{Injection, names};

pub(super) async fn run(injection: &Injection) {
    let (nodes, label) = injection.targets().await;
    let begin = async {
        for node in &nodes {
            node.kill().await?;
        }
        Ok(())
    };
    let end = async {
        for node in &nodes {
            node.start().await?;
        }
        Ok(())
    };
    injection.inject(label.into(), names(&nodes), begin, end).await;
}
