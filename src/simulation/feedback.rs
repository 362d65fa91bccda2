//! Simulated JobClients that receive feedback. Handlers succeed or fail, and some acknowledgements are
//! duplicated or never sent. Feedback is read directly from the leader's tables; `tests/server` and `jst`
//! cover the streams.

use raftsman_domain::RunId;
use raftsman_state_machine::Command;
use raftsman_state_machine::schema::command::{AckFeedback, FeedbackFailed, FeedbackFailure};

use super::coverage::RareEvent;
use super::jobs;
use super::world::World;

/// The maximum number of feedback items per poll.
const POLL_ITEMS_MAX: usize = 4;
/// The maximum number of failed deliveries. With more, the backoff would outlast the drain phase.
const FAILED_MAX: u32 = 4;

impl World {
    /// Delivers the due feedback to a client of the group.
    pub(super) fn deliver_feedback(&mut self) {
        let now = self.cluster.time(self.true_time());
        let Some(leader_term) = &mut self.leader_term else { return };
        let tables = self.cluster.replicas[leader_term.node].machine.tables();
        let group = jobs::client_group();
        let of_group = tables.indexes().feedback(&group);
        let due =
            of_group.into_iter().flat_map(|it| it.pending()).take_while(|(next_try, _)| *next_try <= now);
        let due: Vec<RunId> = due.map(|(_, run)| run).take(POLL_ITEMS_MAX).collect();
        for run in due {
            let Some(row) = tables.feedback_row(&group, run).expect("memory does not fail") else { continue };
            let ack = Command::AckFeedback(AckFeedback { client_group: group.clone(), runs: vec![run] });
            match self.rng.between(0, 99) {
                _ if self.healing => leader_term.propose_feedback_result(ack),
                0..=39 => leader_term.propose_feedback_result(ack),
                40..=49 => {
                    self.history.counts.count_event(RareEvent::FeedbackAckedTwice);
                    leader_term.propose_feedback_result(ack.clone());
                    leader_term.propose_feedback_result(ack);
                }
                50..=64 if row.tries < FAILED_MAX => {
                    self.history.counts.count_event(RareEvent::FeedbackFailed);
                    let failures = vec![FeedbackFailure { run, attempt: row.tries + 1, error: "no".into() }];
                    let client_group = group.clone();
                    leader_term.propose_feedback_result(Command::FeedbackFailed(FeedbackFailed {
                        client_group,
                        failures,
                    }));
                }
                _ => {}
            }
        }
    }

    /// Returns whether any feedback is unacknowledged.
    pub(super) fn has_pending_feedback(&self) -> bool {
        let node = self.leader_term.as_ref().map_or(0, |leader_term| leader_term.node);
        let indexes = self.cluster.replicas[node].machine.tables().indexes();
        indexes.feedback_groups().any(|(_, of_group)| of_group.pending().next().is_some())
    }
}
