//! Uses each public type and method of the SDK once and checks the result.
//!
//! RAFTSMAN_ADDR names a cluster; `raftsman dev` is enough. RAFTSMAN_BINARY names the binary with which `secured` starts a second
//! cluster. `secured` and `values` cover the items that were added after e74a56c.

mod client;
mod secured;
mod tests_of_runners;
mod tracker;
mod values;

use std::time::Duration;

use raftsman::JobClient;
use tokio::sync::oneshot;

pub type Checked = anyhow::Result<()>;

/// The node group of this run, so that it may be repeated on the same cluster.
pub fn group() -> String {
    format!("sdk-{}", std::process::id())
}

#[tokio::main]
async fn main() -> Checked {
    values::all()?;
    tests_of_runners::all().await?;
    let scratch = std::env::temp_dir().join(group());
    let (stop, stopped) = oneshot::channel::<()>();
    let (builder, handle) = tracker::builder(&scratch);
    let running = tokio::spawn(builder.run_until(async { stopped.await.unwrap_or_default() }));
    let ended = tokio::time::timeout(Duration::from_secs(90), client::all(&scratch, handle)).await;
    let _ = stop.send(());
    running.await??;
    let _ = std::fs::remove_dir_all(&scratch);
    ended??;
    // Each way to connect.
    let by_environment = JobClient::from_env().await?;
    anyhow::ensure!(by_environment.view().leader.is_some());
    tokio::time::timeout(Duration::from_secs(90), secured::all(&scratch)).await??;
    println!("the SDK of 6ee1266 works");
    Ok(())
}
