//! The storage engine traits: one key-value database for the Raft log and one for the state.
//!
//! RocksDB and the simulation's in-memory disk both implement them. All code above these traits is shared,
//! including checksums, gap detection, write buffers, snapshots, and the ordering of fsync and
//! acknowledgement.

use std::fmt;
use std::io;
use std::ops::Add;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use raftsman_state_machine::{BaseError, BaseStore, RawRow, WriteBuffer};

/// A failure of the log database. It stops the node.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct EngineError(pub String);

/// The memory and disk usage of a database.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskUsage {
    pub memtable_bytes: u64,
    pub block_cache_bytes: u64,
    /// The total size of the SST and blob files.
    pub sst_bytes: u64,
    /// The estimated number of bytes that are waiting for compaction.
    pub pending_compaction_bytes: u64,
}

impl Add for DiskUsage {
    type Output = DiskUsage;
    fn add(self, other: DiskUsage) -> DiskUsage {
        DiskUsage {
            memtable_bytes: self.memtable_bytes + other.memtable_bytes,
            block_cache_bytes: self.block_cache_bytes + other.block_cache_bytes,
            sst_bytes: self.sst_bytes + other.sst_bytes,
            pending_compaction_bytes: self.pending_compaction_bytes + other.pending_compaction_bytes,
        }
    }
}

/// The result of comparing an open database with its directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FileCheck {
    Complete,
    /// The WAL was deleted. Its records were still in memory and are durable again.
    WalReplaced,
    /// This file was deleted and cannot be written again.
    Missing(PathBuf),
}

/// The keys between two inclusive bounds, which are compacted together. `None` means unbounded.
pub type CompactionRange = (Option<Vec<u8>>, Option<Vec<u8>>);

/// One operation of a write batch.
#[derive(Clone, Copy, Debug)]
pub enum Change<'a> {
    Put(&'a [u8], &'a [u8]),
    Delete(&'a [u8]),
    /// Deletes from the first key (inclusive) to the second key (exclusive).
    DeleteRange(&'a [u8], &'a [u8]),
}

/// A key and its value.
pub type Record = (Box<[u8]>, Bytes);

/// Records in key order.
pub type Records<'a> = Box<dyn Iterator<Item = Result<Record, EngineError>> + 'a>;

/// The database that stores the Raft log. Writes are readable immediately and become durable with the next
/// sync.
pub trait LogEngine: fmt::Debug + Send + Sync + 'static {
    /// # Errors
    /// If the disk fails.
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, EngineError>;

    /// Writes the changes atomically.
    ///
    /// # Errors
    /// If the disk fails.
    fn write(&self, changes: &[Change<'_>]) -> Result<(), EngineError>;

    /// Iterates over the records with `from <= key < to`.
    fn scan(&self, from: &[u8], to: &[u8]) -> Records<'_>;

    /// Blocks until all earlier writes are durable.
    ///
    /// # Errors
    /// If the disk fails.
    fn sync(&self) -> Result<(), EngineError>;

    /// Allows the engine to free the disk space of a key range that will never be read again.
    fn free_range(&self, from: &[u8], to: &[u8]);

    /// Frees the space that the last [`LogEngine::free_range`] left for a later compaction, if any.
    fn compact_freed_range(&self) {}

    /// Looks for files that another process has deleted.
    ///
    /// # Errors
    /// If the directory cannot be read, or the disk fails.
    fn check_files(&self) -> io::Result<FileCheck> {
        Ok(FileCheck::Complete)
    }

    /// Returns the database's resource usage, or zeros if the engine does not report it.
    fn usage(&self) -> DiskUsage {
        DiskUsage::default()
    }

    /// Returns an asynchronous sync function if syncs take simulated time. The log writer then runs as a task
    /// instead of a thread.
    fn async_sync(&self) -> Option<SyncTask> {
        None
    }
}

/// Starts a sync of all earlier writes.
pub type SyncTask = Box<dyn Fn() -> BoxFuture<'static, Result<(), EngineError>> + Send>;

/// The database of one generation of the state. A write is durable only after a flush; until then it is
/// recovered from the Raft log.
pub trait StateEngine: BaseStore {
    /// Returns the space of a simulated disk, which replaces that of the real file system.
    fn simulated_space(&self) -> Option<DiskSpace> {
        None
    }

    /// Writes a write buffer to the memtable as one batch, which is fast for small buffers.
    ///
    /// # Errors
    /// If the disk fails.
    fn write(&self, layer: &WriteBuffer) -> Result<(), BaseError>;

    /// Writes a write buffer as sorted SST files, which takes a fraction of the work for large buffers. On
    /// return, this buffer and all earlier writes are durable.
    ///
    /// # Errors
    /// If the disk fails.
    fn write_durably(&self, layer: &WriteBuffer) -> Result<(), BaseError>;

    /// Makes everything written so far durable.
    ///
    /// # Errors
    /// If the disk fails.
    fn flush(&self) -> Result<(), BaseError>;

    /// Starts a background flush of all earlier writes. Poll [`StateEngine::is_flush_complete`] for its
    /// completion.
    ///
    /// # Errors
    /// If the disk fails.
    fn begin_flush(&self) -> Result<(), BaseError>;

    /// Returns whether all started flushes have completed.
    ///
    /// # Errors
    /// If the disk fails.
    fn is_flush_complete(&self) -> Result<bool, BaseError>;

    /// Bulk-loads rows, in key order, into an empty database. They are durable on return.
    ///
    /// # Errors
    /// If the disk fails, or the iterator yields an error.
    fn load(&self, _rows: &mut dyn Iterator<Item = Result<RawRow, BaseError>>) -> Result<(), BaseError> {
        Err(BaseError::Storage("this storage engine does not support bulk loading".into()))
    }

    /// Flushes the database and creates a checkpoint of it in the new directory `to`.
    ///
    /// # Errors
    /// If the disk fails.
    fn checkpoint(&self, to: &Path) -> Result<(), BaseError>;

    /// Returns the database's resource usage, or zeros if the engine does not report it.
    fn usage(&self) -> DiskUsage {
        DiskUsage::default()
    }

    /// # Errors
    /// If any read has found corruption.
    fn check_reads(&self) -> Result<(), BaseError> {
        Ok(())
    }

    /// Looks for files that another process has deleted.
    ///
    /// # Errors
    /// If the directory cannot be read, or the disk fails.
    fn check_files(&self) -> io::Result<FileCheck> {
        Ok(FileCheck::Complete)
    }

    /// Splits all keys into ranges that can each be compacted in little time and space.
    ///
    /// # Errors
    /// If the disk fails.
    fn compaction_ranges(&self) -> Result<Vec<CompactionRange>, BaseError> {
        Ok(Vec::new())
    }

    /// Removes the deleted rows in `range` from the files. Does nothing and returns `false` if that might
    /// write more than `bytes_max`.
    ///
    /// # Errors
    /// If the disk fails.
    fn compact(&self, _range: &CompactionRange, _bytes_max: u64) -> Result<bool, BaseError> {
        Ok(true)
    }

    /// Pauses or resumes the compactions that the engine starts by itself.
    fn pause_automatic_compactions(&self, _paused: bool) {}

    /// Returns a future that takes as long as a write or flush would block, if the disk runs on simulated
    /// time. The flusher task awaits it before each of them.
    fn simulated_delay(&self) -> Option<BoxFuture<'static, ()>> {
        None
    }

    /// Marks this generation as replaced. Its directory is deleted when the last reader is dropped.
    fn mark_obsolete(&self);

    /// Converts the engine to the read-only interface that the state machine uses.
    fn as_base(self: Arc<Self>) -> Arc<dyn BaseStore>;
}

/// Opens the log and state databases.
pub trait Engines: fmt::Debug + Send + Sync + 'static {
    /// # Errors
    /// If the database cannot be opened or created.
    fn open_log(&self, dir: &Path) -> Result<Arc<dyn LogEngine>, EngineError>;

    /// Opens the log without recovering or creating anything.
    ///
    /// # Errors
    /// If the database cannot be opened.
    fn read_log(&self, dir: &Path) -> Result<Arc<dyn LogEngine>, EngineError> {
        self.open_log(dir)
    }

    /// # Errors
    /// If the database cannot be opened or created.
    fn open_state(&self, dir: &Path) -> Result<Arc<dyn StateEngine>, BaseError>;

    /// Opens a state database read-only, for example a snapshot, which must not change.
    ///
    /// # Errors
    /// If the database cannot be opened.
    fn read_state(&self, dir: &Path) -> Result<Arc<dyn BaseStore>, BaseError>;

    /// Returns whether background I/O runs on threads or on tasks of the current runtime.
    fn io_mode(&self) -> IoMode;
}

/// The available and total space of a file system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskSpace {
    pub free_bytes: u64,
    pub total_bytes: u64,
}

/// How the store runs its background I/O.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IoMode {
    Threads,
    /// Used by the simulation: nothing blocks, and the runtime provides the time.
    Tasks,
}
