//! Simulates a power loss: kills the process and discards all data that it had not synced to disk.

use super::{Injection, names};

pub(super) async fn run(injection: &Injection) {
    let (nodes, label) = injection.targets().await;
    let begin = async {
        for node in &nodes {
            node.lose_power().await?;
        }
        Ok(())
    };
    let end = async {
        for node in &nodes {
            node.remount().await?;
        }
        for node in &nodes {
            node.start().await?;
        }
        Ok(())
    };
    injection.inject(label.into(), names(&nodes), begin, end).await;
}
