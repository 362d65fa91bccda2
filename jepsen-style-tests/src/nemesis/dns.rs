//! Makes the name server fail or answer late, and moves JobTrackers to new addresses under their names.

use std::time::Duration;

use anyhow::Context as _;
use tokio::time::sleep;

use super::{Injection, names};
use crate::host::name_server::DnsBehavior;

/// The resolver of glibc repeats a query after 5 s and gives up after 10 s.
const SLOW_MS_MAX: u64 = 8_000;
const OUTAGES: [DnsBehavior; 3] = [DnsBehavior::Failing, DnsBehavior::Silent, DnsBehavior::Empty];
/// The leader is killed this long after DNS has gone down, for each unit of the fault's measure.
const OUTAGE_PER_MEASURE: Duration = Duration::from_millis(200);
/// An outage of DNS may delay the return of a node that has moved.
const REJOIN_TIMEOUT: Duration = Duration::from_secs(45);

pub(super) async fn down(injection: &Injection) {
    degrade(injection, outage(injection)).await;
}

pub(super) async fn slow(injection: &Injection) {
    let delay_ms = SLOW_MS_MAX * u64::from(injection.plan.measure % 100 + 1) / 100;
    degrade(injection, DnsBehavior::Slow(Duration::from_millis(delay_ms))).await;
}

async fn degrade(injection: &Injection, behavior: DnsBehavior) {
    let (begin, end) = (set(injection, behavior), set(injection, DnsBehavior::Healthy));
    injection.inject(format!("{behavior:?}"), Vec::new(), begin, end).await;
}

/// Kills the leader during an outage of DNS. Rule V2 requires jobs to run before either returns.
pub(super) async fn failover(injection: &Injection) {
    let (leader, label) = injection.target().await;
    let behavior = outage(injection);
    let begin = async {
        set(injection, behavior).await?;
        sleep(OUTAGE_PER_MEASURE * (injection.plan.measure + 1)).await;
        leader.kill().await
    };
    let end = async {
        set(injection, DnsBehavior::Healthy).await?;
        leader.start().await?;
        injection.cluster.admin.await_common_leader(REJOIN_TIMEOUT).await.map(drop)
    };
    let detail = format!("DNS is {behavior:?}, and {} ({label}) is killed", leader.name);
    injection.inject(detail, vec![leader.name.clone()], begin, end).await;
}

/// Gives JobTrackers new addresses, either while they are down or while they keep running.
pub(super) async fn move_nodes(injection: &Injection) {
    let (nodes, label) = injection.targets().await;
    let restarts = injection.variant(2) == 0;
    let begin = async {
        for node in &nodes {
            if restarts {
                node.kill().await?;
            }
            injection.cluster.network.move_host(&node.name).await?;
        }
        Ok(())
    };
    let end = async {
        for node in &nodes {
            node.start().await?;
        }
        injection.cluster.admin.await_common_leader(REJOIN_TIMEOUT).await.map(drop)
    };
    let detail = format!("{label}, {}", if restarts { "with a restart" } else { "while running" });
    injection.inject(detail, names(&nodes), begin, end).await;
}

fn outage(injection: &Injection) -> DnsBehavior {
    OUTAGES[injection.variant(OUTAGES.len())]
}

async fn set(injection: &Injection, behavior: DnsBehavior) -> anyhow::Result<()> {
    injection.cluster.name_server.as_ref().context("the plain setup has no name server")?.set(behavior);
    Ok(())
}
