//! The options and the status of a node's scheduled backups.

use std::path::PathBuf;

use raftsman_domain::{Millis, Timestamp};

/// A node without any backup raises its alarm after at most this time, so that a wrong setting is noticed on the same day.
const FIRST_BACKUP_WITHIN: Millis = Millis::from_secs(3600);

/// Where and how often a node writes backups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupOptions {
    pub dir: PathBuf,
    pub every: Millis,
    /// The number of backups to retain.
    pub keep: usize,
    /// The age of the newest backup at which `backup_stale` is raised.
    pub age_max: Millis,
}

/// What a node knows about its backups. Alarms and metrics read this, and never the directory, which may hang.
#[derive(Clone, Debug, Default)]
pub(crate) struct BackupStatus {
    /// When this process began to make backups, or the start of the gap that an alarm reported before a restart.
    /// `None` if they are off or the node belongs to no cluster.
    pub(crate) started: Option<Timestamp>,
    pub(crate) newest: Option<Timestamp>,
    /// The error of the last attempt, or `None` if it succeeded.
    pub(crate) error: Option<String>,
    #[cfg(feature = "server")]
    pub(crate) succeeded: u64,
    #[cfg(feature = "server")]
    pub(crate) failed: u64,
}

/// The age of the newest backup or, without one, the time since the node began to make backups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BackupAge {
    pub(crate) age: Millis,
    pub(crate) age_max: Millis,
    pub(crate) error: Option<String>,
}

impl BackupStatus {
    pub(crate) fn age(&self, options: &BackupOptions, now: Timestamp) -> Option<BackupAge> {
        let (since, age_max) = match self.newest {
            Some(newest) => (newest, options.age_max),
            None => (self.started?, options.age_max.min(FIRST_BACKUP_WITHIN)),
        };
        Some(BackupAge { age: now.since(since), age_max, error: self.error.clone() })
    }
}
