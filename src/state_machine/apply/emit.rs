//! Stages the items and steps of a current execution.

use crate::ReadRows;
use crate::lifecycle::workflow::output;
use crate::schema::reply::{Rejection, Reply};
use crate::schema::row::ActiveRun;
use crate::schema::workflow::Emit;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

pub(super) fn apply(change: &mut Change<'_>, emit: &Emit) -> Result<Reply, BaseError> {
    let unknown = Ok(Reply::Rejected(Rejection::UnknownExecution(emit.execution)));
    let Some((run, _)) = change.indexes().execution(emit.execution) else { return unknown };
    let Some(live) = change.active_run(run)? else { return unknown };
    Ok(match output::stage(change, (run, ActiveRun::clone(&live)), emit)? {
        Ok(items) => Reply::Emitted(items),
        Err(problem) => Reply::Rejected(Rejection::Workflow(problem)),
    })
}
