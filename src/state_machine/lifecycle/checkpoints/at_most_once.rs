//! Runs that get no second execution, because of their job's option or their own mark.

use raftsman_domain::{Action, RunId};

use crate::ReadRows;
use crate::lifecycle::end::RunEnd;
use crate::schema::command::ReclaimReason;
use crate::schema::level::Rule;
use crate::schema::row::{ActiveRun, AttemptEnd, FinalState};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// Alarms and steps store only the text of an error, and recognise an unknown outcome by these words.
const UNKNOWN: &str = "the outcome is unknown";

/// Whether the run's current execution is its last. An update can protect it, but cannot remove its protection.
pub(crate) fn applies(change: &Change<'_>, run: RunId, live: &ActiveRun) -> Result<bool, BaseError> {
    Ok(live.extension.at_most_once
        || change.job(run.job)?.is_some_and(|job| job.spec.extension.at_most_once)
        || change.spec_of(run.job, live.revision)?.extension.at_most_once)
}

/// Decides whether the outcome of a run that is ending is unknown, and then says so in its error. That is the case if the
/// last execution of an at-most-once run reported no definite outcome, or if the outcome of a descendant is unknown.
#[inline]
pub(crate) fn derive_outcome(
    change: &Change<'_>,
    (run, live): (RunId, &mut ActiveRun),
    end: &mut RunEnd,
) -> Result<(), BaseError> {
    if end.final_state == FinalState::Succeeded {
        return Ok(());
    }
    if live.extension.outcome_unknown {
        if !end.error.contains(UNKNOWN) {
            end.error = format!("{UNKNOWN}: an at-most-once step reported no result; {}", end.error);
        }
    } else if (end.final_state == FinalState::Dead
        || Rule::UnknownOutcomesAreKept.applies_at(change.feature_level()))
        && let Some(event) = indefinite_end(live)
        && applies(change, run, live)?
    {
        live.extension.outcome_unknown = true;
        end.error = format!("{UNKNOWN}: the run is at most once, and its execution {event}");
    }
    Ok(())
}

/// Completes "its execution ..." if the execution that has just ended may or may not have done its work.
fn indefinite_end(live: &ActiveRun) -> Option<String> {
    let (execution, _) = live.execution()?;
    // An execution that was returned unstarted leaves no attempt.
    let attempt = live.attempts.last().filter(|attempt| attempt.execution == execution)?;
    Some(match attempt.end {
        // A TaskTracker also reports an exception if the job's process was killed or reached its timeout.
        AttemptEnd::Completed(Action::ExecuteException) => format!("ended with an error: {}", attempt.error),
        AttemptEnd::Completed(_) => return None,
        AttemptEnd::Reclaimed(ReclaimReason::TimedOut) => "did not stop after its run timeout".to_owned(),
        AttemptEnd::Reclaimed(_) => "was lost".to_owned(),
        AttemptEnd::Interrupted => "was interrupted".to_owned(),
    })
}
