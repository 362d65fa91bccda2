//! The failure handlers of the state machine simulation, which have seeds of their own.
//!
//! After every entry, each run that has ended must have exactly the handler that its final state and the log call for. The
//! handlers then join the history as ordinary jobs, so that all other guarantees cover them.

use std::sync::Arc;

use raftsman_domain::{JobId, RunId};
use raftsman_state_machine::schema::row::{FinalState, SkipReason};
use raftsman_state_machine::{Applied, Effect, ReadRows, StateMachine};

use super::coverage::RareEvent;
use super::history::{CheckFailure, History};
#[cfg(test)]
use super::{jobs, rng::Rng};

#[cfg(test)]
pub(super) const FIRST_SEED: u64 = 1 << 36;
pub(super) const KIND: &str = "failed";

#[cfg(test)]
pub(super) fn add_fields(rng: &mut Rng, spec: &mut raftsman_domain::JobSpec) {
    spec.extension.failure_handler = rng.percent(70).then(|| jobs::kind(KIND));
    spec.extension.reclaims_max = rng.percent(30).then_some(0);
}

/// Checks the runs that have ended in the entry, which the history must already contain.
pub(super) fn check_entry(
    applied: &Applied,
    machine: &StateMachine,
    history: &mut History,
) -> Result<(), CheckFailure> {
    for effect in &applied.effects {
        if let Effect::Finished(run) = effect {
            check_end(*run, machine, history).map_err(|failure| format!("run {run}: {failure}"))?;
        }
    }
    Ok(())
}

fn check_end(run: RunId, machine: &StateMachine, history: &mut History) -> Result<(), CheckFailure> {
    let Some(row) = machine.tables().history_row(run).expect("memory") else { return Ok(()) };
    let mut revisions = history.jobs.get(&run.job).into_iter().flatten();
    let Some(revision) = revisions.find(|revision| revision.number == row.revision) else { return Ok(()) };
    let has_failed = matches!(
        row.final_state,
        FinalState::Failed
            | FinalState::Dead
            | FinalState::Skipped { reason: SkipReason::DeadlinePassed, .. }
    );
    let (spec, was_withdrawn) = (Arc::clone(&revision.spec), revision.until.is_some());
    let is_wanted = has_failed && spec.extension.failure_handler.is_some();
    let Some(id) = row.extension.handler else {
        // The history does not tell a termination from a cancel or a replacement, which create no handler.
        let is_excused = !is_wanted || was_withdrawn || history.no_more_attempts.contains(&run);
        return if is_excused {
            Ok(())
        } else {
            Err(format!("it is {:?} without a handler", row.final_state))
        };
    };
    let handler = machine.tables().job(id).expect("memory").ok_or("its handler does not exist")?;
    let failure = handler.spec.extension.failure.as_ref().ok_or("its handler has no failure")?;
    if !is_wanted || (failure.run, &failure.error, &handler.spec.params) != (run, &row.error, &spec.params) {
        return Err(format!("it is {:?} and has the handler {:?}", row.final_state, handler.spec));
    }
    if history.handlers.insert(run, id).is_some() {
        return Err("it has a second handler".into());
    }
    history.count_event(RareEvent::FailureHandlers);
    history.accepted(id, &handler.spec)
}

/// Whether a later run of the failed job has succeeded, which may have cancelled this handler.
pub(super) fn is_overtaken(history: &History, handler: JobId) -> bool {
    let success = Some(super::history::ExecutionEnd::Completed(raftsman_domain::Action::ExecuteSuccess));
    let failed = history.handlers.iter().find(|(_, id)| **id == handler).map(|(run, _)| *run);
    failed.is_some_and(|failed| {
        let mut later = history.executions_by_run.range(failed..RunId::of_whole(failed.job));
        later.any(|(run, _)| history.ends_of(*run).any(|end| end == success))
    })
}
