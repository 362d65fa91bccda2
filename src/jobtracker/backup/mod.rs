//! Backup and disaster recovery: saves a snapshot file from a running JobTracker, inspects it offline and
//! restores it into a new cluster. Also checks and recovers the data directory of a stopped node.

mod due;
mod file;
mod recover;
mod restore;
mod save;
mod stopped;

pub use due::{Due, DueCounts, due};
pub use file::{Content, FileError, Head, Summary, inspect};
pub use recover::{Lost, RecoverError, Recovery};
pub use restore::{RestoreError, Restored, restore};
pub use save::{Chunks, SaveError};
pub use stopped::{LookError, Stopped, look_at_stopped};

pub use crate::machine::{IdFloor, Inventory, Missed, QueueContent, TableContent, Was};
