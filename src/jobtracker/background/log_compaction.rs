//! Triggers Raft snapshots and purges the log by size and age, in addition to openraft's entry counts. This
//! keeps the log short even if its entries are large or the cluster is mostly idle.

use std::collections::VecDeque;
use std::time::Duration;

use raftsman_storage::LogStore;

use crate::JobTracker;

/// How often the log size is checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// A snapshot is triggered when the log has grown by this many bytes since the last one.
const LOG_BYTES_MAX: u64 = 512 << 20;
/// This many bytes of log are retained after a snapshot covers them, so that a follower can catch up without
/// a snapshot after a short absence.
const LOG_BYTES_RETAINED: u64 = 256 << 20;
/// The granularity with which the retained size is tracked.
const MARK_EVERY: u64 = 16 << 20;
/// A snapshot is triggered after this time if the log has grown at all.
const AGE_MAX: Duration = Duration::from_secs(6 * 3600);

pub(crate) async fn compact_log(tracker: JobTracker, log: LogStore) {
    let mut ticker = tokio::time::interval(CHECK_INTERVAL);
    let (mut bytes, mut taken) = (log.appended_bytes(), tracker.clock().monotonic());
    let mut snapshot = tracker.raft().metrics().snapshot_index;
    let mut marks = LogSizeMarks::default();
    loop {
        tokio::select! {
            _ = ticker.tick() => {}
            () = tracker.stopping().cancelled() => return,
        }
        let (now, metrics) = (tracker.clock().monotonic(), tracker.raft().metrics());
        marks.record(log.appended_bytes(), log.last_log_id().map_or(0, |last| last.index));
        if let Some(old) = marks.take_purgeable(metrics.snapshot_index)
            && tracker.raft().purge_log(old).await.is_err()
        {
            return;
        }
        if metrics.snapshot_index != snapshot {
            (bytes, taken, snapshot) = (log.appended_bytes(), now, metrics.snapshot_index);
            continue;
        }
        let grown = log.appended_bytes().saturating_sub(bytes);
        let old = now.saturating_duration_since(taken) > AGE_MAX && metrics.applied_index > snapshot;
        if grown > LOG_BYTES_MAX || old {
            raftsman_log::info!(
                grown_bytes = grown,
                applied = metrics.applied_index,
                "triggering a snapshot because of the log's size or age"
            );
            (bytes, taken) = (log.appended_bytes(), now);
            if tracker.raft().trigger_snapshot().await.is_err() {
                return;
            }
        }
    }
}

/// Pairs of total appended bytes and the last log index at that point, oldest first.
#[derive(Debug, Default)]
struct LogSizeMarks(VecDeque<(u64, u64)>);

impl LogSizeMarks {
    fn record(&mut self, bytes: u64, last: u64) {
        if self.0.back().is_none_or(|(marked, _)| bytes >= marked + MARK_EVERY) {
            self.0.push_back((bytes, last));
        }
    }

    /// Returns the last index that can be purged, because the snapshot covers it and enough bytes follow it.
    /// Each index is returned once.
    fn take_purgeable(&mut self, snapshot: u64) -> Option<u64> {
        let newest = self.0.back()?.0;
        let old = |(bytes, last): &(u64, u64)| bytes + LOG_BYTES_RETAINED <= newest && *last <= snapshot;
        let count = self.0.iter().take_while(|mark| old(mark)).count();
        self.0.drain(..count).next_back().map(|(_, last)| last)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_are_purgeable_once_snapshotted_and_beyond_retention() {
        let mut marks = LogSizeMarks::default();
        for step in 0..40 {
            marks.record(step * MARK_EVERY / 2, step * 10);
        }
        // The newest mark is at 19 x 16 MiB, so everything at least 16 marks earlier can be purged: the
        // entries up to 60.
        assert_eq!(marks.take_purgeable(0), Some(0));
        assert_eq!(marks.take_purgeable(45), Some(40));
        assert_eq!(marks.take_purgeable(45), None);
        assert_eq!(marks.take_purgeable(1_000), Some(60));
        assert_eq!(marks.take_purgeable(1_000), None);
    }
}
