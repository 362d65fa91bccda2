//! Returns the disk space of deleted rows on request, without waiting for writes to cause a compaction.
//!
//! The current snapshot has hard links to the files that a compaction drops, so it is replaced too. Until
//! then, compacting only consumes space. On a nearly full disk the two steps therefore alternate.

use std::io;
use std::sync::Arc;

use super::super::engine::{DiskSpace, StateEngine};
use super::{StateError, StateStore};

/// The free space that a compaction leaves for the log, which takes it in files of 8 MiB.
const RESERVED_BYTES: u64 = 16 << 20;

impl StateStore {
    /// Writes all applied changes to the database. Unlike a flush, it leaves small buffers in the memtable.
    ///
    /// # Errors
    /// If the disk fails, or the state is closed.
    pub async fn drain_write_buffers(&self) -> io::Result<()> {
        let shared = &self.inner.shared;
        shared.wait_until(|| shared.seal(&mut shared.machine.write())).await?;
        shared.wait_until(|| shared.machine.read().sealed_buffers() == 0).await
    }

    /// Compacts the database, which blocks for up to minutes. Deletions that are still in a write buffer have
    /// no effect. Returns `false` if it was cancelled, or if a part was left out for lack of free space.
    ///
    /// # Errors
    /// If the disk fails.
    pub fn compact(
        &self,
        free_bytes: &dyn Fn() -> io::Result<u64>,
        is_cancelled: &dyn Fn() -> bool,
    ) -> Result<bool, StateError> {
        let base = self.engine();
        // The first step flushes the tombstones. The engine would then rewrite all files below them by itself,
        // however little space is left.
        let is_tight = (RESERVED_BYTES..RESERVED_BYTES + self.usage().sst_bytes).contains(&free_bytes()?);
        if is_tight {
            base.pause_automatic_compactions(true);
        }
        let result = self.compact_in_steps(&*base, free_bytes, is_cancelled);
        if is_tight {
            base.pause_automatic_compactions(false);
        }
        result
    }

    fn compact_in_steps(
        &self,
        base: &dyn StateEngine,
        free_bytes: &dyn Fn() -> io::Result<u64>,
        is_cancelled: &dyn Fn() -> bool,
    ) -> Result<bool, StateError> {
        let mut ranges = base.compaction_ranges()?;
        let mut is_snapshot_fresh = false;
        while !ranges.is_empty() {
            for range in std::mem::take(&mut ranges) {
                if is_cancelled() {
                    return Ok(false);
                }
                if base.compact(&range, free_bytes()?.saturating_sub(RESERVED_BYTES))? {
                    is_snapshot_fresh = false;
                } else {
                    ranges.push(range);
                }
            }
            if is_snapshot_fresh || !self.snapshot_fits(free_bytes()?) {
                return Ok(false);
            }
            if self.current_snapshot().is_some() {
                // Raft need not know: it accepts a current snapshot that is newer than the last one it built.
                self.build_snapshot()?;
            }
            is_snapshot_fresh = true;
        }
        Ok(true)
    }

    /// A snapshot flushes the memtable. It may use half of the reserve, because it frees space at once.
    pub(crate) fn snapshot_fits(&self, free_bytes: u64) -> bool {
        free_bytes >= self.usage().memtable_bytes + RESERVED_BYTES / 2
    }

    /// Blocks to check that a snapshot of this size fits beside the current state, and leaves room for the log.
    ///
    /// # Errors
    /// If it does not fit, or the file system cannot be queried.
    pub fn check_space_to_receive(&self, bytes: u64) -> io::Result<()> {
        let space =
            self.engine().simulated_space().map_or_else(|| DiskSpace::of(self.inner.directory.path()), Ok)?;
        let needed = bytes.saturating_add(RESERVED_BYTES / 2);
        if space.free_bytes >= needed {
            return Ok(());
        }
        let (needed, free) = (needed.div_ceil(1 << 20), space.free_bytes >> 20);
        let text = format!(
            "it needs {needed} MiB of disk space, but {free} MiB are free; free up space or enlarge the disk"
        );
        Err(io::Error::new(io::ErrorKind::StorageFull, text))
    }

    /// Returns the database of the active generation.
    pub(crate) fn engine(&self) -> Arc<dyn StateEngine> {
        self.inner.shared.base()
    }
}
