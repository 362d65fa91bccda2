//! Runs that get no second execution, because of their job's option or their own mark.

use raftsman_domain::RunId;

use crate::lifecycle::end::{self, RunEnd};
use crate::schema::row::{ActiveRun, FinalState};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// Whether the run's current execution is its last. An update can protect it, but cannot remove its protection.
pub(crate) fn applies(change: &Change<'_>, run: RunId, live: &ActiveRun) -> Result<bool, BaseError> {
    Ok(live.extension.at_most_once
        || change.job(run.job)?.is_some_and(|job| job.spec.extension.at_most_once)
        || change.spec_of(run.job, live.revision)?.extension.at_most_once)
}

/// Ends a run whose execution has ended without a result.
pub(crate) fn end_with_unknown_outcome(
    change: &mut Change<'_>,
    (run, mut live): (RunId, ActiveRun),
    event: &str,
) -> Result<(), BaseError> {
    live.extension.outcome_unknown = true;
    end::end_run(change, run, live, RunEnd::without_result(FinalState::Dead, unknown_outcome(event)))
}

/// Returns the run's error, in which `event` completes "its execution ...". Alarms recognise it by its first words.
pub(crate) fn unknown_outcome(event: &str) -> String {
    format!("the outcome is unknown: the run is at most once, and its execution {event}")
}
