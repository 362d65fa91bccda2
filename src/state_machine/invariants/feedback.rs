//! The invariants of feedback and its counters.

use std::collections::{BTreeMap, BTreeSet};

use raftsman_domain::NodeGroup;

use super::{AllRows, Violation};
use crate::schema::row::FeedbackState;

/// Each active run has the feedback group of its own job revision.
pub(super) fn active_runs_have_their_feedback_group(rows: &AllRows, violations: &mut Vec<Violation>) {
    for (run, active) in &rows.active {
        let wanted = rows.spec_of(run.job, active).and_then(|spec| spec.feedback_group());
        if active.feedback_to.as_ref() != wanted {
            let text =
                format!("its feedback goes to {:?}, but its job specifies {wanted:?}", active.feedback_to);
            violations.push(Violation::Run(*run, text));
        }
    }
}

/// Feedback exists only for finished runs and matches the run history while that is retained. The counters
/// account for every item.
pub(super) fn feedback_matches_history_and_counters(rows: &AllRows, violations: &mut Vec<Violation>) {
    let mut retained = BTreeMap::<&NodeGroup, (u64, u64)>::new();
    for ((group, run), row) in &rows.feedback {
        let (pending, dead) = retained.entry(group).or_default();
        match row.state {
            FeedbackState::Pending { .. } => *pending += 1,
            FeedbackState::Dead { .. } => *dead += 1,
        }
        let agrees = rows.history.get(run).is_none_or(|history| {
            let same_end = (history.final_state, history.ended, history.planned())
                == (row.final_state, row.ended, row.due);
            same_end && (&history.result, &history.error) == (&row.result, &row.error)
        });
        if rows.active.contains_key(run) || !agrees {
            violations.push(Violation::Feedback(
                group.clone(),
                format!("run {run} is active or differs from its history row"),
            ));
        }
    }
    let groups: BTreeSet<&NodeGroup> = retained.keys().copied().chain(rows.feedback_groups.keys()).collect();
    for group in groups {
        let counts = rows.feedback_groups.get(group).copied().unwrap_or_default();
        let removed = counts.acknowledged + counts.dropped + counts.expired + counts.discarded;
        let is = retained.get(group).copied().unwrap_or_default();
        if (counts.pending, counts.dead) != is || counts.created != counts.pending + counts.dead + removed {
            violations.push(Violation::Feedback(
                group.clone(),
                format!(
                    "the counters {counts:?} do not add up or differ from the stored (pending, dead) \
             items {is:?}"
                ),
            ));
        }
    }
}
