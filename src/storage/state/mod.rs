//! Persists the replicated state: the state machine, its write buffers and its snapshots.
//!
//! Applying an entry changes only memory. The flusher thread writes sealed buffers to disk once their log
//! entries are durable. After a restart the state is at its last flush, and openraft replays the log from
//! there. A snapshot is made durable before it gets its final name. Installing a snapshot switches to a new
//! database by atomically replacing the `CURRENT` file.
//!
//! ```text
//! state/CURRENT      names the generation in use
//! state/db-3/        a generation: one RocksDB database
//! state/snap-7/      the current snapshot
//! state/building-8/  a snapshot that is being built
//! state/recv-9/      a snapshot that is being received
//! ```

mod applied_feed;
mod apply_timings;
#[cfg(feature = "server")]
mod bootstrap;
mod checkpoint;
mod compaction;
mod consistent_read;
mod directory;
mod durable_index;
mod flush_priority;
mod flusher;
mod index_builder;
mod machine_lock;
mod openraft_adapter;
pub(super) mod raft_metadata;
mod snapshots;

use std::fmt;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;
use raftsman_fault_injection::failpoint::failpoint;
use raftsman_state_machine::{BaseError, Command, Envelope, StateMachine};
use tokio::sync::{Semaphore, broadcast};
use tokio::time::Instant;

use self::applied_feed::AppliedFeed;
use self::apply_timings::RecentTimings;
use self::directory::{OpenedStateDir, StateDir, SubdirKind};
use self::flusher::{Flusher, Shared};
use self::index_builder::IndexBuilder;
use self::raft_metadata::AppliedPosition;
use super::blocking::blocking_in_place;
use super::data_dir::OnLevel;
use super::engine::{DiskUsage, Engines};
use super::fatal::OnFatal;
use super::log::FlushedIndex;
use super::snapshot::{SnapshotData, SnapshotReceiver};
use super::types::{Applied, Entry, Payload};

pub use applied_feed::{AppliedEntry, AppliedOutcome};
pub use apply_timings::ApplyTimings;
#[cfg(feature = "server")]
pub(super) use bootstrap::load_state;
pub use checkpoint::StateCheckpoint;
#[cfg(feature = "server")]
pub(super) use directory::discard_tables;
pub use durable_index::DurableIndex;
pub use flusher::FlushPolicy;
pub use machine_lock::MachineLock;
pub use openraft_adapter::{SnapshotBuilder, StateMachineAdapter};

/// Entries above this size are applied as blocking work. An entry of this size takes at most about 8 ms, with small jobs.
const SLOW_ENTRY_BYTES: usize = 256 << 10;

/// Called on every node for each applied entry, in log order, after its changes are visible in the state
/// machine. It must be fast. Installing a snapshot calls it once, with only the snapshot's last index.
pub type OnApplied = Arc<dyn Fn(&Applied) + Send + Sync>;

/// An error while opening or replacing the state.
#[derive(Debug, thiserror::Error)]
pub enum StateError {
    #[error("I/O error in the state directory: {0}")]
    Io(#[from] io::Error),
    #[error(transparent)]
    Base(#[from] BaseError),
    #[error("the state directory contains {0}, but no CURRENT file that names the active generation")]
    NoCurrent(String),
    #[error("the state's CURRENT file names {0:?}, which is not an existing generation")]
    NoGeneration(String),
    #[error("the snapshot's contents do not match its metadata")]
    PositionMismatch,
}

/// The flush policy and the callbacks of a state store.
#[derive(Clone)]
pub struct StateOptions {
    pub flush: FlushPolicy,
    pub on_applied: OnApplied,
    /// When the state is opened in a data directory, that directory's callback replaces this one.
    pub on_level: OnLevel,
    pub on_fatal: OnFatal,
}

/// A shared handle to the persistent state. Dropping the last clone stops the flusher and closes the
/// database.
#[derive(Clone, Debug)]
pub struct StateStore {
    inner: Arc<Inner>,
}

struct Inner {
    // These two are dropped first, because they join threads that use the other fields.
    _flusher: Flusher,
    index_builder: Mutex<IndexBuilder>,
    shared: Arc<Shared>,
    engines: Arc<dyn Engines>,
    directory: StateDir,
    current_snapshot: Mutex<Option<SnapshotData>>,
    /// Why the newest snapshot was dropped when the state was opened.
    dropped_snapshot: Option<String>,
    /// Held while a snapshot is built or installed.
    snapshot_work: Mutex<()>,
    on_applied: OnApplied,
    on_level: OnLevel,
    feed: AppliedFeed,
    timings: RecentTimings,
    /// Limits the number of concurrent large reads.
    read_permits: Semaphore,
    /// Limits the reads that jobs wait for. They have their own permits, so that they never queue behind a large read.
    job_read_permits: Semaphore,
    /// Allows only one checkpoint at a time.
    checkpoint_permit: Arc<Semaphore>,
}

impl StateStore {
    /// Opens or creates the state in `dir`. Write buffers are written only once `log` covers them, and
    /// `durable_index` is raised as they become durable.
    ///
    /// # Errors
    /// If the directory or its database cannot be read.
    pub fn open(
        dir: &Path,
        engines: Arc<dyn Engines>,
        log: Arc<FlushedIndex>,
        durable: Arc<DurableIndex>,
        options: StateOptions,
    ) -> Result<StateStore, StateError> {
        let OpenedStateDir { directory, base, snapshot, dropped_snapshot } = StateDir::open(dir, &*engines)?;
        if let Some(snapshot) = &snapshot {
            snapshot.enable_verification(&engines, &options.on_fatal);
        }
        if let (Some(applied), _) = raft_metadata::read(&*base)? {
            durable.raise(applied.index);
        }
        let machine = StateMachine::open(Arc::clone(&base).as_base())?;
        (options.on_level)(machine.feature_level())?;
        let shared = Arc::new(Shared::new(machine, base, log, durable, options.flush, options.on_fatal));
        let index_builder = IndexBuilder::start(&shared.machine.read(), engines.io_mode())?;
        let flusher = Flusher::start(Arc::clone(&shared), engines.io_mode())?;
        let inner = Inner {
            _flusher: flusher,
            index_builder: Mutex::new(index_builder),
            shared,
            engines,
            directory,
            current_snapshot: Mutex::new(snapshot),
            dropped_snapshot,
            snapshot_work: Mutex::new(()),
            on_applied: options.on_applied,
            on_level: options.on_level,
            feed: AppliedFeed::new(),
            timings: RecentTimings::default(),
            read_permits: consistent_read::read_permits(),
            job_read_permits: consistent_read::read_permits(),
            checkpoint_permit: Arc::new(Semaphore::new(1)),
        };
        Ok(StateStore { inner: Arc::new(inner) })
    }

    /// Returns the state machine, for reading a few rows. Holding the lock blocks `apply`, so never hold it
    /// across an await.
    pub fn machine(&self) -> &Arc<MachineLock> {
        &self.inner.shared.machine
    }

    /// Returns the resource usage of the state database.
    pub fn usage(&self) -> DiskUsage {
        self.inner.shared.base().usage()
    }

    /// Returns the number of rows written since the database was opened, including deletions.
    pub fn rows_written(&self) -> u64 {
        self.inner.shared.rows_written()
    }

    /// Returns the index of the last entry whose effects survive a power cut.
    pub fn durable_index(&self) -> Option<u64> {
        self.inner.shared.poll_flush();
        self.inner.shared.durable.get()
    }

    /// Subscribes to all entries applied from now on, in log order. Installing a snapshot produces no
    /// entries.
    pub fn watch_entries(&self) -> broadcast::Receiver<AppliedEntry> {
        self.inner.feed.subscribe()
    }

    /// Returns the timings of a recently applied entry.
    pub fn apply_timings(&self, index: u64) -> Option<ApplyTimings> {
        self.inner.timings.get(index)
    }

    /// The last applied log id and the last membership.
    ///
    /// # Errors
    /// If the disk fails.
    pub fn position(&self) -> Result<AppliedPosition, BaseError> {
        raft_metadata::current(&self.inner.shared.machine.read())
    }

    /// Makes all applied entries durable, so that a restart has few entries to replay.
    ///
    /// # Errors
    /// If the disk fails, or the state is closed.
    pub async fn flush(&self) -> io::Result<()> {
        self.inner.shared.flush().await
    }

    /// Creates a receiver for a snapshot that another JobTracker is about to send.
    ///
    /// # Errors
    /// If the receiver's directory cannot be created.
    pub fn receive_snapshot(&self) -> io::Result<SnapshotReceiver> {
        SnapshotReceiver::new(
            self.inner.directory.allocate_path(SubdirKind::Receiving),
            Arc::clone(&self.inner.engines),
        )
    }

    pub fn current_snapshot(&self) -> Option<SnapshotData> {
        self.inner.current_snapshot.lock().clone()
    }

    pub(super) fn dropped_snapshot(&self) -> Option<&str> {
        self.inner.dropped_snapshot.as_deref()
    }

    /// Installs the snapshot if the tables are behind it, then verifies every row. Call it before any entry is applied.
    pub(super) fn verify(&self) -> Result<(), StateError> {
        let (applied, _) = self.position()?;
        if let Some(snapshot) = self.current_snapshot().filter(|it| it.meta().last_log_id > applied) {
            self.install(snapshot.meta(), &snapshot)?;
        }
        Ok(super::damage::read_all(&*self.inner.shared.base().as_base())?)
    }

    /// Returns the adapter through which openraft drives the state.
    pub fn state_machine(&self) -> StateMachineAdapter {
        StateMachineAdapter::new(self.clone())
    }

    /// Applies one entry, after waiting for space in the write buffers.
    async fn apply(&self, entry: &Entry) -> io::Result<Applied> {
        let shared = &self.inner.shared;
        let committed = Instant::now();
        shared.wait_until(|| shared.has_capacity()).await?;
        let capacity_available = Instant::now();
        if let Some(level) = raised_level(entry) {
            (self.inner.on_level)(level)?;
        }
        failpoint("state::before_apply");
        let applied = if is_slow_to_apply(entry, &shared.machine) {
            blocking_in_place(|| self.apply_now(entry))
        } else {
            self.apply_now(entry)
        }?;
        failpoint("state::after_apply");
        let synced = shared.log.synced_at(applied.index);
        self.inner.timings.record(
            applied.index,
            ApplyTimings { synced, committed, capacity_available, applied: Instant::now() },
        );
        // Only this task changes the tables, so the digest is still the one after this entry.
        self.inner.feed.publish(entry, &applied, || shared.machine.read().digest());
        (self.inner.on_applied)(&applied);
        Ok(applied)
    }

    /// Applies an entry synchronously. A disk error or a panic is fatal, because continuing would leave this
    /// replica behind or with a partially applied entry.
    fn apply_now(&self, entry: &Entry) -> io::Result<Applied> {
        let result = catch_unwind(AssertUnwindSafe(|| self.inner.shared.apply(entry)));
        let result = result.unwrap_or_else(|_| Err(BaseError::Storage("the state machine panicked".into())));
        result.map_err(|error| {
            let why = format!("failed to apply entry {}: {error}", entry.log_id);
            (self.inner.shared.on_fatal)(&why);
            io::Error::other(why)
        })
    }
}

impl Shared {
    fn apply(&self, entry: &Entry) -> Result<Applied, BaseError> {
        let mut machine = self.machine.write();
        let index = entry.log_id.index;
        let applied = match &entry.payload {
            Payload::Normal(proposal) => machine.apply(index, proposal.entry())?,
            Payload::Blank => skip(&mut machine, index),
            Payload::Membership(membership) => {
                let applied = skip(&mut machine, index);
                raft_metadata::put_membership(&mut machine, entry.log_id, membership);
                applied
            }
        };
        raft_metadata::put_applied(&mut machine, entry.log_id);
        if machine.active_bytes() >= self.policy.seal_bytes {
            self.seal(&mut machine);
        }
        Ok(applied)
    }
}

/// Returns the feature level to which an entry raises the cluster, if any.
fn raised_level(entry: &Entry) -> Option<u32> {
    let Payload::Normal(proposal) = &entry.payload else { return None };
    let to = |it: &Envelope| if let Command::RaiseLevel(raise) = &it.command { Some(raise.to) } else { None };
    proposal.entry().commands.iter().filter_map(to).max()
}

/// Returns whether applying the entry may take long enough to delay heartbeats on the same thread.
fn is_slow_to_apply(entry: &Entry, machine: &MachineLock) -> bool {
    let Payload::Normal(proposal) = &entry.payload else { return false };
    proposal.bytes().len() > SLOW_ENTRY_BYTES || machine.read().reads_many_rows(proposal.entry())
}

/// Advances past a blank or membership entry. The very first entry has index 0, at which a new state machine
/// already starts.
fn skip(machine: &mut StateMachine, index: u64) -> Applied {
    if index > 0 {
        machine.skip(index);
    }
    Applied { index, ..Applied::default() }
}

impl fmt::Debug for Inner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Inner")
            .field("shared", &self.shared)
            .field("directory", &self.directory)
            .finish_non_exhaustive()
    }
}

impl fmt::Debug for StateOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StateOptions").field("flush", &self.flush).finish_non_exhaustive()
    }
}
