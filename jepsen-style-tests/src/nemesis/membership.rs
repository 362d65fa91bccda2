//! Changes the membership under load. Two new JobTrackers join as voters, and then all original nodes but
//! one are removed. The change is then reversed: the removed nodes rejoin as new members with empty disks.

use std::sync::Arc;
use std::time::Duration;

use super::{Injection, names};
use crate::cluster::jobtracker::JobTracker;

/// The timeout of one change. A new node must catch up before it becomes a voter.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) async fn run(injection: &Injection) {
    let cluster = &injection.cluster;
    let mut leaving = cluster.nodes.clone();
    let stays = leaving.remove(injection.variant(cluster.nodes.len()));
    let change = async {
        join(injection, &cluster.guests).await?;
        injection.hold().await;
        leave(injection, &leaving).await?;
        println!("  grew by two JobTrackers and shrank to three: {} and the new ones", stays.name);
        Ok(())
    };
    let back = async {
        join(injection, &leaving).await?;
        leave(injection, &cluster.guests).await
    };
    let targets = [names(&leaving), names(&cluster.guests)].concat();
    injection.inject(format!("all but {}", stays.name), targets, change, back).await;
}

async fn join(injection: &Injection, nodes: &[Arc<JobTracker>]) -> anyhow::Result<()> {
    for node in nodes {
        // A removed node can return only with an empty disk. If its removal failed, it is still a voter and must keep its data.
        if !injection.cluster.admin.has(node, CHANGE_TIMEOUT).await? {
            node.kill().await?;
            node.disk.empty().await?;
        }
    }
    for node in nodes {
        node.start().await?;
        injection.cluster.admin.add_node(node, CHANGE_TIMEOUT).await?;
    }
    Ok(())
}

async fn leave(injection: &Injection, nodes: &[Arc<JobTracker>]) -> anyhow::Result<()> {
    for node in nodes {
        injection.cluster.admin.remove_node(node, CHANGE_TIMEOUT).await?;
        node.kill().await?;
    }
    Ok(())
}
