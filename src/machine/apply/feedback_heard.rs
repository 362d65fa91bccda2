//! Deletes feedback that a JobClient has acknowledged. Missing items are ignored: they were already
//! acknowledged or discarded.

use crate::machine::base::BaseError;
use crate::machine::change::Change;
use crate::machine::command::AckFeedback;
use crate::machine::limits::FEEDBACK_BATCH_MAX;
use crate::machine::queue::feedback;
use crate::machine::reply::Reply;

pub(super) fn apply(change: &mut Change<'_>, command: &AckFeedback) -> Result<Reply, BaseError> {
    let group = &command.client_group;
    for run in command.runs.iter().take(FEEDBACK_BATCH_MAX) {
        let Some(row) = change.feedback(group, *run)? else { continue };
        feedback::remove(change, group, *run, &row)?;
        change.count_feedback(group, |counts| counts.acknowledged += 1)?;
    }
    Ok(Reply::Done)
}
