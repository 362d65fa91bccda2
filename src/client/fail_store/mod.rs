//! The FailStore of a JobClient: a durable outbox for jobs that cannot be submitted while the cluster is
//! unavailable.
//!
//! A submission counts as saved once it is on disk. Order is preserved: while saved jobs are waiting, new
//! submits queue behind them, except that a node group that gets BUSY delays only its own jobs.
//!
//! Saved jobs are sent in batches. Each batch has an idempotency key that is written to disk before the batch
//! is sent and never changes. A batch is therefore applied once, even if its response is lost or the client
//! crashes. A job that the cluster rejects, or whose outcome can no longer be determined, becomes a dead
//! letter for manual review.

mod record;
mod replay;
mod spool;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use raftsman_connection::FailStoreError;
use raftsman_domain::{Clock, SystemClock, Timestamp};
use raftsman_protocol::{Reason, RpcError, pb};
use tokio::sync::watch;

use super::ClientError;
use super::batches::{BatchItem, CommitResult};
use super::counters::AtomicCounters;
use record::{DeadSubmission, SavedSubmission};
use spool::{Spool, SpoolError};

pub(super) use replay::replay;

/// How long a submit is retried before it is saved. It is longer than an election.
const SAVE_AFTER_DEFAULT: Duration = Duration::from_secs(3);
/// Enough for a one-hour outage at 25 jobs per second, unless the byte limit is reached first.
const JOBS_MAX_DEFAULT: usize = 100_000;
const BYTES_MAX_DEFAULT: usize = 64 << 20;

type DeadLetterHandler = Box<dyn Fn(&DeadLetter) + Send + Sync>;

/// The directory and limits of a JobClient's FailStore. Only one JobClient can use a directory at a time.
#[must_use = "pass the options to JobClientBuilder::fail_store"]
pub struct FailStoreOptions {
    pub(super) directory: PathBuf,
    jobs_max: usize,
    bytes_max: usize,
    pub(super) save_after: Duration,
    on_dead_letter: Option<DeadLetterHandler>,
}

impl fmt::Debug for FailStoreOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "FailStoreOptions({})", self.directory.display())
    }
}

impl FailStoreOptions {
    /// Returns the default options for `directory`, which is created if it does not exist.
    pub fn at(directory: impl Into<PathBuf>) -> FailStoreOptions {
        FailStoreOptions {
            directory: directory.into(),
            jobs_max: JOBS_MAX_DEFAULT,
            bytes_max: BYTES_MAX_DEFAULT,
            save_after: SAVE_AFTER_DEFAULT,
            on_dead_letter: None,
        }
    }

    /// Sets the maximum number of stored jobs, including dead letters. Default: 100,000.
    pub fn jobs_max(mut self, jobs: usize) -> FailStoreOptions {
        self.jobs_max = jobs;
        self
    }

    /// Sets the maximum stored size in bytes, including dead letters. Default: 64 MiB.
    pub fn bytes_max(mut self, bytes: usize) -> FailStoreOptions {
        self.bytes_max = bytes;
        self
    }

    /// Sets how long a submit is retried before it is saved. Default: 3 s. While the cluster is known to be
    /// unavailable, submits are saved immediately.
    pub fn save_after(mut self, timeout: Duration) -> FailStoreOptions {
        self.save_after = timeout;
        self
    }

    /// Sets a callback that runs for each new dead letter, after it is written to disk. It must not block.
    /// Default: none.
    pub fn on_dead_letter(
        mut self,
        handler: impl Fn(&DeadLetter) + Send + Sync + 'static,
    ) -> FailStoreOptions {
        self.on_dead_letter = Some(Box::new(handler));
        self
    }
}

impl<P: Into<PathBuf>> From<P> for FailStoreOptions {
    fn from(directory: P) -> FailStoreOptions {
        FailStoreOptions::at(directory)
    }
}

/// The current usage and limits of a FailStore.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FailStoreStats {
    /// Jobs that are waiting to be sent.
    pub waiting_jobs: usize,
    /// Jobs that will not be sent unless they are resent manually.
    pub dead_letters: usize,
    /// The total size of waiting jobs and dead letters.
    pub bytes: usize,
    pub jobs_max: usize,
    pub bytes_max: usize,
    /// When the oldest waiting job was saved, by this host's clock. `None` if no job is waiting.
    pub oldest_saved_at: Option<Timestamp>,
}

/// A job that is waiting in the FailStore.
#[derive(Clone, Debug, PartialEq)]
pub struct SavedJob {
    /// The sequence number of the submission within this FailStore.
    pub submission: u64,
    /// The job's index within the submission.
    pub index: u32,
    pub job: pb::Job,
    pub saved_at: Timestamp,
    /// Whether the job was sent before and may have been applied. If so, it is resent under the same
    /// idempotency key.
    pub tried: bool,
}

/// A saved job that will not be sent, because the cluster rejected it or can no longer determine whether it
/// was applied.
#[derive(Clone, Debug, PartialEq)]
pub struct DeadLetter {
    pub submission: u64,
    pub index: u32,
    pub job: pb::Job,
    /// An error reason from docs/reference/errors.md, such as `INVALID_ARGUMENT`.
    pub reason: String,
    pub message: String,
    /// Whether the cluster may have accepted the job. If so, look it up by its task id before you resend it.
    pub maybe_done: bool,
    pub saved_at: Timestamp,
    pub died_at: Timestamp,
}

impl SavedJob {
    /// Returns the submission number and the index, such as `12.0`.
    pub fn id(&self) -> String {
        format!("{}.{}", self.submission, self.index)
    }

    fn from_record(
        submission: u64,
        submission_record: SavedSubmission,
        tried: bool,
    ) -> impl Iterator<Item = SavedJob> {
        let saved_at = Timestamp::from_millis(submission_record.saved_at);
        (0..).zip(submission_record.jobs).map(move |(index, job)| SavedJob {
            submission,
            index,
            job,
            saved_at,
            tried,
        })
    }
}

impl DeadLetter {
    /// Returns the submission number and the index, such as `12.0`.
    pub fn id(&self) -> String {
        format!("{}.{}", self.submission, self.index)
    }

    fn from_record(submission: u64, dead: &DeadSubmission) -> impl Iterator<Item = DeadLetter> {
        let (saved_at, died_at) =
            (Timestamp::from_millis(dead.saved_at), Timestamp::from_millis(dead.died_at));
        dead.jobs.iter().map(move |one| DeadLetter {
            submission,
            index: one.index,
            job: one.job.clone().unwrap_or_default(),
            reason: one.reason.clone(),
            message: one.message.clone(),
            maybe_done: one.maybe_done,
            saved_at,
            died_at,
        })
    }
}

/// A snapshot of the jobs in a FailStore.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct FailStoreContents {
    /// The waiting jobs, in the order in which they will be sent.
    pub waiting: Vec<SavedJob>,
    pub dead_letters: Vec<DeadLetter>,
}

impl FailStoreContents {
    /// Reads the FailStore in `directory` without modifying it. This also works while a JobClient is using
    /// it.
    ///
    /// # Errors
    /// If the directory has no FailStore or cannot be read.
    pub fn read(directory: &Path) -> Result<FailStoreContents, FailStoreError> {
        let (waiting, dead_letters) = spool::read_contents(directory)?;
        Ok(FailStoreContents { waiting, dead_letters })
    }
}

/// Receives the result of a saved job. The value is `None` until the job has been sent.
pub(super) type PendingResult = watch::Receiver<Option<CommitResult>>;

/// A shared handle to the FailStore, which stays open until the last clone is dropped.
#[derive(Clone, Debug)]
pub(super) struct FailStoreHandle(Arc<Shared>);

struct Shared {
    state: Mutex<StoreState>,
    stats: watch::Sender<FailStoreStats>,
    /// The last attempt could not reach the cluster, so new submits are saved without an attempt.
    cluster_unavailable: AtomicBool,
    /// The held node groups. `Some` only while no job of any other group is waiting.
    only_held: Mutex<Option<BTreeSet<String>>>,
    save_after: Duration,
    on_dead_letter: Option<DeadLetterHandler>,
    counters: Arc<AtomicCounters>,
}

#[derive(Debug)]
struct StoreState {
    spool: Spool,
    /// The result channel of each job that this process saved, by submission number and index.
    result_senders: BTreeMap<(u64, usize), watch::Sender<Option<CommitResult>>>,
}

impl fmt::Debug for Shared {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "FailStore({:?})", *self.stats.borrow())
    }
}

impl FailStoreHandle {
    /// Opens the FailStore. This blocks on disk I/O.
    ///
    /// # Errors
    /// If the directory cannot be used or another process is using it.
    pub(super) fn open(
        options: FailStoreOptions,
        counters: Arc<AtomicCounters>,
    ) -> Result<FailStoreHandle, FailStoreError> {
        let FailStoreOptions { directory, jobs_max, bytes_max, save_after, on_dead_letter } = options;
        let spool = Spool::open(&directory, jobs_max, bytes_max)?;
        let stats = watch::Sender::new(spool.stats());
        let state = Mutex::new(StoreState { spool, result_senders: BTreeMap::new() });
        let cluster_unavailable = AtomicBool::new(false);
        let only_held = Mutex::new(None);
        Ok(FailStoreHandle(Arc::new(Shared {
            state,
            stats,
            cluster_unavailable,
            only_held,
            save_after,
            on_dead_letter,
            counters,
        })))
    }

    pub(super) fn stats(&self) -> FailStoreStats {
        *self.0.stats.borrow()
    }

    pub(super) fn save_after(&self) -> Duration {
        self.0.save_after
    }

    /// Whether these jobs may be sent without overtaking saved ones. Waits a while for the saved ones to be sent.
    pub(super) async fn may_send(&self, jobs: &[pb::Job]) -> bool {
        let decide = |stats: &FailStoreStats| {
            if stats.waiting_jobs == 0 {
                return Some(true);
            }
            let only_held = self.0.only_held.lock();
            only_held.as_ref().map(|held| jobs.iter().all(|job| !held.contains(&job.node_group)))
        };
        let mut decision = decide(&self.stats());
        if decision.is_none() && !self.0.cluster_unavailable.load(Ordering::Relaxed) {
            let mut stats = self.0.stats.subscribe();
            let decided = stats.wait_for(|stats| {
                decision = decide(stats);
                decision.is_some()
            });
            let _ = tokio::time::timeout(self.0.save_after, decided).await;
        }
        decision.unwrap_or(false)
    }

    /// Waits until no job is waiting.
    pub(super) async fn drained(&self) {
        let mut stats = self.0.stats.subscribe();
        // This cannot fail, because `self` owns the sender.
        let _ = stats.wait_for(|stats| stats.waiting_jobs == 0).await;
    }

    /// Saves the jobs of one call. `tried` is the idempotency key of an earlier attempt that may have been
    /// applied.
    ///
    /// # Errors
    /// If the FailStore is full or the disk fails. The message includes `cause`, the error that made saving
    /// necessary.
    pub(super) async fn save(
        &self,
        jobs: Vec<pb::Job>,
        tried: Option<pb::Idempotency>,
        cause: Option<RpcError>,
    ) -> Result<Vec<BatchItem>, ClientError> {
        let never_applied = tried.is_none();
        let count = jobs.len();
        let saved = self.with_state(move |state| {
            let positions = state.spool.save(jobs, tried, SystemClock.wall())?;
            Ok(positions
                .into_iter()
                .map(|(number, index)| BatchItem::Saved(state.subscribe(number, index)))
                .collect())
        });
        let saved: Result<Vec<BatchItem>, SpoolError> = saved.await;
        match &saved {
            Ok(_) => {
                if cause.as_ref().is_some_and(|cause| cause.reason != Reason::Busy) {
                    self.0.cluster_unavailable.store(true, Ordering::Relaxed);
                }
                AtomicCounters::add(&self.0.counters.fail_store, count);
            }
            Err(error) => {
                raftsman_log::error!(%error, jobs = count, "failed to save a submission in the FailStore")
            }
        }
        saved.map_err(|error| save_error(&error, cause, never_applied))
    }

    pub(super) async fn dead_letters(&self) -> Result<Vec<DeadLetter>, FailStoreError> {
        self.with_state(|state| state.spool.dead_letters()).await
    }

    /// Deletes a dead letter, and returns whether it existed.
    pub(super) async fn discard(&self, letter: DeadLetter) -> Result<bool, FailStoreError> {
        self.with_state(move |state| state.spool.discard(&letter)).await
    }

    /// Queues a dead letter as a new submission behind the waiting jobs, and returns whether it existed.
    pub(super) async fn resend(&self, letter: DeadLetter) -> Result<bool, ClientError> {
        let resent = self.with_state(move |state| state.spool.resend(&letter, SystemClock.wall())).await;
        resent.map_err(|error| save_error(&error, None, true))
    }

    /// Runs `work` on a blocking thread, so that disk I/O does not stall the runtime, and then publishes the
    /// new statistics.
    async fn with_state<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut StoreState) -> T + Send + 'static,
    ) -> T {
        let shared = Arc::clone(&self.0);
        let done = tokio::task::spawn_blocking(move || {
            let mut state = shared.state.lock();
            let done = work(&mut state);
            *shared.only_held.lock() = state.spool.only_held().cloned();
            shared.stats.send_replace(state.spool.stats());
            done
        });
        done.await.expect("FailStore work neither panics nor is cancelled")
    }
}

impl StoreState {
    fn subscribe(&mut self, submission: u64, index: usize) -> PendingResult {
        let sender = watch::Sender::new(None);
        let receiver = sender.subscribe();
        self.result_senders.insert((submission, index), sender);
        receiver
    }
}

fn save_error(error: &SpoolError, cause: Option<RpcError>, never_applied: bool) -> ClientError {
    let why = cause.map(|cause| format!("{cause}, and ")).unwrap_or_default();
    let message = format!("{why}{error}");
    match error {
        SpoolError::Full { .. } if never_applied => {
            ClientError::NotDone(RpcError::not_applied(Reason::FailStoreFull, message))
        }
        SpoolError::Full { .. } => ClientError::Unknown(RpcError::unknown(Reason::FailStoreFull, message)),
        SpoolError::Store(_) => ClientError::Unknown(RpcError::unknown(Reason::OutcomeUnknown, message)),
    }
}
