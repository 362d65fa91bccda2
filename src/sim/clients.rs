//! Simulated JobClients that receive feedback. Handlers succeed or fail, and some acknowledgements are
//! duplicated or never sent. Feedback is read directly from the leader's tables; `tests/server` and `jst`
//! cover the streams.

use super::jobs;
use super::rare::Rare;
use super::world::World;
use crate::domain::RunId;
use crate::machine::Command;
use crate::machine::command::{FeedbackFailed, FeedbackFailure, FeedbackHeard};

/// The maximum number of feedback items per poll.
const HEARD_MAX: usize = 4;
/// The maximum number of failed deliveries. With more, the backoff would outlast the drain phase.
const FAILED_MAX: u32 = 4;

impl World {
    /// Delivers the due feedback to a client of the group.
    pub(super) fn clients_hear(&mut self) {
        let now = self.cluster.time(self.truth());
        let Some(office) = &mut self.office else { return };
        let tables = self.cluster.replicas[office.node].machine.tables();
        let group = jobs::client_group();
        let of_group = tables.indexes().feedback(&group);
        let due =
            of_group.into_iter().flat_map(|it| it.pending()).take_while(|(next_try, _)| *next_try <= now);
        let due: Vec<RunId> = due.map(|(_, run)| run).take(HEARD_MAX).collect();
        for run in due {
            let Some(row) = tables.feedback_row(&group, run).expect("memory does not fail") else { continue };
            let heard =
                Command::FeedbackHeard(FeedbackHeard { client_group: group.clone(), runs: vec![run] });
            match self.rng.between(0, 99) {
                _ if self.calm => office.answer_feedback(heard),
                0..=39 => office.answer_feedback(heard),
                40..=49 => {
                    self.history.counts.saw(Rare::FeedbackHeardTwice);
                    office.answer_feedback(heard.clone());
                    office.answer_feedback(heard);
                }
                50..=64 if row.tries < FAILED_MAX => {
                    self.history.counts.saw(Rare::FeedbackFailed);
                    let failures = vec![FeedbackFailure { run, attempt: row.tries + 1, error: "no".into() }];
                    let client_group = group.clone();
                    office
                        .answer_feedback(Command::FeedbackFailed(FeedbackFailed { client_group, failures }));
                }
                _ => {}
            }
        }
    }

    /// Returns whether any feedback is unacknowledged.
    pub(super) fn feedback_waits(&self) -> bool {
        let node = self.office.as_ref().map_or(0, |office| office.node);
        let indexes = self.cluster.replicas[node].machine.tables().indexes();
        indexes.feedback_groups().any(|(_, of_group)| of_group.pending().next().is_some())
    }
}
