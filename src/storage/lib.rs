//! Persistent storage: the Raft log and its writer thread, the state and its write buffers, and snapshots.
//!
//! Each JobTracker has two RocksDB databases. The log is synced before any entry is acknowledged. The state
//! is not synced per entry, because the Raft log serves as its WAL. Two invariants connect them: the durable
//! state is never ahead of the durable log, and the log is purged only up to the durable state. This module
//! contains no consensus logic and no job logic.

mod blocking;
mod damage;
pub mod data_dir;
pub mod encoding;
pub mod engine;
pub mod fatal;
mod files;
#[cfg(feature = "test-support")]
#[doc(hidden)]
pub mod fuzz;
mod latency;
pub mod log;
pub mod mem;
#[cfg(feature = "server")]
pub mod new_cluster;
mod node_file;
#[cfg(feature = "server")]
mod rocks;
#[cfg(feature = "server")]
mod salvage;
#[cfg(feature = "simulation")]
mod seeded_runtime;
#[cfg(any(test, feature = "test-support"))]
pub mod simulated_disk;
pub mod snapshot;
#[cfg(feature = "server")]
mod startup_repair;
pub mod state;
#[cfg(test)]
#[cfg(feature = "server")]
mod tests;
pub mod types;

use std::fmt;
use std::path::Path;
use std::sync::Arc;

use engine::{Engines, IoMode, LogEngine};

pub use blocking::{blocking, blocking_in_place, poll_in_place, run_low_priority, spawn_low_priority};
pub use data_dir::{DataDir, DataDirError, DiskSpace, OnLevel, Predecessors, Repair, Successor};
pub use engine::DiskUsage;
pub use fatal::OnFatal;
pub use files::replace_file;
pub use latency::{Latency, LatencyReading, StateLatency};
pub use log::{FlushedIndex, LogError, LogStore, VoteStatus};
pub use mem::MemBase;
#[cfg(feature = "server")]
pub use rocks::{RocksBase, RocksEngines};
pub use snapshot::{SnapshotChunk, SnapshotData, SnapshotReader, SnapshotReceiver, TransferError};
pub use state::{
    AppliedEntry, AppliedOutcome, ApplyTimings, DurableIndex, FlushPolicy, MachineLock, OnApplied,
    StateCheckpoint, StateError, StateMachineAdapter, StateOptions, StateStore,
};
pub use types::{
    Applied, Entry, LogId, Membership, Node, NodeId, Payload, Proposal, SnapshotMeta, StoredMembership,
    Types, Vote,
};

/// A JobTracker's persistent storage, opened and verified.
///
/// Before the process exits, shut Raft down, call [`StateStore::flush`], and drop all handles.
#[derive(Debug)]
pub struct Store {
    pub log: LogStore,
    pub state: StateStore,
    /// Dropped last, because it holds the directory lock.
    pub data_dir: DataDir,
}

/// An error while opening or verifying the store.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    #[error(transparent)]
    Log(#[from] LogError),
    #[error("cannot open the Raft log database: {0}")]
    Engine(#[from] engine::EngineError),
    #[error(transparent)]
    State(#[from] StateError),
    #[error(
        "acknowledged entries are lost: entry {applied} was applied, but the log {}; see \
         `raftsman help backup` to repair this node",
        describe_log_end(Option::as_ref(.last))
    )]
    LogBehindState { applied: LogId, last: Option<LogId> },
    #[error("the log is purged up to entry {purged}, but the state ends at {applied:?}")]
    StateBehindLog { applied: Option<LogId>, purged: LogId },
    #[error("the log's database is missing")]
    LogMissing,
    #[error("damage was detected while the node was running: {0}")]
    DamageMarker(String),
    #[error("the node is waiting for a leader to repair it: {0}")]
    UnderRepair(String),
}

fn describe_log_end(last: Option<&LogId>) -> String {
    last.map_or_else(|| "is empty".to_owned(), |last| format!("ends at entry {last}"))
}

impl Store {
    /// Opens the store on RocksDB, without repairing damage.
    ///
    /// # Errors
    /// If the directory is not usable, or its files are damaged.
    #[cfg(feature = "server")]
    pub fn open(dir: &Path, options: StateOptions) -> Result<Store, StoreError> {
        Store::open_on(dir, &(Arc::new(RocksEngines) as Arc<dyn Engines>), options)
    }

    /// Opens the store on the given storage engines, without repairing damage.
    ///
    /// # Errors
    /// If the directory is not usable, or its files are damaged.
    pub fn open_on(
        dir: &Path,
        engines: &Arc<dyn Engines>,
        options: StateOptions,
    ) -> Result<Store, StoreError> {
        Store::open_with(dir, engines, options, LogStore::open_on)
    }

    fn open_with(
        dir: &Path,
        engines: &Arc<dyn Engines>,
        options: StateOptions,
        open: impl FnOnce(Arc<dyn LogEngine>, Arc<DurableIndex>, OnFatal) -> Result<LogStore, LogError>,
    ) -> Result<Store, StoreError> {
        let data_dir = DataDir::open(dir)?;
        let (log, state) = open_intact(&data_dir, engines, options, open)?;
        if has_files(&**engines) {
            log.maintain_sync_record(&data_dir.sync_record_path())?;
        }
        Ok(Store { log, state, data_dir })
    }
}

/// Opens and verifies the log and the state of a directory that is not under repair.
fn open_intact(
    data_dir: &DataDir,
    engines: &Arc<dyn Engines>,
    options: StateOptions,
    open: impl FnOnce(Arc<dyn LogEngine>, Arc<DurableIndex>, OnFatal) -> Result<LogStore, LogError>,
) -> Result<(LogStore, StateStore), StoreError> {
    if let Some(repair) = data_dir.repair() {
        return Err(StoreError::UnderRepair(repair.reason));
    }
    let durable = Arc::new(DurableIndex::default());
    let log = open_log(data_dir, &**engines, &durable, &options, open)?;
    let state = open_state(data_dir, engines, &log, &durable, options)?;
    Ok((log, state))
}

fn open_log(
    data_dir: &DataDir,
    engines: &dyn Engines,
    durable: &Arc<DurableIndex>,
    options: &StateOptions,
    open: impl FnOnce(Arc<dyn LogEngine>, Arc<DurableIndex>, OnFatal) -> Result<LogStore, LogError>,
) -> Result<LogStore, StoreError> {
    if has_files(engines) {
        damage::check_log(data_dir, engines)?;
    }
    let on_fatal = damage::with_damage_marker(&data_dir.log_dir(), &options.on_fatal);
    Ok(open(engines.open_log(&data_dir.log_dir())?, Arc::clone(durable), on_fatal)?)
}

fn open_state(
    data_dir: &DataDir,
    engines: &Arc<dyn Engines>,
    log: &LogStore,
    durable: &Arc<DurableIndex>,
    options: StateOptions,
) -> Result<StateStore, StoreError> {
    let (dir, flushed) = (data_dir.state_dir(), Arc::clone(log.flushed_index()));
    if !dir.exists() && data_dir.cluster_id().is_some() && data_dir.repair().is_none() {
        data_dir.record_damage("the state's directory is missing".into());
    }
    let on_fatal = damage::with_damage_marker(&dir, &options.on_fatal);
    let options = StateOptions { on_level: data_dir.on_level(), on_fatal, ..options };
    let state = StateStore::open(&dir, Arc::clone(engines), flushed, Arc::clone(durable), options)?;
    if has_files(&**engines) {
        damage::check_state(data_dir, &state, log)?;
    }
    // The state may be ahead of the log only right after a snapshot was installed, before the log was purged.
    let (applied, _) = state.position().map_err(StateError::from)?;
    let installed = state.current_snapshot().and_then(|snapshot| snapshot.meta().last_log_id);
    let last = log.last_log_id();
    match applied {
        Some(applied) if Some(applied) > last && Some(applied) > installed => {
            Err(StoreError::LogBehindState { applied, last })
        }
        Some(_) | None => Ok(state),
    }
}

/// Returns whether the engines use real files. The simulation's databases are in memory and cannot be
/// damaged.
fn has_files(engines: &dyn Engines) -> bool {
    engines.io_mode() == IoMode::Threads
}

impl StateOptions {
    /// Returns a JobTracker's defaults: a fatal error aborts the process, and applied entries trigger no
    /// callback.
    pub fn production() -> StateOptions {
        StateOptions {
            flush: FlushPolicy::default(),
            on_applied: Arc::new(|_| ()),
            on_level: Arc::new(|_| Ok(())),
            on_fatal: fatal::abort_process(),
        }
    }
}

impl fmt::Display for Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "node {} in {}", self.data_dir.node_id(), self.data_dir.path().display())
    }
}
