//! Steps that wait for a signal. The child of such a step is never dispatched, and the signal's payload is its result.

use std::sync::Arc;

use raftsman_domain::checkpoint::limits::WAIT_MAX;
use raftsman_domain::{JobSpec, RunId};

use crate::lifecycle::checkpoints::{parking, store, waits};
use crate::lifecycle::end::{self, RunEnd};
use crate::schema::checkpoint::WaitState;
use crate::schema::level::CHECKPOINTS;
use crate::schema::row::{ActiveRun, FinalState};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// Returns the signal for which the step of a child waits.
pub(crate) fn signal_of(change: &Change<'_>, live: &ActiveRun) -> Result<Option<String>, BaseError> {
    let link = live.extension.child.as_ref().filter(|_| change.feature_level() >= CHECKPOINTS);
    let Some(link) = link else { return Ok(None) };
    let (definition, row) =
        (change.required_definition(link.workflow)?, change.required_workflow(link.workflow)?);
    let step = definition.steps.iter().zip(&row.steps).find(|(_, row)| row.slot == link.slot);
    Ok(step.and_then(|(step, _)| step.signal.clone()))
}

/// Ends a ready child with its signal or its timeout, or parks it.
pub(super) fn advance(
    change: &mut Change<'_>,
    (run, mut live): (RunId, ActiveRun),
    spec: &JobSpec,
    signal: &str,
) -> Result<(), BaseError> {
    let (now, has_waited) = (change.now(), live.extension.wait.is_some());
    waits::clear(change, run, &mut live)?;
    // The child of a retry waits again, unless its predecessor had already received the signal.
    let stored = store::checkpoint(change, &live, signal)?;
    let stored = stored.filter(|row| has_waited || row.wait_state() == Some(WaitState::Done));
    let deadline = now + spec.run_timeout.unwrap_or(WAIT_MAX).min(WAIT_MAX);
    let new = || waits::pending(now, signal, Some(signal.to_owned()), deadline);
    let run_end =
        match waits::evaluate(change, (run, &mut live), stored.map_or_else(new, Arc::unwrap_or_clone))? {
            Ok(_) if live.extension.wait.is_some() => return parking::park(change, run, live),
            Ok(row) if row.wait_state() == Some(WaitState::Done) => {
                RunEnd { result: row.value.clone(), ..RunEnd::without_result(FinalState::Succeeded, "") }
            }
            Ok(_) => RunEnd::without_result(
                FinalState::Dead,
                format!("signal {signal:?} did not arrive before the timeout"),
            ),
            Err(problem) => RunEnd::without_result(FinalState::Dead, problem),
        };
    end::end_run(change, run, live, run_end)
}
