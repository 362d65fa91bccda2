//! Summarises the latencies of this node's disk, for its operator and its peers.

use std::time::Duration;

use super::{Health, MUCH_LONGER, millis};
use crate::pb;

/// No shorter wait counts as a stall.
const STALL_MIN: Duration = Duration::from_secs(2);
/// After this long in one operation, the log accepts no more entries. They would pile up in memory, and the leader could not purge
/// its own log while it waits for their acknowledgement.
pub(super) const HUNG_AFTER: Duration = Duration::from_secs(10);

/// How quickly a node's disk responds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskHealth {
    /// The median duration of the log's last few syncs.
    pub sync_latency: Duration,
    /// How long the node has been waiting to sync the log or to apply one entry.
    pub stalled_for: Duration,
}

impl DiskHealth {
    /// Returns the least time that a write must expect to wait.
    pub fn delay(&self) -> Duration {
        self.sync_latency.max(self.stalled_for)
    }

    /// Returns whether the disk has stopped responding. A disk that is always slow is not stalled, because all nodes could then be
    /// unready at once, although the cluster works.
    pub fn is_stalled(&self) -> bool {
        self.stalled_for > STALL_MIN.max(MUCH_LONGER * self.sync_latency)
    }

    pub(super) fn stall(&self) -> Option<Duration> {
        self.is_stalled().then_some(self.stalled_for)
    }

    pub(crate) fn from_wire(report: pb::DiskReport) -> DiskHealth {
        DiskHealth {
            sync_latency: Duration::from_millis(report.sync_latency_ms),
            stalled_for: Duration::from_millis(report.log_pending_ms.max(report.apply_pending_ms)),
        }
    }
}

impl Health {
    pub(crate) fn disk(&self) -> DiskHealth {
        let log = self.log.read();
        DiskHealth {
            sync_latency: log.typical,
            stalled_for: log.pending.max(self.state.apply.read().pending),
        }
    }

    pub(crate) fn disk_report(&self) -> pb::DiskReport {
        let log = self.log.read();
        pb::DiskReport {
            sync_latency_ms: millis(log.typical),
            log_pending_ms: millis(log.pending),
            log_peak_ms: millis(log.peak),
            apply_pending_ms: millis(self.state.apply.read().pending),
        }
    }

    /// Returns the longest recent wait for anything that a leader needs from its disk.
    pub(crate) fn disk_peak(&self) -> Duration {
        self.log.read().peak.max(self.state.apply.read().peak).max(self.state.install.read().pending)
    }

    pub(crate) fn is_log_hung(&self) -> bool {
        self.log.read().pending >= HUNG_AFTER
    }

    /// Completes when [`Health::is_log_hung`] is true.
    pub(crate) async fn log_hung(&self) {
        while !self.is_log_hung() {
            tokio::time::sleep(HUNG_AFTER.saturating_sub(self.log.read().pending)).await;
        }
    }
}
