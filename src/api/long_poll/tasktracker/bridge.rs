//! Runs a session stream on behalf of one long-polling TaskTracker, and serves the calls that wait for that
//! session's messages.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::StreamExt;
use prost::Message as _;
use raftsman_domain::{ExecutionId, Labels, Scope};
use raftsman_jobtracker::leader::LeaderHandle;
use raftsman_jobtracker::{CallerContext, JobTracker};
use raftsman_protocol::pb::session_request::Message;
use raftsman_protocol::{Reason, RpcError, pb};
use tokio::sync::{mpsc, watch};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::Status;

use super::state::{PollState, SessionEnd};
use crate::forwarding::leader_location::not_leader;
use crate::streams::session_stream::{self, HEARTBEATS_MISSED, PollBuffer, Responses};

/// The capacity of the channel to the session.
const QUEUED_MESSAGES_MAX: usize = 64;
/// The maximum number of session messages that one poll produces.
const MESSAGES_PER_POLL_MAX: usize = 8;
/// On a slow link, a response of this size can still be in transit when the next heartbeat is due.
pub(super) const LARGE_RESPONSE_BYTES: usize = 64 << 10;

pub(super) struct SessionBridge {
    send: mpsc::Sender<pb::SessionRequest>,
    state: watch::Sender<PollState>,
    kinds: Vec<String>,
    labels: Labels,
    process: u64,
    /// The scope of the token that opened the session. The session's messages are checked against it.
    scope: Scope,
    heartbeat: Duration,
    /// Whether the newest poll has received a large response.
    is_downloading: Arc<AtomicBool>,
    /// Cancelled when the poller disconnects before its response, or when the token that opened the session
    /// expires or is revoked.
    cancelled: CancellationToken,
}

impl SessionBridge {
    /// Opens a session with a hello built from the poll. The caller must run [`SessionBridge::receive`] with
    /// the returned responses.
    pub(super) fn open(
        tracker: &JobTracker,
        leader: LeaderHandle,
        poll: &pb::PollRequest,
        process: u64,
    ) -> Result<(Arc<SessionBridge>, Responses), Status> {
        let hello = pb::Hello {
            node_group: poll.node_group.clone(),
            identity: poll.identity.clone(),
            start_number: poll.start_number,
            process_number: process,
            capacity: poll.capacity,
            kinds: poll.kinds.clone(),
            labels: poll.labels.clone(),
            running: poll.running.clone(),
            owed: poll.owed.clone(),
            draining: poll.draining,
            excludes_commands: poll.excludes_commands,
            fixed_identity: poll.fixed_identity,
            continues_at_most_once: poll.continues_at_most_once,
            secret_kinds: poll.secret_kinds.clone(),
            failure_handler_kinds: poll.failure_handler_kinds.clone(),
            ..pb::Hello::default()
        };
        let (send, requests) = mpsc::channel(QUEUED_MESSAGES_MAX);
        let is_downloading = Arc::<AtomicBool>::default();
        let state = watch::Sender::new(PollState::new(poll));
        let shared = state.clone();
        let close = Box::new(move || ExecutionId::from_u64(update(&shared, PollState::close)));
        let responses = session_stream::open(
            tracker,
            leader,
            hello,
            ReceiverStream::new(requests).map(Ok),
            Some(PollBuffer { is_downloading: Arc::clone(&is_downloading), close }),
        )?;
        let bridge = SessionBridge {
            send,
            state,
            kinds: poll.kinds.clone(),
            labels: poll.labels.clone(),
            process,
            scope: CallerContext::scope(),
            heartbeat: tracker.options().sessions.heartbeat,
            is_downloading,
            cancelled: CallerContext::cancelled_with_access(),
        };
        Ok((Arc::new(bridge), responses))
    }

    /// Records the session's messages until the session ends.
    pub(super) async fn receive(&self, responses: Responses) {
        let mut responses = pin!(responses.take_until(self.cancelled.cancelled()));
        while let Some(Ok(response)) = responses.next().await {
            if let Some(message) = response.message {
                self.update(|state| state.receive(message));
            }
        }
        self.update(|state| state.end(SessionEnd::Ended));
    }

    pub(super) fn has_ended(&self) -> bool {
        self.state.borrow().end_reason().is_some()
    }

    /// Whether a hello for this poll would register nothing new. An older follower drops the process number.
    pub(super) fn has_hello_of(&self, poll: &pb::PollRequest, process: u64) -> bool {
        self.kinds == poll.kinds && self.labels == poll.labels && (process == 0 || process == self.process)
    }

    pub(super) fn has_scope_of_caller(&self) -> bool {
        self.scope == CallerContext::scope()
    }

    /// Serves one poll. Returns once a quorum has confirmed the leader and either there is something to
    /// deliver or `wait` has ended.
    pub(super) async fn poll(
        &self,
        tracker: &JobTracker,
        poll: &pb::PollRequest,
        wait: impl Future,
    ) -> Result<pb::PollResponse, SessionEnd> {
        self.wait_with_timeout(PollState::is_attached).await?;
        let Ok(permits) = self.send.try_reserve_many(MESSAGES_PER_POLL_MAX) else {
            let busy = RpcError::not_applied(
                Reason::Busy,
                format!(
                    "this TaskTracker's queue on the leader is full (at most {QUEUED_MESSAGES_MAX} messages); \
                     retry when its other requests have returned"
                ),
            );
            return Err(if self.send.is_closed() {
                SessionEnd::Ended
            } else {
                SessionEnd::Rejected(Box::new(busy))
            });
        };
        let is_at_most_once = |execution| {
            tracker
                .read(|machine| machine.tables().is_at_most_once(ExecutionId::from_u64(execution)))
                .unwrap_or(true)
        };
        let sequence = self.update(|state| {
            let (sequence, messages) = state.poll(poll, is_at_most_once);
            // Send while the state is locked, so that the session receives the polls in order.
            permits.zip(messages).for_each(|(permit, message)| permit.send(request(message)));
            sequence
        });
        let mut in_flight = InFlightPoll { bridge: self, sequence, responded: false };
        if poll.leave && !poll.heartbeat_only {
            return match self.wait_with_timeout(|_| false).await {
                Err(SessionEnd::Ended) => Ok(self.update(|state| state.response(sequence))),
                other => other.map(|()| pb::PollResponse::default()),
            };
        }
        self.wait_with_timeout(|state| state.is_confirmed(sequence)).await?;
        tokio::select! {
            biased;
            ready = self.wait_until(|state| state.should_respond(sequence)) => ready?,
            _ = wait => {}
        }
        in_flight.responded = true;
        Ok(self.update(|state| {
            let response = state.response(sequence);
            if state.is_newest(sequence) {
                self.is_downloading.store(response.encoded_len() >= LARGE_RESPONSE_BYTES, Ordering::Relaxed);
            }
            response
        }))
    }

    /// Keeps new jobs from the waiting poll, so that the response to a result can carry them.
    pub(super) fn hold_jobs(&self) -> Carrier<'_> {
        // The poll need not wake up for this.
        self.state.send_if_modified(|state| {
            state.add_carrier();
            false
        });
        Carrier(self)
    }

    /// Reports results and returns their acknowledgements, or `None` if the session ended before all had
    /// arrived.
    pub(super) async fn complete(&self, results: &[pb::ExecutionResult]) -> Option<Vec<pb::CompletedAnswer>> {
        let result_acks =
            |state: &PollState| state.result_acks(results.iter().map(|result| result.execution));
        self.wait_until(PollState::is_attached).await.ok()?;
        let known = result_acks(&self.state.borrow());
        if known.is_none() {
            let free_slots = u32::from(self.state.borrow().accepts_jobs());
            self.send(Message::Completed(pb::Completed { results: results.to_vec(), free_slots })).await?;
            // Acknowledgements that have arrived stay valid even if the session has ended since.
            let _ = self.wait_until(|state| result_acks(state).is_some()).await;
        }
        known.or_else(|| result_acks(&self.state.borrow()))
    }

    /// Reports log lines and returns the last committed or dropped line of each execution, or `None` if the
    /// session ended first.
    pub(super) async fn report(&self, logs: &[pb::ExecutionLines]) -> Option<Vec<pb::ExecutionLinesAck>> {
        let acks: Vec<_> = logs.iter().map(ack_all_lines).collect();
        let are_known = |state: &PollState| acks.iter().all(|ack| state.has_lines(ack.execution, ack.up_to));
        self.wait_until(PollState::is_attached).await.ok()?;
        if !are_known(&self.state.borrow()) {
            self.send(Message::BizLogs(pb::BizLogs { executions: logs.to_vec() })).await?;
            let _ = self.wait_until(are_known).await;
        }
        are_known(&self.state.borrow()).then_some(acks)
    }

    /// Reports progress. It is best effort, so no acknowledgement is awaited.
    pub(super) async fn progress(&self, executions: Vec<pb::ExecutionProgress>) {
        if !executions.is_empty() {
            let _ = self.send(Message::Progress(pb::Progress { executions })).await;
        }
    }

    /// Returns executions to the cluster. The result is `None` if the session has ended.
    pub(super) async fn return_executions(&self, returned: &pb::Returned) -> Option<()> {
        self.wait_until(PollState::is_attached).await.ok()?;
        self.update(|state| state.returned(&returned.executions));
        self.send(Message::Returned(returned.clone())).await
    }

    /// Waits until the state satisfies the condition or the session ends.
    async fn wait_until(&self, condition: impl Fn(&PollState) -> bool) -> Result<(), SessionEnd> {
        let mut state = self.state.subscribe();
        let seen = state.wait_for(|state| state.end_reason().is_some() || condition(state)).await;
        seen.map_or(Err(SessionEnd::Ended), |state| state.end_reason().cloned().map_or(Ok(()), Err))
    }

    /// Like `wait_until`, but with a timeout, for conditions that a leader with a majority meets promptly.
    async fn wait_with_timeout(&self, condition: impl Fn(&PollState) -> bool) -> Result<(), SessionEnd> {
        let timeout = HEARTBEATS_MISSED * self.heartbeat;
        tokio::time::timeout(timeout, self.wait_until(condition)).await.unwrap_or_else(|_| {
            let rpc_error =
                not_leader("this JobTracker could not confirm its leadership with a majority; retry").into();
            Err(SessionEnd::Rejected(Box::new(rpc_error)))
        })
    }

    async fn send(&self, message: Message) -> Option<()> {
        self.send.send(request(message)).await.ok()
    }

    fn update<T>(&self, change: impl FnOnce(&mut PollState) -> T) -> T {
        update(&self.state, change)
    }
}

fn update<T>(state: &watch::Sender<PollState>, change: impl FnOnce(&mut PollState) -> T) -> T {
    let mut result = None;
    state.send_modify(|state| result = Some(change(state)));
    result.expect("send_modify runs the closure")
}

/// A result whose response will carry the next jobs. If it fails, they go to the poll.
pub(super) struct Carrier<'a>(&'a SessionBridge);

impl Carrier<'_> {
    pub(super) fn take_jobs(self) -> Vec<pb::JobPush> {
        self.0.update(PollState::carry)
    }
}

impl Drop for Carrier<'_> {
    fn drop(&mut self) {
        self.0.update(PollState::remove_carrier);
    }
}

/// A poll that has not returned yet.
struct InFlightPoll<'a> {
    bridge: &'a SessionBridge,
    sequence: u64,
    responded: bool,
}

impl Drop for InFlightPoll<'_> {
    /// A poller that disconnects has either stopped or will poll again. As with a broken stream, it receives
    /// no jobs until then.
    fn drop(&mut self) {
        if !self.responded && self.bridge.state.borrow().is_newest(self.sequence) {
            self.bridge.cancelled.cancel();
        }
    }
}

pub(super) fn ack_all_lines(batch: &pb::ExecutionLines) -> pb::ExecutionLinesAck {
    let first = batch.lines.first().map_or(0, |line| line.number);
    let up_to = (first + batch.lines.len() as u64).saturating_sub(1);
    pb::ExecutionLinesAck { execution: batch.execution, up_to }
}

fn request(message: Message) -> pb::SessionRequest {
    pb::SessionRequest { message: Some(message) }
}
