//! Performs a rolling upgrade under load: upgrades, rolls back, upgrades again, and then raises the feature
//! level, which rules out the old release. Finally it restarts each node to show that it can start at the new
//! level.

use std::path::Path;
use std::time::Duration;

use anyhow::Context as _;
use tokio::time::sleep;

use super::{Injection, names};

const AGREE_TIMEOUT: Duration = Duration::from_secs(20);
/// How long the mixed-version cluster runs after each node's restart.
const MIXED: Duration = Duration::from_millis(700);

pub(super) async fn run(injection: &Injection) {
    let cluster = &injection.cluster;
    let begin = async {
        let releases = cluster.releases.as_ref().context("no older release was given")?;
        for release in [&releases.new, &releases.old, &releases.new] {
            roll(injection, release).await?;
        }
        cluster.admin.finish_upgrade().await.context("cannot finish the upgrade")?;
        println!("  upgraded, rolled back, upgraded again, and finished");
        roll(injection, &releases.new).await
    };
    injection
        .inject("upgrade, rollback and second upgrade".into(), names(&cluster.nodes), begin, async { Ok(()) })
        .await;
}

async fn roll(injection: &Injection, to: &Path) -> anyhow::Result<()> {
    for node in &injection.cluster.nodes {
        node.stop().await?;
        node.set_binary(to).await;
        node.start().await?;
        injection.cluster.admin.await_common_leader(AGREE_TIMEOUT).await?;
        sleep(MIXED).await;
    }
    Ok(())
}
