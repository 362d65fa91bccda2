//! Decides which finished jobs can still be updated: one-shot workflows that a retry can resume.

use raftsman_domain::{JobId, JobSpec, RunId};

use crate::ReadRows;
use crate::schema::level::COMPOSITION;
use crate::schema::row::{FinalState, JobRow};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// Whether the job is a one-shot workflow whose last run is dead or failed.
pub(crate) fn is_possible(change: &Change<'_>, id: JobId, job: &JobRow) -> Result<bool, BaseError> {
    if change.feature_level() < COMPOSITION
        || job.spec.is_periodic()
        || job.spec.extension.parent.is_some()
        || change.periodic(id)?.is_some()
    {
        return Ok(false);
    }
    let last = RunId { job: id, number: job.next_number.saturating_sub(1) };
    Ok(change.history_row(last)?.is_some_and(|run| match run.extension.workflow {
        Some(_) => matches!(run.final_state, FinalState::Dead | FinalState::Failed),
        // A retry that never started stands for the run that it was to continue.
        None => run.extension.resumes.is_some(),
    }))
}

/// Returns the reason why a finished workflow cannot get this revision. Its task key may belong to a newer job by now, and
/// its schedule is over.
pub(crate) fn problem(old: &JobSpec, new: &JobSpec) -> Option<String> {
    (old.node_group != new.node_group || old.schedule != new.schedule).then(|| {
        "the node group and schedule of a finished workflow cannot change; set the node group on its steps, or submit \
         a new job"
            .to_owned()
    })
}
