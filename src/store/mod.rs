//! Bytes on disk: the Raft log with its one thread that writes, the state with its write-behind layers, and snapshots.
//!
//! Two RocksDB databases per JobTracker. The log is synced before anything is acknowledged; the state never is per
//! entry, since the log is its write-ahead log. What holds them together: the state is never durable ahead of its own
//! log, and the log is purged only below durable state. No Raft is decided here and no job is understood here.

#[cfg(feature = "server")]
pub mod anew;
mod blocking;
mod damage;
pub mod data_dir;
pub mod encoding;
pub mod engine;
pub mod fatal;
mod files;
#[cfg(any(test, feature = "fuzzing"))]
pub(crate) mod fuzz;
pub mod log;
pub mod mem;
#[cfg(any(test, feature = "simulation"))]
pub mod mem_disk;
mod node_file;
#[cfg(feature = "server")]
mod repair;
#[cfg(feature = "server")]
mod rocks;
#[cfg(feature = "server")]
mod salvage;
#[cfg(feature = "simulation")]
mod seeded;
pub mod snapshot;
pub mod state;
#[cfg(test)]
#[cfg(feature = "server")]
mod tests;
pub mod types;

use std::fmt;
use std::path::Path;
use std::sync::Arc;

use engine::{Engines, LogEngine, Waiting};

pub use blocking::{blocking, blocking_in_place, giving_way, thread_giving_way};
pub use data_dir::{DataDir, DataDirError, DiskSpace, OnLevel, Repair};
pub use engine::DiskUsage;
pub use fatal::OnFatal;
pub use log::{FlushedIndex, LogError, LogStore};
pub use mem::MemBase;
#[cfg(feature = "server")]
pub use rocks::{RocksBase, RocksEngines};
pub use snapshot::{SnapshotChunk, SnapshotData, SnapshotReader, SnapshotReceiver, TransferError};
pub use state::{
    AppliedEntry, AppliedOutcome, DurableIndex, FlushPolicy, OnApplied, Pace, State, StateCopy, StateError,
    StateMachine, StateOptions,
};
pub use types::{
    Applied, Entry, LogId, Membership, Node, NodeId, Payload, Proposal, SnapshotMeta, StoredMembership,
    Types, Vote,
};

/// Everything that a JobTracker keeps on disk, opened and found consistent.
///
/// Before the process ends, shut the raft down, call [`State::flush`], and drop all handles.
#[derive(Debug)]
pub struct Store {
    pub log: LogStore,
    pub state: State,
    /// Dropped last: it holds the lock.
    pub data_dir: DataDir,
}

/// Why a data directory cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    #[error(transparent)]
    Log(#[from] LogError),
    #[error("the log's database cannot be opened: {0}")]
    Engine(#[from] engine::EngineError),
    #[error(transparent)]
    State(#[from] StateError),
    #[error(
        "the state has applied entry {applied}, but the log ends at {last:?}: acknowledged entries are gone"
    )]
    LogBehindState { applied: LogId, last: Option<LogId> },
    #[error("the log is purged up to entry {purged}, but the state ends at {applied:?}")]
    StateBehindLog { applied: Option<LogId>, purged: LogId },
    #[error("the log's database is missing")]
    LogMissing,
    #[error("the node found damage while it ran: {0}")]
    Marked(String),
    #[error("the node is waiting for a leader to repair it: {0}")]
    UnderRepair(String),
}

impl Store {
    /// On RocksDB, without repairing anything.
    ///
    /// # Errors
    /// If the directory is not usable, or what is in it is damaged.
    #[cfg(feature = "server")]
    pub fn open(dir: &Path, options: StateOptions) -> Result<Store, StoreError> {
        Store::open_on(dir, &(Arc::new(RocksEngines) as Arc<dyn Engines>), options)
    }

    /// # Errors
    /// If the directory is not usable, or what is in it is damaged.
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
            log.keep_sync_record(&data_dir.sync_record())?;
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
) -> Result<(LogStore, State), StoreError> {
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
    let on_fatal = damage::marking(&data_dir.log_dir(), &options.on_fatal);
    Ok(open(engines.open_log(&data_dir.log_dir())?, Arc::clone(durable), on_fatal)?)
}

fn open_state(
    data_dir: &DataDir,
    engines: &Arc<dyn Engines>,
    log: &LogStore,
    durable: &Arc<DurableIndex>,
    options: StateOptions,
) -> Result<State, StoreError> {
    let (dir, flushed) = (data_dir.state_dir(), Arc::clone(log.flushed_index()));
    if !dir.exists() && data_dir.cluster_id().is_some() && data_dir.repair().is_none() {
        data_dir.note_damage("the state's directory is missing".into());
    }
    let on_fatal = damage::marking(&dir, &options.on_fatal);
    let options = StateOptions { on_level: data_dir.on_level(), on_fatal, ..options };
    let state = State::open(&dir, Arc::clone(engines), flushed, Arc::clone(durable), options)?;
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

/// The simulation's databases are in memory, where nothing damages them.
fn has_files(engines: &dyn Engines) -> bool {
    engines.waiting() == Waiting::Threads
}

impl StateOptions {
    /// The defaults of a JobTracker: a failure ends the process, nobody waits for entries.
    pub fn production() -> StateOptions {
        StateOptions {
            flush: FlushPolicy::default(),
            on_applied: Arc::new(|_| ()),
            on_level: Arc::new(|_| Ok(())),
            on_fatal: fatal::end_process(),
        }
    }
}

impl fmt::Display for Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "node {} in {}", self.data_dir.node_id(), self.data_dir.path().display())
    }
}
