//! A TaskTracker's session stream at the leader: validates incoming messages, passes them to the leader's
//! loop, and sends back its responses.
//!
//! A heartbeat is acknowledged only if a majority has just confirmed that this node is
//! the leader. A deposed leader, or one that resumes after a pause, therefore cannot keep its TaskTrackers
//! working.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::{Stream, StreamExt, stream};
use raftsman_domain::ExecutionId;
use raftsman_jobtracker::JobTracker;
use raftsman_jobtracker::leader::{
    AdmissionPermit, AdmissionQueue, LeaderHandle, ToLeader, weight_of, weight_of_lines,
};
use raftsman_jobtracker::progress::{ProgressReport, ProgressReporter};
use raftsman_jobtracker::session_messages::{FromTracker, LogLines, OUTBOX_MESSAGES_MAX, ToTracker};
use raftsman_jobtracker::tasktracker_info::{TaskTrackerInfo, TaskTrackerRegistration};
use raftsman_protocol::pb::session_request::Message;
use raftsman_protocol::{pb, truncate_utf8};
use tokio::sync::mpsc::{self, WeakSender};
use tokio::sync::watch;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::Status;

use super::session_messages::{SessionParams, from_tracker, hello as read_hello, to_tracker};
use crate::auth::masked_output::{mask_lines, mask_results, masked_progress};
use crate::auth::tasktracker_scope::TrackerScope;
use crate::common::handler_support::invalid_argument;
use crate::common::stream_errors::{ErrorSender, unwrap_message, with_error_channel};
use crate::forwarding::leader_location::not_leader;

/// The version and host name that a TaskTracker reports are truncated to this length.
const DETAIL_BYTES_MAX: usize = 128;
/// A stream that misses this many heartbeats is considered dead and receives no more pushes.
pub(crate) const HEARTBEATS_MISSED: u32 = 3;

pub(crate) type Responses = Pin<Box<dyn Stream<Item = Result<pb::SessionResponse, Status>> + Send>>;

/// The buffer from which a polling TaskTracker fetches its pushes.
pub(crate) struct PollBuffer {
    /// While this is set, the TaskTracker may be silent for its whole lease, because closing the stream would lose the
    /// pushes in transit.
    pub(crate) is_downloading: Arc<AtomicBool>,
    /// Returns the highest execution that was sent, and ensures that no higher one follows.
    pub(crate) close: Box<dyn Fn() -> ExecutionId + Send + Sync>,
}

/// Opens a session. `messages` holds the messages that follow the hello.
pub(crate) fn open(
    tracker: &JobTracker,
    leader: LeaderHandle,
    hello: pb::Hello,
    messages: impl Stream<Item = Result<pb::SessionRequest, Status>> + Send + Unpin + 'static,
    poll_buffer: Option<PollBuffer>,
) -> Result<Responses, Status> {
    let [version, host] =
        [&hello.sdk_version, &hello.host].map(|text| truncate_utf8(text.clone(), DETAIL_BYTES_MAX));
    let details = TaskTrackerInfo { version, host, pid: hello.pid };
    let hello = read_hello(hello).map_err(invalid_argument)?;
    let scope = TrackerScope::of(tracker, &hello.node_group, &hello.identity)?;
    let identity = hello.identity.clone();
    let earlier_executions = hello.running.union(&hello.unacknowledged).copied().collect();
    let (outbox, inbox) = mpsc::channel(OUTBOX_MESSAGES_MAX);
    let number = tracker.next_stream();
    let key = (hello.node_group.clone(), identity.clone(), number);
    // Only the leader's loop holds the outbox open, so the response stream ends when the loop drops it.
    let weak_outbox = outbox.downgrade();
    let sent = leader.messages.send(ToLeader::Hello { hello, outbox, stream: number });
    sent.map_err(|_| not_leader("this JobTracker is no longer the leader; reconnect"))?;
    let ended = CancellationToken::new();
    let responses_live = ended.clone().drop_guard();
    let (heartbeats, beats) = watch::channel(0);
    tokio::spawn(acknowledge_heartbeats(tracker.clone(), weak_outbox.clone(), beats));
    let params = SessionParams {
        times: tracker.options().sessions,
        limits: tracker.with_state(|machine| machine.tables().meta().limits),
        leader: tracker.name().to_owned(),
        cluster_id: tracker.raft().identity().cluster().unwrap_or_default(),
    };
    let has_pushed_secrets = Arc::<AtomicBool>::default();
    let pushed_secrets = Arc::clone(&has_pushed_secrets);
    let responses = ReceiverStream::new(inbox).flat_map(move |message| {
        let _ = &responses_live;
        if let ToTracker::Push { pushes, .. } = &message
            && pushes.iter().any(|push| !push.spec.secret_params.is_empty())
        {
            pushed_secrets.store(true, Ordering::SeqCst);
        }
        stream::iter(to_tracker(message, &params).into_iter().map(Ok))
    });
    let (error_sender, responses) = with_error_channel(responses, tracker.stopping().clone());
    let dropped = BTreeMap::new();
    let idle_timeout = HEARTBEATS_MISSED * tracker.options().sessions.heartbeat;
    let listener = SessionReader {
        tracker: tracker.clone(),
        leader,
        outbox: weak_outbox,
        heartbeats,
        stream: number,
        dropped,
        progress: ProgressReporter::new(Arc::clone(tracker.progress()), identity, number),
        scope,
        earlier_executions,
        has_pushed_secrets,
        idle_timeout,
        poll_buffer,
        ended,
        error_sender,
    };
    let introduced = TaskTrackerRegistration::new(Arc::clone(tracker.tasktracker_info()), key, details);
    tokio::spawn(async move {
        listener.listen(messages).await;
        drop(introduced);
    });
    Ok(Box::pin(responses))
}

/// The reading half of a session's stream.
struct SessionReader {
    tracker: JobTracker,
    leader: LeaderHandle,
    outbox: WeakSender<ToTracker>,
    /// The sequence number of the latest heartbeat.
    heartbeats: watch::Sender<u64>,
    stream: u64,
    /// The next line number of each execution whose latest lines were dropped under backpressure.
    dropped: BTreeMap<ExecutionId, u64>,
    progress: ProgressReporter,
    scope: TrackerScope,
    /// The executions that the TaskTracker got before this stream.
    earlier_executions: BTreeSet<ExecutionId>,
    /// Whether a job with secret params was pushed on this stream. Until then, successes need not be searched for them.
    has_pushed_secrets: Arc<AtomicBool>,
    /// How long the stream may be idle.
    idle_timeout: Duration,
    poll_buffer: Option<PollBuffer>,
    /// Cancelled when the response stream ends, which ends the session even if the TaskTracker keeps sending.
    ended: CancellationToken,
    error_sender: ErrorSender,
}

impl SessionReader {
    /// Reads until the stream ends. An invalid message ends the stream with an error that describes it.
    async fn listen(mut self, messages: impl Stream<Item = Result<pb::SessionRequest, Status>> + Unpin) {
        let stream = self.stream;
        let ended = self.read_messages(messages).await;
        // The send fails only if the leader term has ended, which has already removed the stream.
        let _ = self.leader.messages.send(match &self.poll_buffer {
            Some(buffer) => ToLeader::PollerDetached { stream, highest_sent: (buffer.close)() },
            None => ToLeader::Detached { stream },
        });
        if let Err(status) = ended {
            raftsman_log::warn!(
                stream,
                problem = status.message(),
                "closing a TaskTracker's stream after an invalid message"
            );
            // The TaskTracker may already have disconnected.
            let _ = self.error_sender.send(status);
        }
    }

    /// Returns how long it has waited.
    async fn wait_until_idle(&self) -> Duration {
        tokio::time::sleep(self.idle_timeout).await;
        if !self.poll_buffer.as_ref().is_some_and(|buffer| buffer.is_downloading.load(Ordering::Relaxed)) {
            return self.idle_timeout;
        }
        let extension = self.tracker.options().sessions.stop_working_after.saturating_sub(self.idle_timeout);
        tokio::time::sleep(extension).await;
        self.idle_timeout + extension
    }

    async fn read_messages(
        &mut self,
        mut messages: impl Stream<Item = Result<pb::SessionRequest, Status>> + Unpin,
    ) -> Result<(), Status> {
        loop {
            let message = tokio::select! {
                biased;
                message = messages.next() => message.transpose(),
                () = self.ended.cancelled() => return Ok(()),
                () = self.tracker.stopping().cancelled() => return Ok(()),
                silence = self.wait_until_idle() => {
                    raftsman_log::info!(stream = self.stream, ?silence, "closing a TaskTracker's stream after missed heartbeats");
                    return Ok(());
                }
            };
            let Some(message) = unwrap_message(message, |envelope| envelope.message)? else { return Ok(()) };
            if let Message::Progress(reported) = message {
                for report in reported.executions {
                    let execution = ExecutionId::from_u64(report.execution);
                    if self.scope.may_report_progress(&self.tracker, execution) {
                        let message = masked_progress(&self.tracker, execution, report.message);
                        self.progress.report(
                            execution,
                            ProgressReport { done: report.done, total: report.total, message },
                        );
                    }
                }
                continue;
            }
            let Some(parsed) = from_tracker(message).map_err(invalid_argument)? else { continue };
            let (ended, tracker) = (self.ended.clone(), self.tracker.clone());
            let is_open = tokio::select! {
                is_open = self.handle_message(parsed) => is_open,
                () = ended.cancelled() => false,
                () = tracker.stopping().cancelled() => false,
            };
            if !is_open {
                return Ok(());
            }
        }
    }

    /// Passes a message to the leader's loop, and returns false if the leader term has ended. Waits for
    /// admission, so that a TaskTracker is read no faster than its messages are applied.
    async fn handle_message(&mut self, mut parsed: FromTracker) -> bool {
        match parsed {
            FromTracker::BizLogs(lines) => return self.handle_lines(lines),
            FromTracker::Heartbeat { sequence, .. } => {
                self.heartbeats.send_replace(sequence);
            }
            FromTracker::Completed { ref mut results, ref mut lines, .. } => {
                self.prepare_last_lines(lines);
                self.scope.strip_foreign_runs(&self.tracker, results);
                self.scope.mask_own_token(results);
                mask_results(&self.tracker, results, |execution| {
                    self.has_pushed_secrets.load(Ordering::SeqCst)
                        || self.earlier_executions.contains(&execution)
                });
                results.iter().for_each(|result| self.progress.remove(result.execution));
            }
            FromTracker::Returned { ref executions, .. } => {
                executions.iter().for_each(|execution| self.progress.remove(*execution));
            }
            FromTracker::Unknown(_)
            | FromTracker::Accepting(_)
            | FromTracker::Samples(_)
            | FromTracker::Resize(_)
            | FromTracker::Stopping
            | FromTracker::Left { .. } => {}
        }
        self.report_dropped().await && self.send_to_leader(parsed).await
    }

    async fn send_to_leader(&self, parsed: FromTracker) -> bool {
        let (_, weight) = weight_of(&parsed);
        let permit = self.leader.admission.acquire(AdmissionQueue::Completion, weight).await;
        self.leader
            .messages
            .send(ToLeader::FromTracker { stream: self.stream, message: parsed, permit })
            .is_ok()
    }

    /// Passes log lines on, or drops them if the admission queue is full or the disk is low. Logs must not
    /// delay results.
    fn handle_lines(&mut self, mut lines: Vec<LogLines>) -> bool {
        mask_lines(&self.tracker, &mut lines);
        let parsed = FromTracker::BizLogs(lines);
        let (_, weight) = weight_of(&parsed);
        let permit = self.admit_lines(weight);
        let FromTracker::BizLogs(lines) = &parsed else { return true };
        if let Some(permit) = permit {
            // Lines that were dropped earlier appear as a gap in the numbers.
            self.dropped.retain(|execution, _| lines.iter().all(|batch| batch.execution != *execution));
            return self
                .leader
                .messages
                .send(ToLeader::FromTracker { stream: self.stream, message: parsed, permit })
                .is_ok();
        }
        let next = |batch: &LogLines| (batch.execution, batch.first + batch.lines.len() as u64);
        self.dropped.extend(lines.iter().map(next));
        if let Some(outbox) = self.outbox.upgrade() {
            // Acknowledge the dropped lines, so that the TaskTracker can discard them. If the acknowledgement
            // is lost, it resends them, and they may be admitted then.
            let up_to =
                lines.iter().map(|batch| (batch.execution, next(batch).1.saturating_sub(1))).collect();
            let _ = outbox.try_send(ToTracker::BizLogsAck(up_to));
        }
        true
    }

    /// Masks the lines that came with results. If they would not be admitted on their own, it leaves only a gap in their
    /// numbers, which the state machine records as dropped lines.
    fn prepare_last_lines(&self, lines: &mut [LogLines]) {
        if lines.is_empty() {
            return;
        }
        // The permit of the results then covers the lines, because both enter the completion queue.
        if self.admit_lines(weight_of_lines(lines)).is_some() {
            mask_lines(&self.tracker, lines);
            return;
        }
        for batch in lines {
            batch.first = batch.first.saturating_add(batch.lines.len() as u64);
            batch.lines.clear();
        }
    }

    fn admit_lines(&self, weight: usize) -> Option<AdmissionPermit> {
        if self.tracker.lacks_disk_space() {
            return None;
        }
        self.leader.admission.try_acquire(AdmissionQueue::Log, weight).ok()
    }

    /// Sends an empty batch with the next line number, so that the state machine sees the gap and records how
    /// many lines were dropped.
    async fn report_dropped(&mut self) -> bool {
        if self.dropped.is_empty() {
            return true;
        }
        let empty_batch = |(execution, first)| LogLines { execution, first, lines: Vec::new() };
        let lines = std::mem::take(&mut self.dropped).into_iter().map(empty_batch).collect();
        self.send_to_leader(FromTracker::BizLogs(lines)).await
    }
}

/// Acknowledges heartbeats one at a time until the stream ends. An acknowledgement also covers all earlier
/// heartbeats.
async fn acknowledge_heartbeats(
    tracker: JobTracker,
    outbox: WeakSender<ToTracker>,
    mut heartbeats: watch::Receiver<u64>,
) {
    while heartbeats.changed().await.is_ok() {
        let sequence = *heartbeats.borrow_and_update();
        if tracker.raft().confirm_lease_renewal().await.is_ok()
            && let Some(outbox) = outbox.upgrade()
        {
            // A TaskTracker that does not read its stream misses acknowledgements and stops working, as
            // intended.
            let _ = outbox.try_send(ToTracker::HeartbeatAck(sequence));
        }
    }
}
