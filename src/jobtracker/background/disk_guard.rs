//! Polls the free disk space independently of the alarm settings, so that submissions are rejected before the
//! log runs out of space.
//!
//! The leader also polls the other voters. One full follower only raises an alarm, but when no majority has space left, the next
//! full disk would stop the cluster, so submits are rejected then too.

use std::time::Duration;

use futures_util::future::join_all;

use crate::JobTracker;

/// A disk fills by less than 10% in this interval.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Runs until the node stops.
pub(crate) async fn watch(tracker: JobTracker) {
    let mut ticker = tokio::time::interval(POLL_INTERVAL);
    ticker.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let mut warned = false;
    loop {
        tokio::select! {
            _ = ticker.tick() => {}
            () = tracker.stopping().cancelled() => return,
        }
        match tracker.check_disk() {
            Ok(_) => warned = false,
            Err(_) if warned => {}
            Err(error) => {
                raftsman_log::warn!(%error, "failed to read free disk space");
                warned = true;
            }
        }
        let is_low = tracker.leader().is_some() && quorum_is_low(&tracker).await;
        tracker.set_quorum_disk_low(is_low);
    }
}

/// Whether the voters that respond and have space are too few to commit without one whose disk is low.
async fn quorum_is_low(tracker: &JobTracker) -> bool {
    let raft = tracker.raft();
    let voters = raft.metrics().voters;
    let others = voters.iter().filter(|voter| voter.id != raft.id());
    let statuses = join_all(others.map(|voter| raft.peer_status(voter, POLL_INTERVAL))).await;
    let (low, with_space): (Vec<_>, Vec<_>) =
        statuses.into_iter().flatten().partition(|status| status.disk_low);
    // The leader counts as having space: its own disk is checked separately.
    !low.is_empty() && 2 * (with_space.len() + 1) <= voters.len()
}
