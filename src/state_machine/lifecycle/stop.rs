//! Cancels one active run, whichever state it is in.

use raftsman_domain::RunId;

use super::end::{self, RunEnd};
use super::workflow::control;
use crate::schema::effect::Effect;
use crate::schema::row::{ActiveRun, FinalState, StopReason};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// Ends a run that is not in flight. Otherwise its execution or its children are asked to stop.
pub(crate) fn cancel_run(change: &mut Change<'_>, run: RunId, live: &ActiveRun) -> Result<(), BaseError> {
    if let Some((execution, session)) = live.execution() {
        change.effect(Effect::Terminate { session, execution, run });
    }
    if live.is_in_flight() {
        return control::store(change, run, ActiveRun { stop: Some(StopReason::Cancel), ..live.clone() });
    }
    end::end_run(change, run, live.clone(), RunEnd::without_result(FinalState::Cancelled, "cancelled"))
}
