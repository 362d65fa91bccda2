//! Snapshots: a directory of RocksDB's files with a manifest that says what they are, and how one travels.
//!
//! A snapshot never changes. Whoever holds its handle keeps its files: a newer snapshot takes over its place, not its
//! directory, so that a transfer under way ends with what it began. Its manifest is written last and checked first.

mod manifest;
mod transfer;

use std::fmt;
use std::fs;
use std::io;
use std::path::Path;
use std::sync::{Arc, OnceLock};

pub use transfer::{CHUNK_BYTES_MAX, SnapshotChunk, SnapshotReader, SnapshotReceiver, TransferError};

pub(super) use manifest::{FileEntry, MANIFEST, Manifest};

use super::engine::Engines;
use super::fatal::OnFatal;
use super::files::{self, OwnedDir};
use super::types::SnapshotMeta;

/// A complete snapshot, pinned: its files stay as long as a clone of the handle does.
#[derive(Clone, Debug)]
pub struct SnapshotData {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    dir: OwnedDir,
    manifest: Manifest,
    guard: OnceLock<Guard>,
}

/// What a node's own snapshot needs to check itself while it is sent.
struct Guard {
    engines: Arc<dyn Engines>,
    on_fatal: OnFatal,
}

impl fmt::Debug for Guard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Guard").finish_non_exhaustive()
    }
}

impl SnapshotData {
    /// What openraft knows it by.
    pub fn meta(&self) -> &SnapshotMeta {
        &self.inner.manifest.meta
    }

    /// The size of all its files.
    pub fn bytes(&self) -> u64 {
        self.inner.manifest.files.iter().map(|file| file.bytes).sum()
    }

    pub fn path(&self) -> &Path {
        self.inner.dir.path()
    }

    /// Reads it in chunks, for sending it.
    ///
    /// # Errors
    /// If the manifest cannot be read.
    pub fn reader(&self) -> io::Result<SnapshotReader> {
        SnapshotReader::new(self.clone())
    }

    pub(super) fn new(dir: OwnedDir, manifest: Manifest) -> SnapshotData {
        SnapshotData { inner: Arc::new(Inner { dir, manifest, guard: OnceLock::new() }) }
    }

    /// Opens a snapshot that was completed earlier, and verifies its files.
    pub(super) fn load(path: &Path) -> io::Result<SnapshotData> {
        let manifest = Manifest::read(path)?;
        manifest.verify(path)?;
        Ok(SnapshotData::new(OwnedDir::kept(path.to_owned()), manifest))
    }

    /// From now on, damage that is found while the snapshot is sent stops the node.
    pub(super) fn guard(&self, engines: &Arc<dyn Engines>, on_fatal: &OnFatal) {
        if super::has_files(&**engines) {
            self.inner
                .guard
                .get_or_init(|| Guard { engines: Arc::clone(engines), on_fatal: Arc::clone(on_fatal) });
        }
    }

    /// Checks the files and the rows. The checksum of a file does not show damage from before the snapshot was taken.
    fn verify(&self) -> io::Result<()> {
        let Some(guard) = self.inner.guard.get() else { return Ok(()) };
        if Manifest::read(self.path())? != self.inner.manifest {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "its manifest has changed"));
        }
        self.inner.manifest.verify(self.path())?;
        let read = guard.engines.read_state(self.path()).and_then(|base| super::damage::read_all(&*base));
        read.map_err(|error| match super::damage::reports_corruption(&error.to_string()) {
            true => io::Error::new(io::ErrorKind::InvalidData, error),
            false => io::Error::other(error),
        })
    }

    /// Stops the node if `error` is damage, because the snapshot would be sent in vain again and again. The next start drops it.
    fn report(&self, error: &io::Error) {
        let is_damage = matches!(error.kind(), io::ErrorKind::InvalidData | io::ErrorKind::NotFound);
        if let Some(guard) = self.inner.guard.get().filter(|_| is_damage) {
            if let Err(error) = files::if_present(fs::remove_file(self.path().join(MANIFEST))) {
                tracing::error!(%error, "a damaged snapshot could not be invalidated");
            }
            (guard.on_fatal)(&format!("snapshot {} is damaged: {error}", self.path().display()));
        }
    }

    pub(super) fn manifest(&self) -> &Manifest {
        &self.inner.manifest
    }

    /// The directory survives its handles: it is the current snapshot.
    pub(super) fn keep(&self) {
        self.inner.dir.keep();
    }

    /// A newer one took its place: the directory goes with the last handle.
    pub(super) fn let_go(&self) {
        self.inner.dir.let_go();
    }

    /// Makes the new directory `to` hold the same files, durably.
    pub(super) fn link_into(&self, to: &Path, with: Linked) -> io::Result<()> {
        fs::create_dir(to)?;
        for file in &self.inner.manifest.files {
            let (from, to) = (self.path().join(&file.name), to.join(&file.name));
            // Tables never change, so two directories may share one; RocksDB may append to the rest.
            if file.is_table() { files::link_or_copy(&from, &to)? } else { files::copy(&from, &to)? }
        }
        match with {
            Linked::Snapshot => self.inner.manifest.write(to)?,
            Linked::Database => {}
        }
        files::sync_dir(to)
    }
}

/// What a directory with a snapshot's files is to be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Linked {
    /// Another snapshot, with a manifest.
    Snapshot,
    /// A database to work with.
    Database,
}
