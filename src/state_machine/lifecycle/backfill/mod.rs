//! Keeps a backfill consistent with its periodic job, from feature level 13 on.

mod overlap;
mod repair;
mod revision;

use std::sync::Arc;

use raftsman_domain::{JobId, RunId, Timestamp};

use crate::ReadRows;
use crate::schema::level::Rule;
use crate::schema::row::JobRow;

use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

pub(crate) use overlap::{retry_conflict, submit_conflict};
pub(super) use repair::on_run_ended;
pub(super) use revision::adopt_newest_revision;
pub(crate) use revision::keeping_origin;

/// Returns the active runs of the backfills that a cancel, a suspension or a resume of their job reaches.
pub(crate) fn followers(change: &Change<'_>, job: JobId) -> Result<Vec<RunId>, BaseError> {
    if !Rule::BackfillsFollowTheirJob.applies_at(change.feature_level()) {
        return Ok(Vec::new());
    }
    change.rows_before().active_backfills(job)
}

/// Returns the job's backfills that are suspended since this time or, without one, are not suspended.
pub(crate) fn suspended_with(
    change: &Change<'_>,
    job: JobId,
    since: Option<Timestamp>,
) -> Result<Vec<JobId>, BaseError> {
    let mut found = Vec::new();
    for run in followers(change, job)? {
        // The hold of a restore has no details, and needs its own review.
        if change.job(run.job)?.is_some_and(|row| row.suspended == since)
            && (since.is_none() || change.suspension(run.job)?.is_some())
        {
            found.push(run.job);
        }
    }
    Ok(found)
}

/// Returns the periodic job whose settings hold for the times of this backfill.
pub(crate) fn governing_job(
    change: &Change<'_>,
    backfill: JobId,
) -> Result<Option<(JobId, Arc<JobRow>)>, BaseError> {
    if !Rule::BackfillsFollowTheirJob.applies_at(change.feature_level()) {
        return Ok(None);
    }
    repair::source_of(change, backfill)
}
