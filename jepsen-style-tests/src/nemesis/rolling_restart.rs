//! Performs a rolling restart. Each JobTracker is stopped gracefully and restarted before the next one stops.

use std::time::Duration;

use super::{Injection, names};

const AGREE_PATIENCE: Duration = Duration::from_secs(20);

pub(super) async fn run(strike: &Injection) {
    let cluster = &strike.cluster;
    let begin = async {
        for node in &cluster.nodes {
            node.stop().await?;
            node.start().await?;
            cluster.admin.agree(AGREE_PATIENCE).await?;
        }
        Ok(())
    };
    strike.between("one after another".into(), names(&cluster.nodes), begin, async { Ok(()) }).await;
}
