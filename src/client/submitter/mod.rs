//! Batches concurrent submits. The submits that queue up while earlier batches are in flight form the next
//! batch. There is no linger time, so a lone submit is sent immediately.
//!
//! Each node group has its own queue and its own batches in flight, because the cluster rejects a whole
//! request if one of its groups is full or rate limited. A queue exists only while it has submits.
//! The submits of running jobs have separate queues, because the cluster gives them headroom.
//!
//! A submit that has order keys enters its queue only when its predecessors have finished, or joins their batch.

mod batch;
mod key_order;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use raftsman_connection::current_execution;
use raftsman_protocol::{Reason, RpcError, pb};
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::{Instant, timeout_at};

use super::ClientError;
use super::batches::{BatchItem, BatchSender};
use super::counters::AtomicCounters;
use batch::Batch;
use key_order::{CallNumber, KeyOrder};

pub(super) use key_order::order_keys;

/// Batches in flight per node group: enough to hide the round trip, and few enough that batches grow under
/// load.
const IN_FLIGHT_MAX: u32 = 4;
/// A full batch cannot grow by waiting, so more of those may be in flight.
const FULL_IN_FLIGHT_MAX: u32 = 32;

/// The result of submitting one job.
type JobResult = Result<BatchItem, ClientError>;

#[derive(Debug)]
struct QueuedSubmit {
    job: Box<pb::Job>,
    reply: oneshot::Sender<JobResult>,
    deadline: Instant,
    ordered: Option<Box<Ordered>>,
    /// The header of the execution that submits the job.
    execution: Option<Arc<str>>,
    /// Keeps the group's queue open until the response has arrived.
    queue: Queue,
}

/// The state of a submit that has order keys.
#[derive(Debug)]
struct Ordered {
    call: CallNumber,
    claim: Arc<Claim>,
    /// When the submit limiter allows the job to be sent.
    admitted_at: Instant,
}

/// Decides the race between a batch that takes a submit and a caller whose deadline passes.
#[derive(Debug, Default)]
struct Claim(AtomicBool);

impl Claim {
    fn take(&self) -> bool {
        !self.0.swap(true, Ordering::Relaxed)
    }
}

/// A submit that waits for its predecessors.
#[derive(Debug)]
enum Waiter {
    Shared(QueuedSubmit),
    /// The caller sends its own request.
    Alone(oneshot::Sender<()>),
}

impl Waiter {
    /// A failed send means that the caller has stopped waiting, or that the runtime is shutting down.
    fn release(self) {
        let _is_delivered = match self {
            Waiter::Shared(submit) => submit.queue.clone().send(submit).is_ok(),
            Waiter::Alone(wake) => wake.send(()).is_ok(),
        };
    }
}

/// It needs no capacity, because each entry comes from a caller that would otherwise hold the job itself.
type Queue = mpsc::UnboundedSender<QueuedSubmit>;
/// The queues by node group, and by whether running jobs use them. An entry is removed after its last submit has completed.
type Queues = Mutex<BTreeMap<(String, bool), mpsc::WeakUnboundedSender<QueuedSubmit>>>;

/// The state that all queues share.
#[derive(Debug)]
struct Context {
    batches: Arc<BatchSender>,
    order: Mutex<KeyOrder<Waiter>>,
}

impl Context {
    fn enter(&self, keys: Vec<key_order::OrderKey>, waiter: impl FnOnce(CallNumber) -> Waiter) -> CallNumber {
        let mut order = self.order.lock();
        let call = order.enter(keys);
        if let Some(waiter) = order.hold(call, waiter(call)) {
            waiter.release();
        }
        call
    }

    fn leave(&self, calls: &[CallNumber]) {
        let mut order = self.order.lock();
        calls.iter().flat_map(|call| order.leave(*call)).for_each(Waiter::release);
    }
}

/// Holds back later submits with the same order keys until it is dropped.
pub(super) struct Turn<'a>(&'a Context, CallNumber);

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        self.0.leave(&[self.1]);
    }
}

/// Collects concurrent submits into batches, with one task for each node group that has submits.
#[derive(Debug)]
pub(super) struct Submitter {
    queues: Arc<Queues>,
    context: Arc<Context>,
    runtime: Handle,
}

impl Submitter {
    pub(super) fn start(batches: Arc<BatchSender>) -> Submitter {
        let context = Arc::new(Context { batches, order: Mutex::new(KeyOrder::new()) });
        Submitter { queues: Arc::default(), context, runtime: Handle::current() }
    }

    /// Submits a job without order keys. It needs no timer, because the submits ahead of it have earlier deadlines.
    pub(super) async fn submit(&self, job: Box<pb::Job>, deadline: Instant) -> JobResult {
        let (reply, response) = oneshot::channel();
        let queue = self.queue(&job.node_group);
        Waiter::Shared(QueuedSubmit {
            job,
            reply,
            deadline,
            ordered: None,
            queue,
            execution: current_execution(),
        })
        .release();
        response.await.map_err(|_| shutting_down())?
    }

    /// Submits a job after all earlier ones that share an order key with it.
    pub(super) async fn submit_ordered(&self, job: Box<pb::Job>, admitted_at: Instant) -> JobResult {
        let batches = &self.context.batches;
        let deadline = admitted_at + batches.caller.request_timeout;
        let (reply, mut response) = oneshot::channel();
        let (queue, claim) = (self.queue(&job.node_group), Arc::new(Claim::default()));
        let keys = order_keys(&job).collect();
        self.context.enter(keys, |call| {
            let ordered = Ordered { call, claim: Arc::clone(&claim), admitted_at };
            Waiter::Shared(QueuedSubmit {
                job,
                reply,
                deadline,
                ordered: Some(Box::new(ordered)),
                queue,
                execution: current_execution(),
            })
        });
        let result = match until(self.expiry(deadline), &mut response).await {
            Some(result) => result,
            None if claim.take() => {
                return Err(batches.count_failure(ClientError::NotDone(batches.caller.unsent_error())));
            }
            None => response.await,
        };
        result.map_err(|_| shutting_down())?
    }

    /// Waits for the earlier submits that share an order key with `jobs`, which the caller then sends itself.
    pub(super) async fn turn(
        &self,
        jobs: &[pb::Job],
        expiry: Option<Instant>,
    ) -> Result<Option<Turn<'_>>, ClientError> {
        let mut keys = Vec::new();
        for job in jobs {
            keys.extend(order_keys(job));
        }
        if keys.is_empty() {
            return Ok(None);
        }
        keys.sort_unstable();
        keys.dedup();
        let (wake, woken) = oneshot::channel();
        let turn = Turn(&self.context, self.context.enter(keys, |_| Waiter::Alone(wake)));
        if until(expiry, woken).await.is_some() {
            return Ok(Some(turn));
        }
        AtomicCounters::add(&self.context.batches.counters.submit_failed, jobs.len());
        Err(ClientError::NotDone(self.context.batches.caller.unsent_error()))
    }

    /// Returns when a queued submit fails. With a FailStore, it waits until it is sent or saved.
    pub(super) fn expiry(&self, deadline: Instant) -> Option<Instant> {
        self.context.batches.fail_store.is_none().then_some(deadline)
    }

    /// Returns the group's queue, and starts one if there is none.
    fn queue(&self, group: &str) -> Queue {
        let key = (group.to_owned(), current_execution().is_some());
        let mut queues = self.queues.lock();
        if let Some(queue) = queues.get(&key).and_then(mpsc::WeakUnboundedSender::upgrade) {
            return queue;
        }
        let (queue, waiting) = mpsc::unbounded_channel();
        queues.insert(key.clone(), queue.downgrade());
        let (queues, context) = (Arc::clone(&self.queues), Arc::clone(&self.context));
        self.runtime.spawn(async move {
            run_queue(waiting, context).await;
            let mut queues = queues.lock();
            // A later submit may have replaced the entry already.
            if queues.get(&key).is_some_and(|queue| queue.strong_count() == 0) {
                queues.remove(&key);
            }
        });
        queue
    }
}

async fn run_queue(mut waiting: mpsc::UnboundedReceiver<QueuedSubmit>, context: Arc<Context>) {
    let in_flight = Arc::new(Semaphore::new(FULL_IN_FLIGHT_MAX as usize));
    let mut next = waiting.recv().await;
    while let Some(first) = next {
        let is_full = 1 + waiting.len() >= batch::JOBS_MAX;
        let permits = if is_full { 1 } else { FULL_IN_FLIGHT_MAX / IN_FLIGHT_MAX };
        let permit =
            Arc::clone(&in_flight).acquire_many_owned(permits).await.expect("the semaphore is never closed");
        let (batch, left_over) = Batch::collect(Arc::clone(&context), first, &mut waiting);
        tokio::spawn(async move {
            batch.send().await;
            drop(permit);
        });
        next = if left_over.is_some() { left_over } else { waiting.recv().await };
    }
}

async fn until<T>(expiry: Option<Instant>, pending: impl Future<Output = T>) -> Option<T> {
    match expiry {
        Some(expiry) => timeout_at(expiry, pending).await.ok(),
        None => Some(pending.await),
    }
}

fn shutting_down() -> ClientError {
    ClientError::Unknown(RpcError::unknown(Reason::ShuttingDown, "the client's runtime is shutting down"))
}
