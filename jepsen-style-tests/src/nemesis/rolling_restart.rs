//! Performs a rolling restart. Each JobTracker is stopped gracefully and restarted before the next one stops.

use std::time::Duration;

use super::{Injection, names};

const AGREE_TIMEOUT: Duration = Duration::from_secs(20);

pub(super) async fn run(injection: &Injection) {
    let cluster = &injection.cluster;
    let begin = async {
        for node in &cluster.nodes {
            node.stop().await?;
            node.start().await?;
            cluster.admin.await_common_leader(AGREE_TIMEOUT).await?;
        }
        Ok(())
    };
    injection.inject("one after another".into(), names(&cluster.nodes), begin, async { Ok(()) }).await;
}
