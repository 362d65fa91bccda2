//! Erases a JobTracker's disk. The node restarts without a vote, and the nemesis adds it back to the cluster
//! as an operator would.

use std::time::Duration;

use super::Injection;

const READMIT_PATIENCE: Duration = Duration::from_secs(30);

pub(super) async fn run(strike: &Injection) {
    let (node, word) = strike.target().await;
    let begin = async {
        node.kill().await?;
        node.disk.empty().await
    };
    let end = async {
        node.start().await?;
        strike.cluster.admin.admit(&node, READMIT_PATIENCE).await
    };
    strike.between(word.into(), vec![node.name.clone()], begin, end).await;
}
