//! A point-in-time checkpoint of all rows, for long-running readers.
//!
//! The checkpoint is a directory of hard links to the database's files, so it blocks neither writes nor
//! compaction. Its cost is the disk space of the files that the database has since dropped, until the
//! checkpoint is deleted.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use raftsman_state_machine::BaseStore;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::timeout;

use super::super::blocking::blocking;
use super::super::files::OwnedDir;
use super::super::types::LogId;
use super::directory::SubdirKind;
use super::{StateError, StateStore, raft_metadata};

/// How long to wait for the previous checkpoint to be released. One whose reader has just disconnected is
/// released quickly.
const PERMIT_TIMEOUT: Duration = Duration::from_secs(5);

/// A read-only checkpoint of the state. Dropping it deletes its directory.
#[derive(Debug)]
pub struct StateCheckpoint {
    // Declared first, so that the database is closed before its directory is deleted.
    base: Arc<dyn BaseStore>,
    _dir: OwnedDir,
    applied: Option<LogId>,
    _permit: OwnedSemaphorePermit,
}

impl StateCheckpoint {
    pub fn rows(&self) -> &dyn BaseStore {
        &*self.base
    }

    /// Returns the term and the index of the last applied entry in the checkpoint.
    pub fn position(&self) -> (u64, u64) {
        self.applied.map_or((0, 0), |applied| (applied.leader_id.term, applied.index))
    }
}

impl StateStore {
    /// Creates a checkpoint that contains every entry applied before this call. Only one may exist at a time,
    /// so this returns `None` while another one is in use.
    ///
    /// # Errors
    /// If the disk fails.
    pub async fn checkpoint(&self) -> io::Result<Option<StateCheckpoint>> {
        let permit = timeout(PERMIT_TIMEOUT, Arc::clone(&self.inner.checkpoint_permit).acquire_owned()).await;
        let Ok(Ok(permit)) = permit else { return Ok(None) };
        self.flush().await?;
        let state = self.clone();
        let made = blocking(move || {
            let inner = &state.inner;
            let dir = OwnedDir::temporary(inner.directory.allocate_path(SubdirKind::Building));
            inner.shared.base().checkpoint(dir.path())?;
            let base = inner.engines.read_state(dir.path())?;
            let (applied, _) = raft_metadata::read(&*base)?;
            Ok::<_, StateError>(StateCheckpoint { base, _dir: dir, applied, _permit: permit })
        });
        made.await.map_err(io::Error::other)?.map(Some).map_err(io::Error::other)
    }
}
