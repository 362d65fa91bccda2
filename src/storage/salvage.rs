//! Salvages the readable data of a damaged data directory, for `cluster recover`.
//!
//! It works on a copy, so that the damaged files stay as they are until the recovery is complete. The result is the newest intact
//! state (the tables, or else the snapshot) plus the log entries that follow it without a gap.

use std::fs;
use std::io;
use std::path::Path;
use std::sync::Arc;

use openraft::storage::RaftLogStorage;

use super::damage::MARKER;
use super::data_dir::{DataDir, Repair};
use super::engine::{Engines, LogEngine};
use super::files::{self, OwnedDir};
use super::log::{self, FlushedIndex, LogStore};
use super::new_cluster::BootstrapError;
use super::state::{self, DurableIndex, StateOptions, StateStore};
use super::types::Vote;
use super::{RocksEngines, StoreError, rocks};

/// The directory with the salvaged log and state. Dropping it removes them.
#[derive(Debug)]
pub(super) struct Salvage {
    dir: OwnedDir,
    pub(super) repair: Repair,
}

impl Salvage {
    /// Returns a state with all readable entries applied, and an empty log with the last known term.
    pub(super) async fn collect(
        data_dir: &DataDir,
        repair: Repair,
        options: StateOptions,
    ) -> Result<(StateStore, LogStore, Salvage), BootstrapError> {
        let dir = OwnedDir::temporary(data_dir.path().join("salvage"));
        files::remove_dir(dir.path());
        let (damaged_log, damaged_state) = data_dir.damaged_files();
        let (old_log, state_dir) = (dir.path().join("old-log"), dir.path().join("state"));
        copy_tree(&damaged_log, &old_log)?;
        copy_tree(&damaged_state, &state_dir)?;

        let durable = Arc::new(DurableIndex::default());
        let state = intact_state(&state_dir, &durable, &options)?;
        if let Some(old_log) = readable_log(&old_log) {
            loop {
                let entries = log::readable_after(&old_log, state.position()?.0);
                if entries.is_empty() {
                    break;
                }
                state.apply_all(&entries).await?;
            }
        }
        let engine = RocksEngines.open_log(&dir.path().join("log"))?;
        let mut log = LogStore::open_on(engine, durable, options.on_fatal)?;
        log.save_vote(&Vote::new(repair.term.unwrap_or(0), data_dir.node_id())).await?;
        Ok((state, log, Salvage { dir, repair }))
    }

    /// Marks the directory as under repair, so that an interrupted recovery starts again from the damaged files.
    pub(super) fn begin(&self, data_dir: &DataDir) -> Result<(), BootstrapError> {
        if data_dir.repair().is_none() {
            data_dir.remove_damaged_files()?;
            data_dir.begin_repair(self.repair.clone())?;
        }
        Ok(data_dir.set_damaged_files_aside()?)
    }

    /// Moves the salvaged log and state into place in the data directory. Both must be closed.
    pub(super) fn finish(self, data_dir: &DataDir) -> Result<(), BootstrapError> {
        data_dir.adopt_files(self.dir.path())?;
        Ok(data_dir.finish_repair()?)
    }
}

fn intact_state(
    dir: &Path,
    durable: &Arc<DurableIndex>,
    options: &StateOptions,
) -> Result<StateStore, StoreError> {
    let open = || -> Result<StateStore, StoreError> {
        let flushed = Arc::new(FlushedIndex::everything());
        durable.reset();
        let state =
            StateStore::open(dir, Arc::new(RocksEngines), flushed, Arc::clone(durable), options.clone())?;
        state.verify()?;
        Ok(state)
    };
    match open() {
        Err(error) if error.is_damage() => {
            state::discard_tables(dir, None)?;
            open()
        }
        opened => opened,
    }
}

/// Opens the log read-only. If its manifest is damaged, RocksDB reconstructs one from the existing files.
fn readable_log(dir: &Path) -> Option<Arc<dyn LogEngine>> {
    let open = || RocksEngines.read_log(dir);
    let opened = open().or_else(|_| rocks::reconstruct_log(dir).and_then(|()| open()));
    opened.inspect_err(|error| raftsman_log::warn!(%error, "the damaged log is completely unreadable")).ok()
}

/// Copies a directory tree. SST and blob files are immutable, so they are hard-linked. `from` need not exist.
fn copy_tree(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    if !from.exists() {
        return Ok(());
    }
    for name in files::names(from)?.iter().filter(|name| *name != MARKER) {
        let (from, to) = (from.join(name), to.join(name));
        if from.is_dir() {
            copy_tree(&from, &to)?;
        } else if name.ends_with(".sst") || name.ends_with(".blob") {
            files::link_or_copy(&from, &to)?;
        } else {
            files::copy(&from, &to)?;
        }
    }
    files::sync_dir(to)
}
