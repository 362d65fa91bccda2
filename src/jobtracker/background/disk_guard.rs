//! Polls the free disk space independently of the alarm settings, so that submissions are rejected before the
//! log runs out of space. It also looks for files that another process has deleted.
//!
//! The leader also polls the other voters. One full follower only raises an alarm, but when no majority has space left, the next
//! full disk would stop the cluster, so submits are rejected then too.

use std::time::Duration;

use futures_util::future::{join, join_all};
use raftsman_storage::blocking;
use tokio::time::sleep;

use crate::JobTracker;

/// A disk fills by less than 10% in this interval.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Deleted files are looked for at every fifth poll, because that lists thousands of files.
const POLLS_PER_FILE_CHECK: u64 = 5;

/// Runs until the node stops.
pub(crate) async fn watch(tracker: JobTracker) {
    tracker.stopping().run_until_cancelled(join(watch_own_disk(&tracker), watch_quorum(&tracker))).await;
}

/// Each poll waits for the previous one, so a disk that hangs occupies one thread.
async fn watch_own_disk(tracker: &JobTracker) {
    let mut warned = false;
    // The node took a sample when it opened its directory. The first poll reports an error.
    let _ = tracker.check_disk();
    for poll in 1_u64.. {
        sleep(POLL_INTERVAL).await;
        let tracker = tracker.clone();
        let checked = blocking(move || {
            let monitor = tracker.disk_monitor();
            monitor.refresh();
            let space = tracker.check_disk();
            if warned || poll.is_multiple_of(POLLS_PER_FILE_CHECK) {
                monitor.check_files(&|| tracker.stopping().is_cancelled())?;
            }
            space
        });
        let Ok(checked) = checked.await else { return };
        if !warned && let Err(error) = &checked {
            raftsman_log::warn!(%error, "failed to check the free space and the files of the data directory");
        }
        warned = checked.is_err();
    }
}

async fn watch_quorum(tracker: &JobTracker) {
    let mut ticker = tokio::time::interval(POLL_INTERVAL);
    ticker.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        ticker.tick().await;
        let is_low = tracker.leader().is_some() && quorum_is_low(tracker).await;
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
