//! The log's records in RocksDB: one column family, its write-ahead log synced on demand.
//!
//! An entry goes to disk twice: into the write-ahead log, and into a blob file where it stays until it is purged. Only its key is
//! merged. What else is written or removed meanwhile, a sync waits behind.

use std::fmt;
use std::path::Path;
use std::sync::Arc;
use std::thread::{self, JoinHandle};

use bytes::Bytes;
use parking_lot::Mutex;
use rocksdb::{
    DB, DBCompressionType, DBRecoveryMode, IteratorMode, LogLevel, Options, ReadOptions, WriteBatch,
};

use super::{MANIFEST_BYTES_MAX, ONE_TABLE_A_FILE, files, headers, usage};
use crate::process::FileShares;
use crate::store::engine::{Change, DiskUsage, EngineError, LogEngine, Records};

/// The size of its files. To write one of 64 MiB, or to remove one where the file system discards, holds up every sync for tenths of
/// a second; between small ones syncs have their turn.
const FILE_BYTES: usize = 8 << 20;
/// What may wait in memory for a disk that is behind.
const BUFFERS: i32 = 32;
/// From this size on a record lies in a blob file. The vote and the other marks must be smaller: they stay for long, and so would
/// their file and all later ones.
const BLOB_BYTES_MIN: u64 = 256;

pub(super) struct RocksLog {
    db: Arc<DB>,
    /// Who removes purged files, or did so last.
    remover: Mutex<Option<JoinHandle<()>>>,
}

impl RocksLog {
    pub(super) fn open(dir: &Path) -> Result<RocksLog, EngineError> {
        prepare(dir)?;
        Ok(RocksLog { db: Arc::new(DB::open(&options(), dir).map_err(failed)?), remover: Mutex::default() })
    }

    pub(super) fn open_for_reading(dir: &Path) -> Result<RocksLog, EngineError> {
        prepare(dir)?;
        let mut options = options();
        options.create_if_missing(false);
        let db = DB::open_for_read_only(&options, dir, false).map_err(failed)?;
        Ok(RocksLog { db: Arc::new(db), remover: Mutex::default() })
    }

    fn wait_for_remover(&self) {
        if let Some(remover) = self.remover.lock().take() {
            remover
                .join()
                .unwrap_or_else(|_| tracing::error!("the thread that removes purged files panicked"));
        }
    }
}

impl LogEngine for RocksLog {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        Ok(self.db.get(key).map_err(failed)?.map(Bytes::from))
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
        self.db.write(batch).map_err(failed)
    }

    fn scan(&self, from: &[u8], to: &[u8]) -> Records<'_> {
        let mut options = ReadOptions::default();
        options.set_iterate_lower_bound(from);
        options.set_iterate_upper_bound(to);
        let records = self.db.iterator_opt(IteratorMode::Start, options);
        Box::new(records.map(|record| record.map(|(key, value)| (key, Bytes::from(value))).map_err(failed)))
    }

    fn usage(&self) -> DiskUsage {
        usage(&self.db)
    }

    fn sync(&self) -> Result<(), EngineError> {
        self.db.flush_wal(true).map_err(failed)
    }

    /// On a thread of its own: it is hundreds of megabytes, and who asks is the one who syncs.
    fn give_back(&self, from: &[u8], to: &[u8]) {
        let kept = |error: &dyn fmt::Display| {
            tracing::warn!(%error, "purged files of the log are kept until the next compaction");
        };
        let (db, from, to) = (Arc::clone(&self.db), from.to_vec(), to.to_vec());
        let remove = move || db.delete_file_in_range(from, to).unwrap_or_else(|error| kept(&error));
        // One after the other; purges are minutes apart.
        self.wait_for_remover();
        let remover = thread::Builder::new().name("log-purge".into()).spawn(remove);
        *self.remover.lock() = remover.inspect_err(|error| kept(error)).ok();
    }
}

impl Drop for RocksLog {
    /// The database is closed when this returns, and can be opened again.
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
    DB::repair(&options, dir).map_err(failed)
}

fn prepare(dir: &Path) -> Result<(), EngineError> {
    headers::invalidate_recycled(dir).map_err(|error| EngineError(format!("{}: {error}", dir.display())))
}

fn failed(error: rocksdb::Error) -> EngineError {
    EngineError(error.into_string())
}

pub(super) fn options() -> Options {
    let mut options = Options::default();
    options.create_if_missing(true);
    options.set_compression_type(DBCompressionType::None);
    options.set_write_buffer_size(FILE_BYTES);
    options.set_max_write_buffer_number(BUFFERS);
    options.set_target_file_size_base(FILE_BYTES as u64);
    options.set_enable_blob_files(true);
    options.set_min_blob_size(BLOB_BYTES_MIN);
    options.set_avoid_unnecessary_blocking_io(true);
    // Entries are purged before they need an order; late compaction and high limits keep appends from stalling.
    options.set_level_zero_file_num_compaction_trigger(8);
    options.set_level_zero_slowdown_writes_trigger(64);
    options.set_level_zero_stop_writes_trigger(128);
    options.set_max_background_jobs(2);
    options.set_bytes_per_sync(1 << 20);
    options.set_max_open_files(files(FileShares::now().log));
    options.set_max_manifest_file_size(MANIFEST_BYTES_MAX);
    options.set_keep_log_file_num(2);
    options.set_log_level(LogLevel::Error);
    options.set_wal_recovery_mode(DBRecoveryMode::PointInTime);
    // The marks change with each batch, and would have all entries in their file merged with them.
    options.get_options_from_string(ONE_TABLE_A_FILE).expect("an option of this version of RocksDB")
}

#[cfg(test)]
mod tests {
    use super::*;

    const RECORD_BYTES: usize = 64 << 10;

    fn key(index: u64) -> Vec<u8> {
        [&b"e"[..], &index.to_be_bytes()].concat()
    }

    /// The blob files, by their names.
    fn blobs(dir: &Path) -> Vec<String> {
        let names = crate::store::files::names(dir).unwrap().into_iter();
        names.filter(|name| name.ends_with(".blob")).collect()
    }

    #[test]
    fn entries_are_not_written_again_and_their_files_go_when_they_are_purged() {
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
        assert!(log.usage().sst_bytes > 60 * RECORD_BYTES as u64, "they are counted");

        log.write(&[Change::DeleteRange(&key(0), &key(30))]).unwrap();
        log.give_back(&key(0), &key(29));
        drop(log);
        let log = RocksLog::open(dir.path()).unwrap();
        assert_eq!(blobs(dir.path()), written[3..]);
        let left: Vec<_> = log.scan(b"e", b"f").map(|found| found.unwrap()).collect();
        assert!(left.len() == 30 && left.iter().all(|(_, found)| *found == record));
        assert!(log.get(b"mv").unwrap().is_some());
    }
}
