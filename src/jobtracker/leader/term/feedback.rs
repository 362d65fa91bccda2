//! Delivers pending feedback to the listening JobClients, and writes their acknowledgements and failures to
//! the log.
//!
//! Only the log records that a handler succeeded. If the leader fails before the acknowledgement is
//! committed, the feedback stays in the tables and the next leader delivers it again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use raftsman_dispatch::client_notifier::{ClientNotifier, Subscription};
use raftsman_domain::{NodeGroup, RunId, Scope, Timestamp};
use raftsman_state_machine::schema::command::{AckFeedback, FeedbackFailed, FeedbackFailure};
use raftsman_state_machine::schema::limits::FEEDBACK_BATCH_MAX;
use raftsman_state_machine::schema::row::FeedbackRow;
use raftsman_state_machine::{BaseError, Command, ReadRows, StateMachine};
use tokio::sync::oneshot;

use super::LeaderState;
use super::proposal::Origin;
use crate::leader::admission::controller::{AdmissionPermit, AdmissionQueue};
use crate::session_messages::{ClientOutbox, FromClient, ToClient};

/// The polling interval for feedback whose retry is due. The first attempt is delivered immediately.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The maximum number of items per group that are read in one pass, while the tables are locked.
const DELIVER_MAX: usize = 128;
/// The approximate size limit of a message. A larger item is sent on its own.
const MESSAGE_BYTES: usize = 1 << 20;

/// The listening JobClients, and the groups that must be checked for deliverable feedback.
#[derive(Debug)]
pub(super) struct FeedbackDelivery {
    notifier: ClientNotifier,
    outboxes: BTreeMap<u64, ClientOutbox>,
    dirty: BTreeSet<NodeGroup>,
    /// When all listening groups are checked next.
    recheck: Instant,
}

impl FeedbackDelivery {
    pub(super) fn new(now: Instant) -> FeedbackDelivery {
        let (notifier, outboxes, dirty) = (ClientNotifier::default(), BTreeMap::new(), BTreeSet::new());
        FeedbackDelivery { notifier, outboxes, dirty, recheck: now }
    }

    /// Marks a group for checking, unless it has no listener. Such a group is checked when a listener
    /// attaches.
    pub(super) fn recheck(&mut self, group: NodeGroup) {
        if self.notifier.groups().any(|listening| *listening == group) {
            self.dirty.insert(group);
        }
    }

    pub(super) fn on_process_resumed(&mut self, now: Instant) {
        self.notifier.restart_deadlines(now);
    }

    pub(super) fn next_check(&self) -> Option<Instant> {
        self.notifier.next_check()
    }

    pub(super) fn concluded(&mut self, group: &NodeGroup, runs: &[RunId]) {
        self.notifier.proposal_finished(group, runs);
        self.recheck(group.clone());
    }

    pub(super) fn report_listeners(&self, reply: oneshot::Sender<Vec<Subscription>>) {
        let listeners = self.notifier.listeners().map(|(_, listening)| listening.clone()).collect();
        // The requester may have gone away.
        let _ = reply.send(listeners);
    }

    fn remove_listener(&mut self, stream: u64) {
        self.outboxes.remove(&stream);
        if let Some(group) = self.notifier.detach(stream) {
            self.recheck(group);
        }
    }
}

impl LeaderState {
    pub(super) fn listen(&mut self, listening: Subscription, outbox: ClientOutbox, stream: u64) {
        if outbox.try_send(ToClient::Welcome { term: self.term }).is_err() {
            return;
        }
        let group = listening.node_group.clone();
        self.feedback.notifier.attach(stream, listening);
        self.feedback.outboxes.insert(stream, outbox);
        self.feedback.recheck(group);
    }

    pub(super) fn unlisten(&mut self, stream: u64) {
        self.feedback.remove_listener(stream);
    }

    pub(super) fn handle_client_message(
        &mut self,
        stream: u64,
        message: FromClient,
        permit: AdmissionPermit,
        done: Option<oneshot::Sender<()>>,
    ) {
        // Ignore messages from a stream that was closed. Its feedback is delivered again.
        let Some(client_group) = self.feedback.notifier.group_of(stream).cloned() else { return };
        let group = client_group.clone();
        let (command, runs) = match message {
            FromClient::Acknowledged(mut runs) => {
                runs.retain(|run| self.may_acknowledge(stream, &group, *run));
                (Command::AckFeedback(AckFeedback { client_group, runs: runs.clone() }), runs)
            }
            FromClient::Failed(mut failures) => {
                failures.retain(|failure| self.may_acknowledge(stream, &group, failure.run));
                let runs = failures.iter().map(|failure| failure.run).collect();
                (Command::FeedbackFailed(FeedbackFailed { client_group, failures }), runs)
            }
        };
        self.feedback.notifier.record_response(stream, &runs);
        self.queues.push(
            AdmissionQueue::Completion,
            command,
            Origin::Feedback { group, runs, done, _permit: Some(permit) },
        );
    }

    /// Whether the feedback is within the listener's scope.
    fn may_acknowledge(&self, stream: u64, group: &NodeGroup, run: RunId) -> bool {
        self.feedback.notifier.scope_to_check(stream, run).is_none_or(|scope| {
            // A disk failure here also fails the next entry, which stops the node.
            let row = self.machine.read().tables().feedback_row(group, run);
            matches!(row, Ok(Some(row)) if scope.has(&row.node_group, &row.kind))
        })
    }

    /// Records a failure for each handler that has timed out.
    pub(super) fn fail_timed_out_feedback(&mut self, now: Instant) {
        for timed_out in self.feedback.notifier.take_timed_out(now, FEEDBACK_BATCH_MAX) {
            let (group, run) = (timed_out.node_group, timed_out.run);
            let error = "the JobClient did not acknowledge the feedback in time".to_owned();
            let failures = vec![FeedbackFailure { run, attempt: timed_out.attempt, error }];
            let command = Command::FeedbackFailed(FeedbackFailed { client_group: group.clone(), failures });
            let (runs, done) = (vec![run], None);
            self.queues.push(
                AdmissionQueue::Completion,
                command,
                Origin::Feedback { group, runs, done, _permit: None },
            );
        }
    }

    /// Delivers the feedback that is due at `at` to listeners with free capacity. Each call delivers a
    /// bounded number of items, and later calls deliver the rest.
    pub fn deliver_feedback(&mut self, now: Instant, at: Timestamp) -> Result<(), BaseError> {
        if self.feedback.outboxes.is_empty() {
            return Ok(());
        }
        if now >= self.feedback.recheck {
            self.feedback.recheck = now + POLL_INTERVAL;
            self.feedback.dirty = self.feedback.notifier.groups().cloned().collect();
        }
        let mut more = BTreeSet::new();
        for group in std::mem::take(&mut self.feedback.dirty) {
            if self.deliver_to_group(now, at, &group)? {
                more.insert(group);
            }
        }
        self.feedback.dirty.append(&mut more);
        Ok(())
    }

    /// Delivers one group's feedback. Returns whether the group must be checked again immediately.
    fn deliver_to_group(
        &mut self,
        now: Instant,
        at: Timestamp,
        group: &NodeGroup,
    ) -> Result<bool, BaseError> {
        let room = self.feedback.notifier.free_window(group).min(DELIVER_MAX);
        if room == 0 {
            return Ok(false);
        }
        let (mut delivered, mut unclaimed) = (0, 0);
        let mut batches: BTreeMap<u64, OutgoingFeedback> = BTreeMap::new();
        let machine = Arc::clone(&self.machine);
        let machine = machine.read();
        for run in self.due_feedback(&machine, group, at) {
            let Some(row) = machine.tables().feedback_row(group, run)? else { continue };
            let covers = |scope: &Scope| scope.has(&row.node_group, &row.kind);
            let Some(stream) = self.feedback.notifier.deliver(now, group, (run, row.tries + 1), covers)
            else {
                unclaimed += usize::from(!self.feedback.notifier.is_waiting(group, run));
                continue;
            };
            batches.entry(stream).or_default().add(run, row);
            delivered += 1;
            if delivered == room {
                break;
            }
        }
        drop(machine);
        for (stream, batches) in batches {
            if !self.send_batch(stream, batches) {
                // The JobClient is not reading or has disconnected. Its feedback goes to another listener.
                self.feedback.remove_listener(stream);
            }
        }
        Ok(delivered == DELIVER_MAX || unclaimed > 0)
    }

    fn send_batch(&self, stream: u64, batches: OutgoingFeedback) -> bool {
        let Some(outbox) = self.feedback.outboxes.get(&stream) else { return false };
        batches.messages.into_iter().all(|message| outbox.try_send(ToClient::Feedback(message)).is_ok())
    }

    /// Returns the first runs whose feedback is due and not currently being handled by a JobClient.
    fn due_feedback(&self, machine: &StateMachine, group: &NodeGroup, at: Timestamp) -> Vec<RunId> {
        let Some(of_group) = machine.tables().indexes().feedback(group) else { return Vec::new() };
        // Retry times are in cluster time, and the state machine may be ahead of this node's clock.
        let at = at.max(machine.now());
        let due = of_group.pending().take_while(|(next_try, _)| *next_try <= at).map(|(_, run)| run);
        due.filter(|run| self.feedback.notifier.is_waiting(group, *run)).take(DELIVER_MAX).collect()
    }
}

/// The feedback for one JobClient, split into messages of bounded size.
#[derive(Debug, Default)]
struct OutgoingFeedback {
    messages: Vec<Vec<(RunId, Arc<FeedbackRow>)>>,
    bytes: usize,
}

impl OutgoingFeedback {
    fn add(&mut self, run: RunId, row: Arc<FeedbackRow>) {
        let params: usize = row.params.iter().map(|(name, value)| name.len() + value.len()).sum();
        let bytes = 256 + row.result.len() + row.error.len() + params;
        if self.messages.is_empty() || self.bytes + bytes > MESSAGE_BYTES {
            self.messages.push(Vec::new());
            self.bytes = 0;
        }
        self.bytes += bytes;
        self.messages.last_mut().into_iter().for_each(|message| message.push((run, Arc::clone(&row))));
    }
}
