//! Abandons reads of the tables while the disk hangs, for the alarms and metrics that must report that very problem.

use std::time::Duration;

use super::JobTracker;

/// Reads are abandoned once the node has been waiting this long for its disk. It is well below a usual scrape timeout.
const STALL_MAX: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

impl JobTracker {
    /// Returns the result of `read`, or `None` if the disk stalls first. The read gets its own task, because it may block
    /// its thread. No read starts during a stall, so blocked threads do not accumulate.
    pub(crate) async fn unless_disk_stalls<T: Send + 'static>(
        &self,
        read: impl Future<Output = T> + Send + 'static,
    ) -> Option<T> {
        let is_stalled = || self.raft().disk_health().stalled_for >= STALL_MAX;
        if is_stalled() {
            return None;
        }
        // Dropping the set aborts the task.
        let mut task = tokio::task::JoinSet::new();
        task.spawn(read);
        while !is_stalled() {
            if let Ok(result) = tokio::time::timeout(POLL_INTERVAL, task.join_next()).await {
                return result?.ok();
            }
        }
        None
    }
}
