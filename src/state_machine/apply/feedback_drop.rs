//! Discards feedback at an operator's request. The feedback is deleted without being delivered, and counted
//! as discarded.

use crate::ReadRows;
use crate::lifecycle::feedback;
use crate::schema::command::FeedbackDrop;
use crate::schema::reply::Reply;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

pub(super) fn apply(change: &mut Change<'_>, drop: &FeedbackDrop) -> Result<Reply, BaseError> {
    let group = &drop.client_group;
    let mut moved = 0;
    for run in feedback::selected_runs(change, group, &drop.selector) {
        let Some(row) = change.feedback_row(group, run)? else { continue };
        feedback::remove(change, group, run, &row)?;
        change.count_feedback(group, |counts| counts.discarded += 1)?;
        moved += 1;
    }
    Ok(Reply::FeedbackMoved(moved))
}
