//! Runs large reads on a point-in-time view of the tables, so that they do not block writes.
//!
//! A view shares the sealed write buffers, takes a RocksDB snapshot and copies the active buffer. The copy is
//! small, because a larger active buffer is sealed first and is thus written earlier than usual. When the
//! disk falls behind, readers wait and writers do not.

use std::sync::Arc;
use std::thread;

use tokio::sync::Semaphore;

use super::super::blocking::giving_way;
use super::State;
use super::flusher::Shared;
use crate::machine::{Machine, Rows};

/// The upper limit on concurrent large reads.
const READERS_MAX: usize = 16;

/// Creates the semaphore for large reads. It has one permit per two cores, which leaves the other cores free
/// for writes.
pub(super) fn places() -> Semaphore {
    let processors = thread::available_parallelism().map_or(1, usize::from);
    Semaphore::new((processors / 2).clamp(1, READERS_MAX))
}

impl State {
    /// Runs `read` on a point-in-time view of the rows, concurrently with writes. `capture` sees the state
    /// machine at the same point in time. It runs under the lock, so it must be fast and must not access the
    /// disk. The call waits while all read permits are in use.
    pub async fn read_rows<N: Send, T: Send>(
        &self,
        note: impl FnOnce(&Machine) -> N,
        read: impl FnOnce(&Rows<'_>, N) -> T + Send,
    ) -> T {
        let _place = self.inner.readers.acquire().await.expect("the semaphore is never closed");
        let shared = &self.inner.shared;
        // Ignore the error, because the state remains readable after its flusher has stopped.
        let _ = shared.wait_until(|| shared.can_be_frozen()).await;
        self.frozen(note, |rows, noted| giving_way(|| read(rows, noted)))
    }

    /// Takes the RocksDB snapshot before locking the tables, because taking it may block. In the rare case
    /// that a write buffer is written in between, it would be missing from both, so the attempt is repeated.
    fn frozen<N, T>(&self, note: impl FnOnce(&Machine) -> N, read: impl FnOnce(&Rows<'_>, N) -> T) -> T {
        let machine = &self.inner.shared.machine;
        loop {
            let (base, on_disk) = {
                let machine = machine.read();
                (Arc::clone(machine.tables().base()), machine.tables().on_disk_up_to())
            };
            let disk = base.frozen();
            let machine = machine.read();
            let tables = machine.tables();
            if tables.on_disk_up_to() == on_disk && Arc::ptr_eq(tables.base(), &base) {
                let (rows, noted) = (tables.frozen(disk), note(&machine));
                drop(machine);
                return read(&rows, noted);
            }
        }
    }
}

impl Shared {
    /// Returns whether the active write buffer is small enough to copy. A larger one is sealed, unless the
    /// disk is behind.
    fn can_be_frozen(&self) -> bool {
        let is_little = self.machine.read().tables().can_be_frozen();
        is_little || self.seal(&mut self.machine.write())
    }
}
