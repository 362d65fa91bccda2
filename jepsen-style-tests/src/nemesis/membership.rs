//! Changes the membership under load. Two new JobTrackers join as voters, and then two of the original three
//! are removed. The change is then reversed: the removed nodes rejoin as new members with empty disks.

use std::sync::Arc;
use std::time::Duration;

use super::{Injection, names};
use crate::cluster::jobtracker::JobTracker;

/// The timeout of one change. A new node must catch up before it becomes a voter.
const CHANGE_PATIENCE: Duration = Duration::from_secs(30);

pub(super) async fn run(strike: &Injection) {
    let cluster = &strike.cluster;
    let mut leaving = cluster.nodes.clone();
    let stays = leaving.remove(strike.variant(cluster.nodes.len()));
    let change = async {
        join(strike, &cluster.guests).await?;
        strike.hold().await;
        leave(strike, &leaving).await?;
        println!("  grew to five JobTrackers and shrank to three: {} and the new ones", stays.name);
        Ok(())
    };
    let back = async {
        for node in &leaving {
            // If the removal failed, the node is still a voter and must keep its data.
            if !cluster.admin.has(node, CHANGE_PATIENCE).await? {
                node.kill().await?;
                node.disk.empty().await?;
            }
        }
        join(strike, &leaving).await?;
        leave(strike, &cluster.guests).await
    };
    let targets = [names(&leaving), names(&cluster.guests)].concat();
    strike.between(format!("all but {}", stays.name), targets, change, back).await;
}

async fn join(strike: &Injection, nodes: &[Arc<JobTracker>]) -> anyhow::Result<()> {
    for node in nodes {
        node.start().await?;
        strike.cluster.admin.admit(node, CHANGE_PATIENCE).await?;
    }
    Ok(())
}

async fn leave(strike: &Injection, nodes: &[Arc<JobTracker>]) -> anyhow::Result<()> {
    for node in nodes {
        strike.cluster.admin.dismiss(node, CHANGE_PATIENCE).await?;
        node.kill().await?;
    }
    Ok(())
}
