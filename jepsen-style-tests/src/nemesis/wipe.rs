//! Erases a JobTracker's disk. The node restarts without a vote, and the nemesis adds it back to the cluster
//! as an operator would.

use std::time::Duration;

use super::Injection;

const READMIT_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) async fn run(injection: &Injection) {
    let (node, label) = injection.target().await;
    let begin = async {
        node.kill().await?;
        node.disk.empty().await
    };
    let end = async {
        node.start().await?;
        injection.cluster.admin.add_node(&node, READMIT_TIMEOUT).await
    };
    injection.inject(label.into(), vec![node.name.clone()], begin, end).await;
}
