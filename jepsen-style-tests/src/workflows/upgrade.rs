//! Spreads a rolling upgrade over a test run, so that the faults hit a cluster of two releases.
//!
//! The time of the faults has one stage for each JobTracker, which is upgraded at the start of its stage. The last upgrade also raises
//! the feature level. The clients keep working throughout.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use raftsman::protocol::pb;
use tokio::time::{Instant, sleep};

use super::evidence::Upgrade;
use crate::cluster::jobtracker::JobTracker;
use crate::cluster::topology::Cluster;
use crate::generator::schedule::PlannedFault;
use crate::history::format::FaultOutcome;
use crate::nemesis::{self, Nemesis};

/// How long one step may take in a cluster without faults.
const STEP_TIMEOUT: Duration = Duration::from_secs(60);
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// Upgrades the JobTrackers to `binary` and injects the faults in between.
///
/// # Errors
/// If a JobTracker does not restart, or the cluster does not recover or raise its level.
pub(crate) async fn run(
    cluster: &Arc<Cluster>,
    binary: &Path,
    faults: &[PlannedFault],
    time: Duration,
) -> anyhow::Result<Upgrade> {
    let (last, others) = cluster.nodes.split_last().context("the cluster has no JobTracker")?;
    let stage = time / u32::try_from(cluster.nodes.len())?;
    let (mut from, mut mixed_from) = (Duration::ZERO, None);
    for (number, node) in others.iter().enumerate() {
        replace_binary(cluster, node, binary).await?;
        mixed_from = mixed_from.or(Some(own_status(cluster, node).await?.1.applied_index));
        // Each release must lead followers of the other one.
        let leader = if number == 0 { node } else { last };
        retry(async || {
            anyhow::ensure!(cluster.admin.transfer(&leader.name).await, "{} does not lead", leader.name);
            Ok(())
        })
        .await?;
        nemesis::run(cluster, &faults_between(faults, from, from + stage), stage).await;
        cluster.heal().await?;
        cluster.admin.await_common_leader(STEP_TIMEOUT).await?;
        from += stage;
    }
    let (old_level, old) = own_status(cluster, last).await?;
    replace_binary(cluster, last, binary).await?;
    for guest in &cluster.guests {
        guest.set_binary(binary).await;
    }
    retry(async || cluster.admin.finish_upgrade().await).await.context("cannot finish the upgrade")?;
    // The first JobTracker got the request, so it has applied the new level.
    let (level, new) = own_status(cluster, &cluster.nodes[0]).await?;
    println!("  upgraded from feature level {old_level} to {level} at entry {}", new.applied_index);
    nemesis::run(cluster, &faults_between(faults, from, time), stage).await;
    Ok(Upgrade {
        first_node: cluster.nodes[0].name.clone(),
        last_node: last.name.clone(),
        mixed_entries: mixed_from.unwrap_or(old.applied_index) + 1..old.applied_index,
        level,
        level_max: new.feature_level_max,
    })
}

/// Returns the faults that begin in a stage, with times that count from its start.
fn faults_between(faults: &[PlannedFault], from: Duration, until: Duration) -> Vec<PlannedFault> {
    let in_stage = faults.iter().filter(|fault| (from..until).contains(&fault.at));
    in_stage.map(|fault| PlannedFault { at: fault.at - from, ..fault.clone() }).collect()
}

async fn replace_binary(cluster: &Cluster, node: &JobTracker, binary: &Path) -> anyhow::Result<()> {
    let fault = cluster.faults.open(&Nemesis::Upgrade.name(), "one".into(), vec![node.name.clone()]);
    node.stop().await?;
    fault.start(FaultOutcome::Installed);
    node.set_binary(binary).await;
    node.start().await?;
    fault.stop(FaultOutcome::Installed, "");
    cluster.admin.await_common_leader(STEP_TIMEOUT).await.map(drop)
}

/// Returns the feature level that a JobTracker has applied, and what it reports about itself.
async fn own_status(cluster: &Cluster, node: &JobTracker) -> anyhow::Result<(u32, pb::ClusterNode)> {
    retry(async || {
        let status = cluster.admin.status(&node.name).await;
        let status = status.with_context(|| format!("{} does not respond", node.name))?;
        let own = status.nodes.into_iter().find(|one| one.node_id == status.node_id);
        Ok((status.feature_level, own.with_context(|| format!("{} is not a member", node.name))?))
    })
    .await
}

async fn retry<T>(attempt: impl AsyncFn() -> anyhow::Result<T>) -> anyhow::Result<T> {
    let began = Instant::now();
    loop {
        match attempt().await {
            Err(_) if began.elapsed() < STEP_TIMEOUT => sleep(RETRY_DELAY).await,
            done => return done,
        }
    }
}
