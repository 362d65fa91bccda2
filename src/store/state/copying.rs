//! A point-in-time checkpoint of all rows, for long-running readers.
//!
//! The checkpoint is a directory of hard links to the database's files, so it blocks neither writes nor
//! compaction. Its cost is the disk space of the files that the database has since dropped, until the
//! checkpoint is deleted.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::OwnedSemaphorePermit;
use tokio::time::timeout;

use super::super::blocking::blocking;
use super::super::files::OwnedDir;
use super::super::types::LogId;
use super::place::Role;
use super::{State, StateError, marks};
use crate::machine::Base;

/// How long to wait for the previous checkpoint to be released. One whose reader has just disconnected is
/// released quickly.
const WAITS_MAX: Duration = Duration::from_secs(5);

/// A read-only checkpoint of the state. Dropping it deletes its directory.
#[derive(Debug)]
pub struct StateCopy {
    // Declared first, so that the database is closed before its directory is deleted.
    base: Arc<dyn Base>,
    _dir: OwnedDir,
    applied: Option<LogId>,
    _alone: OwnedSemaphorePermit,
}

impl StateCopy {
    pub fn rows(&self) -> &dyn Base {
        &*self.base
    }

    /// Returns the term and the index of the last applied entry in the checkpoint.
    pub fn position(&self) -> (u64, u64) {
        self.applied.map_or((0, 0), |applied| (applied.leader_id.term, applied.index))
    }
}

impl State {
    /// Creates a checkpoint that contains every entry applied before this call. Only one may exist at a time,
    /// so this returns `None` while another one is in use.
    ///
    /// # Errors
    /// If the disk fails.
    pub async fn copy(&self) -> io::Result<Option<StateCopy>> {
        let alone = timeout(WAITS_MAX, Arc::clone(&self.inner.copies).acquire_owned()).await;
        let Ok(Ok(alone)) = alone else { return Ok(None) };
        self.flush().await?;
        let state = self.clone();
        let made = blocking(move || {
            let inner = &state.inner;
            let dir = OwnedDir::temporary(inner.place.fresh(Role::Building));
            inner.shared.base().checkpoint(dir.path())?;
            let base = inner.engines.read_state(dir.path())?;
            let (applied, _) = marks::read(&*base)?;
            Ok::<_, StateError>(StateCopy { base, _dir: dir, applied, _alone: alone })
        });
        made.await.map_err(io::Error::other)?.map(Some).map_err(io::Error::other)
    }
}
