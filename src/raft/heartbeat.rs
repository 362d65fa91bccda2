//! Sends the leader's heartbeats.
//!
//! openraft also uses its heartbeat interval as the deadline of each heartbeat, which excludes peers whose
//! round trip exceeds one interval. openraft's interval is therefore set to the desired deadline, its
//! heartbeat timer is disabled, and this task sends heartbeats at the configured interval.

use std::sync::Arc;
use std::time::Duration;

use raftsman_storage::NodeId;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::core::RaftCore;
use super::leadership::Leadership;

/// Triggers a heartbeat once per `interval` while node `me` leads, until consensus stops.
pub(super) async fn send(
    core: Arc<dyn RaftCore>,
    me: NodeId,
    interval: Duration,
    mut leadership: watch::Receiver<Leadership>,
    stop: CancellationToken,
) {
    let leads = |seen: &Leadership| seen.leader.as_ref().is_some_and(|leader| leader.id == me);
    let sending = async {
        loop {
            let is_running = leadership.wait_for(leads).await.is_ok();
            if !is_running || core.trigger_heartbeat().await.is_err() {
                return;
            }
            tokio::time::sleep(interval).await;
        }
    };
    stop.run_until_cancelled(sending).await;
}
