//! Feedback to JobClients: what the tables have is told to who listens, and what they answer goes into the log.
//!
//! A handler that succeeded is acknowledged nowhere but there: a leader that falls before the answer is committed leaves
//! the feedback in the tables, and the next one tells it again.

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

/// How soon feedback whose next try has come is found; the first try is told at once.
const LOOK_EVERY: Duration = Duration::from_millis(250);
/// Read and told at a time for one group, under the tables' lock.
const TELL_MAX: usize = 128;
/// What one message may carry, roughly; a single larger one goes alone.
const MESSAGE_BYTES: usize = 1 << 20;

/// Who listens, and which groups are to be looked at.
#[derive(Debug)]
pub(super) struct Notifying {
    notifier: ClientNotifier,
    outboxes: BTreeMap<u64, ClientOutbox>,
    dirty: BTreeSet<NodeGroup>,
    look_at: Instant,
}

impl Notifying {
    pub(super) fn new(now: Instant) -> Notifying {
        let (notifier, outboxes, dirty) = (ClientNotifier::default(), BTreeMap::new(), BTreeSet::new());
        Notifying { notifier, outboxes, dirty, look_at: now }
    }

    /// A group that nobody listens for needs no look: it is found when somebody does.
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
        // Who went away wants no answer.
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
        // A stream that was cut off has nothing to say; what it handled is told again to somebody.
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
            // A disk that fails here fails the next entry too, and that ends the node.
            let row = self.machine.read().tables().feedback_row(group, run);
            matches!(row, Ok(Some(row)) if scope.has(&row.node_group, &row.kind))
        })
    }

    /// Handlers that take too long have failed.
    pub(super) fn count_unanswered(&mut self, now: Instant) {
        for unanswered in self.notifying.notifier.unanswered(now, FEEDBACK_BATCH_MAX) {
            let (group, run) = (unanswered.node_group, unanswered.run);
            let error = "the JobClient did not answer in time".to_owned();
            let failures = vec![FeedbackFailure { run, attempt: unanswered.attempt, error }];
            let command = Command::FeedbackFailed(FeedbackFailed { client_group: group.clone(), failures });
            let (runs, done) = (vec![run], None);
            self.lanes.push(Lane::Drain, command, Origin::Feedback { group, runs, done, _pass: None });
        }
    }

    /// Tells what is due at `at` to who has room; a bounded number a look, and the rest at the next one.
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

    /// Returns whether to look again at once.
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
                // It does not read, or is gone: what it was told waits for another.
                self.notifying.forget(stream);
            }
        }
        Ok(told == TELL_MAX || unclaimed > 0)
    }

    fn send_letters(&self, stream: u64, letters: Letters) -> bool {
        let Some(outbox) = self.notifying.outboxes.get(&stream) else { return false };
        letters.messages.into_iter().all(|message| outbox.try_send(ToClient::Feedback(message)).is_ok())
    }

    /// The first runs whose feedback is due and not at a JobClient.
    fn due(&self, machine: &Machine, group: &NodeGroup, at: Timestamp) -> Vec<RunId> {
        let Some(of_group) = machine.tables().indexes().feedback(group) else { return Vec::new() };
        // A record's time is the cluster's, which the tables may have seen before this node's clock gets there.
        let at = at.max(machine.now());
        let due = of_group.pending().take_while(|(next_try, _)| *next_try <= at).map(|(_, run)| run);
        due.filter(|run| self.notifying.notifier.is_waiting(group, *run)).take(TELL_MAX).collect()
    }
}

/// What goes to one JobClient, in messages of a bounded size.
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
