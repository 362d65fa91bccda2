//! The state's tables in RocksDB: one column family, and no write-ahead log but for what is [gone](gone).
//!
//! A batch is durable only when the memtable that took it was flushed; until then the Raft log has it. One batch is never
//! parted, since with one column family a flush takes whole batches in their order. A large layer takes no memtable: see
//! [`Incoming`].

mod frozen;
mod gone;
mod headers;
mod load;
mod log;
mod many;
mod tables;

use std::fmt;
use std::path::Path;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use rocksdb::checkpoint::Checkpoint;
use rocksdb::{
    BlockBasedOptions, Cache, DB, DBCompressionType, DBIterator, DBRawIterator, DBRecoveryMode, FlushOptions,
    IteratorMode, LogLevel, Options, ReadOptions, WriteBatch, WriteOptions,
};

use super::damage::reports_corruption;
use super::engine::{DiskUsage, EngineError, Engines, LogEngine, StateEngine, Waiting};
use super::files::OwnedDir;
use crate::machine::{Base, BaseError, Layer, RawRow, Told};
use crate::process::FileShares;

use frozen::Frozen;
use gone::Gone;
use log::RocksLog;
pub(super) use log::reconstruct_log;
use many::get_many;
use tables::Incoming;

/// Twice what is written between two flushes, so that RocksDB does not flush on its own.
const WRITE_BUFFER_BYTES: usize = 128 << 20;
/// Blocks of tables that reads keep in memory.
const BLOCK_CACHE_BYTES: usize = 64 << 20;
/// What a walk along all rows reads from disk at a time.
const READ_AHEAD_BYTES: usize = 1 << 20;
/// About one in a hundred looks for an absent key reads a block in vain.
const BLOOM_BITS_PER_KEY: f64 = 10.0;
/// The part of a memtable that its own filter takes: most looks for a new task key end there.
const MEMTABLE_BLOOM_RATIO: f64 = 0.02;

/// A database notes each file that comes or goes, 15 MB a day at 1,000 jobs a second, and reads all that when it is opened. From
/// this size on, or six times what its files need, it begins anew. RocksDB's own choice is a gigabyte.
const MANIFEST_BYTES_MAX: usize = 2 << 20;

/// What a JobTracker runs on.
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

    fn read_state(&self, dir: &Path) -> Result<Arc<dyn Base>, BaseError> {
        Ok(Arc::new(RocksBase::open_for_reading(dir)?))
    }

    fn waiting(&self) -> Waiting {
        Waiting::Threads
    }
}

/// Files that are open at a time in a database that is only looked into.
const READER_FILES: i32 = 128;
/// Rows are written and merged in their order far more often than one is looked for.
const BLOCK_BYTES: usize = 16 << 10;
/// So many table files that overlap others may wait until they are merged; each layer leaves a few small ones.
const NEW_FILES: i32 = 16;
/// When more of them wait than merging can keep up with, writes slow down, and stop in the end.
const SLOW_FROM_NEW_FILES: i32 = 48;
const STOP_AT_NEW_FILES: i32 = 80;
/// Small enough that what one layer deletes is most of the files that are merged with it.
const TABLE_BYTES: u64 = 1 << 20;
/// Files that lie across several tables would overlap, and be merged with, all that is new in them.
/// In RocksDB's own words, since the binding has no setter for it.
const ONE_TABLE_A_FILE: &str = "sst_partitioner_factory={id=SstPartitionerFixedPrefixFactory;length=1}";
/// The highest level keeps so much of what could not go to the lowest one at once, which are deletions above all, and each of the
/// four below it more by this factor. The more there may be, the later they give room back; the less, the fewer are merged
/// together. Up to a million forgotten jobs stay on disk like this, 330 MB with payloads of 200 bytes.
///
/// Judge a change here by the rows that are merged, which `ldb manifest_dump` tells, and not by bytes: a task key takes eight bytes
/// there, a deletion three. Fewer or larger levels merge more rows, since task keys in random order stay where every deletion meets them.
/// A limit in bytes a second, and compactions that begin later, change nothing that can be measured. Threads of a lower priority fall
/// behind under full load: then they merge three times as much, and layers wait for them for a second.
///
/// Tests have a hundredth of the rows, and are to see deletions reach the lowest level.
const UPPER_LEVEL_BYTES: u64 = if cfg!(test) { 32 << 10 } else { 4 << 20 };
const UPPER_LEVEL_FACTOR: f64 = 2.0;

/// One generation of the state on disk. Its directory goes away with it once it is obsolete.
pub struct RocksBase {
    // Closed before its directory goes.
    db: DB,
    options: Options,
    /// For single rows. Making it anew takes about as long as such a look.
    reading: ReadOptions,
    incoming: Mutex<Incoming>,
    /// Held by whoever flushes the memtable beside the one who writes layers.
    gone: Mutex<Gone>,
    /// Shared with whoever reads the rows of an earlier moment.
    readers: Arc<()>,
    corruption: Corruption,
    dir: OwnedDir,
}

/// The first corruption that a read has found. The read itself only fails one request.
#[derive(Debug, Default)]
struct Corruption(OnceLock<BaseError>);

impl Corruption {
    fn watch<T>(&self, read: Result<T, BaseError>) -> Result<T, BaseError> {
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
        let (options, incoming) = (options(), Incoming::below(dir));
        headers::invalidate_recycled(dir)
            .map_err(|error| BaseError::Storage(format!("{}: {error}", dir.display())))?;
        let db = DB::open(&options, dir).map_err(failed)?;
        incoming.clear();
        Ok(RocksBase::of(db, options, incoming, dir))
    }

    fn open_for_reading(dir: &Path) -> Result<RocksBase, BaseError> {
        let (mut options, incoming) = (options(), Incoming::below(dir));
        // The database in use has its share of them; a walk along all rows needs one of each level.
        options.set_max_open_files(READER_FILES);
        let db = DB::open_for_read_only(&options, dir, false).map_err(failed)?;
        Ok(RocksBase::of(db, options, incoming, dir))
    }

    fn of(db: DB, options: Options, incoming: Incoming, dir: &Path) -> RocksBase {
        let (reading, incoming) = (ReadOptions::default(), Mutex::new(incoming));
        let (readers, dir) = (Arc::default(), OwnedDir::kept(dir.to_owned()));
        RocksBase {
            db,
            options,
            reading,
            incoming,
            gone: Mutex::default(),
            readers,
            corruption: Corruption::default(),
            dir,
        }
    }

    /// Gives back the files of which nothing is left since a layer came; what it cannot now goes with the next one.
    fn give_back(&self, layer: &Layer) -> Result<(), BaseError> {
        let Some(mut gone) = self.gone.try_lock() else { return Ok(()) };
        let empty = gone.after(&self.db, &layer.cleared().collect::<Vec<_>>())?;
        if empty.is_empty() {
            return Ok(());
        }
        gone::cover(&self.db, &empty)?;
        // Whoever reads the rows of a moment before that may still need the files.
        if Arc::strong_count(&self.readers) == 1 { gone::give_back(&self.db, empty) } else { Ok(()) }
    }

    /// For keys and rows that are no machine's.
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
        self.corruption.watch(raw_rows(self.db.iterator_opt(mode, range(from, to)), limit))
    }

    fn write_batch(&self, batch: WriteBatch) -> Result<(), BaseError> {
        let mut without_log = WriteOptions::default();
        without_log.disable_wal(true);
        self.db.write_opt(batch, &without_log).map_err(failed)
    }
}

impl StateEngine for RocksBase {
    fn write(&self, layer: &Layer) -> Result<(), BaseError> {
        // A batch that grows by doubling copies itself, and touches fresh pages each time.
        let mut batch = WriteBatch::with_capacity_bytes(layer.bytes());
        layer.cleared().for_each(|(from, to)| batch.delete_range(from, to));
        layer.each_encoded(|key, row| {
            match row {
                Some(row) => batch.put(key, row),
                None => batch.delete(key),
            }
            Ok::<_, BaseError>(())
        })?;
        self.write_batch(batch)
    }

    fn write_durably(&self, layer: &Layer) -> Result<(), BaseError> {
        // What is in memory is older, and must not be durable later.
        self.flush()?;
        self.incoming.lock().add(&self.db, &self.options, layer)?;
        self.give_back(layer)
    }

    fn flush(&self) -> Result<(), BaseError> {
        self.db.flush().map_err(failed)
    }

    fn begin_flush(&self) -> Result<(), BaseError> {
        let mut options = FlushOptions::default();
        options.set_wait(false);
        self.db.flush_opt(&options).map_err(failed)
    }

    fn flush_ended(&self) -> Result<bool, BaseError> {
        let waiting = self.db.property_int_value("rocksdb.num-immutable-mem-table").map_err(failed)?;
        Ok(waiting == Some(0))
    }

    fn load(&self, rows: &mut dyn Iterator<Item = Result<RawRow, BaseError>>) -> Result<(), BaseError> {
        load::load(&self.db, &self.options, rows)
    }

    /// Tables are linked, not copied.
    fn checkpoint(&self, to: &Path) -> Result<(), BaseError> {
        let _flushing = self.gone.lock();
        Checkpoint::new(&self.db).and_then(|checkpoint| checkpoint.create_checkpoint(to)).map_err(failed)
    }

    fn usage(&self) -> DiskUsage {
        usage(&self.db)
    }

    fn check_reads(&self) -> Result<(), BaseError> {
        self.corruption.0.get().cloned().map_or(Ok(()), Err)
    }

    fn let_go(&self) {
        self.dir.let_go();
    }

    fn as_base(self: Arc<Self>) -> Arc<dyn Base> {
        self
    }
}

impl Base for RocksBase {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, BaseError> {
        self.corruption.watch(self.db.get_opt(key, &self.reading).map_err(failed))
    }

    fn get_many(&self, keys: Vec<Vec<u8>>) -> Result<Vec<Option<Vec<u8>>>, BaseError> {
        self.corruption.watch(get_many(&(&self.db, &self.reading), &keys).map_err(failed))
    }

    fn scan(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<RawRow>, BaseError> {
        self.rows(from, to, IteratorMode::Start, limit)
    }

    fn each(&self, from: &[u8], to: &[u8], tell: &mut Told<'_>) -> Result<(), BaseError> {
        let mut options = ReadOptions::default();
        options.set_iterate_upper_bound(to);
        // Nobody asks for all of them again soon.
        options.fill_cache(false);
        options.set_readahead_size(READ_AHEAD_BYTES);
        self.corruption.watch(tell_rows(self.db.raw_iterator_opt(options), from, usize::MAX, tell))
    }

    fn some(&self, from: &[u8], to: &[u8], limit: usize, tell: &mut Told<'_>) -> Result<(), BaseError> {
        if from >= to {
            return Ok(());
        }
        let mut options = range(from, to);
        // They are about to be forgotten, and would push out of the cache what is still wanted.
        options.fill_cache(false);
        self.corruption.watch(tell_rows(self.db.raw_iterator_opt(options), from, limit, tell))
    }

    fn scan_back(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<RawRow>, BaseError> {
        self.rows(from, to, IteratorMode::End, limit)
    }

    fn frozen(&self) -> Arc<dyn Base + '_> {
        // First: who gives files back sees it, or its snapshot has nothing of them.
        let reader = Arc::clone(&self.readers);
        Arc::new(Frozen { rows: self.db.snapshot(), corruption: &self.corruption, _reader: reader })
    }
}

/// Reads from the first key up to but without the second.
fn range(from: &[u8], to: &[u8]) -> ReadOptions {
    let mut options = ReadOptions::default();
    options.set_iterate_lower_bound(from);
    options.set_iterate_upper_bound(to);
    options
}

fn tell_rows(
    mut rows: DBRawIterator<'_>,
    from: &[u8],
    limit: usize,
    tell: &mut Told<'_>,
) -> Result<(), BaseError> {
    rows.seek(from);
    let mut told = 0;
    while told < limit
        && let Some((key, row)) = rows.item()
    {
        tell(key, row)?;
        told += 1;
        rows.next();
    }
    rows.status().map_err(failed)
}

fn raw_rows(rows: DBIterator<'_>, limit: usize) -> Result<Vec<RawRow>, BaseError> {
    let rows = rows.take(limit);
    rows.map(|row| row.map(|(key, value)| (key.into_vec(), value.into_vec())).map_err(failed)).collect()
}

impl fmt::Debug for RocksBase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("RocksBase").field(&self.dir.path()).finish()
    }
}

/// What RocksDB counts anyway; what it does not tell is 0.
fn usage(db: &DB) -> DiskUsage {
    let tell = |property: &str| db.property_int_value(property).ok().flatten().unwrap_or(0);
    DiskUsage {
        memtable_bytes: tell("rocksdb.cur-size-all-mem-tables"),
        block_cache_bytes: tell("rocksdb.block-cache-usage"),
        sst_bytes: tell("rocksdb.total-sst-files-size") + tell("rocksdb.total-blob-file-size"),
        pending_compaction_bytes: tell("rocksdb.estimate-pending-compaction-bytes"),
    }
}

fn failed(error: rocksdb::Error) -> BaseError {
    BaseError::Storage(error.into_string())
}

/// As RocksDB counts them.
fn files(share: u64) -> i32 {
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
    options.set_write_buffer_size(WRITE_BUFFER_BYTES);
    options.set_max_write_buffer_number(3);
    options.set_memtable_prefix_bloom_ratio(MEMTABLE_BLOOM_RATIO);
    options.set_memtable_whole_key_filtering(true);
    options.set_level_zero_file_num_compaction_trigger(NEW_FILES);
    options.set_level_zero_slowdown_writes_trigger(SLOW_FROM_NEW_FILES);
    options.set_level_zero_stop_writes_trigger(STOP_AT_NEW_FILES);
    options.set_level_compaction_dynamic_level_bytes(false);
    options.set_max_bytes_for_level_base(UPPER_LEVEL_BYTES);
    options.set_max_bytes_for_level_multiplier(UPPER_LEVEL_FACTOR);
    options.set_target_file_size_base(TABLE_BYTES);
    options.set_max_background_jobs(2);
    options.set_bytes_per_sync(1 << 20);
    // Whoever applies entries may be the last to read a file, and must not be the one who removes it.
    options.set_avoid_unnecessary_blocking_io(true);
    // Old runs are read once more, in their order and from disk, when they are forgotten: the system reads ahead of that.
    options.set_advise_random_on_open(false);
    options.set_max_open_files(files(FileShares::now().state));
    options.set_max_manifest_file_size(MANIFEST_BYTES_MAX);
    // A broken record in the write-ahead log must not pass for its end: deleted rows would come back. The state is rebuilt instead.
    options.set_wal_recovery_mode(DBRecoveryMode::TolerateCorruptedTailRecords);
    options.set_keep_log_file_num(2);
    options.set_log_level(LogLevel::Error);
    options.get_options_from_string(ONE_TABLE_A_FILE).expect("an option of this version of RocksDB")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_notes_of_files_that_came_and_went_do_not_grow_for_ever() {
        // The note of a file has its first and its last key.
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
