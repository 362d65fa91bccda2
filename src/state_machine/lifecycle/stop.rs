//! Cancels one active run, whichever state it is in.

use super::end::{self, RunEnd};
use super::workflow::control;
use crate::domain::RunId;
use crate::fault_injection::planted::{self, Bug};
use crate::state_machine::schema::effect::Effect;
use crate::state_machine::schema::row::{ActiveRun, FinalState, StopReason};
use crate::state_machine::tables::base_store::BaseError;
use crate::state_machine::tables::transaction::Change;

/// Ends a run that is not in flight. Otherwise its execution or its children are asked to stop.
pub(crate) fn cancel_run(change: &mut Change<'_>, run: RunId, live: &ActiveRun) -> Result<(), BaseError> {
    if let Some((execution, session)) = live.execution() {
        change.effect(Effect::Terminate { session, execution, run });
    }
    if live.is_in_flight() {
        return control::store(change, run, ActiveRun { stop: Some(StopReason::Cancel), ..live.clone() });
    }
    if planted::is(Bug::CancelledRunStays) && live.executions == 0 {
        return Ok(());
    }
    end::end_run(change, run, live.clone(), RunEnd::without_result(FinalState::Cancelled, "cancelled"))
}
