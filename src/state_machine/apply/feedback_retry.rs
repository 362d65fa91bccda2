//! Redelivers feedback now, at an operator's request. Dead letters become pending again with a reset attempt
//! count. They remain dead letters if the pending list is full.

use crate::ReadRows;
use crate::lifecycle::feedback;
use crate::schema::command::FeedbackRetry;
use crate::schema::effect::Effect;
use crate::schema::reply::Reply;
use crate::schema::row::{FeedbackRow, FeedbackState};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

pub(super) fn apply(change: &mut Change<'_>, retry: &FeedbackRetry) -> Result<Reply, BaseError> {
    let (group, now) = (&retry.client_group, change.now());
    let pending_max = change.limits().feedback_max;
    let mut moved = 0;
    for run in feedback::selected_runs(change, group, &retry.selector) {
        let Some(row) = change.feedback_row(group, run)? else { continue };
        let due = matches!(row.state, FeedbackState::Pending { next_try } if next_try <= now);
        let was_dead = matches!(row.state, FeedbackState::Dead { .. });
        let waiting = change.feedback_group_row(group)?.map_or(0, |counts| counts.pending);
        if due || was_dead && waiting >= pending_max {
            continue;
        }
        change.count_feedback(group, |counts| {
            counts.dead -= u64::from(was_dead);
            counts.pending += u64::from(was_dead);
        })?;
        let state = FeedbackState::Pending { next_try: now };
        change.put_feedback(group, run, FeedbackRow { state, tries: 0, ..FeedbackRow::clone(&row) })?;
        moved += 1;
    }
    if moved > 0 {
        change.effect(Effect::Feedback(group.clone()));
    }
    Ok(Reply::FeedbackMoved(moved))
}
