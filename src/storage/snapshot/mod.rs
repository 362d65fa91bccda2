//! Raft snapshots. A snapshot is a directory of RocksDB files plus a manifest that lists them.
//!
//! A snapshot is immutable, and its files exist as long as a handle to it does. A newer snapshot gets a new
//! directory, so a transfer in progress can finish with the old files. The manifest is written last and
//! verified first.

mod manifest;
mod transfer;

use std::fmt;
use std::fs;
use std::io;
use std::path::Path;
use std::sync::{Arc, OnceLock};

use super::engine::Engines;
use super::fatal::OnFatal;
use super::files::{self, OwnedDir};
use super::types::SnapshotMeta;

pub(super) use manifest::{FileEntry, MANIFEST, Manifest};
pub use transfer::{CHUNK_BYTES_MAX, SnapshotChunk, SnapshotReader, SnapshotReceiver, TransferError};

/// A handle to a complete snapshot. The files are retained as long as any clone of the handle exists.
#[derive(Clone, Debug)]
pub struct SnapshotData {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    dir: OwnedDir,
    manifest: Manifest,
    verifier: OnceLock<Verifier>,
}

/// The dependencies that a local snapshot needs to verify itself while it is sent.
struct Verifier {
    engines: Arc<dyn Engines>,
    on_fatal: OnFatal,
}

impl fmt::Debug for Verifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Verifier").finish_non_exhaustive()
    }
}

impl SnapshotData {
    /// Returns openraft's metadata: the last log id and the membership.
    pub fn meta(&self) -> &SnapshotMeta {
        &self.inner.manifest.meta
    }

    /// Returns the total size of the snapshot's files.
    pub fn bytes(&self) -> u64 {
        self.inner.manifest.files.iter().map(|file| file.bytes).sum()
    }

    pub fn path(&self) -> &Path {
        self.inner.dir.path()
    }

    /// Returns a reader that yields the snapshot in chunks, for sending it to another node.
    ///
    /// # Errors
    /// If the manifest cannot be read.
    pub fn reader(&self) -> io::Result<SnapshotReader> {
        SnapshotReader::new(self.clone())
    }

    pub(super) fn new(dir: OwnedDir, manifest: Manifest) -> SnapshotData {
        SnapshotData { inner: Arc::new(Inner { dir, manifest, verifier: OnceLock::new() }) }
    }

    /// Opens a snapshot that was completed earlier, and verifies its files.
    pub(super) fn load(path: &Path) -> io::Result<SnapshotData> {
        let manifest = Manifest::read(path)?;
        manifest.verify(path)?;
        Ok(SnapshotData::new(OwnedDir::persistent(path.to_owned()), manifest))
    }

    /// Enables verification during transfers. Damage that is found from now on stops the node.
    pub(super) fn enable_verification(&self, engines: &Arc<dyn Engines>, on_fatal: &OnFatal) {
        if super::has_files(&**engines) {
            self.inner
                .verifier
                .get_or_init(|| Verifier { engines: Arc::clone(engines), on_fatal: Arc::clone(on_fatal) });
        }
    }

    /// Verifies the files and the rows. File checksums alone would miss damage that happened before the
    /// snapshot was taken.
    fn verify(&self) -> io::Result<()> {
        let Some(verifier) = self.inner.verifier.get() else { return Ok(()) };
        if Manifest::read(self.path())? != self.inner.manifest {
            return Err(io::Error::new(
                io::ErrorKind::InvalidData,
                "the snapshot manifest has changed on disk",
            ));
        }
        self.inner.manifest.verify(self.path())?;
        let read = verifier.engines.read_state(self.path()).and_then(|base| super::damage::read_all(&*base));
        read.map_err(|error| match super::damage::reports_corruption(&error.to_string()) {
            true => io::Error::new(io::ErrorKind::InvalidData, error),
            false => io::Error::other(error),
        })
    }

    /// Stops the node if `error` indicates damage, because every retry of the transfer would fail too. The
    /// next startup discards the snapshot.
    fn report_damage(&self, error: &io::Error) {
        let is_damage = matches!(error.kind(), io::ErrorKind::InvalidData | io::ErrorKind::NotFound);
        if let Some(verifier) = self.inner.verifier.get().filter(|_| is_damage) {
            if let Err(error) = files::ignore_not_found(fs::remove_file(self.path().join(MANIFEST))) {
                raftsman_log::error!(%error, "failed to invalidate a damaged snapshot");
            }
            (verifier.on_fatal)(&format!("snapshot {} is damaged: {error}", self.path().display()));
        }
    }

    pub(super) fn manifest(&self) -> &Manifest {
        &self.inner.manifest
    }

    /// Marks this as the current snapshot, whose directory outlives its handles.
    pub(super) fn keep(&self) {
        self.inner.dir.keep();
    }

    /// Marks this snapshot as replaced. Its directory is deleted with the last handle.
    pub(super) fn mark_obsolete(&self) {
        self.inner.dir.delete_on_drop();
    }

    /// Creates the directory `to` with the same files, and makes it durable.
    pub(super) fn link_into(&self, to: &Path, target: LinkTarget) -> io::Result<()> {
        fs::create_dir(to)?;
        for file in &self.inner.manifest.files {
            let (from, to) = (self.path().join(&file.name), to.join(&file.name));
            // SST files are immutable, so two directories may share them. RocksDB may append to the other
            // files.
            if file.is_sst() { files::link_or_copy(&from, &to)? } else { files::copy(&from, &to)? }
        }
        match target {
            LinkTarget::Snapshot => self.inner.manifest.write(to)?,
            LinkTarget::Database => {}
        }
        files::sync_dir(to)
    }
}

/// The purpose of a directory that is created from a snapshot's files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LinkTarget {
    /// Another snapshot, with a manifest.
    Snapshot,
    /// A writable database, without a manifest.
    Database,
}
