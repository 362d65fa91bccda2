//! Polls the free disk space independently of the alarm settings, so that submissions are rejected before the
//! log runs out of space. It also looks for files that another process has deleted.
//!
//! A leader whose disk is low hands over to a fit voter, if there is one.
//!
//! The leader also polls the other voters. One full follower only raises an alarm, but when no majority has space left, the next
//! full disk would stop the cluster, so submits are rejected then too.

use std::time::Duration;

use futures_util::future::{join_all, join3};
use raftsman_raft::Space;
use raftsman_storage::blocking;
use tokio::sync::Notify;
use tokio::time::sleep;

use crate::JobTracker;

/// A disk fills by less than 10% in this interval.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Deleted files are looked for at every fifth poll, because that lists thousands of files.
const POLLS_PER_FILE_CHECK: u64 = 5;
/// The leader accepts no commands during a transfer, so it must not keep trying one that fails.
const HANDOVER_RETRY_DELAY: Duration = Duration::from_secs(5);

/// Runs until the node stops.
pub(crate) async fn watch(tracker: JobTracker) {
    let measured = Notify::new();
    let tasks = join3(
        watch_own_disk(&tracker, &measured),
        hand_over_when_low(&tracker, &measured),
        watch_quorum(&tracker),
    );
    tracker.stopping().run_until_cancelled(tasks).await;
}

/// Each poll waits for the previous one, so a disk that hangs occupies one thread.
async fn watch_own_disk(tracker: &JobTracker, measured: &Notify) {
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
        measured.notify_one();
    }
}

async fn hand_over_when_low(tracker: &JobTracker, measured: &Notify) {
    let mut failures = 0;
    loop {
        measured.notified().await;
        if !tracker.is_disk_low() || tracker.leader().is_none() {
            continue;
        }
        let Ok(space) = tracker.disk_space() else { continue };
        let (free, free_min) = (space.free_percent(), tracker.options().disk_free_min_percent);
        let Some(to) = tracker.raft().successor_with_space(free, free_min).await else { continue };
        raftsman_log::warn!(to, "this leader is low on disk space; transferring the leadership");
        let pause = tracker.deliver_dispatches().await;
        let transferred = tracker.raft().transfer_for_space(to).await;
        drop(pause);
        match transferred {
            Ok(()) => failures = 0,
            Err(error) => {
                raftsman_log::warn!(%error, "leadership transfer failed");
                failures += 1;
                sleep(failures * HANDOVER_RETRY_DELAY).await;
            }
        }
    }
}

async fn watch_quorum(tracker: &JobTracker) {
    let mut ticker = tracker.raft().ticker(POLL_INTERVAL);
    loop {
        ticker.tick().await;
        let space = if tracker.leader().is_some() { quorum_space(tracker).await } else { Space::Sufficient };
        tracker.set_quorum_space(space);
    }
}

/// Returns the least space among the emptiest responding voters that form a majority with the leader, whose own disk is checked
/// separately.
async fn quorum_space(tracker: &JobTracker) -> Space {
    let raft = tracker.raft();
    let voters = raft.metrics().voters;
    let others = voters.iter().filter(|voter| voter.id != raft.id());
    let statuses = join_all(others.map(|voter| raft.peer_status(voter, POLL_INTERVAL))).await;
    let mut spaces: Vec<_> = statuses.into_iter().flatten().map(|status| status.fitness.space).collect();
    spaces.sort_unstable();
    spaces.into_iter().rev().take(voters.len() / 2).min().unwrap_or(Space::Sufficient)
}
