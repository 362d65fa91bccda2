//! Backup and disaster recovery: saves a snapshot file from a running JobTracker, inspects it offline and
//! restores it into a new cluster. Also checks and recovers the data directory of a stopped node, and writes
//! scheduled backups.

mod data_dir_check;
mod directory;
mod file;
mod mount;
mod overdue;
mod recover;
mod restore;
mod save;
pub(crate) mod schedule;

pub use crate::node_state::backups::BackupOptions;
pub use data_dir_check::{DataDirCheckError, DataDirReport, check_data_dir};
pub use file::{SnapshotContent, SnapshotFileError, SnapshotFileHeader, SnapshotSummary, inspect};
pub use overdue::{OverdueCounts, OverdueItem, scan_overdue, task_ids};
pub use raftsman_state_machine::{
    IdFloor, Inventory, MissedPolicy, QueueContent, SnapshotState, TableContent,
};
pub use recover::{RecoverError, Recovery, RecoveryImpact, SupersededNode};
pub use restore::{RestoreError, Restored, restore};
pub use save::{Chunks, SaveError};
