//! Batches read index requests, so that concurrent linearizable reads share one confirmation of leadership.
//!
//! Leadership is always confirmed with a majority and never with a lease, because fast failover can elect a
//! new leader within the old leader's lease. Each request is served by a confirmation that started after the
//! request. Requests that arrive during a confirmation share the next one.

use std::sync::Arc;

use tokio::sync::{mpsc, oneshot};
use tokio_util::sync::CancellationToken;

use super::core::RaftCore;
use super::error::ReadError;

/// The capacity of the request queue. Further callers wait for space.
const QUEUE_CAPACITY: usize = 16_384;

type ReadResponder = oneshot::Sender<Result<u64, ReadError>>;

/// A handle for submitting requests to the [`confirm_batches`] task.
#[derive(Clone, Debug)]
pub(super) struct ReadIndexBatcher {
    requests: mpsc::Sender<ReadResponder>,
}

impl ReadIndexBatcher {
    pub(super) fn channel() -> (ReadIndexBatcher, mpsc::Receiver<ReadResponder>) {
        let (requests, receiver) = mpsc::channel(QUEUE_CAPACITY);
        (ReadIndexBatcher { requests }, receiver)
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
