//! Forms a batch from queued submits, sends it, and delivers each caller's result.

use std::sync::Arc;
use std::time::Duration;

use prost::Message as _;
use raftsman_connection::with_execution;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until, timeout_at};

use super::key_order::CallNumber;
use super::{Context, QueuedSubmit, Waiter};
use crate::ClientError;
use crate::retry::ATTEMPT_TIME_MIN;

/// The leader never splits a request, so a larger one would delay other node groups. It would save 3% of the CPU time.
pub(super) const JOBS_MAX: usize = 128;
/// The size of a batch, not counting its last job. Several batches fit into the client's window.
const BYTES_MAX: usize = 256 << 10;
/// A batch ends at its earliest deadline, so its deadlines differ by no more than the request timeout divided by this.
const DEADLINE_SPREAD_DIVISOR: u32 = 32;

pub(super) struct Batch {
    context: Arc<Context>,
    submits: Vec<QueuedSubmit>,
    /// The members that have order keys, including those that have failed already.
    calls: Vec<CallNumber>,
    deadline_spread: Duration,
}

impl Batch {
    /// Takes queued submits and their successors. Also returns a submit that was received but does not fit.
    pub(super) fn collect(
        context: Arc<Context>,
        first: QueuedSubmit,
        ready: &mut mpsc::UnboundedReceiver<QueuedSubmit>,
    ) -> (Batch, Option<QueuedSubmit>) {
        let deadline_spread = context.batches.caller.request_timeout / DEADLINE_SPREAD_DIVISOR;
        let deadline = first.deadline;
        let fits = |other: &QueuedSubmit| {
            deadline.max(other.deadline) - deadline.min(other.deadline) <= deadline_spread
        };
        let mut batch = Batch { context, submits: Vec::new(), calls: Vec::new(), deadline_spread };
        let (mut next, mut bytes) = (Some(first), 0);
        while let Some(submit) = next.take_if(|submit| fits(submit)) {
            bytes += submit.job.encoded_len();
            batch.calls.extend(submit.ordered.as_ref().map(|ordered| ordered.call));
            if batch.submits.len() + 1 < JOBS_MAX && bytes < BYTES_MAX {
                next = batch.successor(&submit, fits).or_else(|| ready.try_recv().ok());
            }
            if submit.ordered.as_ref().is_none_or(|ordered| ordered.claim.take()) {
                batch.submits.push(submit);
            }
        }
        (batch, next)
    }

    fn successor(&self, last: &QueuedSubmit, fits: impl Fn(&QueuedSubmit) -> bool) -> Option<QueuedSubmit> {
        last.ordered.as_ref()?;
        let may_join = |waiter: &Waiter| matches!(waiter, Waiter::Shared(next) if next.queue.same_channel(&last.queue) && fits(next));
        match self.context.order.lock().take_successor(&self.calls, may_join)? {
            Waiter::Shared(submit) => Some(submit),
            Waiter::Alone(_) => unreachable!("only a shared submit may join"),
        }
    }

    pub(super) async fn send(mut self) {
        let context = Arc::clone(&self.context);
        let (batches, caller) = (&context.batches, &context.batches.caller);
        let deadline = self.submits.iter().map(|submit| submit.deadline).min().unwrap_or_else(Instant::now);
        if batches.fail_store.is_some() {
            // Jobs that cannot be sent in time are saved, so none expires.
            self.admit_ordered().await;
        } else {
            let start_by = deadline - ATTEMPT_TIME_MIN.min(self.deadline_spread);
            if Instant::now() >= start_by || timeout_at(start_by, self.prepare()).await.is_err() {
                let error = ClientError::NotDone(caller.unsent_error());
                for submit in self.submits.drain(..) {
                    let _ = submit.reply.send(Err(batches.count_failure(error.clone())));
                }
            }
        }
        let mut awaited = self.submits.into_iter().filter(|submit| !submit.reply.is_closed()).peekable();
        let execution = awaited.peek().and_then(|submit| submit.execution.clone());
        let (jobs, replies): (Vec<_>, Vec<_>) = awaited.map(|one| (*one.job, (one.reply, one.queue))).unzip();
        let results = with_execution(execution, batches.submit_shared(jobs, deadline)).await;
        context.leave(&self.calls);
        for ((reply, _queue), result) in replies.into_iter().zip(results) {
            // The caller may have stopped waiting.
            let _ = reply.send(result);
        }
    }

    async fn prepare(&self) {
        self.context.batches.caller.link.target().await;
        self.admit_ordered().await;
    }

    /// Waits for the limiter. Callers that did this before they queued would lose their order.
    async fn admit_ordered(&self) {
        let admitted_at =
            self.submits.iter().filter_map(|submit| Some(submit.ordered.as_ref()?.admitted_at)).max();
        let Some(admitted_at) = admitted_at else { return };
        if admitted_at > Instant::now() {
            sleep_until(admitted_at).await;
        }
    }
}
