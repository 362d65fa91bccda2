//! Handles executions that a TaskTracker returns: their runs become ready again. A push that the TaskTracker
//! could not accept does not count as an attempt. An execution that had started does count, so that a later
//! cancel does not report that nothing was dispatched.

use crate::machine::base::BaseError;
use crate::machine::change::Change;
use crate::machine::command::Return;
use crate::machine::queue::take_back;
use crate::machine::reply::Reply;

pub(super) fn apply(change: &mut Change<'_>, returned: &Return) -> Result<Reply, BaseError> {
    for execution in &returned.executions {
        if let Some((run, _)) = change.indexes().execution(*execution) {
            take_back::return_execution(change, run, returned.started)?;
        }
    }
    Ok(Reply::Done)
}
