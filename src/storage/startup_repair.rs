//! Handles damaged files at startup.
//!
//! A damaged state is rebuilt from the node's own snapshot and log, which loses no data. If that is
//! impossible, or the log is damaged, both are moved aside and the node starts empty. The data directory then
//! records that it is under repair, and `raft::repair` keeps the node out of every quorum until a leader has
//! restored it.

use std::path::Path;
use std::sync::Arc;

use super::data_dir::{DataDir, Repair};
use super::engine::Engines;
use super::log::{LogStore, SyncedPosition};
use super::state::{self, DurableIndex, StateOptions, StateStore};
use super::{RocksEngines, Store, StoreError};

impl Store {
    /// Opens the store as a JobTracker does. If [`DataDir::repair`] is set afterwards, the store is empty and the caller must keep
    /// the node out of every quorum until it calls [`DataDir::finish_repair`].
    ///
    /// # Errors
    /// If the directory cannot be used for a reason other than damage.
    pub fn open_or_repair(dir: &Path, options: StateOptions) -> Result<Store, StoreError> {
        let (data_dir, engines) = (DataDir::open(dir)?, Arc::new(RocksEngines) as Arc<dyn Engines>);
        if data_dir.repair().is_none() {
            data_dir.remove_damaged_files()?;
            match open_or_rebuild(&data_dir, &engines, &options) {
                Ok((log, state)) => return Ok(Store { log, state, data_dir }),
                Err(error) if error.is_damage() => {
                    data_dir.begin_repair(required_repair(&data_dir, &error))?
                }
                Err(error) => return Err(error),
            }
        }
        data_dir.set_damaged_files_aside()?;
        // Create an empty log, because verification treats a member's missing log as damage.
        drop(engines.open_log(&data_dir.log_dir())?);
        let (log, state) = open_or_rebuild(&data_dir, &engines, &options)?;
        match (data_dir.repair(), data_dir.cluster_id()) {
            (Some(repair), Some(_)) => data_dir.record_damage(repair.reason),
            // A node that never joined a cluster has acknowledged nothing.
            (Some(_), None) => data_dir.finish_repair()?,
            (None, _) => {}
        }
        Ok(Store { log, state, data_dir })
    }
}

/// Returns the repair that `error` requires.
pub(super) fn required_repair(data_dir: &DataDir, error: &StoreError) -> Repair {
    let synced = SyncedPosition::read(&data_dir.sync_record_path()).ok().flatten();
    Repair { reason: error.to_string(), term: synced.map(|synced| synced.term) }
}

fn open_or_rebuild(
    data_dir: &DataDir,
    engines: &Arc<dyn Engines>,
    options: &StateOptions,
) -> Result<(LogStore, StateStore), StoreError> {
    let durable = Arc::new(DurableIndex::default());
    let log = super::open_log(data_dir, &**engines, &durable, options, LogStore::open_on)?;
    let open_state = || super::open_state(data_dir, engines, &log, &durable, options.clone());
    let state = match open_state() {
        Err(error) if error.is_damage() && !matches!(error, StoreError::LogBehindState { .. }) => {
            if !state::discard_tables(&data_dir.state_dir(), log.purged_log_id())? {
                return Err(error);
            }
            data_dir
                .record_damage(format!("rebuilding the state from this node's snapshot and log: {error}"));
            durable.reset();
            open_state()?
        }
        opened => opened?,
    };
    log.maintain_sync_record(&data_dir.sync_record_path())?;
    Ok((log, state))
}
