//! The lock of the state machine. Waiting for it never blocks the other tasks of the runtime for long.
//!
//! A large entry or a large plan holds the lock for up to a second. A small host has one runtime thread, so a task that simply
//! waited would stop Raft's heartbeats too, and the followers would elect another leader.

use std::ops::Deref;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::{RwLock, RwLockReadGuard, RwLockWriteGuard};
use raftsman_state_machine::StateMachine;
use tokio::runtime::Handle;

use super::super::blocking::blocking_in_place;

/// A shorter wait costs less than moving the runtime's tasks to another thread.
const INLINE_WAIT_MAX: Duration = Duration::from_millis(2);

#[derive(Debug)]
pub struct MachineLock {
    lock: RwLock<StateMachine>,
    /// The threads that have waited for longer than [`INLINE_WAIT_MAX`].
    long_waits: AtomicUsize,
}

impl MachineLock {
    pub fn new(machine: StateMachine) -> MachineLock {
        MachineLock { lock: RwLock::new(machine), long_waits: AtomicUsize::new(0) }
    }

    pub fn read(&self) -> RwLockReadGuard<'_, StateMachine> {
        self.lock.try_read_for(self.inline_wait()).unwrap_or_else(|| self.wait_long(|| self.lock.read()))
    }

    pub fn write(&self) -> RwLockWriteGuard<'_, StateMachine> {
        self.lock.try_write_for(self.inline_wait()).unwrap_or_else(|| self.wait_long(|| self.lock.write()))
    }

    /// Only the first tasks wait inline, because the waits of hundreds of tasks would add up.
    fn inline_wait(&self) -> Duration {
        if self.long_waits.load(Ordering::Relaxed) == 0 { INLINE_WAIT_MAX } else { Duration::ZERO }
    }

    #[cold]
    fn wait_long<Guard>(&self, acquire: impl FnOnce() -> Guard) -> Guard {
        self.long_waits.fetch_add(1, Ordering::Relaxed);
        let guard = if Handle::try_current().is_ok() { blocking_in_place(acquire) } else { acquire() };
        self.long_waits.fetch_sub(1, Ordering::Relaxed);
        guard
    }
}

/// The plain lock is for code that has its own thread and does not know the runtime.
impl Deref for MachineLock {
    type Target = RwLock<StateMachine>;

    fn deref(&self) -> &RwLock<StateMachine> {
        &self.lock
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, mpsc};

    use raftsman_state_machine::EmptyBaseStore;

    use super::*;

    #[test]
    fn tasks_that_wait_for_the_lock_leave_the_only_runtime_thread_to_others() {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).build().unwrap();
        let machine = Arc::new(MachineLock::new(StateMachine::open(Arc::new(EmptyBaseStore)).unwrap()));
        let held = machine.write();
        let (began, beginnings) = mpsc::channel();
        let waiters = [false, true, false].map(|writes| {
            let (machine, began) = (Arc::clone(&machine), began.clone());
            runtime.spawn(async move {
                began.send(()).unwrap();
                if writes { drop(machine.write()) } else { drop(machine.read()) }
            })
        });
        // The timeout only turns a deadlock into a failure.
        let begun = (0..3).map_while(|_| beginnings.recv_timeout(Duration::from_secs(60)).ok()).count();
        drop(held);
        assert_eq!(begun, 3, "each task must start while the earlier ones wait");
        waiters.into_iter().for_each(|waiter| runtime.block_on(waiter).unwrap());
    }
}
