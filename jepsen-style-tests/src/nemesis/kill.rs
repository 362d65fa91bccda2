//! Kills a JobTracker with SIGKILL. It loses its memory, but its files stay intact.

use super::{Injection, names};

pub(super) async fn run(strike: &Injection) {
    let (nodes, word) = strike.targets().await;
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
    strike.between(word.into(), names(&nodes), begin, end).await;
}
