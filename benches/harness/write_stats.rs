//! Collects the JobTrackers' write statistics from their metrics and from Linux's I/O counters.

use std::ops::Sub;

use anyhow::Context as _;

use crate::{BenchCluster, http};

/// The write statistics, summed over all JobTrackers.
#[derive(Clone, Copy, Debug, Default)]
pub struct WriteStats {
    pub syncs: u64,
    pub log_bytes: u64,
    /// Rows written to the state database, including deletions.
    pub rows: u64,
    /// All bytes written to disk, including compactions.
    pub disk_bytes: u64,
    /// Log entries. This is not a sum, because all JobTrackers have the same entries.
    pub entries: u64,
}

impl Sub for WriteStats {
    type Output = WriteStats;

    fn sub(self, before: WriteStats) -> WriteStats {
        WriteStats {
            syncs: self.syncs - before.syncs,
            log_bytes: self.log_bytes - before.log_bytes,
            rows: self.rows - before.rows,
            disk_bytes: self.disk_bytes - before.disk_bytes,
            entries: self.entries - before.entries,
        }
    }
}

impl BenchCluster {
    /// Returns the totals since the JobTrackers started.
    pub async fn writes(&self) -> anyhow::Result<WriteStats> {
        let mut total = WriteStats::default();
        for node in &self.jobtrackers {
            let metrics = http::get(&node.address(), "/metrics").await?;
            total.syncs += value(&metrics, "raftsman_log_syncs_total")?;
            total.log_bytes += value(&metrics, "raftsman_log_appended_bytes_total")?;
            total.rows += value(&metrics, "raftsman_state_rows_written_total")?;
            total.disk_bytes += disk_bytes(node.process.id())?;
            total.entries = total.entries.max(value(&metrics, "raftsman_raft_applied_index")?);
        }
        Ok(total)
    }
}

fn value(metrics: &str, name: &str) -> anyhow::Result<u64> {
    let line = metrics.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    line.and_then(|value| value.trim().parse().ok()).with_context(|| format!("/metrics has no {name}"))
}

fn disk_bytes(pid: u32) -> anyhow::Result<u64> {
    let io = std::fs::read_to_string(format!("/proc/{pid}/io"))?;
    let value = io.lines().find_map(|line| line.strip_prefix("write_bytes: "));
    value.and_then(|value| value.parse().ok()).with_context(|| format!("/proc/{pid}/io has no write_bytes"))
}
