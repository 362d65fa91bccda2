//! Makes a disk fill up, fail, slow down or hang.

use std::fmt;
use std::time::Duration;

use anyhow::Context as _;
use raftsman_test_kit::sync_delay::HANGS;

use super::{Injection, names};
use crate::cluster::jobtracker::JobTracker;

/// A JobTracker whose disk fails must exit within this time.
const EXIT_TIMEOUT: Duration = Duration::from_secs(15);

pub(super) async fn full(injection: &Injection) {
    let (node, label) = injection.target().await;
    let end = async {
        node.disk.free()?;
        // The node may have exited to avoid acknowledging data that it could not store.
        node.start().await
    };
    // The node may exit, as long as it acknowledges no unstored write.
    node.expect_exit().await;
    injection.inject(label.into(), vec![node.name.clone()], node.disk.fill(), end).await;
}

pub(super) async fn dead(injection: &Injection) {
    let (node, label) = injection.target().await;
    let begin = async {
        node.expect_exit().await;
        node.disk.cut().await
    };
    let end = async {
        let ended = node.exited_within(EXIT_TIMEOUT).await;
        node.remount().await?;
        node.start().await?;
        anyhow::ensure!(ended, "{} kept running with a failed disk for {EXIT_TIMEOUT:?}", node.name);
        Ok(())
    };
    injection.inject(label.into(), vec![node.name.clone()], begin, end).await;
}

pub(super) async fn slow(injection: &Injection) {
    let (node, label) = injection.target().await;
    let bytes_per_s = u64::from(50 + injection.plan.measure * 4) * 1024;
    let begin = async {
        let pid = node.pid().await.context("the JobTracker is not running")?;
        node.disk.slow(&node.throttle, pid, bytes_per_s)
    };
    let end = async { node.disk.fast(&node.throttle) };
    let detail = format!("{label}: {} KiB/s", bytes_per_s / 1024);
    injection.inject(detail, vec![node.name.clone()], begin, end).await;
}

/// Delays the syncs of the log, of the state or of both. Half of the faults make them hang.
pub(super) async fn delay_syncs(injection: &Injection) {
    let (nodes, label) = injection.targets().await;
    let measure = injection.plan.measure;
    let delay = if measure < 50 { Duration::from_millis(20) * (measure + 1) } else { HANGS };
    let delays = SyncDelays::variant(injection.plan.variant, delay);
    let begin = async { nodes.iter().try_for_each(|node| delays.apply(node)) };
    let end = async { nodes.iter().try_for_each(|node| SyncDelays::default().apply(node)) };
    injection.inject(format!("{label}: {delays}"), names(&nodes), begin, end).await;
}

/// The time that is added to each sync of a JobTracker.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct SyncDelays {
    pub(super) log: Duration,
    pub(super) state: Duration,
}

impl SyncDelays {
    /// Delays both databases, only the log or only the state.
    pub(super) fn variant(variant: usize, delay: Duration) -> SyncDelays {
        let (log, state) = [(delay, delay), (delay, Duration::ZERO), (Duration::ZERO, delay)][variant % 3];
        SyncDelays { log, state }
    }

    pub(super) fn apply(self, node: &JobTracker) -> anyhow::Result<()> {
        let disk = node.sync_delay.as_ref().context("the JobTracker was started without sync_delay.c")?;
        Ok(disk.set(self.log, self.state)?)
    }
}

impl fmt::Display for SyncDelays {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = |delay: Duration| {
            if delay == HANGS { "hangs".into() } else { format!("+{} ms", delay.as_millis()) }
        };
        write!(out, "log {}, state {}", text(self.log), text(self.state))
    }
}
