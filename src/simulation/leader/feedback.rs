//! A simulated JobClient that listens for feedback. Its handlers succeed, fail or hang, some acknowledgements are
//! duplicated, and its stream sometimes breaks.

use std::time::Instant;

use raftsman_domain::{Identity, RunId, Scope, Timestamp};
use raftsman_jobtracker::Subscription;
use raftsman_jobtracker::leader::{AdmissionQueue, ToLeader};
use raftsman_jobtracker::session_messages::{FromClient, OUTBOX_MESSAGES_MAX, ToClient};
use raftsman_state_machine::schema::command::FeedbackFailure;
use tokio::sync::mpsc;

use super::LeaderTerm;
use crate::coverage::RareEvent;
use crate::jobs;
use crate::world::World;

/// The maximum number of unacknowledged items. It is small, so that the window fills.
const WINDOW: u32 = 4;
/// The maximum number of failed deliveries. With more, the backoff would outlast the drain phase.
const FAILED_MAX: u32 = 4;

/// The JobClient's stream to the leader.
#[derive(Debug)]
pub(super) struct Listener {
    stream: u64,
    receiver: mpsc::Receiver<ToClient>,
}

impl World {
    /// Opens a new stream to the leader and closes the previous one, whose feedback is then delivered again.
    pub(crate) fn reconnect_listener(&mut self) {
        let (now, since) = (self.monotonic(), self.true_time());
        if let Some(leader_term) = &mut self.leader_term {
            self.streams += 1;
            leader_term.listen(now, self.streams, since);
        }
    }

    /// Runs the handlers of the feedback that has arrived.
    pub(super) fn receive_feedback(&mut self) {
        while let Some(listener) = self.leader_term.as_mut().and_then(|term| term.listener.as_mut())
            && let Ok(message) = listener.receiver.try_recv()
        {
            let ToClient::Feedback(items) = message else { continue };
            if !self.healing && self.rng.percent(10) {
                return self.reconnect_listener();
            }
            let stream = listener.stream;
            for (run, row) in items {
                for message in self.run_handler(run, row.tries + 1) {
                    self.send_response(stream, message);
                }
            }
        }
    }

    fn run_handler(&mut self, run: RunId, attempt: u32) -> Vec<FromClient> {
        let acknowledgement = FromClient::Acknowledged(vec![run]);
        match self.rng.between(0, 99) {
            _ if self.healing => vec![acknowledgement],
            0..=4 => Vec::new(),
            5..=19 => {
                self.history.count_event(RareEvent::FeedbackAckedTwice);
                vec![acknowledgement; 2]
            }
            20..=39 if attempt <= FAILED_MAX => {
                self.history.count_event(RareEvent::FeedbackFailed);
                vec![FromClient::Failed(vec![FeedbackFailure { run, attempt, error: "no".into() }])]
            }
            _ => vec![acknowledgement],
        }
    }

    fn send_response(&mut self, stream: u64, message: FromClient) {
        let now = self.monotonic();
        if let Some(leader_term) = &mut self.leader_term {
            let permit = leader_term.admit((AdmissionQueue::Completion, 1));
            leader_term.handle(now, ToLeader::FromClient { stream, message, permit, done: None });
        }
    }

    /// Returns whether any feedback is unacknowledged.
    pub(crate) fn has_pending_feedback(&self) -> bool {
        let machine = self.machine();
        machine.tables().indexes().feedback_groups().any(|(_, of_group)| of_group.pending().next().is_some())
    }
}

impl LeaderTerm {
    fn listen(&mut self, now: Instant, stream: u64, since: Timestamp) {
        let (outbox, receiver) = mpsc::channel(OUTBOX_MESSAGES_MAX);
        if let Some(previous) = self.listener.replace(Listener { stream, receiver }) {
            self.handle(now, ToLeader::Unlisten { stream: previous.stream });
        }
        let listening = Subscription {
            node_group: jobs::client_group(),
            identity: Identity::new("listener").expect("a short name"),
            incarnation: 1,
            window: WINDOW,
            since,
            scope: Scope::default(),
        };
        self.handle(now, ToLeader::Listen { listening, outbox, stream });
    }
}
