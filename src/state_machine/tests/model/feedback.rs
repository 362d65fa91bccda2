//! Models the feedback that JobClients receive about finished runs.

use raftsman_domain::{Millis, NodeGroup, RunId};

use super::{FeedbackItem, Model, State};
use crate::schema::command::{FeedbackFailure, FeedbackSelector};
use crate::schema::reply::Reply;
use crate::schema::row::FinalState;

impl Model {
    /// Creates the feedback of a finished run, if its job requests feedback.
    pub(super) fn create_feedback(&mut self, id: RunId) {
        let (max, Some(run)) = (self.limits.feedback_max, self.run(id)) else { return };
        let (State::Ended(final_state, ended), Some(group)) = (&run.state, run.spec.feedback_group()) else {
            return;
        };
        let (final_state, ended, group) = (*final_state, *ended, group.clone());
        let never_ran = match final_state {
            FinalState::Cancelled => run.executions == 0,
            FinalState::Skipped { .. } => true,
            FinalState::Succeeded | FinalState::Failed | FinalState::Dead => false,
        };
        if never_ran {
            return self.coverage("no feedback for an unexecuted run");
        }
        let feedback = self.feedback.entry(group).or_default();
        feedback.created += 1;
        if feedback.pending() >= max {
            feedback.dropped += 1;
            return self.coverage("feedback dropped");
        }
        feedback.items.insert(id, FeedbackItem { final_state, ended, tries: 0, next_try: Some(ended) });
    }

    pub(super) fn feedback_failed(&mut self, group: &NodeGroup, failure: &FeedbackFailure) {
        let (now, limits) = (self.now, self.limits);
        let Some(feedback) = self.feedback.get_mut(group) else { return };
        let dead = feedback.dead();
        let Some(it) = feedback.items.get_mut(&failure.run) else { return };
        if it.next_try.is_none() || it.tries + 1 != failure.attempt {
            return self.coverage("duplicate feedback failure");
        }
        it.tries += 1;
        if it.tries < limits.feedback_tries_max {
            let seconds = 2_u64.pow((it.tries - 1).min(12)).min(600);
            it.next_try = Some(now + Millis::from_secs(seconds));
        } else if dead < limits.feedback_max {
            it.next_try = None;
            self.coverage("dead letter");
        } else {
            feedback.items.remove(&failure.run);
            feedback.dropped += 1;
            self.coverage("dead letter dropped");
        }
    }

    pub(super) fn selected_feedback(&self, group: &NodeGroup, which: &FeedbackSelector) -> Vec<RunId> {
        let all = self.feedback.get(group).into_iter().flat_map(|feedback| &feedback.items);
        match which {
            FeedbackSelector::Runs(runs) => runs.clone(),
            FeedbackSelector::Dead => {
                all.filter(|(_, it)| it.next_try.is_none()).map(|(run, _)| *run).collect()
            }
            FeedbackSelector::Pending => {
                all.filter(|(_, it)| it.next_try.is_some()).map(|(run, _)| *run).collect()
            }
        }
    }

    pub(super) fn retry_feedback(&mut self, group: &NodeGroup, which: &FeedbackSelector) -> Reply {
        let (now, max, chosen) = (self.now, self.limits.feedback_max, self.selected_feedback(group, which));
        let mut moved = 0;
        let Some(feedback) = self.feedback.get_mut(group) else { return Reply::FeedbackMoved(0) };
        for run in chosen {
            let pending = feedback.pending();
            let Some(it) = feedback.items.get_mut(&run) else { continue };
            let stays = it.next_try.map_or(pending >= max, |next_try| next_try <= now);
            if !stays {
                (it.tries, it.next_try) = (0, Some(now));
                moved += 1;
            }
        }
        *self.coverage.entry("feedback retried manually").or_default() += u64::from(moved);
        Reply::FeedbackMoved(moved)
    }
}
