//! The Raft log: openraft's log storage, implemented on a dedicated database.
//!
//! An appended entry is readable immediately, so it is replicated while the writer thread stores it. It is
//! acknowledged after the fsync. All other changes go through the same queue, in order.
//!
//! Invariants: the log has no gaps, acknowledged entries are never lost, and entries are purged only after
//! the state has made their effects durable. Any failure aborts the process.

mod disk;
mod flushed_index;
mod sync_record;
mod tail_cache;
mod writer;

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::{Stream, TryStreamExt};
use openraft::storage::{IOFlushed, LogState, RaftLogStorage};
use openraft::{OptionalSend, RaftLogReader};
use parking_lot::RwLock;
use raftsman_fault_injection::failpoint::failpoint;
use tokio::sync::{oneshot, watch};
use tokio::time::Instant;

use self::disk::{LogDisk, WriteOp};
use self::sync_record::SyncRecord;
use self::tail_cache::TailCache;
use self::writer::{Completion, QUEUE_BYTES_MAX, Writer};
use super::engine::{DiskUsage, LogEngine};
use super::fatal::OnFatal;
use super::latency::Latency;
use super::state::DurableIndex;
use super::types::{Entry, LogId, Types, Vote};

pub use disk::LogError;
pub(super) use disk::check;
#[cfg(feature = "server")]
pub(super) use disk::readable_after;
pub use flushed_index::FlushedIndex;
pub(super) use sync_record::SyncedPosition;

/// The size limit of one read for replication or `apply`, in encoded bytes. A single larger entry is still
/// returned.
const READ_BYTES_MAX: usize = 1 << 20;
/// The memory of the cache of recent entries. It holds about 30,000 typical jobs.
const TAIL_BYTES_MAX: usize = 24 << 20;
// Entries that are not written yet can only be read from the cache, so it must hold the whole write queue.
const _: () = assert!(QUEUE_BYTES_MAX <= TAIL_BYTES_MAX);

/// The size of a batch, for both the cache and the write queue.
fn memory_bytes(entries: &[Entry], records: &[(u64, Bytes)]) -> usize {
    entries
        .iter()
        .zip(records)
        .map(|(entry, (_, record))| tail_cache::memory_bytes(entry, record.len()))
        .sum()
}

/// A shared handle to the Raft log. Dropping the last clone syncs and closes the log.
#[derive(Clone, Debug)]
pub struct LogStore {
    inner: Arc<Inner>,
}

struct Inner {
    // Dropped first, because it joins the thread that uses the disk.
    writer: Writer,
    disk: Arc<LogDisk>,
    memory: RwLock<MemoryState>,
    flushed: Arc<FlushedIndex>,
    state: Arc<DurableIndex>,
    on_fatal: OnFatal,
    appended_bytes: AtomicU64,
    appended: watch::Sender<Option<u64>>,
    vote_status: watch::Sender<VoteStatus>,
}

/// The node's latest vote and the progress of saving it.
#[derive(Clone, Copy, Debug)]
pub struct VoteStatus {
    pub latest: Option<Vote>,
    /// Whether `latest` is not durable yet.
    pub is_saving: bool,
    /// The end and the duration of the last save since the log was opened.
    pub last_save: Option<(Instant, Duration)>,
}

/// The in-memory log state that readers and the writer share.
#[derive(Debug)]
struct MemoryState {
    /// The index of the first entry, or of the next entry if the log is empty.
    start: u64,
    purged: Option<LogId>,
    last: Option<LogId>,
    vote: Option<Vote>,
    tail: TailCache,
    /// The number of truncations, which lets a reader detect a truncation during its read.
    truncations: u64,
}

impl LogStore {
    /// Opens or creates a RocksDB log in `path`. `state` is the state's durable index, which limits purging.
    ///
    /// # Errors
    /// If the database cannot be opened, or the log has a gap or a damaged entry.
    #[cfg(feature = "server")]
    pub fn open(
        path: &std::path::Path,
        state: Arc<DurableIndex>,
        on_fatal: OnFatal,
    ) -> Result<LogStore, LogError> {
        LogStore::open_on(super::engine::Engines::open_log(&super::RocksEngines, path)?, state, on_fatal)
    }

    /// Watches the last index of the most recent append.
    pub fn watch_appended(&self) -> watch::Receiver<Option<u64>> {
        self.inner.appended.subscribe()
    }

    /// Watches the vote. It changes as soon as a save begins.
    pub fn watch_vote(&self) -> watch::Receiver<VoteStatus> {
        self.inner.vote_status.subscribe()
    }

    /// Returns the latency of writing and syncing one batch.
    pub fn latency(&self) -> Arc<Latency> {
        self.inner.writer.latency()
    }

    /// Opens the log that is stored in `engine`.
    ///
    /// # Errors
    /// If the log has a gap or a damaged entry, or the disk fails.
    pub fn open_on(
        engine: Arc<dyn LogEngine>,
        state: Arc<DurableIndex>,
        on_fatal: OnFatal,
    ) -> Result<LogStore, LogError> {
        LogStore::open_with(engine, state, on_fatal, |disk| disk.sync().map_err(|error| error.to_string()))
    }

    fn open_with(
        engine: Arc<dyn LogEngine>,
        state: Arc<DurableIndex>,
        on_fatal: OnFatal,
        sync: impl Fn(&LogDisk) -> Result<(), String> + Send + 'static,
    ) -> Result<LogStore, LogError> {
        let async_sync = engine.async_sync();
        let (disk, found) = LogDisk::open(engine)?;
        let disk = Arc::new(disk);
        let flushed = Arc::new(FlushedIndex::default());
        if let Some(newest) = found.last.or(found.purged) {
            flushed.raise(newest.index);
        }
        let writer = match async_sync {
            Some(sync) => Writer::start_task(&disk, sync, &flushed, &on_fatal),
            None => Writer::start(&disk, Box::new(sync), &flushed, &on_fatal).map_err(LogError::Thread)?,
        };
        let tail = TailCache::new(TAIL_BYTES_MAX);
        let start = found.purged.map_or(0, |purged| purged.index + 1);
        let memory = MemoryState {
            start,
            purged: found.purged,
            last: found.last,
            vote: found.vote,
            tail,
            truncations: 0,
        };
        let (memory, appended_bytes) = (RwLock::new(memory), AtomicU64::new(0));
        let appended = watch::Sender::new(None);
        let vote_status =
            watch::Sender::new(VoteStatus { latest: found.vote, is_saving: false, last_save: None });
        let inner =
            Inner { writer, disk, memory, flushed, state, on_fatal, appended_bytes, appended, vote_status };
        Ok(LogStore { inner: Arc::new(inner) })
    }

    /// Writes the sync record at `path` and keeps it up to date. Call it before anything changes the log.
    pub(super) fn maintain_sync_record(&self, path: &std::path::Path) -> Result<(), LogError> {
        let term = self.inner.memory.read().vote.map_or(0, |vote| vote.leader_id.term);
        let record = SyncRecord::create(path, SyncedPosition { term, last: self.last_log_id() });
        self.inner.writer.set_sync_record(record.map_err(LogError::SyncRecord)?);
        self.inner.disk.mark_recorded()
    }

    /// Returns the last saved vote. The simulation checks that a vote never regresses.
    #[cfg(feature = "simulation")]
    pub fn saved_vote(&self) -> Option<Vote> {
        self.inner.memory.read().vote
    }

    /// Opens the log with test hooks that run `before` and `after` each sync. Both run before any
    /// acknowledgement.
    #[cfg(test)]
    pub(super) fn open_with_sync_hooks(
        engine: Arc<dyn LogEngine>,
        state: Arc<DurableIndex>,
        on_fatal: OnFatal,
        before: impl Fn() + Send + 'static,
        after: impl Fn() + Send + 'static,
    ) -> Result<LogStore, LogError> {
        LogStore::open_with(engine, state, on_fatal, move |disk| {
            before();
            disk.sync().map_err(|error| error.to_string())?;
            after();
            Ok(())
        })
    }

    /// Reads the retained entries in `from..to`, up to `READ_BYTES_MAX` bytes but at least one entry if any
    /// exists. It may block on the disk.
    ///
    /// # Errors
    /// If the disk fails or the log is damaged.
    pub fn entries(&self, from: u64, to: u64) -> Result<Vec<Entry>, LogError> {
        self.inner.read(from, to, READ_BYTES_MAX)
    }

    /// Returns the tracker of the highest durable log index.
    pub fn flushed_index(&self) -> &Arc<FlushedIndex> {
        &self.inner.flushed
    }

    /// Returns the last log id, or the last purged log id if the log is empty.
    pub fn last_log_id(&self) -> Option<LogId> {
        let memory = self.inner.memory.read();
        memory.last.or(memory.purged)
    }

    pub fn purged_log_id(&self) -> Option<LogId> {
        self.inner.memory.read().purged
    }

    /// Returns the bytes appended since the log was opened, for the size-based snapshot policy.
    pub fn appended_bytes(&self) -> u64 {
        self.inner.appended_bytes.load(Ordering::Relaxed)
    }

    /// Returns the last saved vote.
    #[cfg(feature = "server")]
    pub(super) fn last_vote(&self) -> Option<Vote> {
        self.inner.memory.read().vote
    }

    /// The last entry that is known to be committed.
    ///
    /// # Errors
    /// If the disk fails.
    pub fn committed(&self) -> Result<Option<LogId>, LogError> {
        self.inner.disk.committed()
    }

    pub(super) fn engine(&self) -> &dyn LogEngine {
        self.inner.disk.engine()
    }

    /// Returns the resource usage of the log database.
    pub fn usage(&self) -> DiskUsage {
        self.inner.disk.usage()
    }

    /// Returns the number of fsyncs since the log was opened.
    pub fn syncs(&self) -> u64 {
        self.inner.writer.syncs()
    }
}

impl Debug for Inner {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let memory = self.memory.read();
        f.debug_struct("Log")
            .field("purged", &memory.purged)
            .field("last", &memory.last)
            .finish_non_exhaustive()
    }
}

impl Inner {
    /// Reports an inconsistent log as a fatal error. In tests the handler returns, so openraft receives the
    /// error and stops.
    fn report_if_fatal<T>(&self, result: Result<T, LogError>) -> io::Result<T> {
        result.map_err(|error| {
            (self.on_fatal)(&error.to_string());
            io::Error::from(error)
        })
    }

    /// Adds entries to the in-memory cache, which makes them readable.
    fn append(&self, entries: Vec<Entry>, records: &[(u64, Bytes)]) -> Result<(), LogError> {
        let mut memory = self.memory.write();
        memory.check_contiguous(records)?;
        memory.tail.make_room(memory_bytes(&entries, records));
        for (entry, (_, record)) in entries.into_iter().zip(records) {
            memory.last = Some(entry.log_id);
            memory.tail.push(entry, record.len());
        }
        Ok(())
    }

    /// Removes the entries after `last` from memory, and returns the matching disk operation.
    fn truncate(&self, last: Option<LogId>) -> WriteOp {
        let mut memory = self.memory.write();
        let next = last.map_or(0, |last| last.index + 1);
        if memory.end() > next {
            memory.last = last.filter(|last| last.index >= memory.start);
        }
        memory.tail.truncate(last.map(|last| last.index));
        memory.truncations += 1;
        self.flushed.record_truncation(next.max(memory.start).checked_sub(1));
        WriteOp::truncate(next)
    }

    /// Removes the entries through `upto` from memory, and returns the matching disk operations.
    fn purge(&self, upto: LogId) -> Result<Vec<WriteOp>, LogError> {
        let durable = self.state.get();
        if durable < Some(upto.index) {
            return Err(LogError::PurgeBeyondState { index: upto.index, durable });
        }
        let mut memory = self.memory.write();
        let ops = WriteOp::purge(memory.start, &upto);
        memory.start = memory.start.max(upto.index + 1);
        memory.purged = memory.purged.max(Some(upto));
        memory.last = memory.last.filter(|last| last.index > upto.index);
        memory.tail.purge(upto.index);
        self.flushed.raise(upto.index);
        Ok(ops)
    }

    /// Reads the retained entries in `from..to`, up to `bytes_max` bytes but at least one entry if any
    /// exists.
    fn read(&self, from: u64, to: u64, bytes_max: usize) -> Result<Vec<Entry>, LogError> {
        loop {
            let read = self.read_once(from, to, bytes_max)?;
            let memory = self.memory.read();
            // A truncation between the cache read and the disk read would look like a gap, so retry in that
            // case.
            if memory.truncations == read.truncations {
                read.check(from.max(memory.start), bytes_max)?;
                return Ok(read.entries);
            }
        }
    }

    fn read_once(&self, from: u64, to: u64, bytes_max: usize) -> Result<UncheckedRead, LogError> {
        let (newest, from, disk_end, to, truncations) = {
            let memory = self.memory.read();
            // The disk may still contain entries outside this range whose deletion is queued.
            let (from, to, truncations) = (from.max(memory.start), to.min(memory.end()), memory.truncations);
            let disk_end = memory.tail.first().unwrap_or(to).min(to);
            // A bounded read that starts on disk also ends there. The next read then starts in the cache.
            let wanted = from >= disk_end || bytes_max == usize::MAX;
            let newest = if wanted { memory.tail.read(from, to, bytes_max) } else { Vec::new() };
            (newest, from, disk_end, to, truncations)
        };
        let mut entries =
            if from < disk_end { self.disk.read(from, disk_end, bytes_max)? } else { Vec::new() };
        entries.extend(newest);
        Ok(UncheckedRead { entries, to, truncations })
    }
}

/// The result of a read that has not been checked for gaps yet.
struct UncheckedRead {
    entries: Vec<Entry>,
    /// The exclusive end of the read: the requested end, or the end of the log at that time if it is lower.
    to: u64,
    truncations: u64,
}

impl UncheckedRead {
    /// Checks for gaps. Only purged entries (before `start`) and entries beyond the size limit may be
    /// missing.
    fn check(&self, start: u64, bytes_max: usize) -> Result<(), LogError> {
        let first = self.entries.first().map(|entry| entry.log_id.index);
        let mut expected = first.map_or(start, |first| first.min(start));
        for entry in &self.entries {
            if entry.log_id.index != expected {
                return Err(LogError::MissingEntry { expected, found: entry.log_id.index });
            }
            expected += 1;
        }
        let may_end_early = bytes_max < usize::MAX && !self.entries.is_empty();
        if expected < self.to && !may_end_early {
            return Err(LogError::EndsEarly { expected, to: self.to });
        }
        Ok(())
    }
}

impl MemoryState {
    /// Returns the index after the last entry.
    fn end(&self) -> u64 {
        self.last.map_or(self.start, |last| last.index + 1)
    }

    /// Checks that the records continue the log without a gap. A new log may start at any index, which only
    /// openraft's test suite relies on.
    fn check_contiguous(&mut self, records: &[(u64, Bytes)]) -> Result<(), LogError> {
        let Some((first, _)) = records.first() else { return Ok(()) };
        if self.last.is_none() && self.purged.is_none() {
            self.start = *first;
        }
        let consecutive = records.iter().zip(self.end()..);
        for ((index, _), expected) in consecutive {
            if *index != expected {
                return Err(LogError::NonContiguousAppend { expected, index: *index });
            }
        }
        Ok(())
    }
}

impl RaftLogReader<Types> for LogStore {
    async fn try_get_log_entries<RB>(&mut self, range: RB) -> Result<Vec<Entry>, io::Error>
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let (from, to) = bounds(&range);
        Ok(self.inner.read(from, to, usize::MAX)?)
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, io::Error> {
        Ok(self.inner.memory.read().vote)
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> Result<Vec<Entry>, io::Error> {
        Ok(self.inner.read(start, end, READ_BYTES_MAX)?)
    }

    /// Streams entries in bounded reads, so that catching up after a long outage does not load the whole log
    /// into memory.
    async fn entries_stream<RB>(
        &mut self,
        range: RB,
    ) -> impl Stream<Item = Result<Entry, io::Error>> + OptionalSend
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let (from, to) = bounds(&range);
        let log = Arc::clone(&self.inner);
        let chunks = futures_util::stream::try_unfold(from, move |from| {
            let chunk = if from < to { log.read(from, to, READ_BYTES_MAX) } else { Ok(Vec::new()) };
            let chunk = chunk.map(|entries| {
                let next = entries.last()?.log_id.index + 1;
                Some((futures_util::stream::iter(entries.into_iter().map(Ok)), next))
            });
            std::future::ready(chunk.map_err(io::Error::from))
        });
        chunks.try_flatten()
    }
}

impl RaftLogStorage<Types> for LogStore {
    type LogReader = LogStore;

    async fn get_log_state(&mut self) -> Result<LogState<Types>, io::Error> {
        let memory = self.inner.memory.read();
        let last_log_id = memory.last.or(memory.purged);
        Ok(LogState { last_purged_log_id: memory.purged, last_log_id })
    }

    async fn get_log_reader(&mut self) -> LogStore {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), io::Error> {
        let began = Instant::now();
        self.inner.vote_status.send_modify(|status| (status.latest, status.is_saving) = (Some(*vote), true));
        failpoint("vote::before_save");
        let (done, synced) = oneshot::channel();
        self.inner
            .writer
            .write(vec![WriteOp::vote(vote)], Completion::Voted { term: vote.leader_id.term, done });
        synced.await.map_err(|_| io::Error::other("the log writer thread has stopped"))??;
        failpoint("vote::after_save");
        self.inner.memory.write().vote = Some(*vote);
        let last_save = Some((Instant::now(), began.elapsed()));
        self.inner.vote_status.send_replace(VoteStatus { latest: Some(*vote), is_saving: false, last_save });
        Ok(())
    }

    /// The committed log id only saves work after a restart, so it is written with the next batch and needs
    /// no sync of its own.
    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), io::Error> {
        self.inner.writer.write_deferred(WriteOp::committed(committed.as_ref()));
        Ok(())
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, io::Error> {
        Ok(self.inner.disk.committed()?)
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Types>) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<Entry> = entries.into_iter().collect();
        let records: Vec<_> = entries.iter().map(|entry| (entry.log_id.index, disk::encode(entry))).collect();
        let bytes: usize = records.iter().map(|(_, record)| record.len()).sum();
        let last = entries.last().map(|entry| entry.log_id);
        let permits = self.inner.writer.reserve(memory_bytes(&entries, &records)).await;
        failpoint("log::before_append");
        self.inner.report_if_fatal(self.inner.append(entries, &records))?;
        failpoint("log::after_append");
        self.inner.appended_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
        let epoch = self.inner.flushed.epoch();
        let ops = records.into_iter().map(|(index, record)| WriteOp::entry(index, record)).collect();
        self.inner.writer.write(ops, Completion::Appended { last, epoch, permits, done: callback });
        self.inner.appended.send_replace(last.map(|last| last.index));
        Ok(())
    }

    /// Does not wait for the disk, because the queue writes later appends after the truncation.
    async fn truncate_after(&mut self, last_log_id: Option<LogId>) -> Result<(), io::Error> {
        failpoint("log::before_truncate");
        self.inner
            .writer
            .write(vec![self.inner.truncate(last_log_id)], Completion::TruncatedAfter(last_log_id));
        Ok(())
    }

    async fn purge(&mut self, log_id: LogId) -> Result<(), io::Error> {
        failpoint("log::before_purge");
        let ops = self.inner.report_if_fatal(self.inner.purge(log_id))?;
        let disk = Arc::clone(&self.inner.disk);
        let cleanup = move || {
            failpoint("log::after_purge");
            disk.drop_purged_files(log_id.index);
        };
        self.inner.writer.write(ops, Completion::Purged { upto: log_id, cleanup: Box::new(cleanup) });
        Ok(())
    }
}

/// Converts an index range to an inclusive start and an exclusive end.
fn bounds(range: &impl RangeBounds<u64>) -> (u64, u64) {
    let from = match range.start_bound() {
        Bound::Included(index) => *index,
        Bound::Excluded(index) => index.saturating_add(1),
        Bound::Unbounded => 0,
    };
    let to = match range.end_bound() {
        Bound::Included(index) => index.saturating_add(1),
        Bound::Excluded(index) => *index,
        Bound::Unbounded => u64::MAX,
    };
    (from, to)
}

#[cfg(test)]
mod tests;
