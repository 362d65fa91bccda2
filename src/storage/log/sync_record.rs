//! The sync record: a small file outside the log database that stores how far the log was synced.
//!
//! A log that ends early looks the same after a torn write as after the loss of synced data. The record
//! distinguishes the two cases, because it is never ahead of the durable log:
//!
//! - It is raised after each fsync of the log, before any acknowledgement. That write is not synced, so a
//!   commit needs no second fsync. A power cut may leave an older record, which is still a valid lower
//!   bound.
//! - It is lowered and synced before the log is truncated.
//! - It is synced when the term rises, so it covers the term of every vote that this node has sent.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use bytes::{Buf, BufMut};

use super::super::files;
use super::super::types::{LogId, log_id};

/// Bounds how many acknowledged entries the record can miss after a power cut.
const SYNC_EVERY: Duration = Duration::from_secs(1);
const VERSION: u8 = 1;
/// Version, term, a flag and the last log id. With its checksum it fits in one sector, which disks write atomically.
const BODY_BYTES: usize = 1 + 8 + 1 + 16;

/// The term and the last entry that the log is known to have made durable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in super::super) struct SyncedPosition {
    /// The term of the last vote.
    pub(in super::super) term: u64,
    /// The last entry, which may be purged by now.
    pub(in super::super) last: Option<LogId>,
}

/// A change to the log that the sync record tracks.
#[derive(Clone, Copy, Debug)]
pub(super) enum Event {
    Appended(LogId),
    TruncatedAfter(Option<LogId>),
    Purged(LogId),
    Voted { term: u64 },
}

/// The open file. Only the log's writer changes it.
#[derive(Debug)]
pub(super) struct SyncRecord {
    file: Arc<RecordFile>,
    written: SyncedPosition,
    /// Dropping it ends the background thread.
    _running: mpsc::Sender<()>,
}

#[derive(Debug)]
struct RecordFile {
    file: File,
    is_dirty: AtomicBool,
}

impl SyncedPosition {
    /// Reads the sync record. Returns `None` if there is none, as in a directory written by an older release.
    ///
    /// # Errors
    /// `InvalidData` if the record is damaged.
    pub(in super::super) fn read(path: &Path) -> io::Result<Option<SyncedPosition>> {
        match fs::read(path) {
            Ok(bytes) => {
                SyncedPosition::decode(&bytes).map(Some).ok_or_else(|| io::ErrorKind::InvalidData.into())
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    fn after(self, event: Event) -> SyncedPosition {
        let index = |id: Option<LogId>| id.map(|id| id.index);
        match event {
            Event::Appended(last) => SyncedPosition { last: Some(last), ..self },
            Event::TruncatedAfter(last) if index(last) < index(self.last) => SyncedPosition { last, ..self },
            Event::Purged(upto) if Some(upto.index) >= index(self.last) => {
                SyncedPosition { last: Some(upto), ..self }
            }
            Event::Voted { term } => SyncedPosition { term, ..self },
            Event::TruncatedAfter(_) | Event::Purged(_) => self,
        }
    }

    fn encode(self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(BODY_BYTES + 4);
        bytes.put_u8(VERSION);
        bytes.put_u64(self.term);
        bytes.put_u8(self.last.is_some().into());
        bytes.put_u64(self.last.map_or(0, |last| last.leader_id.term));
        bytes.put_u64(self.last.map_or(0, |last| last.index));
        bytes.put_u32(crc32fast::hash(&bytes));
        bytes
    }

    fn decode(bytes: &[u8]) -> Option<SyncedPosition> {
        let (mut body, checksum) = bytes.split_at_checked(BODY_BYTES)?;
        if checksum != crc32fast::hash(body).to_be_bytes() || body.get_u8() != VERSION {
            return None;
        }
        let (term, has_last) = (body.get_u64(), body.get_u8() != 0);
        let last = log_id(body.get_u64(), body.get_u64());
        Some(SyncedPosition { term, last: has_last.then_some(last) })
    }
}

impl SyncRecord {
    /// Replaces the record durably.
    pub(super) fn create(path: &Path, synced: SyncedPosition) -> io::Result<SyncRecord> {
        files::replace_file(path, &synced.encode())?;
        let file = File::options().write(true).open(path)?;
        let file = Arc::new(RecordFile { file, is_dirty: AtomicBool::new(false) });
        let (running, stopped) = mpsc::channel();
        let shared = Arc::clone(&file);
        std::thread::Builder::new().name("log-record".into()).spawn(move || {
            while stopped.recv_timeout(SYNC_EVERY) == Err(RecvTimeoutError::Timeout) {
                if shared.is_dirty.swap(false, Ordering::AcqRel)
                    && let Err(error) = shared.file.sync_data()
                {
                    raftsman_log::warn!(%error, "failed to sync the log's sync record");
                }
            }
        })?;
        Ok(SyncRecord { file, written: synced, _running: running })
    }

    /// Applies the truncations among `events`. Call it before `events` are written to the log.
    pub(super) fn lower(&mut self, events: &[Event]) -> io::Result<()> {
        let truncations = events.iter().filter(|event| matches!(event, Event::TruncatedAfter(_)));
        let lowered = truncations.copied().fold(self.written, SyncedPosition::after);
        if lowered == self.written {
            return Ok(());
        }
        self.write(lowered)?;
        self.file.file.sync_data()
    }

    /// Applies `events`. Call it after they are durable in the log, and before they are acknowledged.
    pub(super) fn raise(&mut self, events: &[Event]) -> io::Result<()> {
        let raised = events.iter().copied().fold(self.written, SyncedPosition::after);
        let is_new_term = raised.term != self.written.term;
        self.write(raised)?;
        if is_new_term { self.file.file.sync_data() } else { Ok(()) }
    }

    fn write(&mut self, synced: SyncedPosition) -> io::Result<()> {
        self.file.file.write_all_at(&synced.encode(), 0)?;
        self.file.is_dirty.store(true, Ordering::Release);
        self.written = synced;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_encoding_is_stable_and_every_byte_is_checked() {
        let synced = SyncedPosition { term: 3, last: Some(log_id(2, 77)) };
        let bytes = synced.encode();
        let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(hex, "010000000000000003010000000000000002000000000000004d034a1b2f");
        assert_eq!(SyncedPosition::decode(&bytes), Some(synced));
        for at in 0..bytes.len() {
            let mut damaged = bytes.clone();
            damaged[at] ^= 0x10;
            assert_eq!(
                (SyncedPosition::decode(&damaged), SyncedPosition::decode(&bytes[..at])),
                (None, None),
                "byte {at}"
            );
        }
    }

    #[test]
    fn truncation_lowers_record_before_later_appends_raise_it() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("synced");
        let mut record =
            SyncRecord::create(&path, SyncedPosition { term: 1, last: Some(log_id(1, 9)) }).unwrap();
        let batch = [
            Event::Voted { term: 2 },
            Event::TruncatedAfter(Some(log_id(1, 4))),
            Event::Appended(log_id(2, 6)),
        ];
        record.lower(&batch).unwrap();
        assert_eq!(
            SyncedPosition::read(&path).unwrap(),
            Some(SyncedPosition { term: 1, last: Some(log_id(1, 4)) })
        );
        record.raise(&batch).unwrap();
        assert_eq!(
            SyncedPosition::read(&path).unwrap(),
            Some(SyncedPosition { term: 2, last: Some(log_id(2, 6)) })
        );
    }
}
