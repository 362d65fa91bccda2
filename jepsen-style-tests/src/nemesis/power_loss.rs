//! Simulates a power loss: kills the process and discards all data that it had not synced to disk.

use super::{Injection, names};

pub(super) async fn run(strike: &Injection) {
    let (nodes, word) = strike.targets().await;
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
    strike.between(word.into(), names(&nodes), begin, end).await;
}
