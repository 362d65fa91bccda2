//! Stores the state's tables in RocksDB, in one column family. The WAL is used only for the range tombstones
//! of [`purged_ranges`].
//!
//! A batch is durable only after its memtable is flushed; until then it is recovered from the Raft log. A
//! batch is never split, because with one column family a flush covers whole batches in order. Large write
//! buffers bypass the memtable: see [`SstIngester`].

mod bulk_load;
mod file_check;
mod ingest;
mod log;
mod manual_compaction;
mod multi_get;
mod purged_ranges;
mod read_view;
mod wal_headers;

use std::fmt;
use std::io;
use std::path::Path;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use raftsman_platform::FileShares;
use raftsman_state_machine::{BaseError, BaseStore, RawRow, RowVisitor, WriteBuffer};
use rocksdb::checkpoint::Checkpoint;
use rocksdb::{
    BlockBasedOptions, Cache, DB, DBCompressionType, DBIterator, DBRawIterator, DBRecoveryMode, FlushOptions,
    IteratorMode, LogLevel, Options, ReadOptions, WriteBatch, WriteOptions,
};

use super::damage::reports_corruption;
use super::engine::{
    CompactionRange, DiskUsage, EngineError, Engines, FileCheck, IoMode, LogEngine, StateEngine,
};
use super::files::OwnedDir;
use ingest::SstIngester;
use log::RocksLog;
use multi_get::get_many;
use purged_ranges::PurgedRanges;
use read_view::ReadView;

pub(super) use log::reconstruct_log;

/// The memtable size. It is twice the amount written between two explicit flushes, so that RocksDB does not
/// flush on its own.
const MEMTABLE_BYTES: usize = 128 << 20;
/// The size of the cache of SST blocks.
const BLOCK_CACHE_BYTES: usize = 64 << 20;
/// The read-ahead size for full scans.
const READ_AHEAD_BYTES: usize = 1 << 20;
/// Gives a Bloom filter false positive rate of about 1%.
const BLOOM_BITS_PER_KEY: f64 = 10.0;
/// The size of a memtable's Bloom filter, relative to the memtable. Most lookups of a new task key end at
/// that filter.
const MEMTABLE_BLOOM_RATIO: f64 = 0.02;

/// RocksDB's manifest records every file that is added or removed (15 MB a day at 1,000 jobs/s), and is read
/// in full at startup. RocksDB starts a new manifest at this size, or at six times the size needed for the
/// live files. Its default is 1 GiB.
const MANIFEST_BYTES_MAX: usize = 2 << 20;

/// The RocksDB storage engines, which a JobTracker uses in production.
#[derive(Clone, Copy, Debug, Default)]
pub struct RocksEngines;

impl Engines for RocksEngines {
    fn open_log(&self, dir: &Path) -> Result<Arc<dyn LogEngine>, EngineError> {
        Ok(Arc::new(RocksLog::open(dir)?))
    }

    fn read_log(&self, dir: &Path) -> Result<Arc<dyn LogEngine>, EngineError> {
        Ok(Arc::new(RocksLog::open_for_reading(dir)?))
    }

    fn open_state(&self, dir: &Path) -> Result<Arc<dyn StateEngine>, BaseError> {
        Ok(Arc::new(RocksBase::open(dir)?))
    }

    fn read_state(&self, dir: &Path) -> Result<Arc<dyn BaseStore>, BaseError> {
        Ok(Arc::new(RocksBase::open_for_reading(dir)?))
    }

    fn io_mode(&self) -> IoMode {
        IoMode::Threads
    }
}

/// The maximum number of open files of a read-only database.
const READ_ONLY_OPEN_FILES_MAX: i32 = 128;
/// The SST block size. It is large because rows are written and compacted sequentially far more often than
/// they are looked up.
const BLOCK_BYTES: usize = 16 << 10;
/// The number of level-0 files that triggers a compaction. Each write buffer adds a few small ones.
const L0_COMPACTION_TRIGGER: i32 = 16;
/// The numbers of level-0 files at which writes slow down and stop, because compaction cannot keep up.
const L0_SLOWDOWN_TRIGGER: i32 = 48;
const L0_STOP_TRIGGER: i32 = 80;
/// The target SST file size. It is small enough that the rows deleted by one write buffer make up most of the
/// files compacted with it.
const SST_FILE_BYTES: u64 = 1 << 20;
/// Splits SST files at table boundaries. A file that spanned several tables would overlap, and be compacted
/// with, all new rows of those tables. This is an option string because the Rust binding has no setter for
/// it.
const SST_PARTITION_BY_TABLE: &str = "sst_partitioner_factory={id=SstPartitionerFixedPrefixFactory;length=1}";
/// The target size of level 1. Each of the four levels below it is larger by `UPPER_LEVEL_FACTOR`. These
/// levels hold the data that could not be ingested directly into the lowest level, mostly tombstones. Larger
/// levels free disk space later; smaller levels compact fewer tombstones at a time. With these values up to a
/// million purged jobs remain on disk, or 330 MB with 200-byte payloads.
///
/// Evaluate a change by the number of compacted rows (see `ldb manifest_dump`), not by bytes: a task key
/// takes eight bytes there and a tombstone three. Fewer or larger levels compact more rows, because randomly
/// ordered task keys stay in levels where every tombstone overlaps them. A rate limit and a later compaction
/// trigger had no measurable effect. Low-priority compaction threads fall behind under full load: they then
/// compact three times as much, and write buffers wait a second for them.
///
/// Tests have a hundredth of the rows and use a smaller value, so that their tombstones reach the lowest
/// level.
const UPPER_LEVEL_BYTES: u64 = if cfg!(test) { 32 << 10 } else { 4 << 20 };
const UPPER_LEVEL_FACTOR: f64 = 2.0;

/// The RocksDB database of one generation of the state. Once it is marked obsolete, dropping it deletes its
/// directory.
pub struct RocksBase {
    // Declared first, so that the database is closed before its directory is deleted.
    db: DB,
    options: Options,
    /// Reused for point lookups, because creating the options takes about as long as a lookup.
    read_options: ReadOptions,
    ingester: Mutex<SstIngester>,
    /// Also held by every operation that may flush the memtable concurrently with the flusher thread.
    purged_ranges: Mutex<PurgedRanges>,
    /// Cloned by every point-in-time view, so that the reference count shows whether any view is open.
    readers: Arc<()>,
    corruption: FirstCorruption,
    dir: OwnedDir,
}

/// The first corruption that a read has found. The read itself only fails one request.
#[derive(Debug, Default)]
struct FirstCorruption(OnceLock<BaseError>);

impl FirstCorruption {
    fn record<T>(&self, read: Result<T, BaseError>) -> Result<T, BaseError> {
        if let Err(error @ BaseError::Storage(message)) = &read
            && reports_corruption(message)
        {
            self.0.get_or_init(|| error.clone());
        }
        read
    }
}

impl RocksBase {
    /// # Errors
    /// If the database cannot be opened or created.
    pub fn open(dir: &Path) -> Result<RocksBase, BaseError> {
        let (options, ingester) = (options(), SstIngester::new(dir));
        wal_headers::invalidate_recycled(dir)
            .map_err(|error| BaseError::Storage(format!("{}: {error}", dir.display())))?;
        let db = DB::open(&options, dir).map_err(storage_error)?;
        ingester.remove_leftovers();
        Ok(RocksBase::new(db, options, ingester, dir))
    }

    fn open_for_reading(dir: &Path) -> Result<RocksBase, BaseError> {
        let (mut options, ingester) = (options(), SstIngester::new(dir));
        // The live database already uses the state's share of file descriptors. A full scan needs only one
        // open file per level.
        options.set_max_open_files(READ_ONLY_OPEN_FILES_MAX);
        let db = DB::open_for_read_only(&options, dir, false).map_err(storage_error)?;
        Ok(RocksBase::new(db, options, ingester, dir))
    }

    fn new(db: DB, options: Options, ingester: SstIngester, dir: &Path) -> RocksBase {
        let (read_options, ingester) = (ReadOptions::default(), Mutex::new(ingester));
        let (readers, dir) = (Arc::default(), OwnedDir::persistent(dir.to_owned()));
        RocksBase {
            db,
            options,
            read_options,
            ingester,
            purged_ranges: Mutex::default(),
            readers,
            corruption: FirstCorruption::default(),
            dir,
        }
    }

    /// Deletes the SST files that a write buffer has emptied. Files that cannot be deleted now are deleted
    /// after a later buffer.
    fn delete_emptied_files(&self, buffer: &WriteBuffer) -> Result<(), BaseError> {
        let Some(mut purged_ranges) = self.purged_ranges.try_lock() else { return Ok(()) };
        let empty = purged_ranges.advance(&self.db, &buffer.deleted_ranges().collect::<Vec<_>>())?;
        if empty.is_empty() {
            return Ok(());
        }
        purged_ranges::write_range_tombstones(&self.db, &empty)?;
        // An older point-in-time view may still need the files.
        if Arc::strong_count(&self.readers) == 1 {
            purged_ranges::delete_files(&self.db, empty)
        } else {
            Ok(())
        }
    }

    /// Writes arbitrary keys and values, which need not be valid rows of the state machine.
    #[cfg(test)]
    pub(super) fn write_bytes(&self, changes: Vec<(Vec<u8>, Option<bytes::Bytes>)>) -> Result<(), BaseError> {
        let mut batch = WriteBatch::default();
        for (key, row) in changes {
            match row {
                Some(row) => batch.put(key, row),
                None => batch.delete(key),
            }
        }
        self.write_batch(batch)
    }

    fn rows(
        &self,
        from: &[u8],
        to: &[u8],
        mode: IteratorMode<'_>,
        limit: usize,
    ) -> Result<Vec<RawRow>, BaseError> {
        if from >= to {
            return Ok(Vec::new());
        }
        self.corruption.record(raw_rows(self.db.iterator_opt(mode, range(from, to)), limit))
    }

    fn write_batch(&self, batch: WriteBatch) -> Result<(), BaseError> {
        let mut without_log = WriteOptions::default();
        without_log.disable_wal(true);
        self.db.write_opt(batch, &without_log).map_err(storage_error)
    }
}

impl StateEngine for RocksBase {
    fn write(&self, buffer: &WriteBuffer) -> Result<(), BaseError> {
        // Preallocate, because a batch that grows by doubling copies itself and touches fresh pages each
        // time.
        let mut batch = WriteBatch::with_capacity_bytes(buffer.bytes());
        buffer.deleted_ranges().for_each(|(from, to)| batch.delete_range(from, to));
        buffer.for_each_encoded(|key, row| {
            match row {
                Some(row) => batch.put(key, row),
                None => batch.delete(key),
            }
            Ok::<_, BaseError>(())
        })?;
        self.write_batch(batch)
    }

    fn write_durably(&self, buffer: &WriteBuffer) -> Result<(), BaseError> {
        // The memtable holds older writes, which must become durable first.
        self.flush()?;
        self.ingester.lock().ingest(&self.db, &self.options, buffer)?;
        self.delete_emptied_files(buffer)
    }

    fn flush(&self) -> Result<(), BaseError> {
        self.db.flush().map_err(storage_error)
    }

    fn begin_flush(&self) -> Result<(), BaseError> {
        let mut options = FlushOptions::default();
        options.set_wait(false);
        self.db.flush_opt(&options).map_err(storage_error)
    }

    fn is_flush_complete(&self) -> Result<bool, BaseError> {
        let waiting = self.db.property_int_value("rocksdb.num-immutable-mem-table").map_err(storage_error)?;
        Ok(waiting == Some(0))
    }

    fn load(&self, rows: &mut dyn Iterator<Item = Result<RawRow, BaseError>>) -> Result<(), BaseError> {
        bulk_load::load(&self.db, &self.options, rows)
    }

    /// SST files are hard-linked, not copied.
    fn checkpoint(&self, to: &Path) -> Result<(), BaseError> {
        let _flushing = self.purged_ranges.lock();
        Checkpoint::new(&self.db)
            .and_then(|checkpoint| checkpoint.create_checkpoint(to))
            .map_err(storage_error)
    }

    fn usage(&self) -> DiskUsage {
        usage(&self.db)
    }

    fn check_reads(&self) -> Result<(), BaseError> {
        self.corruption.0.get().cloned().map_or(Ok(()), Err)
    }

    fn check_files(&self) -> io::Result<FileCheck> {
        file_check::check(&self.db, || {
            let _flushing = self.purged_ranges.lock();
            file_check::replace_wal(&self.db)
        })
    }

    fn compaction_ranges(&self) -> Result<Vec<CompactionRange>, BaseError> {
        manual_compaction::ranges(&self.db)
    }

    fn compact(&self, range: &CompactionRange, bytes_max: u64) -> Result<bool, BaseError> {
        if !self.corruption.record(manual_compaction::fits(&self.db, range, bytes_max))? {
            return Ok(false);
        }
        let _flushing = self.purged_ranges.lock();
        // This flushes the memtable if necessary. RocksDB reports a failure to the next write.
        self.db.compact_range(range.0.as_ref(), range.1.as_ref());
        Ok(true)
    }

    fn pause_automatic_compactions(&self, paused: bool) {
        // RocksDB applies the option even if it cannot record it in its options file, which we never read.
        if let Err(error) = self.db.set_options(&[("disable_auto_compactions", &paused.to_string())]) {
            raftsman_log::warn!(%error, paused, "cannot record the compaction setting of the state");
        }
    }

    fn mark_obsolete(&self) {
        self.dir.delete_on_drop();
    }

    fn as_base(self: Arc<Self>) -> Arc<dyn BaseStore> {
        self
    }
}

impl BaseStore for RocksBase {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, BaseError> {
        self.corruption.record(self.db.get_opt(key, &self.read_options).map_err(storage_error))
    }

    fn get_many(&self, keys: Vec<Vec<u8>>) -> Result<Vec<Option<Vec<u8>>>, BaseError> {
        self.corruption.record(get_many(&(&self.db, &self.read_options), &keys).map_err(storage_error))
    }

    fn scan(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<RawRow>, BaseError> {
        self.rows(from, to, IteratorMode::Start, limit)
    }

    fn for_each(&self, from: &[u8], to: &[u8], visit: &mut RowVisitor<'_>) -> Result<(), BaseError> {
        let mut options = ReadOptions::default();
        options.set_iterate_upper_bound(to);
        // A full scan is not repeated soon, so its blocks are not worth caching.
        options.fill_cache(false);
        options.set_readahead_size(READ_AHEAD_BYTES);
        self.corruption.record(visit_rows(self.db.raw_iterator_opt(options), from, usize::MAX, visit))
    }

    fn for_each_limited(
        &self,
        from: &[u8],
        to: &[u8],
        limit: usize,
        visit: &mut RowVisitor<'_>,
    ) -> Result<(), BaseError> {
        if from >= to {
            return Ok(());
        }
        let mut options = range(from, to);
        // These rows are about to be purged, and would evict useful blocks from the cache.
        options.fill_cache(false);
        self.corruption.record(visit_rows(self.db.raw_iterator_opt(options), from, limit, visit))
    }

    fn scan_back(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<RawRow>, BaseError> {
        self.rows(from, to, IteratorMode::End, limit)
    }

    fn snapshot(&self) -> Arc<dyn BaseStore + '_> {
        // Register the reader before taking the snapshot. Then a concurrent file deletion either sees the
        // reader, or affects only rows that the snapshot does not contain.
        let reader = Arc::clone(&self.readers);
        Arc::new(ReadView { rows: self.db.snapshot(), corruption: &self.corruption, _reader: reader })
    }
}

/// Returns read options for the keys in `from..to`.
fn range(from: &[u8], to: &[u8]) -> ReadOptions {
    let mut options = ReadOptions::default();
    options.set_iterate_lower_bound(from);
    options.set_iterate_upper_bound(to);
    options
}

fn visit_rows(
    mut rows: DBRawIterator<'_>,
    from: &[u8],
    limit: usize,
    visit: &mut RowVisitor<'_>,
) -> Result<(), BaseError> {
    rows.seek(from);
    let mut visited = 0;
    while visited < limit
        && let Some((key, row)) = rows.item()
    {
        visit(key, row)?;
        visited += 1;
        rows.next();
    }
    rows.status().map_err(storage_error)
}

fn raw_rows(rows: DBIterator<'_>, limit: usize) -> Result<Vec<RawRow>, BaseError> {
    let rows = rows.take(limit);
    rows.map(|row| row.map(|(key, value)| (key.into_vec(), value.into_vec())).map_err(storage_error))
        .collect()
}

impl fmt::Debug for RocksBase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("RocksBase").field(&self.dir.path()).finish()
    }
}

/// Reads the usage from RocksDB's properties. An unavailable property counts as 0.
fn usage(db: &DB) -> DiskUsage {
    let property = |name: &str| db.property_int_value(name).ok().flatten().unwrap_or(0);
    DiskUsage {
        memtable_bytes: property("rocksdb.cur-size-all-mem-tables"),
        block_cache_bytes: property("rocksdb.block-cache-usage"),
        sst_bytes: property("rocksdb.total-sst-files-size") + property("rocksdb.total-blob-file-size"),
        pending_compaction_bytes: property("rocksdb.estimate-pending-compaction-bytes"),
    }
}

fn storage_error(error: rocksdb::Error) -> BaseError {
    BaseError::Storage(error.into_string())
}

/// Converts a share of the file descriptors to the type of RocksDB's `max_open_files`.
fn max_open_files(share: u64) -> i32 {
    i32::try_from(share).unwrap_or(i32::MAX)
}

fn options() -> Options {
    let mut table = BlockBasedOptions::default();
    table.set_bloom_filter(BLOOM_BITS_PER_KEY, false);
    table.set_whole_key_filtering(true);
    table.set_block_size(BLOCK_BYTES);
    table.set_block_cache(&Cache::new_lru_cache(BLOCK_CACHE_BYTES));
    let mut options = Options::default();
    options.create_if_missing(true);
    options.set_block_based_table_factory(&table);
    options.set_compression_type(DBCompressionType::Lz4);
    options.set_write_buffer_size(MEMTABLE_BYTES);
    options.set_max_write_buffer_number(3);
    options.set_memtable_prefix_bloom_ratio(MEMTABLE_BLOOM_RATIO);
    options.set_memtable_whole_key_filtering(true);
    options.set_level_zero_file_num_compaction_trigger(L0_COMPACTION_TRIGGER);
    options.set_level_zero_slowdown_writes_trigger(L0_SLOWDOWN_TRIGGER);
    options.set_level_zero_stop_writes_trigger(L0_STOP_TRIGGER);
    options.set_level_compaction_dynamic_level_bytes(false);
    options.set_max_bytes_for_level_base(UPPER_LEVEL_BYTES);
    options.set_max_bytes_for_level_multiplier(UPPER_LEVEL_FACTOR);
    options.set_target_file_size_base(SST_FILE_BYTES);
    options.set_max_background_jobs(2);
    options.set_bytes_per_sync(1 << 20);
    // The thread that applies entries may be the last reader of a file, and must not block on deleting it.
    options.set_avoid_unnecessary_blocking_io(true);
    // Retention cleanup reads old runs from disk sequentially, which benefits from the kernel's read-ahead.
    options.set_advise_random_on_open(false);
    options.set_max_open_files(max_open_files(FileShares::now().state));
    options.set_max_manifest_file_size(MANIFEST_BYTES_MAX);
    // A broken WAL record must not be mistaken for the end of the WAL, or deleted rows would reappear. The
    // state is rebuilt instead.
    options.set_wal_recovery_mode(DBRecoveryMode::TolerateCorruptedTailRecords);
    options.set_keep_log_file_num(2);
    options.set_log_level(LogLevel::Error);
    options
        .get_options_from_string(SST_PARTITION_BY_TABLE)
        .expect("this RocksDB version supports the SST partitioner option")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn manifest_size_is_bounded() {
        // A file's manifest record contains its first and last key, so large keys make the manifest grow
        // quickly.
        const KEY_BYTES: usize = 64 << 10;
        for options in [options(), log::options()] {
            let dir = tempfile::tempdir().unwrap();
            let db = DB::open(&options, dir.path()).unwrap();
            for _ in 0..3 * MANIFEST_BYTES_MAX / (2 * KEY_BYTES) {
                db.put(vec![1; KEY_BYTES], []).unwrap();
                db.compact_range(None::<&[u8]>, None::<&[u8]>);
            }
            drop(db);
            let current = std::fs::read_to_string(dir.path().join("CURRENT")).unwrap();
            let bytes = std::fs::metadata(dir.path().join(current.trim())).unwrap().len();
            assert!(bytes < 2 * MANIFEST_BYTES_MAX as u64, "{bytes} bytes");
        }
    }
}
