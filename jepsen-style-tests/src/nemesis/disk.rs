//! Makes a disk fill up, fail or slow down.

use std::time::Duration;

use anyhow::Context as _;

use super::Injection;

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
