//! Returns the disk space of purged history when no writes do so: on an idle node, and on a node whose disk is
//! so low that submits are rejected. `docs/decisions/retention.md` has the design.

mod policy;

use raftsman_storage::{blocking, run_low_priority};
use tokio::time::{Instant, sleep};

use self::policy::{CHECK_INTERVAL, FREED_BYTES_MIN, History, Observation, Policy};
use crate::JobTracker;

/// Runs until the node stops.
pub(crate) async fn watch(tracker: JobTracker) {
    tracker.stopping().run_until_cancelled(run(&tracker)).await;
}

/// Returns only if Raft or the runtime has stopped.
async fn run(tracker: &JobTracker) -> Option<()> {
    let (raft, monitor) = (tracker.raft(), tracker.disk_monitor());
    let mut policy = Policy::default();
    // The log is purged up to this index as soon as a snapshot covers it.
    let mut purge_index = None;
    loop {
        sleep(CHECK_INTERVAL).await;
        // A compaction or a snapshot could fail on the missing file, which would stop the node.
        if monitor.has_missing_files() {
            continue;
        }
        if policy.observe(off_runtime(tracker, observe).await?) {
            monitor.state().drain_write_buffers().await.ok()?;
            let started = Instant::now();
            let state_bytes = off_runtime(tracker, |tracker| run_low_priority(|| compact(tracker))).await?;
            policy.record_compaction(started.elapsed(), state_bytes);
            // The log holds the payloads too, but `raft.keep_entries` applies while there is space.
            if tracker.is_disk_low() && monitor.log_bytes() > FREED_BYTES_MIN {
                if off_runtime(tracker, |tracker| tracker.disk_monitor().snapshot_fits()).await? {
                    purge_index = Some(raft.metrics().applied_index);
                    raft.trigger_snapshot().await.ok()?;
                } else {
                    purge_index = Some(raft.metrics().snapshot_index);
                }
            }
        }
        if let Some(index) = purge_index.take_if(|index| raft.metrics().snapshot_index >= *index) {
            raft.purge_log(index).await.ok()?;
        }
        if (policy.is_idle() || tracker.is_disk_low()) && monitor.log_bytes() >= FREED_BYTES_MIN {
            off_runtime(tracker, |tracker| tracker.disk_monitor().compact_log()).await?;
        }
    }
}

/// Runs work that may wait for the disk, or for a lock whose holder does.
async fn off_runtime<T: Send + 'static>(tracker: &JobTracker, work: fn(&JobTracker) -> T) -> Option<T> {
    let tracker = tracker.clone();
    blocking(move || work(&tracker)).await.ok()
}

fn observe(tracker: &JobTracker) -> Observation {
    let history = tracker.with_state(|machine| {
        let tables = machine.tables();
        History { bytes: tables.history_bytes() + tables.meta().job_log_bytes, runs: tables.history_runs() }
    });
    Observation {
        history,
        state_bytes: tracker.disk_monitor().state_bytes(),
        log_bytes: tracker.disk_monitor().log_bytes(),
        appended_bytes: tracker.write_counters().log_bytes,
        is_disk_low: tracker.is_disk_low(),
    }
}

/// Returns the size of the state afterwards, or `None` if the compaction did not complete.
fn compact(tracker: &JobTracker) -> Option<u64> {
    let (monitor, is_stopping) = (tracker.disk_monitor(), || tracker.stopping().is_cancelled());
    let before_bytes = monitor.state_bytes();
    let compacted = monitor.compact_state(&is_stopping);
    let after_bytes = monitor.state_bytes();
    match compacted {
        Ok(true) => {
            raftsman_log::info!(before_bytes, after_bytes, "compacted the state to free disk space");
            return Some(after_bytes);
        }
        Ok(false) if is_stopping() => {}
        Ok(false) => raftsman_log::warn!(
            before_bytes,
            after_bytes,
            "the disk is too full to compact the state; lower `finished_bytes_max` further or enlarge the disk"
        ),
        Err(error) => raftsman_log::warn!(%error, "failed to compact the state"),
    }
    None
}
