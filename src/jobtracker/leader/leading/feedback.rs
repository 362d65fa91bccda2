//! Delivers pending feedback to the listening JobClients, and writes their acknowledgements and failures to
//! the log.
//!
//! Only the log records that a handler succeeded. If the leader fails before the acknowledgement is
//! committed, the feedback stays in the tables and the next leader delivers it again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::oneshot;

use super::Leading;
use super::proposal::Origin;
use crate::dispatch::client_notifier::{ClientNotifier, Listening};
use crate::domain::{NodeGroup, RunId, Scope, Timestamp};
use crate::jobtracker::leader::door::{Lane, Pass};
use crate::jobtracker::session::{ClientOutbox, FromClient, ToClient};
use crate::machine::command::{FeedbackFailed, FeedbackFailure, FeedbackHeard};
use crate::machine::limits::FEEDBACK_BATCH_MAX;
use crate::machine::row::FeedbackRow;
use crate::machine::{BaseError, Command, Machine};

/// The polling interval for feedback whose retry is due. The first attempt is delivered immediately.
const LOOK_EVERY: Duration = Duration::from_millis(250);
/// The maximum number of items per group that are read in one pass, while the tables are locked.
const TELL_MAX: usize = 128;
/// The approximate size limit of a message. A larger item is sent on its own.
const MESSAGE_BYTES: usize = 1 << 20;

/// The listening JobClients, and the groups that must be checked for deliverable feedback.
#[derive(Debug)]
pub(super) struct Notifying {
    notifier: ClientNotifier,
    outboxes: BTreeMap<u64, ClientOutbox>,
    dirty: BTreeSet<NodeGroup>,
    /// When all listening groups are checked next.
    look_at: Instant,
}

impl Notifying {
    pub(super) fn new(now: Instant) -> Notifying {
        let (notifier, outboxes, dirty) = (ClientNotifier::default(), BTreeMap::new(), BTreeSet::new());
        Notifying { notifier, outboxes, dirty, look_at: now }
    }

    /// Marks a group for checking, unless it has no listener. Such a group is checked when a listener
    /// attaches.
    pub(super) fn look_at(&mut self, group: NodeGroup) {
        if self.notifier.groups().any(|listening| *listening == group) {
            self.dirty.insert(group);
        }
    }

    pub(super) fn thawed(&mut self, now: Instant) {
        self.notifier.thawed(now);
    }

    pub(super) fn next_check(&self) -> Option<Instant> {
        self.notifier.next_check()
    }

    pub(super) fn concluded(&mut self, group: &NodeGroup, runs: &[RunId]) {
        self.notifier.concluded(group, runs);
        self.look_at(group.clone());
    }

    pub(super) fn show(&self, asked: oneshot::Sender<Vec<Listening>>) {
        let listeners = self.notifier.listeners().map(|(_, listening)| listening.clone()).collect();
        // The requester may have gone away.
        let _ = asked.send(listeners);
    }

    fn forget(&mut self, stream: u64) {
        self.outboxes.remove(&stream);
        if let Some(group) = self.notifier.detach(stream) {
            self.look_at(group);
        }
    }
}

impl Leading {
    pub(super) fn listen(&mut self, listening: Listening, outbox: ClientOutbox, stream: u64) {
        if outbox.try_send(ToClient::Welcome { term: self.term }).is_err() {
            return;
        }
        let group = listening.node_group.clone();
        self.notifying.notifier.attach(stream, listening);
        self.notifying.outboxes.insert(stream, outbox);
        self.notifying.look_at(group);
    }

    pub(super) fn unlisten(&mut self, stream: u64) {
        self.notifying.forget(stream);
    }

    pub(super) fn hear_client(
        &mut self,
        stream: u64,
        what: FromClient,
        pass: Pass,
        done: Option<oneshot::Sender<()>>,
    ) {
        // Ignore messages from a stream that was closed. Its feedback is delivered again.
        let Some(client_group) = self.notifying.notifier.group_of(stream).cloned() else { return };
        let group = client_group.clone();
        let (command, runs) = match what {
            FromClient::Heard(mut runs) => {
                runs.retain(|run| self.may_acknowledge(stream, &group, *run));
                (Command::FeedbackHeard(FeedbackHeard { client_group, runs: runs.clone() }), runs)
            }
            FromClient::Failed(mut failures) => {
                failures.retain(|failure| self.may_acknowledge(stream, &group, failure.run));
                let runs = failures.iter().map(|failure| failure.run).collect();
                (Command::FeedbackFailed(FeedbackFailed { client_group, failures }), runs)
            }
        };
        self.notifying.notifier.answered(stream, &runs);
        self.lanes.push(Lane::Drain, command, Origin::Feedback { group, runs, done, _pass: Some(pass) });
    }

    /// Whether the feedback is within the listener's scope.
    fn may_acknowledge(&self, stream: u64, group: &NodeGroup, run: RunId) -> bool {
        self.notifying.notifier.scope_to_check(stream, run).is_none_or(|scope| {
            // A disk failure here also fails the next entry, which stops the node.
            let row = self.machine.read().tables().feedback_row(group, run);
            matches!(row, Ok(Some(row)) if scope.has(&row.node_group, &row.kind))
        })
    }

    /// Records a failure for each handler that has timed out.
    pub(super) fn count_unanswered(&mut self, now: Instant) {
        for unanswered in self.notifying.notifier.unanswered(now, FEEDBACK_BATCH_MAX) {
            let (group, run) = (unanswered.node_group, unanswered.run);
            let error = "the JobClient did not acknowledge the feedback in time".to_owned();
            let failures = vec![FeedbackFailure { run, attempt: unanswered.attempt, error }];
            let command = Command::FeedbackFailed(FeedbackFailed { client_group: group.clone(), failures });
            let (runs, done) = (vec![run], None);
            self.lanes.push(Lane::Drain, command, Origin::Feedback { group, runs, done, _pass: None });
        }
    }

    /// Delivers the feedback that is due at `at` to listeners with free capacity. Each call delivers a
    /// bounded number of items, and later calls deliver the rest.
    pub(in crate::jobtracker::leader) fn tell_clients(
        &mut self,
        now: Instant,
        at: Timestamp,
    ) -> Result<(), BaseError> {
        if self.notifying.outboxes.is_empty() {
            return Ok(());
        }
        if now >= self.notifying.look_at {
            self.notifying.look_at = now + LOOK_EVERY;
            self.notifying.dirty = self.notifying.notifier.groups().cloned().collect();
        }
        let mut more = BTreeSet::new();
        for group in std::mem::take(&mut self.notifying.dirty) {
            if self.tell_group(now, at, &group)? {
                more.insert(group);
            }
        }
        self.notifying.dirty.append(&mut more);
        Ok(())
    }

    /// Delivers one group's feedback. Returns whether the group must be checked again immediately.
    fn tell_group(&mut self, now: Instant, at: Timestamp, group: &NodeGroup) -> Result<bool, BaseError> {
        let room = self.notifying.notifier.room(group).min(TELL_MAX);
        if room == 0 {
            return Ok(false);
        }
        let (mut told, mut unclaimed) = (0, 0);
        let mut letters: BTreeMap<u64, Letters> = BTreeMap::new();
        let machine = Arc::clone(&self.machine);
        let machine = machine.read();
        for run in self.due(&machine, group, at) {
            let Some(row) = machine.tables().feedback_row(group, run)? else { continue };
            let covers = |scope: &Scope| scope.has(&row.node_group, &row.kind);
            let Some(stream) = self.notifying.notifier.tell(now, group, (run, row.tries + 1), covers) else {
                unclaimed += usize::from(!self.notifying.notifier.is_waiting(group, run));
                continue;
            };
            letters.entry(stream).or_default().add(run, row);
            told += 1;
            if told == room {
                break;
            }
        }
        drop(machine);
        for (stream, letters) in letters {
            if !self.send_letters(stream, letters) {
                // The JobClient is not reading or has disconnected. Its feedback goes to another listener.
                self.notifying.forget(stream);
            }
        }
        Ok(told == TELL_MAX || unclaimed > 0)
    }

    fn send_letters(&self, stream: u64, letters: Letters) -> bool {
        let Some(outbox) = self.notifying.outboxes.get(&stream) else { return false };
        letters.messages.into_iter().all(|message| outbox.try_send(ToClient::Feedback(message)).is_ok())
    }

    /// Returns the first runs whose feedback is due and not currently being handled by a JobClient.
    fn due(&self, machine: &Machine, group: &NodeGroup, at: Timestamp) -> Vec<RunId> {
        let Some(of_group) = machine.tables().indexes().feedback(group) else { return Vec::new() };
        // Retry times are in cluster time, and the state machine may be ahead of this node's clock.
        let at = at.max(machine.now());
        let due = of_group.pending().take_while(|(next_try, _)| *next_try <= at).map(|(_, run)| run);
        due.filter(|run| self.notifying.notifier.is_waiting(group, *run)).take(TELL_MAX).collect()
    }
}

/// The feedback for one JobClient, split into messages of bounded size.
#[derive(Debug, Default)]
struct Letters {
    messages: Vec<Vec<(RunId, Arc<FeedbackRow>)>>,
    bytes: usize,
}

impl Letters {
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
