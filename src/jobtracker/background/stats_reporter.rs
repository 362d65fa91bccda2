//! Writes each JobTracker's own statistics to its time series once a minute. This replaces LTS's Monitor
//! service. The rows are replicated, so any JobTracker can report on all of them, including the time before
//! it started.

use std::time::Duration;

use raftsman_domain::{Identity, Millis};
use raftsman_state_machine::Command;
use raftsman_state_machine::schema::command::{GroupSample, JobTrackerSample, Stats};
use raftsman_state_machine::schema::stats::{JobTrackerStats, ProcessStats, SAMPLES_MAX};

use crate::JobTracker;
use crate::leader::AdmissionQueue;

/// A sample that cannot be committed within this time is dropped. The next one follows a minute later.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(20);

impl JobTracker {
    /// Writes a first sample for the node groups without waiting for the end of the minute, so that the
    /// demo's charts have data.
    pub async fn begin_series(&self) {
        let depths = self.with_state(|machine| machine.tables().depths()).unwrap_or_default();
        let samples = depths.into_iter().take(SAMPLES_MAX);
        let groups = samples.map(|(group, depth)| GroupSample::of(group, self.now(), &depth)).collect();
        let command = Command::Stats(Stats { groups, ..Stats::default() });
        if let Err(error) = self.command(AdmissionQueue::Log, command, COMMIT_TIMEOUT).await {
            raftsman_log::debug!(%error, "failed to write the initial statistics; the time series start at the end of the minute");
        }
    }
}

/// Reports statistics until the node stops. Returns immediately if the node has no process probe, as in the
/// simulation.
pub(crate) async fn report(tracker: JobTracker) {
    let Some(first) = tracker.process() else { return };
    let Ok(name) = Identity::new(tracker.name()) else { return };
    let mut cpu = first.cpu;
    loop {
        tokio::select! {
            () = tokio::time::sleep(until_next(&tracker)) => {}
            () = tracker.stopping().cancelled() => return,
        }
        let Some(process) = tracker.process() else { return };
        let used = process.cpu.saturating_sub(cpu);
        cpu = process.cpu;
        let (metrics, disk) = (tracker.raft().metrics(), tracker.disk_usage());
        let stats = JobTrackerStats {
            process: ProcessStats {
                memory_bytes: process.memory_bytes,
                cpu: used.into(),
                threads: process.threads,
                tasks: process.tasks,
                open_files: process.open_files,
            },
            memtable_bytes: disk.memtable_bytes,
            block_cache_bytes: disk.block_cache_bytes,
            sst_bytes: disk.sst_bytes,
            pending_compaction_bytes: disk.pending_compaction_bytes,
            apply_lag: metrics.committed_index.saturating_sub(metrics.applied_index),
        };
        let sample = JobTrackerSample { name: name.clone(), stats };
        let command = Command::Stats(Stats { jobtrackers: vec![sample], ..Stats::default() });
        if let Err(error) = tracker.command(AdmissionQueue::Log, command, COMMIT_TIMEOUT).await {
            raftsman_log::debug!(%error, "failed to write this JobTracker's statistics for this minute");
        }
    }
}

/// Returns the time until the next multiple of `stats_every` in cluster time.
fn until_next(tracker: &JobTracker) -> Duration {
    let every = Millis::from(tracker.options().stats_every).get().max(1);
    Duration::from_millis(every - tracker.now().as_millis() % every)
}
