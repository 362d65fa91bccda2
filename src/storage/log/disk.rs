//! The on-disk layout of the Raft log, and its verification at startup.
//!
//! An entry's key is `e` followed by its big-endian index, so keys sort in log order. The vote and the
//! committed and purged log ids have keys that start with `m`. Each entry is prefixed with a checksum of its
//! index and bytes.
//!
//! The database discards everything after a torn WAL record, which is correct for data that was never synced.
//! A gap or a bad checksum before that point means that acknowledged entries are lost, and so does a log that
//! ends before its sync record.

use std::sync::Arc;

use bytes::Bytes;

use super::super::encoding::{self, EncodingError};
use super::super::engine::{Change, DiskUsage, EngineError, LogEngine};
use super::super::types::{Entry, LogId, Vote};
use super::sync_record::SyncedPosition;

/// The size of a record's checksum.
const CRC_BYTES: usize = 4;

/// The value of [`key::OPENED`] while the sync record is up to date. Older releases, which have no sync
/// record, set it to empty.
const RECORDED: &[u8] = b"recorded";

mod key {
    pub(super) const VOTE: &[u8] = b"mv";
    pub(super) const COMMITTED: &[u8] = b"mc";
    pub(super) const PURGED: &[u8] = b"mp";
    pub(super) const OPENED: &[u8] = b"mo";
    /// A key that sorts after every entry key.
    pub(super) const ENTRIES_END: &[u8] = b"f";

    pub(super) fn entry(index: u64) -> [u8; 9] {
        let mut key = [b'e'; 9];
        key[1..].copy_from_slice(&index.to_be_bytes());
        key
    }

    pub(super) fn index_of(key: &[u8]) -> Option<u64> {
        key.strip_prefix(b"e").and_then(|index| index.try_into().ok()).map(u64::from_be_bytes)
    }
}

/// An error while opening, reading or writing the Raft log. Each of them stops the node.
#[derive(Debug, thiserror::Error)]
pub enum LogError {
    #[error("the Raft log database failed: {0}")]
    Storage(#[from] EngineError),
    #[error("the log has a gap: expected entry {expected}, found entry {found}")]
    MissingEntry { expected: u64, found: u64 },
    #[error("log entry {expected} is missing; expected all entries before index {to}")]
    EndsEarly { expected: u64, to: u64 },
    #[error("log entry {index} is damaged: {problem}")]
    Damaged { index: u64, problem: String },
    #[error("cannot decode the log's {field}: {error}")]
    Metadata { field: &'static str, error: EncodingError },
    #[error("the log contains an invalid entry key")]
    InvalidKey,
    #[error("cannot append entry {index}: the next log index is {expected}")]
    NonContiguousAppend { expected: u64, index: u64 },
    #[error("cannot purge the log up to entry {index}: the state is durable only up to {durable:?}")]
    PurgeBeyondState { index: u64, durable: Option<u64> },
    #[error("cannot start the log writer thread: {0}")]
    Thread(std::io::Error),
    #[error("the log has lost synced entries: it was synced up to entry {index}, which is missing")]
    LostEntries { index: u64 },
    #[error("the log has lost its vote: term {synced} was synced, but term {found} was found")]
    LostVote { synced: u64, found: u64 },
    #[error("cannot access the log's sync record: {0}")]
    SyncRecord(std::io::Error),
}

impl From<LogError> for std::io::Error {
    fn from(error: LogError) -> std::io::Error {
        std::io::Error::other(error)
    }
}

/// The verified position and vote of a log that was just opened.
#[derive(Debug, Default)]
pub(super) struct RecoveredLog {
    pub(super) purged: Option<LogId>,
    /// The last entry, or `None` if the log is empty or fully purged.
    pub(super) last: Option<LogId>,
    pub(super) vote: Option<Vote>,
}

/// One write operation on the log database.
#[derive(Debug)]
pub(super) enum WriteOp {
    Put(Bytes, Bytes),
    Delete(Bytes),
    DeleteRange(Bytes, Bytes),
}

impl WriteOp {
    /// Stores a record that was produced by [`encode`].
    pub(super) fn entry(index: u64, record: Bytes) -> WriteOp {
        WriteOp::Put(entry_key(index), record)
    }

    pub(super) fn vote(vote: &Vote) -> WriteOp {
        WriteOp::Put(Bytes::from_static(key::VOTE), encoding::encode_vote(vote))
    }

    pub(super) fn committed(committed: Option<&LogId>) -> WriteOp {
        let key = Bytes::from_static(key::COMMITTED);
        match committed {
            Some(id) => WriteOp::Put(key, encoding::encode_log_id(id)),
            None => WriteOp::Delete(key),
        }
    }

    /// Deletes all entries from index `first` onwards.
    pub(super) fn truncate(first: u64) -> WriteOp {
        WriteOp::DeleteRange(entry_key(first), Bytes::from_static(key::ENTRIES_END))
    }

    /// Deletes the entries from `first` through `upto`, and records the new purged log id.
    pub(super) fn purge(first: u64, upto: &LogId) -> Vec<WriteOp> {
        let purged = WriteOp::Put(Bytes::from_static(key::PURGED), encoding::encode_log_id(upto));
        let entries = WriteOp::DeleteRange(entry_key(first), entry_key(upto.index + 1));
        if first <= upto.index { vec![purged, entries] } else { vec![purged] }
    }

    /// Returns whether `later` overwrites the same key as this operation.
    pub(super) fn is_replaced_by(&self, later: &WriteOp) -> bool {
        self.key() == later.key()
    }

    fn key(&self) -> &Bytes {
        match self {
            WriteOp::Put(key, _) | WriteOp::Delete(key) | WriteOp::DeleteRange(key, _) => key,
        }
    }

    fn as_change(&self) -> Change<'_> {
        match self {
            WriteOp::Put(key, value) => Change::Put(key, value),
            WriteOp::Delete(key) => Change::Delete(key),
            WriteOp::DeleteRange(from, to) => Change::DeleteRange(from, to),
        }
    }
}

fn entry_key(index: u64) -> Bytes {
    Bytes::copy_from_slice(&key::entry(index))
}

#[derive(Debug)]
pub(super) struct LogDisk {
    engine: Arc<dyn LogEngine>,
}

impl LogDisk {
    pub(super) fn engine(&self) -> &dyn LogEngine {
        &*self.engine
    }

    pub(super) fn usage(&self) -> DiskUsage {
        self.engine.usage()
    }

    /// Opens the log, verifies every entry and syncs the recovered data.
    pub(super) fn open(engine: Arc<dyn LogEngine>) -> Result<(LogDisk, RecoveredLog), LogError> {
        let disk = LogDisk { engine };
        let found = disk.verify()?;
        // Recovery has flushed the recovered data to SST files. A synced write proves that the new WAL works.
        let opened = disk.engine.get(key::OPENED)?.unwrap_or_default();
        disk.engine.write(&[Change::Put(key::OPENED, &opened)])?;
        disk.sync()?;
        Ok((disk, found))
    }

    /// Records durably that the sync record is maintained for this log from now on.
    pub(super) fn mark_recorded(&self) -> Result<(), LogError> {
        self.engine.write(&[Change::Put(key::OPENED, RECORDED)])?;
        self.sync()
    }

    fn verify(&self) -> Result<RecoveredLog, LogError> {
        let purged = self.read_metadata(key::PURGED, "purged position", encoding::decode_log_id)?;
        let vote = self.read_metadata(key::VOTE, "vote", encoding::decode_vote)?;
        let mut found = RecoveredLog { purged, last: None, vote };
        let start = purged.map_or(0, |purged| purged.index + 1);
        for (expected, record) in (start..).zip(self.records(start, u64::MAX)) {
            let (index, value) = record?;
            if index != expected {
                return Err(LogError::MissingEntry { expected, found: index });
            }
            let log_id = encoding::peek_entry_log_id(verify_checksum(index, &value)?)
                .map_err(|error| LogError::Damaged { index, problem: error.to_string() })?;
            let newest = found.last.or(purged);
            if log_id.index != index {
                let problem = format!("its log id {log_id} has another index");
                return Err(LogError::Damaged { index, problem });
            }
            if let Some(newest) = newest.filter(|newest| log_id < *newest) {
                let problem = format!("its log id {log_id} is older than the previous entry's, {newest}");
                return Err(LogError::Damaged { index, problem });
            }
            found.last = Some(log_id);
        }
        Ok(found)
    }

    /// Reads the entries in `from..to`, up to `bytes_max` bytes. The first entry is returned even if it
    /// exceeds the limit.
    pub(super) fn read(&self, from: u64, to: u64, bytes_max: usize) -> Result<Vec<Entry>, LogError> {
        let (mut entries, mut bytes) = (Vec::new(), 0);
        for record in self.records(from, to) {
            let (index, value) = record?;
            bytes += value.len();
            if bytes > bytes_max && !entries.is_empty() {
                break;
            }
            entries.push(decode(index, value)?);
        }
        Ok(entries)
    }

    /// Writes the operations atomically. They become durable with the next sync.
    pub(super) fn write(&self, ops: &[WriteOp]) -> Result<(), LogError> {
        let changes: Vec<Change<'_>> = ops.iter().map(WriteOp::as_change).collect();
        Ok(self.engine.write(&changes)?)
    }

    pub(super) fn committed(&self) -> Result<Option<LogId>, LogError> {
        self.read_metadata(key::COMMITTED, "committed position", encoding::decode_log_id)
    }

    /// Deletes the files that contain only purged entries, without waiting for a compaction.
    ///
    /// This may expose an older version of a purged entry, which is harmless because purged indexes are never
    /// read.
    pub(super) fn drop_purged_files(&self, upto: u64) {
        self.engine.free_range(&key::entry(0), &key::entry(upto));
    }

    pub(super) fn sync(&self) -> Result<(), LogError> {
        Ok(self.engine.sync()?)
    }

    fn read_metadata<T>(
        &self,
        key: &[u8],
        field: &'static str,
        decode: impl FnOnce(Bytes) -> Result<T, EncodingError>,
    ) -> Result<Option<T>, LogError> {
        self.engine.get(key)?.map(decode).transpose().map_err(|error| LogError::Metadata { field, error })
    }

    fn records(&self, from: u64, to: u64) -> impl Iterator<Item = Result<(u64, Bytes), LogError>> + '_ {
        let end = if to == u64::MAX { key::ENTRIES_END.to_vec() } else { key::entry(to).to_vec() };
        self.engine.scan(&key::entry(from), &end).map(|record| {
            let (key, value) = record?;
            Ok((key::index_of(&key).ok_or(LogError::InvalidKey)?, value))
        })
    }
}

/// Checks that the log contains the term and the last entry named in its sync record. [`LogDisk::open`] later
/// detects any gap before that entry.
pub(in super::super) fn check(engine: Arc<dyn LogEngine>, synced: SyncedPosition) -> Result<(), LogError> {
    let disk = LogDisk { engine };
    let term =
        disk.read_metadata(key::VOTE, "vote", encoding::decode_vote)?.map_or(0, |vote| vote.leader_id.term);
    if term < synced.term {
        return Err(LogError::LostVote { synced: synced.term, found: term });
    }
    let Some(last) = synced.last else { return Ok(()) };
    let purged = disk.read_metadata(key::PURGED, "purged position", encoding::decode_log_id)?;
    if purged.is_some_and(|purged| purged.index >= last.index) {
        return Ok(());
    }
    let found = disk.read(last.index, last.index + 1, usize::MAX)?;
    // An older release truncates the log without lowering the record, but only for a leader of a later term.
    let is_record_stale = disk.engine.get(key::OPENED)?.is_some_and(|opened| opened.is_empty());
    let may_be_truncated = is_record_stale && term > last.leader_id.term;
    if may_be_truncated || found.first().is_some_and(|entry| entry.log_id == last) {
        return Ok(());
    }
    Err(LogError::LostEntries { index: last.index })
}

/// Reads the next intact entries that follow `previous` without a gap, from a log that may be damaged.
#[cfg(feature = "server")]
pub(in super::super) fn readable_after(
    engine: &Arc<dyn LogEngine>,
    mut previous: Option<LogId>,
) -> Vec<Entry> {
    let disk = LogDisk { engine: Arc::clone(engine) };
    let from = previous.map_or(0, |previous| previous.index + 1);
    let (mut entries, mut bytes) = (Vec::new(), 0);
    // Below the purged position there may be outdated versions of entries.
    let purged = disk.read_metadata(key::PURGED, "purged position", encoding::decode_log_id).ok().flatten();
    if purged.is_some_and(|purged| purged.index >= from) {
        return entries;
    }
    for (expected, (index, record)) in (from..).zip(disk.records(from, u64::MAX).map_while(Result::ok)) {
        bytes += record.len();
        let follows = |entry: &Entry| index == expected && Some(entry.log_id) > previous;
        let Some(entry) = decode(index, record).ok().filter(follows) else { break };
        previous = Some(entry.log_id);
        entries.push(entry);
        if bytes >= super::READ_BYTES_MAX {
            break;
        }
    }
    entries
}

/// Encodes an entry as a record: the checksum, followed by the entry's bytes.
pub(super) fn encode(entry: &Entry) -> Bytes {
    let mut record = encoding::encode_entry_after(&[0; CRC_BYTES], entry);
    let (crc, bytes) = record.split_at_mut(CRC_BYTES);
    crc.copy_from_slice(&checksum(entry.log_id.index, bytes).to_be_bytes());
    record.freeze()
}

fn decode(index: u64, record: Bytes) -> Result<Entry, LogError> {
    verify_checksum(index, &record)?;
    let entry = encoding::decode_entry(record.slice(CRC_BYTES..))
        .map_err(|error| LogError::Damaged { index, problem: error.to_string() })?;
    if entry.log_id.index == index {
        Ok(entry)
    } else {
        Err(LogError::Damaged { index, problem: format!("it has the log id {}", entry.log_id) })
    }
}

/// Verifies a record's checksum and returns the entry's bytes.
fn verify_checksum(index: u64, record: &[u8]) -> Result<&[u8], LogError> {
    let damaged = |problem: &str| LogError::Damaged { index, problem: problem.into() };
    let (crc, bytes) =
        record.split_first_chunk::<CRC_BYTES>().ok_or_else(|| damaged("the record is too short"))?;
    let is_valid = u32::from_be_bytes(*crc) == checksum(index, bytes);
    if is_valid { Ok(bytes) } else { Err(damaged("checksum mismatch")) }
}

fn checksum(index: u64, bytes: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&index.to_be_bytes());
    hasher.update(bytes);
    hasher.finalize()
}

#[cfg(test)]
impl LogDisk {
    /// Flips one bit of a record, as a failing disk would.
    pub(super) fn damage(&self, index: u64) {
        let mut record = self.engine.get(&key::entry(index)).unwrap().unwrap().to_vec();
        let last = record.len() - 1;
        record[last] ^= 1;
        self.engine.write(&[Change::Put(&key::entry(index), &record)]).unwrap();
    }

    pub(super) fn delete_entry(&self, index: u64) {
        self.engine.write(&[Change::Delete(&key::entry(index))]).unwrap();
    }
}
