//! One thread that writes the log and makes it durable: it takes all that is queued, writes it at once, syncs once, and
//! answers in order.
//!
//! Everything goes through the same queue, so that nothing overtakes. While one sync runs the next batch gathers: a busy log
//! pays few syncs, an idle one does not linger. A write or a sync that fails ends the process; should the process survive it,
//! as in a test, everything queued and everything later fails.
//!
//! What was measured and gains nothing: allocating log files first or overwriting old ones (a write of 700 bytes and its sync take 0.5
//! to 0.6 ms either way), a lower priority for this thread, waking it only after the followers were sent the entry, and a follower that
//! syncs where it receives.

use std::fmt;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::JoinHandle;

use parking_lot::{Condvar, Mutex};
use tokio::sync::{Notify, Semaphore, oneshot};

use super::super::engine::SyncTask;
use super::super::fatal::OnFatal;
use super::super::types::{LogId, Types};
use super::disk::{LogDisk, Step};
use super::flushed::FlushedIndex;
use super::synced::{Event, SyncRecord};
use crate::failpoint::failpoint;
use crate::planted::{self, Bug};

/// Bytes that may wait to be written and synced; beyond it `append` waits, and with it the leader's admission.
pub(super) const QUEUE_BYTES_MAX: usize = 16 << 20;
/// Room is counted in these, since a semaphore's permits are few.
const ROOM_UNIT: usize = 1024;

/// Makes everything written so far durable.
pub(super) type SyncFn = Box<dyn Fn(&LogDisk) -> Result<(), String> + Send>;

/// What follows when something is durable.
pub(super) enum Then {
    /// Entries up to `last`, appended in `epoch`, are acknowledged.
    Appended {
        last: Option<LogId>,
        epoch: u64,
        room: u32,
        done: openraft::storage::IOFlushed<Types>,
    },
    Voted {
        term: u64,
        done: oneshot::Sender<io::Result<()>>,
    },
    /// `chore` is more work on the disk.
    Purged {
        upto: LogId,
        chore: Box<dyn FnOnce() + Send>,
    },
    TruncatedAfter(Option<LogId>),
}

impl Then {
    fn event(&self) -> Option<Event> {
        match self {
            Then::Appended { last, .. } => last.map(Event::Appended),
            Then::Voted { term, .. } => Some(Event::Voted { term: *term }),
            Then::Purged { upto, .. } => Some(Event::Purged(*upto)),
            Then::TruncatedAfter(last) => Some(Event::TruncatedAfter(*last)),
        }
    }
}

/// The queue's sending end. Dropping it writes and syncs what is queued and joins the thread.
pub(super) struct Writer {
    shared: Arc<Shared>,
    thread: Option<JoinHandle<()>>,
}

struct Shared {
    queue: Mutex<Queue>,
    wake: Condvar,
    /// The same for a task, where there is no thread.
    bell: Notify,
    room: Semaphore,
    syncs: AtomicU64,
    record: Mutex<Option<SyncRecord>>,
}

#[derive(Default)]
struct Queue {
    steps: Vec<Step>,
    thens: Vec<Then>,
    /// What goes along with the next steps, or is written at the end.
    later: Vec<Step>,
    closed: bool,
}

/// What is written and synced at once.
struct Batch {
    steps: Vec<Step>,
    thens: Vec<Then>,
}

impl Queue {
    /// All that is queued; empty while there is nothing to do.
    fn take(&mut self) -> Batch {
        let mut steps = Vec::new();
        if !self.thens.is_empty() || self.closed {
            steps.append(&mut self.later);
            steps.append(&mut self.steps);
        }
        Batch { steps, thens: std::mem::take(&mut self.thens) }
    }
}

impl Batch {
    fn is_empty(&self) -> bool {
        self.steps.is_empty() && self.thens.is_empty()
    }
}

impl Writer {
    pub(super) fn start(
        disk: &Arc<LogDisk>,
        sync: SyncFn,
        flushed: &Arc<FlushedIndex>,
        on_fatal: &OnFatal,
    ) -> io::Result<Writer> {
        let worker = Worker::new(disk, flushed, on_fatal);
        let shared = Arc::clone(&worker.shared);
        let thread = std::thread::Builder::new().name("log".into()).spawn(move || worker.run(&sync))?;
        Ok(Writer { shared, thread: Some(thread) })
    }

    /// The same as a task of the runtime, which ends with it.
    pub(super) fn start_task(
        disk: &Arc<LogDisk>,
        sync: SyncTask,
        flushed: &Arc<FlushedIndex>,
        on_fatal: &OnFatal,
    ) -> Writer {
        let worker = Worker::new(disk, flushed, on_fatal);
        let shared = Arc::clone(&worker.shared);
        tokio::spawn(worker.run_as_task(sync));
        Writer { shared, thread: None }
    }

    /// Updates `record` with every batch from now on.
    pub(super) fn keep(&self, record: SyncRecord) {
        *self.shared.record.lock() = Some(record);
    }

    /// Waits until `bytes` more may be queued. What it gives goes into [`Then::Appended`].
    pub(super) async fn room(&self, bytes: usize) -> u32 {
        let units = bytes.clamp(1, QUEUE_BYTES_MAX).div_ceil(ROOM_UNIT);
        let units = u32::try_from(units).expect("the queue's bound in units fits");
        let permit = self.shared.room.acquire_many(units).await.expect("the semaphore is never closed");
        permit.forget();
        units
    }

    /// Writes `steps`, after all that was queued before, and makes them durable.
    pub(super) fn write(&self, steps: Vec<Step>, then: Then) {
        let mut queue = self.shared.queue.lock();
        queue.steps.extend(steps);
        queue.thens.push(then);
        drop(queue);
        self.shared.wake.notify_one();
        self.shared.bell.notify_one();
    }

    /// Writes `step` when there is something else to write, unless another one takes its place until then.
    pub(super) fn write_later(&self, step: Step) {
        let mut queue = self.shared.queue.lock();
        queue.later.retain(|earlier| !earlier.is_replaced_by(&step));
        queue.later.push(step);
    }

    /// How many syncs there were.
    pub(super) fn syncs(&self) -> u64 {
        self.shared.syncs.load(Ordering::Relaxed)
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.shared.queue.lock().closed = true;
        self.shared.wake.notify_one();
        self.shared.bell.notify_one();
        if let Some(thread) = self.thread.take() {
            thread.join().unwrap_or_else(|_| tracing::error!("the log's thread panicked"));
        }
    }
}

impl fmt::Debug for Writer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Writer").field("syncs", &self.syncs()).finish_non_exhaustive()
    }
}

struct Worker {
    shared: Arc<Shared>,
    disk: Arc<LogDisk>,
    flushed: Arc<FlushedIndex>,
    on_fatal: OnFatal,
    failed: Option<String>,
}

impl Worker {
    fn new(disk: &Arc<LogDisk>, flushed: &Arc<FlushedIndex>, on_fatal: &OnFatal) -> Worker {
        let shared = Arc::new(Shared {
            queue: Mutex::default(),
            wake: Condvar::new(),
            bell: Notify::new(),
            room: Semaphore::new(QUEUE_BYTES_MAX / ROOM_UNIT),
            syncs: AtomicU64::new(0),
            record: Mutex::default(),
        });
        let (disk, flushed, on_fatal) = (Arc::clone(disk), Arc::clone(flushed), Arc::clone(on_fatal));
        Worker { shared, disk, flushed, on_fatal, failed: None }
    }

    fn run(mut self, sync: &SyncFn) {
        while let Some(batch) = self.next() {
            let events: Vec<Event> = batch.thens.iter().filter_map(Then::event).collect();
            self.update_record(|record| record.lower(&events));
            self.write(&batch.steps);
            if self.syncs() {
                failpoint!("log::before_sync");
                let result = sync(&self.disk);
                self.synced(result);
                failpoint!("log::after_sync");
                self.update_record(|record| record.raise(&events));
            }
            batch.thens.into_iter().for_each(|then| self.complete(then));
            failpoint!("log::after_ack");
        }
    }

    async fn run_as_task(mut self, sync: SyncTask) {
        loop {
            let (batch, closed) = {
                let mut queue = self.shared.queue.lock();
                (queue.take(), queue.closed)
            };
            if batch.is_empty() && closed {
                return;
            }
            if batch.is_empty() {
                self.shared.bell.notified().await;
                continue;
            }
            self.write(&batch.steps);
            if self.syncs() {
                let result = sync().await;
                self.synced(result.map_err(|error| error.to_string()));
            }
            batch.thens.into_iter().for_each(|then| self.complete(then));
        }
    }

    /// What is to be written next; `None` when the queue is closed and empty.
    fn next(&self) -> Option<Batch> {
        let mut queue = self.shared.queue.lock();
        self.shared.wake.wait_while(&mut queue, |queue| queue.thens.is_empty() && !queue.closed);
        let batch = queue.take();
        (!batch.is_empty()).then_some(batch)
    }

    fn write(&mut self, steps: &[Step]) {
        if self.failed.is_none()
            && let Err(error) = self.disk.write(steps)
        {
            self.fail(error.to_string());
        }
    }

    fn update_record(&mut self, update: impl FnOnce(&mut SyncRecord) -> io::Result<()>) {
        if self.failed.is_some() {
            return;
        }
        let updated = self.shared.record.lock().as_mut().map(update);
        if let Some(Err(error)) = updated {
            self.fail(format!("the log's sync record could not be written: {error}"));
        }
    }

    /// Whether what was written is to be synced.
    fn syncs(&self) -> bool {
        self.failed.is_none() && !planted::is(Bug::LogNotSynced)
    }

    fn synced(&mut self, result: Result<(), String>) {
        self.shared.syncs.fetch_add(1, Ordering::Relaxed);
        if let Err(error) = result {
            self.fail(format!("the log could not be synced: {error}"));
        }
    }

    fn fail(&mut self, why: String) {
        (self.on_fatal)(&why);
        self.failed = Some(why);
    }

    fn complete(&self, then: Then) {
        let result = self.failed.as_ref().map_or(Ok(()), |why| Err(io::Error::other(why.clone())));
        match then {
            Then::Appended { last, epoch, room, done } => {
                if let (Ok(()), Some(last)) = (&result, last) {
                    self.flushed.synced(last.index, epoch);
                }
                self.shared.room.add_permits(room as usize);
                done.io_completed(result);
            }
            Then::Voted { done, .. } => {
                // The vote's caller may be gone with its raft; the vote is durable all the same.
                let _ = done.send(result);
            }
            Then::Purged { chore, .. } => chore(),
            Then::TruncatedAfter(_) => {}
        }
    }
}
