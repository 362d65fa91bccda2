//! A summary of a set of rows: the row count and digest of each table, and the active runs of each node
//! group. Two sets of rows with equal inventories are equal. The input is encoded rows in key order.

use std::collections::BTreeMap;

use bytes::Bytes;
use raftsman_domain::NodeGroup;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::schema::codec;
use crate::schema::key::tag;
use crate::schema::row::{ActiveState, Row};
use crate::tables::base_store::BaseError;

/// The summary of all tables and queues.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inventory {
    /// By table name.
    pub tables: BTreeMap<String, TableContent>,
    /// By node group.
    pub queues: BTreeMap<String, QueueContent>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TableContent {
    pub rows: u64,
    pub bytes: u64,
    /// A hash of the keys and rows, as 16 hexadecimal digits.
    pub digest: String,
}

/// The numbers of active runs and periodic jobs of a node group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueContent {
    pub waiting: u64,
    pub ready: u64,
    /// Includes the workflows that wait for their children.
    pub executing: u64,
    pub suspended: u64,
    /// Cron and repeat jobs.
    pub periodic: u64,
}

impl Inventory {
    /// Returns the name to show for a key of `tables`. Some keys are numbers, such as `table_16`. They cannot change,
    /// because snapshot files store them and every release compares them.
    pub fn display_name(table: &str) -> &str {
        match table.strip_prefix("table_").and_then(|number| number.parse().ok()) {
            Some(tag::REQUEST_AGE) => "request_ages",
            Some(tag::DELETED) => "deleted_jobs",
            Some(tag::FEEDBACK_GROUP) => "feedback_groups",
            Some(tag::LOG_AGE) => "job_log_ages",
            Some(tag::GROUP_STATS) => "node_group_statistics",
            Some(tag::TRACKER_STATS) => "tasktracker_statistics",
            Some(tag::JOBTRACKER_STATS) => "jobtracker_statistics",
            Some(tag::SAMPLED) => "sampled_counters",
            Some(tag::SILENCE) => "silences",
            Some(_) | None => table,
        }
    }

    pub fn rows(&self) -> u64 {
        self.tables.values().map(|table| table.rows).sum()
    }
}

/// Builds an [`Inventory`] row by row.
#[derive(Debug, Default)]
pub struct InventoryBuilder {
    tables: BTreeMap<u8, (u64, u64, u64)>,
    queues: BTreeMap<NodeGroup, QueueContent>,
}

impl InventoryBuilder {
    /// Adds the next row.
    ///
    /// # Errors
    /// Fails if the row is an active run or a periodic row and cannot be decoded.
    pub fn add(&mut self, key: &[u8], row: &[u8]) -> Result<(), BaseError> {
        let table = key.first().copied().unwrap_or_default();
        let (rows, bytes, digest) = self.tables.entry(table).or_default();
        *rows += 1;
        *bytes += (key.len() + row.len()) as u64;
        // The key's length is part of the row's seed, so that moving a byte between key and row changes the
        // digest.
        let seed = xxh3_64_with_seed(key, *digest).wrapping_add(key.len() as u64);
        *digest = xxh3_64_with_seed(row, seed);
        let corrupt = |problem: codec::CodecError| BaseError::Corrupt {
            key: format!("{key:02x?}"),
            problem: problem.to_string(),
        };
        match table {
            tag::ACTIVE => {
                let (group, _, state) = codec::decode_active_head(row).map_err(corrupt)?;
                let queue = self.queues.entry(group).or_default();
                *match state {
                    ActiveState::Waiting { .. } => &mut queue.waiting,
                    ActiveState::Ready { .. } => &mut queue.ready,
                    ActiveState::Executing { .. } | ActiveState::Parent(_) => &mut queue.executing,
                    ActiveState::Suspended { .. } => &mut queue.suspended,
                } += 1;
            }
            tag::PERIODIC => {
                if let Row::Periodic(row) = codec::decode_row(Bytes::copy_from_slice(row)).map_err(corrupt)? {
                    self.queues.entry(row.node_group.clone()).or_default().periodic += 1;
                }
            }
            _ => {}
        }
        Ok(())
    }

    pub fn finish(self) -> Inventory {
        let table = |(tag, (rows, bytes, digest))| {
            (table_name(tag), TableContent { rows, bytes, digest: format!("{digest:016x}") })
        };
        Inventory {
            tables: self.tables.into_iter().map(table).collect(),
            queues: self.queues.into_iter().map(|(group, queue)| (group.to_string(), queue)).collect(),
        }
    }
}

fn table_name(table: u8) -> String {
    match table {
        tag::META => "meta",
        tag::JOB => "jobs",
        tag::OLD_SPEC => "old_revisions",
        tag::TASK_KEY => "task_ids",
        tag::ACTIVE => "live_runs",
        tag::PERIODIC => "schedules",
        tag::HISTORY => "finished_runs",
        tag::FINISHED => "finished_index",
        tag::DEAD_RUN => "dead_runs",
        tag::JOB_LOG => "job_log",
        tag::TRACKER => "tasktrackers",
        tag::GROUP => "node_groups",
        tag::CLIENT => "clients",
        tag::SESSION_REPLY => "answers",
        tag::REQUEST => "requests",
        tag::TOKEN => "tokens",
        tag::AUDIT => "audit",
        tag::NODE_EVENT => "node_events",
        tag::FEEDBACK => "feedback",
        tag::ALARM => "alarms",
        tag::PAUSED => "paused_groups",
        tag::SET_MEMBER => "set_members",
        tag::TARGET => "targets",
        tag::REVISION => "revisions",
        tag::RUN_SUMMARY => "run_summaries",
        tag::TRACKER_LABELS => "tasktracker_labels",
        tag::TREE_OWNER => "tree_owners",
        tag::UNUSED_TREE => "unused_trees",
        tag::TREE => "workflow_trees",
        tag::GATE => "gates",
        tag::GATE_KEY => "gate_keys",
        tag::CALENDAR => "calendars",
        tag::QUEUED_ALARM => "queued_alarms",
        tag::KEPT => "kept_runs",
        tag::REPORTS => "queued_reports",
        tag::CLUSTER_PAUSE => "cluster_pauses",
        tag::SUSPENSION => "suspensions",
        tag::OUTBOX_AGE => "outbox_ages",
        tag::OUTBOX_ROW => "outbox_rows",
        other => return format!("table_{other}"),
    }
    .to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(rows: &[(&[u8], &[u8])]) -> Inventory {
        let mut builder = InventoryBuilder::default();
        rows.iter()
            .for_each(|(key, row)| builder.add(key, row).expect("rows of these tables are not decoded"));
        builder.finish()
    }

    #[test]
    fn any_difference_changes_the_inventory() {
        let sets: [&[(&[u8], &[u8])]; 5] = [
            &[(b"\x03ab", b"c")],
            &[(b"\x03a", b"bc")],
            &[(b"\x03ab", b"d")],
            &[(b"\x03ab", b"c"), (b"\x03b", b"c")],
            &[(b"\x05ab", b"c")],
        ];
        for (position, set) in sets.iter().enumerate() {
            assert_eq!(of(set), of(set));
            assert!(sets[..position].iter().all(|other| of(other) != of(set)), "{set:?}");
        }
    }
}
