//! Runs large reads on a point-in-time view of the tables, so that they do not block writes.
//!
//! A view shares the sealed write buffers, takes a RocksDB snapshot and copies the active buffer. The copy is
//! small, because a larger active buffer is sealed first and is thus written earlier than usual. When the
//! disk falls behind, readers wait and writers do not.

use std::sync::Arc;
use std::thread;

use raftsman_state_machine::{Rows, StateMachine};
use tokio::sync::{Semaphore, SemaphorePermit};

use super::super::blocking::{blocking_in_place, run_low_priority};
use super::StateStore;
use super::flusher::Shared;

/// The upper limit on concurrent large reads.
const READERS_MAX: usize = 16;

/// Creates the semaphore for one kind of read. It has one permit per two cores, which leaves the other cores free
/// for writes.
pub(super) fn read_permits() -> Semaphore {
    let cores = thread::available_parallelism().map_or(1, usize::from);
    Semaphore::new((cores / 2).clamp(1, READERS_MAX))
}

impl StateStore {
    /// Runs `read` on a point-in-time view of the rows, concurrently with writes. `capture` sees the state
    /// machine at the same point in time. It runs under the lock, so it must be fast and must not access the
    /// disk. The call waits while all read permits are in use.
    pub async fn read_rows<N: Send, T: Send>(
        &self,
        capture: impl FnOnce(&StateMachine) -> N,
        read: impl FnOnce(&Rows<'_>, N) -> T + Send,
    ) -> T {
        let _permit = self.begin_read(&self.inner.read_permits).await;
        self.with_view(capture, |rows, captured| run_low_priority(|| read(rows, captured)))
    }

    /// Like [`StateStore::read_rows`], for one page that a job waits for. It runs at normal priority, and waits only for
    /// other reads of its kind.
    pub async fn read_rows_for_job<N: Send, T: Send>(
        &self,
        capture: impl FnOnce(&StateMachine) -> N,
        read: impl FnOnce(&Rows<'_>, N) -> T + Send,
    ) -> T {
        let _permit = self.begin_read(&self.inner.job_read_permits).await;
        self.with_view(capture, |rows, captured| blocking_in_place(|| read(rows, captured)))
    }

    async fn begin_read<'a>(&self, permits: &'a Semaphore) -> SemaphorePermit<'a> {
        let permit = permits.acquire().await.expect("the semaphore is never closed");
        let shared = &self.inner.shared;
        // Ignore the error, because the state remains readable after its flusher has stopped.
        let _ = shared.wait_until(|| shared.prepare_for_view()).await;
        permit
    }

    /// Takes the RocksDB snapshot before locking the tables, because taking it may block. In the rare case
    /// that a write buffer is written in between, it would be missing from both, so the attempt is repeated.
    fn with_view<N, T>(
        &self,
        capture: impl FnOnce(&StateMachine) -> N,
        read: impl FnOnce(&Rows<'_>, N) -> T,
    ) -> T {
        let machine = &self.inner.shared.machine;
        loop {
            let (base, on_disk) = {
                let machine = machine.read();
                (Arc::clone(machine.tables().base()), machine.tables().on_disk_up_to())
            };
            let disk = base.snapshot();
            let machine = machine.read();
            let tables = machine.tables();
            if tables.on_disk_up_to() == on_disk && Arc::ptr_eq(tables.base(), &base) {
                let (rows, captured) = (tables.snapshot(disk), capture(&machine));
                drop(machine);
                return read(&rows, captured);
            }
        }
    }
}

impl Shared {
    /// Returns whether the active write buffer is small enough to copy. A larger one is sealed, unless the
    /// disk is behind.
    fn prepare_for_view(&self) -> bool {
        let is_small = self.machine.read().tables().can_snapshot();
        is_small || self.seal(&mut self.machine.write())
    }
}
