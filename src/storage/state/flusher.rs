//! The flusher thread (a task in the simulation). It writes sealed write buffers to the database, oldest
//! first and each one atomically.
//!
//! The durable state must never be ahead of the durable log. Otherwise, after a power cut, the log could hold
//! a different entry at an index that the state has already applied. A buffer therefore waits until the log
//! is synced up to its last index.
//!
//! A large buffer is ingested as SST files and is durable immediately. A small buffer goes to the memtable.
//! Once enough data has accumulated there, a background flush starts, and the durable index is raised when it
//! completes. After such a flush, the next buffer that purges jobs is ingested like a large one, which frees
//! the files of those jobs.

use std::collections::VecDeque;
use std::fmt;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use raftsman_fault_injection::failpoint::failpoint;
use raftsman_state_machine::{BaseError, StateMachine, WriteBuffer};
use tokio::sync::{Notify, oneshot};

use super::super::blocking::{lower_thread_priority, run_at_background_priority};
use super::super::engine::{IoMode, StateEngine};
use super::super::fatal::OnFatal;
use super::super::log::FlushedIndex;
use super::durable_index::DurableIndex;
use super::flush_priority::{FlushPriority, PriorityChooser};
use super::machine_lock::MachineLock;

/// How often the flusher checks for shutdown while it waits for the log.
const SHUTDOWN_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The maximum number of sealed write buffers. Together with the active buffer, they bound the unwritten
/// state in memory.
pub(super) const SEALED_BUFFERS_MAX: usize = 2;

/// A write buffer counts as large from `seal_bytes` divided by this value. Buffers that are sealed because of
/// their age are usually smaller.
const LARGE_BUFFER_DIVISOR: usize = 4;

/// The thresholds for sealing write buffers and flushing the memtable.
#[derive(Clone, Copy, Debug)]
pub struct FlushPolicy {
    /// The active write buffer is sealed at this size. A buffer is written as one batch of at most about
    /// twice this size.
    pub seal_bytes: usize,
    /// The active write buffer is sealed after this time at the latest.
    pub seal_age: Duration,
    /// A memtable flush starts after this many bytes of small write buffers. Unflushed entries are replayed
    /// after a restart.
    pub flush_bytes: usize,
}

impl Default for FlushPolicy {
    fn default() -> FlushPolicy {
        FlushPolicy { seal_bytes: 16 << 20, seal_age: Duration::from_secs(2), flush_bytes: 64 << 20 }
    }
}

impl FlushPolicy {
    fn is_large(&self, buffer: &WriteBuffer) -> bool {
        buffer.bytes() >= self.seal_bytes / LARGE_BUFFER_DIVISOR
    }
}

/// The data shared between the flusher and the state store.
pub(super) struct Shared {
    pub(super) machine: Arc<MachineLock>,
    pub(super) log: Arc<FlushedIndex>,
    pub(super) durable: Arc<DurableIndex>,
    pub(super) policy: FlushPolicy,
    pub(super) on_fatal: OnFatal,
    /// Held while a write buffer is written or the database is replaced, but never while waiting for work.
    target: Mutex<Target>,
    /// The same database as in `target`, for callers that must not wait for a write in progress.
    base: Mutex<Arc<dyn StateEngine>>,
    queue: Mutex<Queue>,
    wake: Condvar,
    /// Replaces `wake` when the flusher runs as a task instead of a thread.
    wake_task: Notify,
    /// Notified after a write buffer is written, which may allow another one to be sealed.
    buffer_written: Notify,
    /// Set when writing has stopped permanently, because the disk failed or the state was closed.
    stopped: AtomicBool,
    rows_written: AtomicU64,
}

/// Returns the error for operations on a state whose flusher has stopped.
pub(super) fn stopped() -> io::Error {
    io::Error::other("the state store no longer accepts writes: its disk failed, or it was closed")
}

struct Target {
    base: Arc<dyn StateEngine>,
    /// Incremented when a snapshot is installed. Write buffers of earlier generations are discarded.
    generation: u64,
    /// The last index that was written. `flushing` is the last index covered by the flush in progress, if
    /// any.
    written: Option<u64>,
    flushing: Option<u64>,
    unflushed_bytes: usize,
    /// Whether a background flush has completed since the last write buffer that was ingested as SST files.
    was_flushed: bool,
    failed: Option<BaseError>,
}

#[derive(Default)]
struct Queue {
    tasks: VecDeque<FlushTask>,
    generation: u64,
    closed: bool,
}

enum FlushTask {
    Write {
        buffer: Arc<WriteBuffer>,
        generation: u64,
    },
    /// Makes all previously queued write buffers durable.
    Flush(oneshot::Sender<Result<(), BaseError>>),
}

impl Shared {
    pub(super) fn new(
        machine: StateMachine,
        base: Arc<dyn StateEngine>,
        log: Arc<FlushedIndex>,
        durable: Arc<DurableIndex>,
        policy: FlushPolicy,
        on_fatal: OnFatal,
    ) -> Shared {
        let machine = Arc::new(MachineLock::new(machine));
        let target = Target {
            base: Arc::clone(&base),
            generation: 0,
            written: durable.get(),
            flushing: None,
            unflushed_bytes: 0,
            was_flushed: false,
            failed: None,
        };
        let (target, queue) = (Mutex::new(target), Mutex::default());
        let (wake, wake_task, buffer_written) = (Condvar::new(), Notify::new(), Notify::new());
        let (stopped, rows_written) = (AtomicBool::new(false), AtomicU64::new(0));
        Shared {
            machine,
            log,
            durable,
            policy,
            on_fatal,
            target,
            base: Mutex::new(base),
            queue,
            wake,
            wake_task,
            buffer_written,
            stopped,
            rows_written,
        }
    }

    /// Returns the number of rows written since the database was opened, including deletions.
    pub(super) fn rows_written(&self) -> u64 {
        self.rows_written.load(Ordering::Relaxed)
    }

    /// Returns whether another entry may be applied: the active write buffer is not full, or can still be
    /// sealed.
    pub(super) fn has_capacity(&self) -> bool {
        let machine = self.machine.read();
        machine.sealed_buffers() < SEALED_BUFFERS_MAX || machine.active_bytes() < self.policy.seal_bytes
    }

    /// Waits until `ready` returns `true`. It is evaluated again after each write buffer is written.
    pub(super) async fn wait_until(&self, ready: impl Fn() -> bool) -> io::Result<()> {
        loop {
            let written = self.buffer_written.notified();
            if self.stopped.load(Ordering::Acquire) {
                return Err(stopped());
            }
            if ready() {
                return Ok(());
            }
            written.await;
        }
    }

    /// Returns whether a full write buffer is waiting to be written.
    fn is_behind(&self) -> bool {
        let is_full = |job: &FlushTask| matches!(job, FlushTask::Write { buffer, .. } if buffer.bytes() >= self.policy.seal_bytes);
        self.queue.lock().tasks.iter().any(is_full)
    }

    fn wake(&self) {
        self.wake.notify_one();
        self.wake_task.notify_one();
    }

    /// Marks the flusher as stopped and wakes all waiters, so that they fail instead of hanging.
    fn stop(&self) {
        self.stopped.store(true, Ordering::Release);
        self.buffer_written.notify_waiters();
    }

    /// Seals and queues the active write buffer, unless two are already waiting. Returns whether no unsealed
    /// changes remain.
    ///
    /// Buffers are queued under the state machine's lock, so they are queued in the order in which they were
    /// sealed.
    pub(super) fn seal(&self, machine: &mut StateMachine) -> bool {
        if machine.sealed_buffers() >= SEALED_BUFFERS_MAX {
            return machine.active_bytes() == 0;
        }
        if let Some(buffer) = machine.seal() {
            let mut queue = self.queue.lock();
            let generation = queue.generation;
            queue.tasks.push_back(FlushTask::Write { buffer, generation });
            self.wake();
        }
        true
    }

    /// Seals the active write buffer and makes all changes durable.
    pub(super) async fn flush(&self) -> io::Result<()> {
        self.wait_until(|| self.seal(&mut self.machine.write())).await?;
        let (done, flushed) = oneshot::channel();
        {
            let mut queue = self.queue.lock();
            if queue.closed {
                return Err(stopped());
            }
            queue.tasks.push_back(FlushTask::Flush(done));
        }
        self.wake();
        flushed.await.map_err(|_| stopped())?.map_err(io::Error::other)
    }

    pub(super) fn base(&self) -> Arc<dyn StateEngine> {
        Arc::clone(&self.base.lock())
    }

    /// Replaces the database and the state machine with those of a snapshot at `index`, and discards the
    /// queued write buffers. Returns the previous database and state machine.
    pub(super) fn replace(
        &self,
        base: Arc<dyn StateEngine>,
        machine: StateMachine,
        index: Option<u64>,
    ) -> (Arc<dyn StateEngine>, StateMachine) {
        let mut target = self.target.lock();
        let old_machine = {
            let mut locked = self.machine.write();
            self.queue.lock().generation += 1;
            std::mem::replace(&mut *locked, machine)
        };
        *self.base.lock() = Arc::clone(&base);
        let old_base = std::mem::replace(&mut target.base, base);
        target.generation += 1;
        (target.written, target.flushing, target.unflushed_bytes) = (index, None, 0);
        if let Some(index) = index {
            self.durable.raise(index);
        }
        self.buffer_written.notify_waiters();
        (old_base, old_machine)
    }

    /// Raises the durable index if a background flush has completed, and stops the node if a read has found
    /// corruption. It does not wait for a write in progress, after which the flusher polls anyway.
    pub(super) fn poll_flush(&self) {
        let Some(mut target) = self.target.try_lock() else { return };
        let ended = target.check_flush_complete(&self.durable).and_then(|()| target.base.check_reads());
        self.stop_on_error(&mut target, ended);
    }

    fn stop_on_error(&self, target: &mut Target, result: Result<(), BaseError>) {
        if let Err(error) = result {
            (self.on_fatal)(&format!("the state database failed: {error}"));
            target.failed = Some(error);
            self.stop();
        }
    }
}

impl Target {
    fn write(
        &mut self,
        buffer: &WriteBuffer,
        policy: &FlushPolicy,
        durable: &DurableIndex,
    ) -> Result<(), BaseError> {
        failpoint("state::before_layer_write");
        // Only an ingested buffer deletes the files that it has emptied. Ingestion flushes the memtable
        // first, which is cheap right after a flush.
        let frees_files = self.was_flushed && buffer.deleted_ranges().next().is_some();
        let is_durable = frees_files || policy.is_large(buffer);
        if is_durable {
            self.base.write_durably(buffer)?;
        } else {
            self.base.write(buffer)?;
        }
        failpoint("state::after_layer_write");
        self.written = Some(buffer.last_index());
        if is_durable {
            (self.flushing, self.unflushed_bytes, self.was_flushed) = (None, 0, false);
            durable.raise(buffer.last_index());
            return Ok(());
        }
        self.unflushed_bytes += buffer.bytes();
        if self.unflushed_bytes >= policy.flush_bytes && self.flushing.is_none() {
            self.base.begin_flush()?;
            (self.flushing, self.unflushed_bytes) = (self.written, 0);
        }
        Ok(())
    }

    fn check_flush_complete(&mut self, durable: &DurableIndex) -> Result<(), BaseError> {
        if let Some(index) = self.flushing
            && self.base.is_flush_complete()?
        {
            durable.raise(index);
            (self.flushing, self.was_flushed) = (None, true);
        }
        Ok(())
    }

    fn flush(&mut self, durable: &DurableIndex) -> Result<(), BaseError> {
        failpoint("state::before_flush");
        self.base.flush()?;
        failpoint("state::after_flush");
        (self.flushing, self.unflushed_bytes) = (None, 0);
        if let Some(written) = self.written {
            durable.raise(written);
        }
        Ok(())
    }
}

impl fmt::Debug for Shared {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("State").field("durable", &self.durable.get()).finish_non_exhaustive()
    }
}

/// A handle to the flusher thread. Dropping it stops the thread without writing queued buffers, which are
/// recovered from the log.
#[derive(Debug)]
pub(super) struct Flusher {
    shared: Arc<Shared>,
    thread: Option<JoinHandle<()>>,
}

impl Flusher {
    pub(super) fn start(shared: Arc<Shared>, io_mode: IoMode) -> io::Result<Flusher> {
        let worker = Worker { shared: Arc::clone(&shared) };
        let thread = match io_mode {
            IoMode::Threads => {
                Some(std::thread::Builder::new().name("state-flush".into()).spawn(move || worker.run())?)
            }
            IoMode::Tasks => {
                tokio::spawn(worker.run_as_task());
                None
            }
        };
        Ok(Flusher { shared, thread })
    }
}

impl Drop for Flusher {
    fn drop(&mut self) {
        self.shared.queue.lock().closed = true;
        self.shared.wake();
        self.shared.stop();
        if let Some(thread) = self.thread.take() {
            thread.join().unwrap_or_else(|_| raftsman_log::error!("the state flusher thread panicked"));
        }
    }
}

struct Worker {
    shared: Arc<Shared>,
}

/// The flusher's next action.
enum NextAction {
    Task(FlushTask),
    /// No work arrived within `seal_age`, so the active write buffer must be sealed.
    Idle,
    Closed,
}

impl Worker {
    fn run(&self) {
        // A low priority is safe: the backlog is bounded, and once it is full the other threads wait for this
        // one.
        lower_thread_priority();
        let mut chooser = PriorityChooser::default();
        loop {
            match self.next() {
                NextAction::Task(FlushTask::Write { buffer, generation }) => {
                    if self.wait_for_log(buffer.last_index(), generation) {
                        self.write(&buffer, generation, chooser.choose(self.shared.policy.is_large(&buffer)));
                        chooser.record_flush(self.shared.is_behind());
                    }
                }
                NextAction::Task(FlushTask::Flush(done)) => self.flush(done),
                NextAction::Idle => self.seal(),
                NextAction::Closed => return self.shared.queue.lock().tasks.clear(),
            }
            self.shared.poll_flush();
        }
    }

    async fn run_as_task(self) {
        loop {
            match self.next_async().await {
                NextAction::Task(FlushTask::Write { buffer, generation }) => {
                    while !self.shared.log.covers(buffer.last_index()) && self.is_buffer_needed(generation) {
                        tokio::time::sleep(SHUTDOWN_POLL_INTERVAL / 10).await;
                    }
                    if self.shared.log.covers(buffer.last_index()) {
                        self.wait_for_simulated_disk().await;
                        self.write(&buffer, generation, FlushPriority::Normal);
                    }
                }
                NextAction::Task(FlushTask::Flush(done)) => {
                    self.wait_for_simulated_disk().await;
                    self.flush(done);
                }
                NextAction::Idle => self.seal(),
                NextAction::Closed => return self.shared.queue.lock().tasks.clear(),
            }
            self.shared.poll_flush();
        }
    }

    async fn wait_for_simulated_disk(&self) {
        let delay = self.shared.base().simulated_delay();
        if let Some(delay) = delay {
            delay.await;
        }
    }

    async fn next_async(&self) -> NextAction {
        let idle_at = tokio::time::Instant::now() + self.shared.policy.seal_age;
        loop {
            let notified = self.shared.wake_task.notified();
            {
                let mut queue = self.shared.queue.lock();
                match queue.tasks.pop_front() {
                    _ if queue.closed => return NextAction::Closed,
                    Some(job) => return NextAction::Task(job),
                    None => {}
                }
            }
            if tokio::time::timeout_at(idle_at, notified).await.is_err() {
                return NextAction::Idle;
            }
        }
    }

    fn seal(&self) {
        self.shared.seal(&mut self.shared.machine.write());
    }

    fn next(&self) -> NextAction {
        let mut queue = self.shared.queue.lock();
        let empty = |queue: &mut Queue| queue.tasks.is_empty() && !queue.closed;
        self.shared.wake.wait_while_for(&mut queue, empty, self.shared.policy.seal_age);
        match queue.tasks.pop_front() {
            _ if queue.closed => NextAction::Closed,
            Some(job) => NextAction::Task(job),
            None => NextAction::Idle,
        }
    }

    fn write(&self, buffer: &Arc<WriteBuffer>, generation: u64, priority: FlushPriority) {
        let mut target = self.shared.target.lock();
        if target.generation != generation || target.failed.is_some() {
            return;
        }
        let secondary_index = Arc::clone(self.shared.machine.read().tables().secondary_index());
        let (into, shared) = (&mut *target, &self.shared);
        let mut write = || {
            into.write(buffer, &shared.policy, &shared.durable)?;
            // Update the secondary index before the tables release the buffer, and without holding their
            // lock.
            secondary_index.add_buffer(buffer, &*into.base)
        };
        let written = match priority {
            FlushPriority::Normal => write(),
            FlushPriority::Low => run_at_background_priority("state-layer", write),
        };
        let is_written = written.is_ok();
        self.shared.stop_on_error(&mut target, written);
        if is_written {
            self.shared.rows_written.fetch_add(buffer.len() as u64, Ordering::Relaxed);
            // Under load, many runs in a buffer have yet to end, and would otherwise be read back from disk.
            let retain = self.shared.policy.is_large(buffer);
            let previous = self.shared.machine.write().flushed_retaining(buffer, retain);
            self.shared.buffer_written.notify_waiters();
            drop(previous);
        }
    }

    /// Waits until the log is durable up to `index`. Returns `false` if the write buffer is no longer needed.
    fn wait_for_log(&self, index: u64, generation: u64) -> bool {
        while !self.shared.log.wait(index, SHUTDOWN_POLL_INTERVAL) {
            if !self.is_buffer_needed(generation) {
                return false;
            }
        }
        true
    }

    fn is_buffer_needed(&self, generation: u64) -> bool {
        let queue = self.shared.queue.lock();
        !queue.closed && queue.generation == generation
    }

    fn flush(&self, done: oneshot::Sender<Result<(), BaseError>>) {
        // The caller may have stopped waiting. The flush is durable regardless.
        let _ = done.send(self.flush_now());
    }

    fn flush_now(&self) -> Result<(), BaseError> {
        let mut target = self.shared.target.lock();
        if let Some(error) = &target.failed {
            return Err(error.clone());
        }
        let flushed = target.flush(&self.shared.durable);
        self.shared.stop_on_error(&mut target, flushed.clone());
        flushed
    }
}

#[cfg(all(test, feature = "server"))]
mod tests {
    use raftsman_domain::JobId;
    use raftsman_state_machine::Key;

    use super::*;
    use crate::{RocksEngines, StateOptions, StateStore};

    #[test]
    fn small_purging_buffer_is_ingested_once_after_each_flush() {
        let dir = tempfile::tempdir().unwrap();
        let (log, durable) = (Arc::new(FlushedIndex::everything()), Arc::<DurableIndex>::default());
        // Holding the lock keeps the flusher thread from accessing the target.
        let state = StateStore::open(
            dir.path(),
            Arc::new(RocksEngines),
            log,
            Arc::default(),
            StateOptions::production(),
        );
        let state = state.unwrap();
        let mut target = state.inner.shared.target.lock();
        let job = |number| Key::Job(JobId::from_u64(number));
        let buffer = |index| WriteBuffer::from_changes(index, [(job(100 + index), None)].into_iter());
        let purging = |index| buffer(index).with_deleted_ranges([(job(index), job(index + 1))]);
        let policy = FlushPolicy::default();
        target.write(&purging(1), &FlushPolicy { flush_bytes: 0, ..policy }, &durable).unwrap();
        assert_eq!(durable.get(), None, "the flush must run in the background");
        raftsman_test_kit::wait::until("the flush", || {
            target.check_flush_complete(&durable).unwrap();
            target.flushing.is_none()
        });
        for (buffer, durable_up_to) in [(buffer(2), 1), (purging(3), 3), (purging(4), 3)] {
            target.write(&buffer, &policy, &durable).unwrap();
            assert_eq!(durable.get(), Some(durable_up_to));
        }
    }

    #[test]
    fn reading_usage_does_not_wait_for_buffer_write() {
        let dir = tempfile::tempdir().unwrap();
        let (log, durable) = (Arc::new(FlushedIndex::everything()), Arc::default());
        let state =
            StateStore::open(dir.path(), Arc::new(RocksEngines), log, durable, StateOptions::production());
        let state = state.unwrap();
        let _writing = state.inner.shared.target.lock();
        let (sender, receiver) = std::sync::mpsc::channel();
        let reader = state.clone();
        let reading = std::thread::spawn(move || sender.send(reader.usage()));
        receiver
            .recv_timeout(Duration::from_secs(30))
            .expect("usage() must not block the dispatching thread");
        reading.join().unwrap().unwrap();
    }
}
