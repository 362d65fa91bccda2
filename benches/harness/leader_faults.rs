//! Kills, freezes or gracefully stops the leader. Each fault function returns the time of the fault, after the
//! cluster has recovered.

use std::time::Duration;

use raftsman::protocol::pb;
use raftsman_test_kit::Signal;
use raftsman_test_kit::wait::Wait;

use crate::clock::monotonic_ns;
use crate::{BenchCluster, pause, try_until};

/// A member that lags by at most this many entries has caught up. It allows for a few hundred jobs per second.
const LAG_MAX: u64 = 500;
/// The pause between faults, which keeps their gaps in processing apart.
const SETTLE_MS: u64 = 300;
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(30);
const ELECTION_TIMEOUT: Duration = Duration::from_secs(20);

/// Sends SIGKILL to the leader, and restarts it.
pub async fn kill(cluster: &mut BenchCluster) -> anyhow::Result<u64> {
    let (leader, at_ns) = signal_leader(cluster, Signal::KILL).await?;
    // The process holds its ports and the lock of its data directory until it has exited.
    cluster.jobtrackers[leader].process.wait_async().await;
    pause(SETTLE_MS).await;
    cluster.jobtrackers[leader].restart().await?;
    wait_for_recovery(cluster).await?;
    Ok(at_ns)
}

/// Sends SIGTERM to the leader, as a service manager would, and restarts it after it has exited.
pub async fn shut_down(cluster: &mut BenchCluster) -> anyhow::Result<u64> {
    let (leader, at_ns) = signal_leader(cluster, Signal::TERM).await?;
    let status = cluster.jobtrackers[leader].process.wait_async().await;
    anyhow::ensure!(status.success(), "the graceful shutdown of a JobTracker ended with {status}");
    cluster.jobtrackers[leader].restart().await?;
    wait_for_recovery(cluster).await?;
    Ok(at_ns)
}

/// Sends SIGSTOP to the leader, and resumes it after the client has found a new leader.
pub async fn freeze(cluster: &mut BenchCluster) -> anyhow::Result<u64> {
    let (leader, at_ns) = signal_leader(cluster, Signal::STOP).await?;
    let frozen = &mut cluster.jobtrackers[leader];
    let has_new_leader =
        async || cluster.client.view().leader.is_some_and(|leader| leader.name != frozen.name);
    Wait::new("a new leader").timeout(ELECTION_TIMEOUT).until_async(has_new_leader).await?;
    pause(SETTLE_MS).await;
    frozen.process.signal(Signal::CONT);
    wait_for_recovery(cluster).await?;
    Ok(at_ns)
}

/// Returns the leader's index and the time of the signal, without waiting for the recovery.
pub async fn signal_leader(cluster: &mut BenchCluster, signal: Signal) -> anyhow::Result<(usize, u64)> {
    let leader = cluster.leader().await?;
    let at_ns = monotonic_ns();
    cluster.jobtrackers[leader].process.signal(signal);
    Ok((leader, at_ns))
}

/// Waits until the cluster has a leader and all members are up and have caught up.
pub async fn wait_for_recovery(cluster: &BenchCluster) -> anyhow::Result<()> {
    try_until(Wait::new("all members to catch up").timeout(CATCH_UP_TIMEOUT), async || {
        let nodes = cluster.status().await?.nodes;
        let healthy = nodes.iter().filter(|node| node.health() == pb::NodeHealth::Up && node.lag <= LAG_MAX);
        let has_leader = nodes.iter().any(|node| node.role() == pb::NodeRole::Leader);
        Ok(has_leader && healthy.count() == cluster.jobtrackers.len())
    })
    .await?;
    pause(SETTLE_MS).await;
    Ok(())
}
