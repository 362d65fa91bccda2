//! Batches concurrent submits. The submits that queue up while earlier batches are in flight form the next
//! batch. There is no linger time, so a lone submit is sent immediately.
//!
//! Each node group has its own queue and its own batches in flight, because the cluster rejects a whole
//! request if one of its groups is full or rate limited. A queue exists only while it has submits.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use prost::Message as _;
use raftsman_protocol::{Reason, RpcError, pb};
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, mpsc, oneshot};

use super::ClientError;
use super::batches::{BATCH_BYTES_MAX, BatchItem, BatchSender};

/// Batches in flight per node group: enough to hide the round trip, and few enough that batches grow under
/// load.
const IN_FLIGHT_MAX: u32 = 4;
/// A full batch cannot grow by waiting, so more of those may be in flight.
const FULL_IN_FLIGHT_MAX: u32 = 32;
/// The leader never splits a request, so a larger one would delay other node groups. It would save 3% of the CPU time.
const SHARED_JOBS_MAX: usize = 128;
/// The queue capacity per node group. When the queue is full, callers wait (backpressure).
const WAITING_MAX: usize = 4096;

/// The result of submitting one job.
type JobResult = Result<BatchItem, ClientError>;

#[derive(Debug)]
struct QueuedSubmit {
    job: Box<pb::Job>,
    reply: oneshot::Sender<JobResult>,
    /// Keeps the group's queue open until the response has arrived.
    queue: mpsc::Sender<QueuedSubmit>,
}

/// The queue of each node group. An entry is removed after its last submit has completed.
type Queues = Mutex<BTreeMap<String, mpsc::WeakSender<QueuedSubmit>>>;

/// Collects concurrent submits into batches, with one task for each node group that has submits.
#[derive(Debug)]
pub(super) struct Submitter {
    queues: Arc<Queues>,
    batches: Arc<BatchSender>,
    runtime: Handle,
}

impl Submitter {
    pub(super) fn start(batches: Arc<BatchSender>) -> Submitter {
        Submitter { queues: Arc::default(), batches, runtime: Handle::current() }
    }

    pub(super) async fn submit(&self, job: Box<pb::Job>) -> JobResult {
        let (reply, response) = oneshot::channel();
        let shutting_down = || {
            ClientError::Unknown(RpcError::unknown(
                Reason::ShuttingDown,
                "the client's runtime is shutting down",
            ))
        };
        let queue = self.queue(&job.node_group);
        queue.send(QueuedSubmit { job, reply, queue: queue.clone() }).await.map_err(|_| shutting_down())?;
        response.await.map_err(|_| shutting_down())?
    }

    /// Returns the group's queue, and starts one if there is none.
    fn queue(&self, group: &str) -> mpsc::Sender<QueuedSubmit> {
        let mut queues = self.queues.lock();
        if let Some(queue) = queues.get(group).and_then(mpsc::WeakSender::upgrade) {
            return queue;
        }
        let (queue, waiting) = mpsc::channel(WAITING_MAX);
        queues.insert(group.to_owned(), queue.downgrade());
        let (group, queues, batches) =
            (group.to_owned(), Arc::clone(&self.queues), Arc::clone(&self.batches));
        self.runtime.spawn(async move {
            run_queue(waiting, batches).await;
            let mut queues = queues.lock();
            // A later submit may have replaced the entry already.
            if queues.get(&group).is_some_and(|queue| queue.strong_count() == 0) {
                queues.remove(&group);
            }
        });
        queue
    }
}

async fn run_queue(mut waiting: mpsc::Receiver<QueuedSubmit>, batches: Arc<BatchSender>) {
    let in_flight = Arc::new(Semaphore::new(FULL_IN_FLIGHT_MAX as usize));
    while let Some(first) = waiting.recv().await {
        let is_full = 1 + waiting.len() >= SHARED_JOBS_MAX;
        let permit = Arc::clone(&in_flight).acquire_many_owned(if is_full {
            1
        } else {
            FULL_IN_FLIGHT_MAX / IN_FLIGHT_MAX
        });
        let permit = permit.await.expect("the semaphore is never closed");
        let batch = batch(first, &mut waiting);
        let batches = Arc::clone(&batches);
        tokio::spawn(async move {
            send(batch, &batches).await;
            drop(permit);
        });
    }
}

/// Takes the queued submits, up to the limits of a batch.
fn batch(first: QueuedSubmit, waiting: &mut mpsc::Receiver<QueuedSubmit>) -> Vec<QueuedSubmit> {
    let mut bytes = first.job.encoded_len();
    let mut batch = vec![first];
    while batch.len() < SHARED_JOBS_MAX && bytes < BATCH_BYTES_MAX {
        let Ok(next) = waiting.try_recv() else { break };
        bytes += next.job.encoded_len();
        batch.push(next);
    }
    batch
}

async fn send(batch: Vec<QueuedSubmit>, batches: &BatchSender) {
    let (jobs, replies): (Vec<pb::Job>, Vec<_>) =
        batch.into_iter().map(|one| (*one.job, (one.reply, one.queue))).unzip();
    for ((reply, _queue), one) in replies.into_iter().zip(batches.submit_shared(jobs).await) {
        // The caller may have stopped waiting.
        let _ = reply.send(one);
    }
}
