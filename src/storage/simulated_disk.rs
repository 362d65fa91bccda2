//! A simulated in-memory disk on which a power cut loses a random suffix of the unsynced writes.
//!
//! It models the RocksDB behaviour that the store relies on. Each write is one record and is readable
//! immediately. Log records survive a process crash. A power cut keeps the synced records and a random prefix
//! of the others; a torn record is discarded, as in a WAL. The state has no WAL, so both kinds of crash lose
//! its unflushed writes.
//!
//! A sync takes simulated time. Sync failures, a full disk and a slow or hanging disk can be injected.
//! Snapshots are real files in a temporary directory, and are handled by the same code as RocksDB's snapshots.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::fs;
use std::io;
use std::ops::Bound;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use raftsman_state_machine::{BaseError, BaseStore, RawRow, WriteBuffer};
use tokio::time::Instant;

use super::engine::{
    Change, DiskSpace, EngineError, Engines, IoMode, LogEngine, Records, StateEngine, SyncTask,
};
use super::files::OwnedDir;

/// The name of the only file in a checkpoint.
const TABLE: &str = "000001.sst";

/// The messages of injected disk errors, worded like those of the operating system.
pub const IO_ERROR: &str = "input/output error";
pub const NO_SPACE: &str = "no space left on device";

/// The delay of a disk that does not respond until its behaviour changes.
pub const HANGS: u64 = u64::MAX;
/// How often a delayed operation checks whether the disk has recovered.
const RECOVERY_POLL_INTERVAL: Duration = Duration::from_millis(50);

type Rows = BTreeMap<Vec<u8>, Bytes>;

/// How the process ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Crash {
    /// All writes that reached the operating system survive.
    Killed,
    /// Only synced writes are guaranteed to survive.
    PowerCut,
}

/// The latency and the injected faults of the simulated disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskBehavior {
    /// The minimum and maximum duration of a sync, in milliseconds.
    pub sync_ms: (u64, u64),
    /// An additional delay for each sync of the log, or [`HANGS`].
    pub log_delay_ms: u64,
    /// An additional delay for each write and flush of the state, or [`HANGS`].
    pub state_delay_ms: u64,
    /// Makes all further syncs fail.
    pub fails: bool,
    /// Makes writes fail because the disk is full.
    pub full: bool,
    /// The free space that the disk reports. It does not limit writes.
    pub free_percent: u64,
}

impl Default for DiskBehavior {
    fn default() -> DiskBehavior {
        DiskBehavior {
            sync_ms: (1, 2),
            log_delay_ms: 0,
            state_delay_ms: 0,
            fails: false,
            full: false,
            free_percent: 50,
        }
    }
}

/// One JobTracker's simulated disk, which outlives the simulated process. Clones share the same disk.
#[derive(Clone)]
pub struct MemDisk {
    inner: Arc<Mutex<Inner>>,
}

struct Inner {
    logs: BTreeMap<PathBuf, Arc<Mutex<Database>>>,
    states: BTreeMap<PathBuf, Arc<Mutex<Database>>>,
    behavior: DiskBehavior,
    random: fastrand::Rng,
    /// The number of log records lost in power cuts.
    lost_records: u64,
}

/// The current rows of one database and their durable version.
#[derive(Default)]
struct Database {
    rows: Rows,
    durable: Rows,
    /// The records that are not durable yet, oldest first.
    pending: VecDeque<Record>,
    /// The total number of records written.
    written: u64,
    /// The flushes in progress: the completion time of each one, and the number of records that it covers.
    flushes: VecDeque<(Instant, u64)>,
}

type Record = Vec<WriteOp>;

enum WriteOp {
    Put(Vec<u8>, Bytes),
    Delete(Vec<u8>),
    DeleteRange(Vec<u8>, Vec<u8>),
}

impl WriteOp {
    fn apply(&self, rows: &mut Rows) {
        match self {
            WriteOp::Put(key, value) => drop(rows.insert(key.clone(), value.clone())),
            WriteOp::Delete(key) => drop(rows.remove(key)),
            WriteOp::DeleteRange(from, to) if from < to => {
                let keys: Vec<_> = rows.range(from.clone()..to.clone()).map(|(key, _)| key.clone()).collect();
                keys.iter().for_each(|key| drop(rows.remove(key)));
            }
            WriteOp::DeleteRange(..) => {}
        }
    }
}

impl Database {
    fn write(&mut self, record: Record) {
        record.iter().for_each(|op| op.apply(&mut self.rows));
        self.pending.push_back(record);
        self.written += 1;
    }

    /// Makes the first `count` records durable, counted from the creation of the database.
    fn make_durable(&mut self, count: u64) {
        let before = self.written - self.pending.len() as u64;
        for _ in before..count {
            let record =
                self.pending.pop_front().expect("count does not exceed the number of written records");
            record.iter().for_each(|op| op.apply(&mut self.durable));
        }
    }

    fn end_flushes(&mut self, now: Instant, delay: Duration) {
        let has_ended = |at: Instant| now.checked_duration_since(at).is_some_and(|since| since >= delay);
        while let Some((_, count)) = self.flushes.front().filter(|(at, _)| has_ended(*at)).copied() {
            self.flushes.pop_front();
            self.make_durable(count);
        }
    }

    /// Discards all records that are not durable, and returns their number.
    fn discard_unsynced(&mut self) -> u64 {
        let lost_records = self.pending.len() as u64;
        self.written -= lost_records;
        self.pending.clear();
        self.flushes.clear();
        self.rows = self.durable.clone();
        lost_records
    }
}

impl MemDisk {
    pub fn new(seed: u64) -> MemDisk {
        let inner = Inner {
            logs: BTreeMap::new(),
            states: BTreeMap::new(),
            behavior: DiskBehavior::default(),
            random: fastrand::Rng::with_seed(seed),
            lost_records: 0,
        };
        MemDisk { inner: Arc::new(Mutex::new(inner)) }
    }

    pub fn set_behavior(&self, behavior: DiskBehavior) {
        self.inner.lock().behavior = behavior;
    }

    /// Returns the number of log records lost in power cuts so far.
    pub fn lost_records(&self) -> u64 {
        self.inner.lock().lost_records
    }

    /// Returns whether any log has unsynced records, which a power cut could lose.
    pub fn has_unsynced_writes(&self) -> bool {
        self.inner.lock().logs.values().any(|log| !log.lock().pending.is_empty())
    }

    /// Simulates the effect of a crash on the data. The process must have stopped using the disk.
    pub fn crash(&self, how: Crash) {
        let mut inner = self.inner.lock();
        let Inner { logs, states, random, lost_records, .. } = &mut *inner;
        for log in logs.values() {
            let mut log = log.lock();
            let pending = log.pending.len();
            let kept = if how == Crash::Killed { pending } else { random.usize(0..=pending) };
            let durable = log.written - (pending - kept) as u64;
            log.make_durable(durable);
            *lost_records += log.discard_unsynced();
        }
        for state in states.values() {
            let mut state = state.lock();
            // A flush in progress may have completed just before the crash.
            if let Some((_, count)) = state.flushes.front().copied().filter(|_| random.bool()) {
                state.make_durable(count);
            }
            state.discard_unsynced();
        }
    }

    /// Erases the disk. No process may be using it.
    pub fn wipe(&self) {
        let mut inner = self.inner.lock();
        inner.logs.clear();
        inner.states.clear();
    }

    /// Waits for an injected delay. A change of behaviour also affects the operations in progress.
    async fn wait(&self, delay_ms: fn(DiskBehavior) -> u64) {
        let began = Instant::now();
        loop {
            let delay = Duration::from_millis(delay_ms(self.inner.lock().behavior));
            let remaining = delay.saturating_sub(began.elapsed());
            if remaining.is_zero() {
                return;
            }
            tokio::time::sleep(remaining.min(RECOVERY_POLL_INTERVAL)).await;
        }
    }

    fn state(&self, dir: &Path) -> io::Result<Arc<Mutex<Database>>> {
        let mut inner = self.inner.lock();
        if !dir.exists() {
            inner.states.remove(dir);
        }
        if let Some(known) = inner.states.get(dir) {
            return Ok(Arc::clone(known));
        }
        fs::create_dir_all(dir)?;
        let rows = if dir.join(TABLE).exists() { read_table(&dir.join(TABLE))? } else { Rows::new() };
        let database = Database { durable: rows.clone(), rows, ..Database::default() };
        let database = Arc::new(Mutex::new(database));
        inner.states.insert(dir.to_owned(), Arc::clone(&database));
        Ok(database)
    }
}

impl Engines for MemDisk {
    fn open_log(&self, dir: &Path) -> Result<Arc<dyn LogEngine>, EngineError> {
        let database = Arc::clone(self.inner.lock().logs.entry(dir.to_owned()).or_default());
        Ok(Arc::new(MemLog { disk: self.clone(), database }))
    }

    fn open_state(&self, dir: &Path) -> Result<Arc<dyn StateEngine>, BaseError> {
        let database = self.state(dir).map_err(storage_error)?;
        Ok(Arc::new(MemState { disk: self.clone(), database, dir: OwnedDir::persistent(dir.to_owned()) }))
    }

    fn read_state(&self, dir: &Path) -> Result<Arc<dyn BaseStore>, BaseError> {
        Ok(Arc::new(Checkpoint(read_table(&dir.join(TABLE)).map_err(storage_error)?)))
    }

    fn io_mode(&self) -> IoMode {
        IoMode::Tasks
    }
}

impl fmt::Debug for MemDisk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MemDisk").field("behavior", &self.inner.lock().behavior).finish_non_exhaustive()
    }
}

struct MemLog {
    disk: MemDisk,
    database: Arc<Mutex<Database>>,
}

impl LogEngine for MemLog {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        Ok(self.database.lock().rows.get(key).cloned())
    }

    fn write(&self, changes: &[Change<'_>]) -> Result<(), EngineError> {
        if self.disk.inner.lock().behavior.full {
            return Err(EngineError(NO_SPACE.into()));
        }
        let op = |change: &Change<'_>| match change {
            Change::Put(key, value) => WriteOp::Put(key.to_vec(), Bytes::copy_from_slice(value)),
            Change::Delete(key) => WriteOp::Delete(key.to_vec()),
            Change::DeleteRange(from, to) => WriteOp::DeleteRange(from.to_vec(), to.to_vec()),
        };
        self.database.lock().write(changes.iter().map(op).collect());
        Ok(())
    }

    fn scan(&self, from: &[u8], to: &[u8]) -> Records<'_> {
        let database = self.database.lock();
        let found: Vec<_> = rows_in_range(&database.rows, from, to)
            .map(|(key, value)| Ok((key.clone().into_boxed_slice(), value.clone())))
            .collect();
        Box::new(found.into_iter())
    }

    fn sync(&self) -> Result<(), EngineError> {
        let mut database = self.database.lock();
        let all = database.written;
        database.make_durable(all);
        Ok(())
    }

    fn free_range(&self, _from: &[u8], _to: &[u8]) {}

    fn async_sync(&self) -> Option<SyncTask> {
        let (disk, database) = (self.disk.clone(), Arc::clone(&self.database));
        Some(Box::new(move || {
            let (disk, database) = (disk.clone(), Arc::clone(&database));
            Box::pin(async move {
                let written = database.lock().written;
                let latency_ms = {
                    let mut inner = disk.inner.lock();
                    let (from, to) = inner.behavior.sync_ms;
                    inner.random.u64(from..=to)
                };
                tokio::time::sleep(Duration::from_millis(latency_ms)).await;
                disk.wait(|behavior| behavior.log_delay_ms).await;
                if disk.inner.lock().behavior.fails {
                    return Err(EngineError(IO_ERROR.into()));
                }
                database.lock().make_durable(written);
                Ok(())
            })
        }))
    }
}

impl fmt::Debug for MemLog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MemLog").field("written", &self.database.lock().written).finish_non_exhaustive()
    }
}

struct MemState {
    disk: MemDisk,
    database: Arc<Mutex<Database>>,
    dir: OwnedDir,
}

impl MemState {
    fn check(&self) -> Result<(), BaseError> {
        match self.disk.inner.lock().behavior {
            DiskBehavior { fails: true, .. } => Err(BaseError::Storage(IO_ERROR.into())),
            DiskBehavior { full: true, .. } => Err(BaseError::Storage(NO_SPACE.into())),
            DiskBehavior { .. } => Ok(()),
        }
    }
}

impl BaseStore for MemState {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, BaseError> {
        Ok(self.database.lock().rows.get(key).map(|row| row.to_vec()))
    }

    fn scan(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<RawRow>, BaseError> {
        Ok(scan_rows(&self.database.lock().rows, from, to, limit))
    }

    fn scan_back(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<RawRow>, BaseError> {
        Ok(scan_rows_back(&self.database.lock().rows, from, to, limit))
    }

    fn snapshot(&self) -> Arc<dyn BaseStore + '_> {
        Arc::new(self)
    }
}

impl StateEngine for MemState {
    fn simulated_space(&self) -> Option<DiskSpace> {
        Some(DiskSpace {
            free_bytes: self.disk.inner.lock().behavior.free_percent << 30,
            total_bytes: 100 << 30,
        })
    }

    fn write(&self, layer: &WriteBuffer) -> Result<(), BaseError> {
        self.check()?;
        let mut record: Record =
            layer.deleted_ranges().map(|(from, to)| WriteOp::DeleteRange(from, to)).collect();
        layer.for_each_encoded(|key, row| {
            record.push(match row {
                Some(row) => WriteOp::Put(key.to_vec(), Bytes::copy_from_slice(row)),
                None => WriteOp::Delete(key.to_vec()),
            });
            Ok::<_, BaseError>(())
        })?;
        self.database.lock().write(record);
        Ok(())
    }

    fn write_durably(&self, layer: &WriteBuffer) -> Result<(), BaseError> {
        self.write(layer)?;
        self.flush()
    }

    fn flush(&self) -> Result<(), BaseError> {
        self.check()?;
        let mut database = self.database.lock();
        let all = database.written;
        database.make_durable(all);
        database.flushes.clear();
        Ok(())
    }

    fn begin_flush(&self) -> Result<(), BaseError> {
        self.check()?;
        let latency_ms = {
            let mut inner = self.disk.inner.lock();
            let (from, to) = inner.behavior.sync_ms;
            inner.random.u64(from..=to * 20)
        };
        let mut database = self.database.lock();
        let (at, written) = (Instant::now() + Duration::from_millis(latency_ms), database.written);
        database.flushes.push_back((at, written));
        Ok(())
    }

    fn is_flush_complete(&self) -> Result<bool, BaseError> {
        self.check()?;
        let delay = Duration::from_millis(self.disk.inner.lock().behavior.state_delay_ms);
        let mut database = self.database.lock();
        database.end_flushes(Instant::now(), delay);
        Ok(database.flushes.is_empty())
    }

    fn checkpoint(&self, to: &Path) -> Result<(), BaseError> {
        self.flush()?;
        fs::create_dir(to)
            .and_then(|()| write_table(&to.join(TABLE), &self.database.lock().durable))
            .map_err(storage_error)
    }

    fn simulated_delay(&self) -> Option<BoxFuture<'static, ()>> {
        let disk = self.disk.clone();
        Some(Box::pin(async move { disk.wait(|behavior| behavior.state_delay_ms).await }))
    }

    fn mark_obsolete(&self) {
        self.dir.delete_on_drop();
    }

    fn as_base(self: Arc<Self>) -> Arc<dyn BaseStore> {
        self
    }
}

impl fmt::Debug for MemState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("MemState").field(&self.dir.path()).finish()
    }
}

/// A read-only checkpoint.
#[derive(Debug)]
struct Checkpoint(Rows);

impl BaseStore for Checkpoint {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, BaseError> {
        Ok(self.0.get(key).map(|row| row.to_vec()))
    }

    fn scan(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<RawRow>, BaseError> {
        Ok(scan_rows(&self.0, from, to, limit))
    }

    fn scan_back(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<RawRow>, BaseError> {
        Ok(scan_rows_back(&self.0, from, to, limit))
    }

    fn snapshot(&self) -> Arc<dyn BaseStore + '_> {
        Arc::new(self)
    }
}

fn rows_in_range<'a>(
    rows: &'a Rows,
    from: &'a [u8],
    to: &'a [u8],
) -> impl DoubleEndedIterator<Item = (&'a Vec<u8>, &'a Bytes)> {
    let bounds = if from < to {
        (Bound::Included(from), Bound::Excluded(to))
    } else {
        (Bound::Included(from), Bound::Included(from))
    };
    rows.range::<[u8], _>(bounds).filter(move |_| from < to)
}

fn scan_rows(rows: &Rows, from: &[u8], to: &[u8], limit: usize) -> Vec<RawRow> {
    if from >= to {
        return Vec::new();
    }
    rows_in_range(rows, from, to).take(limit).map(|(key, row)| (key.clone(), row.to_vec())).collect()
}

fn scan_rows_back(rows: &Rows, from: &[u8], to: &[u8], limit: usize) -> Vec<RawRow> {
    if from >= to {
        return Vec::new();
    }
    rows_in_range(rows, from, to).rev().take(limit).map(|(key, row)| (key.clone(), row.to_vec())).collect()
}

fn write_table(path: &Path, rows: &Rows) -> io::Result<()> {
    let mut out = Vec::new();
    for (key, row) in rows {
        for part in [&key[..], &row[..]] {
            out.extend_from_slice(&(part.len() as u64).to_be_bytes());
            out.extend_from_slice(part);
        }
    }
    fs::write(path, out)
}

fn read_table(path: &Path) -> io::Result<Rows> {
    let mut bytes = Bytes::from(fs::read(path)?);
    let mut part = || -> io::Result<Option<Bytes>> {
        if bytes.is_empty() {
            return Ok(None);
        }
        let short = || io::Error::new(io::ErrorKind::InvalidData, "the checkpoint file is truncated");
        let length = bytes.split_first_chunk::<8>().map(|(length, _)| u64::from_be_bytes(*length));
        let length = usize::try_from(length.ok_or_else(short)?).map_err(|_| short())?;
        if bytes.len() - 8 < length {
            return Err(short());
        }
        let _ = bytes.split_to(8);
        Ok(Some(bytes.split_to(length)))
    };
    let mut rows = Rows::new();
    while let Some(key) = part()? {
        let row = part()?.ok_or(io::ErrorKind::InvalidData)?;
        rows.insert(key.to_vec(), row);
    }
    Ok(rows)
}

fn storage_error(error: io::Error) -> BaseError {
    BaseError::Storage(error.to_string())
}
