//! Deletes feedback that a JobClient has acknowledged. Missing items are ignored: they were already
//! acknowledged or discarded.

use crate::ReadRows;
use crate::lifecycle::feedback;
use crate::schema::command::AckFeedback;
use crate::schema::limits::FEEDBACK_BATCH_MAX;
use crate::schema::reply::Reply;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

pub(super) fn apply(change: &mut Change<'_>, command: &AckFeedback) -> Result<Reply, BaseError> {
    let group = &command.client_group;
    for run in command.runs.iter().take(FEEDBACK_BATCH_MAX) {
        let Some(row) = change.feedback_row(group, *run)? else { continue };
        feedback::remove(change, group, *run, &row)?;
        change.count_feedback(group, |counts| counts.acknowledged += 1)?;
    }
    Ok(Reply::Done)
}
