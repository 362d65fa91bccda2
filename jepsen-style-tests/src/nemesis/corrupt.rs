//! A log, state or snapshot file of a stopped JobTracker is damaged. The node must start and rejoin without an operator.

use std::time::Duration;

use anyhow::Context as _;
use tokio::time::{sleep, timeout};

use super::Injection;
use crate::commands::damage::files::{Area, damage};

/// Faults of the network may delay the repair.
const REPAIR_TIMEOUT: Duration = Duration::from_secs(45);
const POLL_EVERY: Duration = Duration::from_millis(100);

pub(super) async fn run(injection: &Injection) {
    let (node, label) = injection.target().await;
    if let Err(error) = node.kill().await {
        return println!("  corrupt: {error:#}");
    }
    let seed = u64::try_from(injection.plan.variant).unwrap_or(0) * 100 + u64::from(injection.plan.measure);
    let mut rng = fastrand::Rng::with_seed(seed);
    let damaged = damage(&node.disk.mount().join("data"), Area::of_seed(rng.u64(..)), &mut rng);
    let detail = damaged.as_ref().map_or_else(|error| format!("{error:#}"), Clone::clone);
    let begin = async { damaged.map(drop) };
    // The fault lasts until the repair is finished, so that the next one does not hit a second node meanwhile.
    let end = async {
        node.start().await?;
        // A node rejects all calls while it waits for a repair.
        let repaired = async {
            while injection.cluster.admin.status(&node.name).await.is_none() {
                sleep(POLL_EVERY).await;
            }
        };
        timeout(REPAIR_TIMEOUT, repaired).await.with_context(|| format!("{} was not repaired", node.name))
    };
    injection.inject(format!("{label}: {detail}"), vec![node.name.clone()], begin, end).await;
}
