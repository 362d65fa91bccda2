//! A cluster's tables in a file, and back: saved from a running JobTracker, looked into without one, restored into a new
//! cluster; and what can be done with the data directory of a node that is stopped.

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
