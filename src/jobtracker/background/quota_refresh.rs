//! Keeps the quotas of admission control up to date with the cluster limits and the waiting runs.

use std::time::Duration;

use tokio::time::Instant;

use crate::JobTracker;

/// How often the limits are read and the waiting runs are counted.
const REFRESH_INTERVAL: Duration = Duration::from_secs(1);

/// Runs until the node stops.
pub(crate) async fn watch(tracker: JobTracker) {
    let mut ticker = tracker.raft().ticker(REFRESH_INTERVAL);
    loop {
        tokio::select! {
            _ = ticker.tick() => {
                let is_disk_low = tracker.lacks_disk_space();
                tracker.with_state(|machine| tracker.quotas().refresh(Instant::now(), machine, is_disk_low));
            }
            () = tracker.stopping().cancelled() => return,
        }
    }
}
