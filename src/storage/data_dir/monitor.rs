//! Observes the data directory of a running node: its free space, the size of its databases, and files that
//! another process has deleted.
//!
//! Readers get the last sample, so metrics and alarms do not wait for a disk that hangs.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::{fmt, io};

use parking_lot::Mutex;

use super::{DataDir, DiskSpace, LOG, STATE};
use crate::engine::{DiskUsage, FileCheck};
use crate::node_file::{self, NodeFile};
use crate::{LogStore, StateError, StateStore};

/// Samples and checks a data directory. Only the methods that say so block on the disk.
pub struct DiskMonitor {
    path: PathBuf,
    node: Arc<Mutex<NodeFile>>,
    log: LogStore,
    state: StateStore,
    sample: Mutex<Sample>,
    found_damage: AtomicBool,
    has_missing_files: AtomicBool,
}

struct Sample {
    space: Result<DiskSpace, String>,
    log: DiskUsage,
    state: DiskUsage,
}

impl DiskMonitor {
    /// Blocks to take the first sample.
    pub fn new(data_dir: &DataDir, log: &LogStore, state: &StateStore) -> DiskMonitor {
        DiskMonitor {
            path: data_dir.path.clone(),
            node: Arc::clone(&data_dir.node),
            log: log.clone(),
            state: state.clone(),
            sample: Mutex::new(Sample::take(&data_dir.path, log, state)),
            found_damage: AtomicBool::new(!data_dir.damage_found().is_empty()),
            has_missing_files: AtomicBool::new(false),
        }
    }

    pub fn state(&self) -> &StateStore {
        &self.state
    }

    /// Returns the space of the fullest file system that holds a part of the directory.
    ///
    /// # Errors
    /// If the last query of the file system failed.
    pub fn space(&self) -> io::Result<DiskSpace> {
        self.sample.lock().space.clone().map_err(io::Error::other)
    }

    /// Returns the combined resource usage of the log and state databases.
    pub fn usage(&self) -> DiskUsage {
        let sample = self.sample.lock();
        sample.log + sample.state
    }

    /// Returns the size of the log, including purged entries that are still on disk.
    pub fn log_bytes(&self) -> u64 {
        let log = self.sample.lock().log;
        log.sst_bytes + log.memtable_bytes
    }

    /// Returns the size of the state, or of its snapshot if that is larger. They share most files.
    pub fn state_bytes(&self) -> u64 {
        let snapshot_bytes = self.state.current_snapshot().map_or(0, |snapshot| snapshot.bytes());
        let state = self.sample.lock().state;
        snapshot_bytes.max(state.sst_bytes + state.memtable_bytes)
    }

    /// Whether damaged or deleted files were found since the directory was opened, repaired or not.
    pub fn found_damage(&self) -> bool {
        self.found_damage.load(Ordering::Relaxed)
    }

    /// Whether the last check missed a file that cannot be written again from memory.
    pub fn has_missing_files(&self) -> bool {
        self.has_missing_files.load(Ordering::Relaxed)
    }

    /// Blocks to take a new sample.
    pub fn refresh(&self) {
        let sample = Sample::take(&self.path, &self.log, &self.state);
        *self.sample.lock() = sample;
    }

    /// Blocks to look for deleted files. A file whose content is in memory is written again. The loss of any
    /// other file is only reported, because this process may hold the last readable copy. The next startup
    /// detects a file that is still missing.
    ///
    /// # Errors
    /// If the directory cannot be read or written.
    pub fn check_files(&self, is_stopping: &dyn Fn() -> bool) -> io::Result<()> {
        let (log, state) = (self.log.engine().check_files()?, self.state.engine().check_files()?);
        // The owner of a temporary directory may remove it as soon as the node is stopping.
        if is_stopping() {
            return Ok(());
        }
        let missing = [self.handle(LOG, log), self.handle(STATE, state)].into_iter().flatten().next();
        let was_reported = self.has_missing_files.swap(missing.is_some(), Ordering::Relaxed);
        if !was_reported && let Some(path) = &missing {
            self.report_missing(path);
        }
        if missing.is_none() && !self.path.join(node_file::NAME).try_exists()? {
            self.node.lock().write(&self.path).map_err(io::Error::other)?;
            self.report_replaced(node_file::NAME);
        }
        Ok(())
    }

    /// Blocks to run [`StateStore::compact`] within the free space of the state's file system.
    ///
    /// # Errors
    /// If the disk fails.
    pub fn compact_state(&self, is_cancelled: &dyn Fn() -> bool) -> Result<bool, StateError> {
        let free_bytes = || DiskSpace::of(&self.path.join(STATE)).map(|space| space.free_bytes);
        let is_complete = self.state.compact(&free_bytes, is_cancelled);
        self.refresh();
        is_complete
    }

    /// Blocks to find out whether the state's file system has room for a new snapshot.
    pub fn snapshot_fits(&self) -> bool {
        DiskSpace::of(&self.path.join(STATE)).is_ok_and(|space| self.state.snapshot_fits(space.free_bytes))
    }

    /// Blocks to free the rest of the space of purged log entries, if there was a purge since the last call.
    pub fn compact_log(&self) {
        self.log.engine().compact_freed_range();
    }

    /// Returns the file that the database in the subdirectory `name` lacks, if any.
    fn handle(&self, name: &str, check: FileCheck) -> Option<PathBuf> {
        match check {
            FileCheck::Complete => None,
            FileCheck::WalReplaced => {
                self.report_replaced(&format!("the write-ahead log (*.log) in {name}/"));
                None
            }
            FileCheck::Missing(path) => Some(path),
        }
    }

    fn report_missing(&self, path: &Path) {
        let damage = format!(
            "{} was deleted while the node was running, and this process may hold the last readable copy; run \
             `raftsman snapshot save` now, then restart one node at a time, and exclude the data directory from \
             cleanup jobs",
            path.display()
        );
        self.found_damage.store(true, Ordering::Relaxed);
        raftsman_log::error!(damage, data_dir = %self.path.display(), "found damaged files");
    }

    fn report_replaced(&self, file: &str) {
        let damage = format!(
            "{file} was deleted and has been written again from memory; exclude the data directory from cleanup jobs"
        );
        raftsman_log::warn!(damage, data_dir = %self.path.display(), "found damaged files");
        self.found_damage.store(true, Ordering::Relaxed);
    }
}

impl Sample {
    fn take(path: &Path, log: &LogStore, state: &StateStore) -> Sample {
        let space = state.engine().simulated_space().map_or_else(|| DiskSpace::of_data_dir(path), Ok);
        let space = space.map_err(|error| error.to_string());
        Sample { space, log: log.usage(), state: state.usage() }
    }
}

impl fmt::Debug for DiskMonitor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DiskMonitor").field("path", &self.path).finish_non_exhaustive()
    }
}
