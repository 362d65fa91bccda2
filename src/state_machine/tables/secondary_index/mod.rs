//! The secondary index of jobs. It maps a node group, task id, state, TaskTracker or end time to the
//! candidate jobs, so that a filtered listing examines only those instead of all jobs.
//!
//! The index is derived from the rows and lives in memory. It is not replicated: each replica builds its own.
//! It covers the rows on disk; each write buffer has its own segment, built on demand. The thread that
//! flushes a buffer adds it to the index before the buffer is dropped, so applying entries never waits for
//! the index.

mod builder;
mod segment;

use std::sync::Arc;

use parking_lot::Mutex;

use super::base_store::{BaseError, BaseStore};
use super::write_buffer::WriteBuffer;

pub(crate) use crate::collections::id_set::IdSet;
pub(crate) use builder::SegmentBuilder;
pub(crate) use segment::{EndKey, FinalStateKind, IndexKey, IndexSegment};

#[derive(Debug, Default)]
pub struct SecondaryIndex {
    /// Replaced as a whole, so that a reader can keep a snapshot.
    state: Mutex<IndexState>,
    /// The last log index that the index covers. Writers hold this lock; readers never do.
    last_index: Mutex<u64>,
}

#[derive(Clone, Debug, Default)]
struct IndexState {
    segment: Arc<IndexSegment>,
    /// Whether the index includes the rows that were on disk when the state machine was opened.
    is_complete: bool,
}

impl SecondaryIndex {
    /// Returns the complete index of an empty disk.
    pub(crate) fn empty() -> SecondaryIndex {
        let state = IndexState { is_complete: true, ..IndexState::default() };
        SecondaryIndex { state: Mutex::new(state), last_index: Mutex::default() }
    }

    /// Adds a write buffer that is being flushed. Buffers must be added in order; one that was already added
    /// is skipped.
    ///
    /// # Errors
    /// Fails if the disk fails.
    pub fn add_buffer(&self, buffer: &WriteBuffer, base: &dyn BaseStore) -> Result<(), BaseError> {
        let mut last = self.last_index.lock();
        if buffer.last_index() <= *last {
            return Ok(());
        }
        let state = self.state.lock().clone();
        let mut segment = IndexSegment::clone(&state.segment);
        segment.merge(buffer.index_segment());
        if state.is_complete {
            segment.remove_purged(base)?;
        }
        self.state.lock().segment = Arc::new(segment);
        *last = buffer.last_index();
        Ok(())
    }

    /// Indexes the rows that were on disk when the state machine was opened. This takes seconds for a million
    /// jobs.
    ///
    /// # Errors
    /// Fails if the disk fails, or as soon as `is_wanted` returns false.
    pub fn build(&self, base: &dyn BaseStore, is_wanted: &dyn Fn() -> bool) -> Result<(), BaseError> {
        if self.state.lock().is_complete {
            return Ok(());
        }
        let mut segment = IndexSegment::read(base, is_wanted)?;
        let _last = self.last_index.lock();
        let since = Arc::clone(&self.state.lock().segment);
        segment.merge(&since);
        segment.remove_purged(base)?;
        *self.state.lock() = IndexState { segment: Arc::new(segment), is_complete: true };
        Ok(())
    }

    /// Returns a snapshot of the index, or `None` if it is not complete yet.
    pub(crate) fn complete_snapshot(&self) -> Option<Arc<IndexSegment>> {
        let state = self.state.lock();
        state.is_complete.then(|| Arc::clone(&state.segment))
    }
}
