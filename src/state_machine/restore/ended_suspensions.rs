//! Handles the suspensions that have reached their end since the snapshot. The old cluster has probably resumed these jobs
//! and run their work, so the timer must not simply start it again.

use raftsman_domain::JobId;

use super::MissedPolicy;
use crate::ReadRows;
use crate::apply::resume;
use crate::lifecycle::checkpoints::review::HELD_BY_RESTORE;
use crate::lifecycle::suspension;
use crate::schema::limits::DUE_PER_ENTRY_MAX;
use crate::schema::row::{JobRow, LoggedOperation, Requester};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// Resumes or holds a batch of such jobs. The later phases treat the resumed ones like any other.
pub(super) fn next_batch(change: &mut Change<'_>, missed: MissedPolicy) -> Result<(), BaseError> {
    let ended = change.indexes().pauses().suspension_ends().take_while(|(until, _)| *until <= change.now());
    for (until, id) in Vec::from_iter(ended.take(DUE_PER_ENTRY_MAX)) {
        match change.job(id)? {
            Some(job) if needs_review(change, id, &job, missed)? => {
                change.put_job(id, JobRow { suspended: JobRow::HELD, ..JobRow::clone(&job) })?;
                let requester = Requester { by: None, reason: HELD_BY_RESTORE.into() };
                change.log_job(id, LoggedOperation::Suspended, requester)?;
            }
            Some(_) | None => resume::at_end(change, id, until)?,
        }
        suspension::delete_details(change, id)?;
    }
    Ok(())
}

/// A hold would stop a whole schedule, so only the runs of other jobs wait for a review.
fn needs_review(
    change: &Change<'_>,
    id: JobId,
    job: &JobRow,
    missed: MissedPolicy,
) -> Result<bool, BaseError> {
    let is_scheduled = job.spec.is_periodic() && !job.spec.is_on_demand();
    let may_repeat = missed == MissedPolicy::RunLate && !job.spec.has_at_most_once_work();
    Ok(!is_scheduled && !may_repeat && !change.active_runs(id)?.is_empty())
}
