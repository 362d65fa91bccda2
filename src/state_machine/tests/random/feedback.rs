//! Generates the commands that acknowledge, fail, retry and drop feedback.

use raftsman_domain::{NodeGroup, RunId, Timestamp};

use super::{Simulation, group};
use crate::schema::command::{
    AckFeedback, Command, FeedbackDrop, FeedbackFailed, FeedbackFailure, FeedbackRetry, FeedbackSelector,
};

impl Simulation {
    /// Picks runs that have feedback for the group, or a random run if there are none.
    fn some_feedback(&mut self, group: &NodeGroup) -> Vec<RunId> {
        let of_group = self.model.feedback.get(group);
        let items: Vec<RunId> = of_group.into_iter().flat_map(|it| it.items.keys().copied()).collect();
        let none = self.run();
        (0..=self.rng.below(3)).map(|_| self.rng.pick(&items).unwrap_or(none)).collect()
    }

    pub(super) fn feedback(&mut self) -> Vec<Command> {
        let items = self.model.feedback.iter().filter(|(_, of)| !of.items.is_empty());
        let items: Vec<NodeGroup> = items.map(|(group, _)| group.clone()).collect();
        let other = group(&mut self.rng);
        let client_group = self.rng.pick(&items).unwrap_or(other);
        let runs = self.some_feedback(&client_group);
        match self.rng.below(9) {
            0..=2 => vec![Command::AckFeedback(AckFeedback { client_group, runs })],
            3..=5 => {
                let of_group = self.model.feedback.get(&client_group);
                let tries = |run| of_group.and_then(|it| it.items.get(run)).map_or(0, |it| it.tries);
                let attempts: Vec<u32> = runs.iter().map(|run| tries(run) + 1).collect();
                let failure = |(run, attempt): (RunId, u32)| FeedbackFailure {
                    run,
                    attempt: attempt - u32::from(self.rng.one_in(9)),
                    error: "x".into(),
                };
                let failures = runs.into_iter().zip(attempts).map(failure).collect();
                let failed = FeedbackFailed { client_group: client_group.clone(), failures };
                // Retry in the same entry, so that none of the failed items is due yet.
                let retry = self.rng.one_in(2).then(|| self.feedback_retry_of(client_group));
                [Command::FeedbackFailed(failed)].into_iter().chain(retry).collect()
            }
            6 | 7 => vec![self.feedback_retry()],
            _ => {
                let all = self.rng.one_in(9);
                let selector = if all { FeedbackSelector::Dead } else { FeedbackSelector::Runs(runs) };
                vec![Command::FeedbackDrop(FeedbackDrop { client_group, selector })]
            }
        }
    }

    /// Generates a feedback retry, usually for a group that has dead letters or items in backoff.
    fn feedback_retry(&mut self) -> Command {
        let now = self.model.now;
        let is_not_due = |at: Option<Timestamp>| at.is_none_or(|at| at > now);
        let rest =
            self.model.feedback.iter().filter(|(_, of)| of.items.values().any(|it| is_not_due(it.next_try)));
        let rest: Vec<NodeGroup> = rest.map(|(group, _)| group.clone()).collect();
        let other = group(&mut self.rng);
        let client_group = self.rng.pick(&rest).unwrap_or(other);
        self.feedback_retry_of(client_group)
    }

    fn feedback_retry_of(&mut self, client_group: NodeGroup) -> Command {
        let runs = self.some_feedback(&client_group);
        let which =
            self.rng.pick(&[FeedbackSelector::Runs(runs), FeedbackSelector::Dead, FeedbackSelector::Pending]);
        Command::FeedbackRetry(FeedbackRetry {
            client_group,
            selector: which.expect("the list of choices is not empty"),
        })
    }
}
