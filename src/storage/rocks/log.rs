//! Stores the Raft log in RocksDB, in one column family whose WAL is synced on demand.
//!
//! An entry goes to the WAL, and later to a blob file where it stays until it is purged. A large batch skips the
//! WAL and goes to its blob file at once. Compaction rewrites only the keys. This matters because an fsync has
//! to wait for any other writes and file deletions in progress.

use std::fmt;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::thread::{self, JoinHandle};

use bytes::Bytes;
use parking_lot::Mutex;
use raftsman_platform::FileShares;
use rocksdb::{
    DB, DBCompressionType, DBRecoveryMode, Env, IteratorMode, LogLevel, Options, ReadOptions, WriteBatch,
    WriteOptions,
};

use super::purged_ranges::KeyRange;
use super::{MANIFEST_BYTES_MAX, SST_PARTITION_BY_TABLE, file_check, max_open_files, usage, wal_headers};
use crate::engine::{Change, DiskUsage, EngineError, FileCheck, LogEngine, Records};

/// The largest size of memtables and files. Writing a 64 MiB file, or deleting one on a file system with discard
/// enabled, stalls every fsync for tenths of a second. With small files, fsyncs can run in between.
const FILE_BYTES: usize = 8 << 20;
/// The number of memtables that may wait in memory while the disk is behind.
const MEMTABLES_MAX: i32 = 32;
/// Records of at least this size are stored in blob files. The vote and the other metadata must be smaller:
/// they are long-lived, and would keep their blob file and all later ones from being deleted.
const BLOB_BYTES_MIN: u64 = 256;
/// A batch of this size is flushed instead of written to the WAL. That halves its bytes, but takes several fsyncs.
const FLUSHED_BATCH_BYTES_MIN: usize = 512 << 10;

pub(super) struct RocksLog {
    db: Arc<DB>,
    /// The most recently started thread that deletes purged files.
    remover: Mutex<Option<JoinHandle<()>>>,
    /// The most recently freed range, until it is compacted.
    freed: Mutex<Option<KeyRange>>,
}

impl RocksLog {
    pub(super) fn open(dir: &Path) -> Result<RocksLog, EngineError> {
        prepare(dir)?;
        Ok(RocksLog {
            db: Arc::new(DB::open(&options(), dir).map_err(engine_error)?),
            remover: Mutex::default(),
            freed: Mutex::default(),
        })
    }

    pub(super) fn open_for_reading(dir: &Path) -> Result<RocksLog, EngineError> {
        prepare(dir)?;
        let mut options = options();
        options.create_if_missing(false);
        let db = DB::open_for_read_only(&options, dir, false).map_err(engine_error)?;
        Ok(RocksLog { db: Arc::new(db), remover: Mutex::default(), freed: Mutex::default() })
    }

    fn wait_for_remover(&self) {
        if let Some(remover) = self.remover.lock().take() {
            remover
                .join()
                .unwrap_or_else(|_| raftsman_log::error!("the thread that removes purged files panicked"));
        }
    }
}

impl LogEngine for RocksLog {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        Ok(self.db.get(key).map_err(engine_error)?.map(Bytes::from))
    }

    fn write(&self, changes: &[Change<'_>]) -> Result<(), EngineError> {
        let mut batch = WriteBatch::default();
        for change in changes {
            match change {
                Change::Put(key, value) => batch.put(key, value),
                Change::Delete(key) => batch.delete(key),
                Change::DeleteRange(from, to) => batch.delete_range(*from, *to),
            }
        }
        if batch.size_in_bytes() < FLUSHED_BATCH_BYTES_MIN {
            return self.db.write(batch).map_err(engine_error);
        }
        let mut without_wal = WriteOptions::default();
        without_wal.disable_wal(true);
        self.db.write_opt(batch, &without_wal).map_err(engine_error)?;
        // The flush must precede the next write. Otherwise a crash could lose this batch and keep that one.
        self.db.flush().map_err(engine_error)
    }

    fn scan(&self, from: &[u8], to: &[u8]) -> Records<'_> {
        let mut options = ReadOptions::default();
        options.set_iterate_lower_bound(from);
        options.set_iterate_upper_bound(to);
        let records = self.db.iterator_opt(IteratorMode::Start, options);
        Box::new(
            records.map(|record| record.map(|(key, value)| (key, Bytes::from(value))).map_err(engine_error)),
        )
    }

    fn usage(&self) -> DiskUsage {
        usage(&self.db)
    }

    fn sync(&self) -> Result<(), EngineError> {
        self.db.flush_wal(true).map_err(engine_error)
    }

    /// Deletes the files on a separate thread, because they hold hundreds of megabytes and the caller is the
    /// log writer thread.
    fn free_range(&self, from: &[u8], to: &[u8]) {
        let log_failure = |error: &dyn fmt::Display| {
            raftsman_log::warn!(%error, "failed to delete purged log files; they remain until the next compaction");
        };
        *self.freed.lock() = Some((from.to_vec(), to.to_vec()));
        let (db, from, to) = (Arc::clone(&self.db), from.to_vec(), to.to_vec());
        let remove = move || db.delete_file_in_range(from, to).unwrap_or_else(|error| log_failure(&error));
        // Run one deletion at a time. Purges are minutes apart, so this rarely waits.
        self.wait_for_remover();
        let remover = thread::Builder::new().name("log-purge".into()).spawn(remove);
        *self.remover.lock() = remover.inspect_err(|error| log_failure(error)).ok();
    }

    /// `free_range` deletes neither files of level 0 nor files that also have a later entry. They keep their
    /// blob files alive.
    fn compact_freed_range(&self) {
        let Some((from, to)) = self.freed.lock().take() else { return };
        self.db.compact_range(Some(from), Some(to));
    }

    fn check_files(&self) -> io::Result<FileCheck> {
        file_check::check(&self.db, || file_check::replace_wal(&self.db))
    }
}

impl Drop for RocksLog {
    /// Ensures that the database is closed on return, so that it can be opened again.
    fn drop(&mut self) {
        self.wait_for_remover();
    }
}

impl fmt::Debug for RocksLog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("RocksLog").field(&self.db.path()).finish()
    }
}

/// Writes a new manifest for the files in `dir`. Entries may be missing afterwards.
pub(in super::super) fn reconstruct_log(dir: &Path) -> Result<(), EngineError> {
    prepare(dir)?;
    let mut options = options();
    // RocksDB's repair does not register blob files.
    options.set_enable_blob_files(false);
    DB::repair(&options, dir).map_err(engine_error)
}

fn prepare(dir: &Path) -> Result<(), EngineError> {
    wal_headers::invalidate_recycled(dir).map_err(|error| EngineError(format!("{}: {error}", dir.display())))
}

fn engine_error(error: rocksdb::Error) -> EngineError {
    EngineError(error.into_string())
}

pub(super) fn options() -> Options {
    let mut options = Options::default();
    options.create_if_missing(true);
    options.set_compression_type(DBCompressionType::None);
    // A flush slows the syncs of its node. With equal memtables, all replicas would flush at the same entry.
    options.set_write_buffer_size(fastrand::usize(FILE_BYTES / 2..=FILE_BYTES));
    options.set_max_write_buffer_number(MEMTABLES_MAX);
    options.set_target_file_size_base(FILE_BYTES as u64);
    options.set_enable_blob_files(true);
    options.set_min_blob_size(BLOB_BYTES_MIN);
    options.set_avoid_unnecessary_blocking_io(true);
    // Entries are purged before they would need compaction. A late compaction trigger and high limits keep
    // appends from stalling.
    options.set_level_zero_file_num_compaction_trigger(8);
    options.set_level_zero_slowdown_writes_trigger(64);
    options.set_level_zero_stop_writes_trigger(128);
    options.set_max_background_jobs(2);
    // The log and the state share RocksDB's threads, and each uses one per pool. Appends must not wait for the state's work.
    let mut threads = Env::new().expect("RocksDB's default environment exists");
    threads.set_high_priority_background_threads(2);
    threads.set_low_priority_background_threads(2);
    options.set_bytes_per_sync(1 << 20);
    options.set_max_open_files(max_open_files(FileShares::now().log));
    options.set_max_manifest_file_size(MANIFEST_BYTES_MAX);
    options.set_keep_log_file_num(2);
    options.set_log_level(LogLevel::Error);
    options.set_wal_recovery_mode(DBRecoveryMode::PointInTime);
    // The metadata changes with every batch. If it shared a file with entries, each compaction of it would
    // rewrite them too.
    options
        .get_options_from_string(SST_PARTITION_BY_TABLE)
        .expect("this RocksDB version supports the SST partitioner option")
}

#[cfg(test)]
mod tests {
    use super::*;

    const RECORD_BYTES: usize = 64 << 10;

    fn key(index: u64) -> Vec<u8> {
        [&b"e"[..], &index.to_be_bytes()].concat()
    }

    /// Returns the sorted names of the blob files.
    fn blobs(dir: &Path) -> Vec<String> {
        let names = crate::files::names(dir).unwrap().into_iter();
        names.filter(|name| name.ends_with(".blob")).collect()
    }

    #[test]
    fn large_batch_is_written_once_and_survives_a_crash_between_small_ones() {
        let dir = tempfile::tempdir().unwrap();
        let log = RocksLog::open(dir.path()).unwrap();
        let records = [vec![1; 100], vec![2; FLUSHED_BATCH_BYTES_MIN], vec![3; 100]];
        for (index, record) in (0..).zip(&records) {
            log.write(&[Change::Put(&key(index), record)]).unwrap();
            log.sync().unwrap();
        }
        // A copy of the open database has what a crash would leave.
        let crashed = tempfile::tempdir().unwrap();
        let mut wal_bytes = 0;
        for name in crate::files::names(dir.path()).unwrap() {
            // An obsolete file may be deleted concurrently.
            let bytes = std::fs::copy(dir.path().join(&name), crashed.path().join(&name)).unwrap_or(0);
            wal_bytes += if name.ends_with(".log") { bytes } else { 0 };
        }
        assert!(wal_bytes < 1_000, "the WAL has {wal_bytes} bytes");
        let log = RocksLog::open(crashed.path()).unwrap();
        assert!(log.scan(b"e", b"f").map(|found| found.unwrap().1).eq(records));
    }

    #[test]
    fn compaction_does_not_rewrite_entries_and_purge_deletes_blob_files() {
        let dir = tempfile::tempdir().unwrap();
        let log = RocksLog::open(dir.path()).unwrap();
        let record = vec![7; RECORD_BYTES];
        log.write(&[Change::Put(b"mv", b"a vote that stays")]).unwrap();
        for index in 0..60_u64 {
            log.write(&[Change::Put(&key(index), &record), Change::Put(b"mc", &index.to_be_bytes())])
                .unwrap();
            if index % 10 == 9 {
                log.db.flush().unwrap();
            }
            if index == 29 {
                log.db.compact_range::<&[u8], &[u8]>(None, None);
            }
        }
        let written = blobs(dir.path());
        log.db.compact_range::<&[u8], &[u8]>(None, None);
        assert_eq!((blobs(dir.path()), written.len()), (written.clone(), 6));
        assert!(log.usage().sst_bytes > 60 * RECORD_BYTES as u64, "the usage must include blob files");

        log.write(&[Change::DeleteRange(&key(0), &key(30))]).unwrap();
        log.free_range(&key(0), &key(29));
        drop(log);
        let log = RocksLog::open(dir.path()).unwrap();
        assert_eq!(blobs(dir.path()), written[3..]);
        let left: Vec<_> = log.scan(b"e", b"f").map(|found| found.unwrap()).collect();
        assert!(left.len() == 30 && left.iter().all(|(_, found)| *found == record));
        assert!(log.get(b"mv").unwrap().is_some());
    }
}
