//! Writes a backup whenever the node's newest one is older than `backup.every`.
//!
//! The files are the only record of the schedule, so a restart neither skips nor repeats a backup. All access to the
//! directory runs on one detached thread at a time, which holds no lock and no handle of the node. A directory that hangs
//! therefore delays neither jobs nor the shutdown.

use std::iter;
use std::time::Duration;

use anyhow::{Context as _, anyhow, ensure};
use raftsman_domain::Timestamp;
use raftsman_storage::{DiskSpace, spawn_low_priority};
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

use super::directory::BackupDirectory;
use super::{BackupOptions, mount};
use crate::JobTracker;

/// The longest time between two listings of the directory, and the delay after a first failure.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);
/// The delay doubles up to this limit, because a failed attempt may have read all tables.
const RETRY_DELAY_MAX: Duration = Duration::from_secs(1800);
const CLUSTER_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Outlasts an election.
const LEADER_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a node that is stopping waits for an incomplete file to be removed.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(1);
/// The share of the data disk that a backup leaves free in addition to `limits.disk_free_min_percent`.
const DISK_RESERVE_PERCENT: u64 = 2;

/// Runs until the node stops.
pub(crate) async fn run(tracker: JobTracker) {
    let Some(options) = &tracker.options().backup else { return };
    let _serving = tracker.serving_guard();
    let grace_period = async {
        tracker.stopping().cancelled().await;
        sleep(CLEANUP_TIMEOUT).await;
    };
    tokio::select! {
        () = follow_schedule(&tracker, options) => {}
        () = grace_period => {}
    }
}

async fn follow_schedule(tracker: &JobTracker, options: &BackupOptions) {
    let (mut delay, mut retry_delay) = (Duration::ZERO, CHECK_INTERVAL);
    while timeout(delay, tracker.stopping().cancelled()).await.is_err() {
        let Some(cluster_id) = tracker.raft().identity().cluster() else {
            delay = CLUSTER_POLL_INTERVAL;
            continue;
        };
        tracker.backups().lock().started.get_or_insert(tracker.clock().wall());
        let directory = BackupDirectory::new(&options.dir, &cluster_id, tracker.raft().id());
        match back_up_if_due(tracker, options, &directory).await {
            Ok(next) => {
                tracker.backups().lock().error = None;
                delay = CHECK_INTERVAL.min(next.since(tracker.clock().wall()).into());
                retry_delay = CHECK_INTERVAL;
            }
            Err(_) if tracker.stopping().is_cancelled() => return,
            Err(error) => {
                delay = retry_delay.min(options.every.into());
                retry_delay = RETRY_DELAY_MAX.min(retry_delay * 2);
                let error = format!("{error:#}");
                raftsman_log::warn!(dir = %options.dir.display(), %error, retry_in = ?delay, "scheduled backup failed");
                let mut status = tracker.backups().lock();
                status.failed += 1;
                status.error = Some(error);
            }
        }
    }
}

/// Returns the time at which the next backup is due.
async fn back_up_if_due(
    tracker: &JobTracker,
    options: &BackupOptions,
    directory: &BackupDirectory,
) -> anyhow::Result<Timestamp> {
    let (backup_dir, data_dir) = (options.dir.clone(), tracker.options().data_dir.clone());
    on_thread(directory, move |_| mount::check(&backup_dir, &data_dir)).await?;
    let times = on_thread(directory, |directory| directory.prepare().and_then(|()| directory.list())).await?;
    let now = tracker.clock().wall();
    let newest = times.into_iter().rfind(|time| *time <= now);
    tracker.backups().lock().newest = newest;
    if let Some(next) = newest.map(|newest| newest + options.every).filter(|next| *next > now) {
        return Ok(next);
    }
    back_up(tracker, directory, now).await?;
    tracker.backups().lock().newest = Some(now);
    let keep = options.keep;
    on_thread(directory, move |directory| directory.prune(now, keep)).await?;
    tracker.backups().lock().succeeded += 1;
    Ok(now + options.every)
}

async fn back_up(tracker: &JobTracker, directory: &BackupDirectory, time: Timestamp) -> anyhow::Result<()> {
    let mut bytes_left = bytes_max(tracker, directory).await?;
    // Otherwise a node that is cut off would replace its backups with copies of old data, and report them as recent.
    let confirmed = tracker.linearize(LEADER_TIMEOUT).await;
    confirmed.map_err(|error| anyhow!("no leader confirmed that this node's data is current: {error}"))?;
    let (mut chunks, stopping) = (tracker.save_snapshot().await?, tracker.stopping().clone());
    let chunks = iter::from_fn(move || chunks.blocking_recv()).map(move |chunk| {
        ensure!(!stopping.is_cancelled(), "the JobTracker is stopping");
        let chunk = chunk?;
        bytes_left = bytes_left.checked_sub(chunk.len() as u64).context(
            "the backup would leave too little space for the data directory; move backup.dir to another file system",
        )?;
        Ok(chunk)
    });
    let file = on_thread(directory, move |directory| directory.write(time, chunks)).await?;
    raftsman_log::info!(file = %file.display(), "backup written and verified");
    Ok(())
}

/// Returns the size that a backup may have without making the node reject submissions for lack of space.
async fn bytes_max(tracker: &JobTracker, directory: &BackupDirectory) -> anyhow::Result<u64> {
    let data_dir = tracker.options().data_dir.clone();
    if !on_thread(directory, move |directory| directory.shares_file_system_with(&data_dir)).await? {
        return Ok(u64::MAX);
    }
    let space = tracker.disk_space().context("cannot read the free disk space")?;
    Ok(spare_bytes(space, tracker.options().disk_free_min_percent))
}

fn spare_bytes(space: DiskSpace, free_min_percent: u64) -> u64 {
    let reserved = (space.total_bytes / 100).saturating_mul(free_min_percent + DISK_RESERVE_PERCENT);
    space.free_bytes.saturating_sub(reserved)
}

async fn on_thread<T: Send + 'static>(
    directory: &BackupDirectory,
    work: impl FnOnce(&BackupDirectory) -> anyhow::Result<T> + Send + 'static,
) -> anyhow::Result<T> {
    let (directory, (sender, result)) = (directory.clone(), oneshot::channel());
    spawn_low_priority("backup", move || drop(sender.send(work(&directory))))
        .context("cannot start a thread")?;
    result.await.context("the backup thread panicked")?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backup_leaves_the_space_that_submissions_need() {
        let spare = |free_bytes| spare_bytes(DiskSpace { total_bytes: 1000, free_bytes }, 10);
        assert_eq!([50, 120, 500].map(spare), [0, 0, 380]);
    }
}
