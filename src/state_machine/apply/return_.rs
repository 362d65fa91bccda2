//! Handles executions that a TaskTracker returns: their runs become ready again. A push that the TaskTracker
//! could not accept does not count as an attempt. An execution that had started does count, so that a later
//! cancel does not report that nothing was dispatched.

use crate::lifecycle::requeue;
use crate::schema::command::Return;
use crate::schema::reply::Reply;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

pub(super) fn apply(change: &mut Change<'_>, returned: &Return) -> Result<Reply, BaseError> {
    for execution in &returned.executions {
        if let Some((run, _)) = change.indexes().execution(*execution) {
            requeue::return_execution(change, run, returned.started)?;
        }
    }
    Ok(Reply::Done)
}
