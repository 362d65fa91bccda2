//! Backup and disaster recovery: saves a snapshot file from a running JobTracker, inspects it offline and
//! restores it into a new cluster. Also checks and recovers the data directory of a stopped node.

mod due;
mod file;
mod recover;
mod restore;
mod save;
mod stopped;

pub use due::{OverdueCounts, OverdueItem, scan_overdue};
pub use file::{SnapshotContent, SnapshotFileError, SnapshotFileHeader, SnapshotSummary, inspect};
pub use recover::{RecoverError, Recovery, RecoveryImpact};
pub use restore::{RestoreError, Restored, restore};
pub use save::{Chunks, SaveError};
pub use stopped::{DataDirCheckError, DataDirReport, check_data_dir};

pub use crate::machine::{IdFloor, Inventory, MissedPolicy, QueueContent, SnapshotState, TableContent};
