//! Delays calls that arrive while the cluster is being created, until it has its initial feature level.
//!
//! The founder knows when it has finished. Any other member that is below the newest level asks the founder
//! once for its status, and the founder delays that call like any other.

use std::time::Duration;

use raftsman_jobtracker::JobTracker;
use raftsman_protocol::pb;
use raftsman_protocol::pb::cluster_service_client::ClusterServiceClient;
use raftsman_state_machine::StateMachine;
use raftsman_state_machine::schema::level;
use tokio::time::{sleep, timeout};

use super::init::{cluster_id_for, current_cluster};
use crate::forwarding::peer_calls;

/// How long a member waits for the founder before it serves calls at the level that it has.
const FOUNDER_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Waits until the creation of this node's cluster has finished. Returns at once if it has not begun.
pub(super) async fn wait(tracker: &JobTracker) {
    let creation = tracker.creation();
    if creation.finished.initialized() {
        return;
    }
    let cluster = {
        let _not_creating = creation.lock.lock().await;
        current_cluster(tracker)
    };
    let Some(cluster) = cluster else { return };
    let follow = || async {
        let may_rise = tracker.with_state(StateMachine::feature_level) < level::NEWEST;
        if may_rise && !creation.precedes_start && cluster != cluster_id_for(tracker.raft().id()) {
            let _timed_out = timeout(FOUNDER_TIMEOUT, reach_initial_level(tracker, &cluster)).await;
        }
    };
    creation.finished.get_or_init(follow).await;
}

async fn reach_initial_level(tracker: &JobTracker, cluster: &str) {
    // With authentication, the founder reports nothing without a token, and it creates the first one after it has set the level.
    let initial =
        if tracker.requires_authentication() { None } else { founder_level(tracker, cluster).await };
    while tracker.with_state(StateMachine::feature_level) < initial.unwrap_or(level::FLOOR) {
        sleep(POLL_INTERVAL).await;
    }
}

/// Returns the level of the founder, if it is a reachable voter.
async fn founder_level(tracker: &JobTracker, cluster: &str) -> Option<u32> {
    // A node learns the cluster id from the first vote, and the members only from the first log entry.
    while tracker.raft().metrics().voters.is_empty() {
        sleep(POLL_INTERVAL).await;
    }
    let voters = tracker.raft().metrics().voters;
    let founder = voters.into_iter().find(|member| cluster_id_for(member.id) == cluster)?;
    let channel = peer_calls::connect(tracker, &founder.node.client_addr).await.ok()?;
    let status = ClusterServiceClient::new(channel).status(pb::StatusRequest {}).await.ok()?;
    Some(status.get_ref().feature_level)
}
