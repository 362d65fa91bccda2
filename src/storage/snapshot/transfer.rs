//! Transfers a snapshot between JobTrackers as a stream of file chunks, followed by an end marker.
//!
//! A broken stream must never look complete, because openraft stops permanently when an install fails. The
//! receiver therefore accepts a snapshot only after the end marker. The file count, the byte count and the
//! overall checksum must match, each file must match the manifest, and the state must be at the manifest's
//! log id.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use raftsman_state_machine::BaseError;

use super::super::engine::Engines;
use super::super::files::{self, OwnedDir};
use super::super::state::raft_metadata;
use super::manifest::{NAME_BYTES_MAX, by_name};
use super::{MANIFEST, Manifest, SnapshotData};

/// The maximum size of a data chunk.
pub const CHUNK_BYTES_MAX: usize = 256 << 10;

/// One message of a snapshot stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SnapshotChunk {
    /// Starts a file. Its data follows.
    File { name: String, bytes: u64 },
    /// Up to [`CHUNK_BYTES_MAX`] bytes of the current file.
    Data(Bytes),
    /// The end marker, with the number of files, the number of data bytes and the CRC-32 of all data.
    End { files: u64, bytes: u64, checksum: u32 },
}

/// The reason why a received snapshot was rejected. The sender may retry.
#[derive(Debug, thiserror::Error)]
pub enum TransferError {
    #[error("cannot write the snapshot: {0}")]
    Io(#[from] io::Error),
    #[error("snapshot stream out of order: received {0}")]
    OutOfOrder(&'static str),
    #[error("invalid snapshot file name {0:?}")]
    InvalidName(String),
    #[error("the snapshot stream ended before its end marker")]
    Incomplete,
    #[error("{field} is {actual}, but the sender announced {claimed}")]
    Mismatch { field: &'static str, actual: u64, claimed: u64 },
    #[error("snapshot file {0} does not match the manifest")]
    FileMismatch(String),
    #[error("cannot read the snapshot manifest: {0}")]
    Manifest(String),
    #[error("cannot read the state in the snapshot: {0}")]
    State(#[from] BaseError),
    #[error("the last applied log id of the snapshot's state does not match its manifest")]
    PositionMismatch,
}

/// Yields a snapshot's chunks in order. It reads files lazily, so use it only where blocking is allowed.
#[derive(Debug)]
pub struct SnapshotReader {
    // Keeps the files from being deleted while they are read.
    data: SnapshotData,
    names: std::vec::IntoIter<String>,
    open: Option<File>,
    totals: Totals,
    ended: bool,
}

/// The running totals that the sender and the receiver both compute.
#[derive(Debug, Default)]
struct Totals {
    files: u64,
    bytes: u64,
    hasher: crc32fast::Hasher,
}

impl Totals {
    fn data(&mut self, data: &[u8]) {
        self.bytes += data.len() as u64;
        self.hasher.update(data);
    }

    fn checksum(&self) -> u32 {
        self.hasher.clone().finalize()
    }
}

impl SnapshotReader {
    pub(super) fn new(data: SnapshotData) -> io::Result<SnapshotReader> {
        let mut names = vec![MANIFEST.to_owned()];
        names.extend(data.manifest().files.iter().map(|file| file.name.clone()));
        Ok(SnapshotReader {
            data,
            names: names.into_iter(),
            open: None,
            totals: Totals::default(),
            ended: false,
        })
    }

    fn read(&mut self) -> io::Result<SnapshotChunk> {
        if let Some(file) = &mut self.open {
            let mut data = Vec::with_capacity(CHUNK_BYTES_MAX);
            file.take(CHUNK_BYTES_MAX as u64).read_to_end(&mut data)?;
            if !data.is_empty() {
                self.totals.data(&data);
                return Ok(SnapshotChunk::Data(Bytes::from(data)));
            }
        }
        match self.names.next() {
            Some(name) => self.begin(name),
            // Verify last, so that attempts to reach a node that is down do not pay for it.
            None => self.data.verify().map(|()| self.end()),
        }
    }

    fn begin(&mut self, name: String) -> io::Result<SnapshotChunk> {
        let file = File::open(self.data.path().join(&name))?;
        let bytes = file.metadata()?.len();
        self.open = Some(file);
        self.totals.files += 1;
        Ok(SnapshotChunk::File { name, bytes })
    }

    fn end(&mut self) -> SnapshotChunk {
        (self.open, self.ended) = (None, true);
        SnapshotChunk::End {
            files: self.totals.files,
            bytes: self.totals.bytes,
            checksum: self.totals.checksum(),
        }
    }
}

impl Iterator for SnapshotReader {
    type Item = io::Result<SnapshotChunk>;

    fn next(&mut self) -> Option<io::Result<SnapshotChunk>> {
        if self.ended {
            return None;
        }
        let chunk = self.read().inspect_err(|error| self.data.report_damage(error));
        self.ended |= chunk.is_err();
        Some(chunk)
    }
}

/// Writes a snapshot's chunks to a new directory, which is deleted unless the snapshot is complete and valid.
#[derive(Debug)]
pub struct SnapshotReceiver {
    dir: OwnedDir,
    engines: Arc<dyn Engines>,
    open: Option<IncomingFile>,
    /// The name, size and checksum of each received file, except the manifest.
    arrived: Vec<super::FileEntry>,
    totals: Totals,
    ended: bool,
}

#[derive(Debug)]
struct IncomingFile {
    file: File,
    name: String,
    remaining: u64,
    bytes: u64,
    hasher: crc32fast::Hasher,
}

impl SnapshotReceiver {
    pub(in super::super) fn new(path: PathBuf, engines: Arc<dyn Engines>) -> io::Result<SnapshotReceiver> {
        fs::create_dir(&path)?;
        let dir = OwnedDir::temporary(path);
        let (arrived, totals) = (Vec::new(), Totals::default());
        Ok(SnapshotReceiver { dir, engines, open: None, arrived, totals, ended: false })
    }

    /// Processes the next chunk, and blocks while writing it.
    ///
    /// # Errors
    /// If the chunk is invalid, is out of order or cannot be written. The transfer has then failed.
    pub fn push(&mut self, chunk: SnapshotChunk) -> Result<(), TransferError> {
        if self.ended {
            return Err(TransferError::OutOfOrder("a chunk after the end marker"));
        }
        match chunk {
            SnapshotChunk::File { name, bytes } => self.begin(name, bytes),
            SnapshotChunk::Data(data) => self.data(&data),
            SnapshotChunk::End { files, bytes, checksum } => self.end(files, bytes, checksum),
        }
    }

    /// Verifies the received files, makes them durable, and returns the snapshot for installation.
    ///
    /// # Errors
    /// If anything is missing or differs from the manifest.
    pub fn finish(self) -> Result<SnapshotData, TransferError> {
        if !self.ended {
            return Err(TransferError::Incomplete);
        }
        let path = self.dir.path().to_owned();
        let manifest = Manifest::read(&path).map_err(|error| TransferError::Manifest(error.to_string()))?;
        check_files(&manifest, &self.arrived)?;
        files::sync_dir(&path)?;
        check_position(&*self.engines, &path, &manifest)?;
        Ok(SnapshotData::new(self.dir, manifest))
    }

    fn begin(&mut self, name: String, bytes: u64) -> Result<(), TransferError> {
        self.close()?;
        check_name(&name)?;
        let file = File::create_new(self.dir.path().join(&name))?;
        self.totals.files += 1;
        self.open =
            Some(IncomingFile { file, name, remaining: bytes, bytes, hasher: crc32fast::Hasher::new() });
        Ok(())
    }

    fn data(&mut self, data: &[u8]) -> Result<(), TransferError> {
        let open = self.open.as_mut().ok_or(TransferError::OutOfOrder("data before a file header"))?;
        let length = data.len() as u64;
        open.remaining = open
            .remaining
            .checked_sub(length)
            .ok_or(TransferError::OutOfOrder("data beyond the announced file size"))?;
        open.file.write_all(data)?;
        open.hasher.update(data);
        self.totals.data(data);
        Ok(())
    }

    /// Completes and syncs the current file.
    fn close(&mut self) -> Result<(), TransferError> {
        let Some(open) = self.open.take() else { return Ok(()) };
        if open.remaining > 0 {
            return Err(TransferError::OutOfOrder("another chunk before the current file was complete"));
        }
        open.file.sync_all()?;
        if open.name != MANIFEST {
            let crc = open.hasher.finalize();
            self.arrived.push(super::FileEntry { name: open.name, bytes: open.bytes, crc });
        }
        Ok(())
    }

    fn end(&mut self, files: u64, bytes: u64, checksum: u32) -> Result<(), TransferError> {
        self.close()?;
        check_equal("the number of files", self.totals.files, files)?;
        check_equal("the number of bytes", self.totals.bytes, bytes)?;
        check_equal("the checksum", self.totals.checksum().into(), checksum.into())?;
        self.ended = true;
        Ok(())
    }
}

fn check_equal(field: &'static str, actual: u64, claimed: u64) -> Result<(), TransferError> {
    if actual == claimed { Ok(()) } else { Err(TransferError::Mismatch { field, actual, claimed }) }
}

/// Accepts only plain file names, which cannot escape the directory.
fn check_name(name: &str) -> Result<(), TransferError> {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'-' | b'_');
    let fits = (1..=NAME_BYTES_MAX).contains(&name.len()) && !name.starts_with('.');
    if fits && name.bytes().all(plain) { Ok(()) } else { Err(TransferError::InvalidName(name.to_owned())) }
}

fn check_files(manifest: &Manifest, arrived: &[super::FileEntry]) -> Result<(), TransferError> {
    let received = by_name(arrived);
    let differs = |file: &&super::FileEntry| received.get(file.name.as_str()) != Some(file);
    if let Some(file) = manifest.files.iter().find(differs) {
        return Err(TransferError::FileMismatch(file.name.clone()));
    }
    check_equal("the manifest's number of files", arrived.len() as u64, manifest.files.len() as u64)
}

fn check_position(engines: &dyn Engines, path: &Path, manifest: &Manifest) -> Result<(), TransferError> {
    let base = engines.read_state(path)?;
    if raft_metadata::read(&*base)?.0 == manifest.meta.last_log_id {
        Ok(())
    } else {
        Err(TransferError::PositionMismatch)
    }
}

#[cfg(all(test, feature = "server"))]
mod tests {
    use super::super::super::types::{SnapshotMeta, StoredMembership};
    use super::super::FileEntry;
    use super::*;

    /// SST files are 1 MiB each, so this many represent about 200 GB of state.
    const FILES: u32 = 200_000;

    #[test]
    fn the_number_of_files_in_a_snapshot_is_not_limited() {
        let file = |number| FileEntry { name: format!("{number:06}.sst"), bytes: 0, crc: number };
        let meta = SnapshotMeta { last_log_id: None, last_membership: StoredMembership::default() };
        let manifest = Manifest { meta, files: (0..FILES).map(file).collect() };
        let decoded = Manifest::decode(manifest.encode()).expect("the manifest is valid");
        check_files(&decoded, &manifest.files).expect("all files arrived");

        // Syncing each file for real would take minutes, so the receiver starts near the end.
        let dir = tempfile::tempdir().unwrap();
        let mut receiver =
            SnapshotReceiver::new(dir.path().join("incoming"), Arc::new(crate::RocksEngines)).unwrap();
        receiver.totals.files = FILES.into();
        receiver
            .push(SnapshotChunk::File { name: "last.sst".into(), bytes: 0 })
            .expect("the receiver must accept another file");
    }
}
