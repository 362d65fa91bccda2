//! Batches read index requests, so that concurrent linearizable reads share one confirmation of leadership.
//!
//! Leadership is always confirmed with a majority and never with a lease, because fast failover can elect a
//! new leader within the old leader's lease. Each request is served by a confirmation that started after the
//! request. Requests that arrive during a confirmation share the next one.
//!
//! The heartbeats of TaskTrackers are not reads, and also accept a recent confirmation.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};
use tokio_util::sync::CancellationToken;

use super::core::RaftCore;
use super::error::ReadError;

/// The capacity of the request queue. Further callers wait for space.
const QUEUE_CAPACITY: usize = 16_384;
/// A later leader took over after the confirmation began, and waits at least a second longer than a TaskTracker's lease before it
/// reclaims executions. An older confirmation uses up this much of that second.
const CONFIRMATION_AGE_MAX: Duration = Duration::from_millis(100);

type ReadResponder = oneshot::Sender<Result<u64, ReadError>>;

/// A handle for submitting requests to the [`confirm_batches`] task.
#[derive(Debug)]
pub(super) struct ReadIndexBatcher {
    requests: mpsc::Sender<ReadResponder>,
    /// When the last successful confirmation for a heartbeat began.
    confirmed: Mutex<Option<Instant>>,
}

impl ReadIndexBatcher {
    pub(super) fn channel() -> (ReadIndexBatcher, mpsc::Receiver<ReadResponder>) {
        let (requests, receiver) = mpsc::channel(QUEUE_CAPACITY);
        (ReadIndexBatcher { requests, confirmed: Mutex::default() }, receiver)
    }

    /// Succeeds if a majority has confirmed the leadership shortly before `now`, or confirms it afterwards.
    pub(super) async fn confirm_recently(&self, now: Instant) -> Result<(), ReadError> {
        let confirmed = *self.confirmed.lock();
        if confirmed.is_none_or(|began| now.saturating_duration_since(began) >= CONFIRMATION_AGE_MAX) {
            self.request().await?;
            *self.confirmed.lock() = Some(now);
        }
        Ok(())
    }

    /// Returns the index that must be applied before a linearizable read.
    pub(super) async fn request(&self) -> Result<u64, ReadError> {
        let (sender, receiver) = oneshot::channel();
        self.requests.send(sender).await.map_err(|_| ReadError::Stopped)?;
        receiver.await.unwrap_or(Err(ReadError::Stopped))
    }
}

/// Serves batches of requests until Raft stops.
pub(super) async fn confirm_batches(
    core: Arc<dyn RaftCore>,
    mut requests: mpsc::Receiver<ReadResponder>,
    stop: CancellationToken,
) {
    let mut waiting = Vec::new();
    loop {
        tokio::select! {
            count = requests.recv_many(&mut waiting, QUEUE_CAPACITY) => if count == 0 { break },
            () = stop.cancelled() => break,
        }
        let confirmed = core.read_index().await.map_err(ReadError::from);
        for responder in waiting.drain(..) {
            // The caller may have stopped waiting.
            let _ = responder.send(confirmed.clone());
        }
    }
}

#[cfg(test)]
mod tests {
    use raftsman_domain::{Clock, SystemClock};

    use super::*;

    #[tokio::test]
    async fn only_a_recent_success_replaces_a_confirmation() {
        let (batcher, mut requests) = ReadIndexBatcher::channel();
        // The leader loses its majority after the first confirmation.
        tokio::spawn(async move {
            let mut result = Ok(1);
            while let Some(responder) = requests.recv().await {
                responder.send(std::mem::replace(&mut result, Err(ReadError::NoQuorum))).unwrap();
            }
        });
        let began = SystemClock.monotonic();
        for (millis, is_confirmed) in [(0, true), (50, true), (99, true), (100, false), (101, false)] {
            let result = batcher.confirm_recently(began + Duration::from_millis(millis)).await;
            assert_eq!(result.is_ok(), is_confirmed, "after {millis} ms");
            assert_eq!(
                batcher.request().await,
                Err(ReadError::NoQuorum),
                "a read needs its own confirmation"
            );
        }
    }
}
