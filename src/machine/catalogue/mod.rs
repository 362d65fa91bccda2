//! The secondary index of jobs. It maps a node group, task id, state, TaskTracker or end time to the
//! candidate jobs, so that a filtered listing examines only those instead of all jobs.
//!
//! The index is derived from the rows and lives in memory. It is not replicated: each replica builds its own.
//! It covers the rows on disk; each write buffer has its own segment, built on demand. The thread that
//! flushes a buffer adds it to the index before the buffer is dropped, so applying entries never waits for
//! the index.

mod found;
mod id_set;
mod signs;

use std::sync::Arc;

use parking_lot::Mutex;

use super::base::{Base, BaseError};
use super::layer::Layer;

pub(super) use found::Found;
pub(super) use id_set::IdSet;
pub(super) use signs::{Outcome, Sign, Signs};

#[derive(Debug, Default)]
pub struct Catalogue {
    /// Replaced as a whole, so that a reader can keep a snapshot.
    now: Mutex<Known>,
    /// The last log index that the index covers. Writers hold this lock; readers never do.
    last: Mutex<u64>,
}

#[derive(Clone, Debug, Default)]
struct Known {
    signs: Arc<Signs>,
    /// Whether the index includes the rows that were on disk when the state machine was opened.
    is_whole: bool,
}

impl Catalogue {
    /// Returns the complete index of an empty disk.
    pub(super) fn empty() -> Catalogue {
        let known = Known { is_whole: true, ..Known::default() };
        Catalogue { now: Mutex::new(known), last: Mutex::default() }
    }

    /// Adds a write buffer that is being flushed. Buffers must be added in order; one that was already added
    /// is skipped.
    ///
    /// # Errors
    /// Fails if the disk fails.
    pub fn take_in(&self, layer: &Layer, base: &dyn Base) -> Result<(), BaseError> {
        let mut last = self.last.lock();
        if layer.last_index() <= *last {
            return Ok(());
        }
        let known = self.now.lock().clone();
        let mut signs = Signs::clone(&known.signs);
        signs.add(layer.signs());
        if known.is_whole {
            signs.forget(base)?;
        }
        self.now.lock().signs = Arc::new(signs);
        *last = layer.last_index();
        Ok(())
    }

    /// Indexes the rows that were on disk when the state machine was opened. This takes seconds for a million
    /// jobs.
    ///
    /// # Errors
    /// Fails if the disk fails, or as soon as `is_wanted` returns false.
    pub fn fill(&self, base: &dyn Base, is_wanted: &dyn Fn() -> bool) -> Result<(), BaseError> {
        if self.now.lock().is_whole {
            return Ok(());
        }
        let mut signs = Signs::read(base, is_wanted)?;
        let _last = self.last.lock();
        let since = Arc::clone(&self.now.lock().signs);
        signs.add(&since);
        signs.forget(base)?;
        *self.now.lock() = Known { signs: Arc::new(signs), is_whole: true };
        Ok(())
    }

    /// Returns a snapshot of the index, or `None` if it is not complete yet.
    pub(super) fn whole(&self) -> Option<Arc<Signs>> {
        let known = self.now.lock();
        known.is_whole.then(|| Arc::clone(&known.signs))
    }
}
