//! Stages the items and steps of a current execution.

use crate::state_machine::lifecycle::workflow::output;
use crate::state_machine::schema::reply::{Rejection, Reply};
use crate::state_machine::schema::row::ActiveRun;
use crate::state_machine::schema::workflow::Emit;
use crate::state_machine::tables::base_store::BaseError;
use crate::state_machine::tables::transaction::Change;

pub(super) fn apply(change: &mut Change<'_>, emit: &Emit) -> Result<Reply, BaseError> {
    let unknown = Ok(Reply::Rejected(Rejection::UnknownExecution(emit.execution)));
    let Some((run, _)) = change.indexes().execution(emit.execution) else { return unknown };
    let Some(live) = change.active_run(run)? else { return unknown };
    Ok(match output::stage(change, (run, ActiveRun::clone(&live)), emit)? {
        Ok(items) => Reply::Emitted(items),
        Err(problem) => Reply::Rejected(Rejection::Workflow(problem)),
    })
}
