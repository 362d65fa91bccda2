//! The sizes that finished runs and ended jobs count towards `finished_bytes_max`. They are stored, so the formulas can change only
//! with a feature level.

use raftsman_domain::{JobSpec, RunId};

use crate::schema::level::HISTORY_BYTES;
use crate::schema::revision::REVISIONS_MAX;
use crate::schema::row::{HistoryRow, JobRow};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// The approximate size of the keys and fixed fields of a run's or a job's rows.
const ROW_BYTES: usize = 128;
const ATTEMPT_BYTES: usize = 48;

/// Returns the size of a finished run. A one-shot job is retained as long as its run, so it counts too.
pub(crate) fn of_run(
    change: &Change<'_>,
    run: RunId,
    history: &HistoryRow,
    job: Option<&JobRow>,
) -> Result<u64, BaseError> {
    if change.feature_level() < HISTORY_BYTES {
        return Ok(0);
    }
    let attempts: usize = history.attempts.iter().map(|attempt| ATTEMPT_BYTES + attempt.error.len()).sum();
    let overrides = history.extension.overrides.as_ref().map_or(0, |overrides| overrides.bytes());
    let origin = history.extension.error_origin.as_ref().map_or(0, |origin| origin.bytes());
    let own = ROW_BYTES + history.result.len() + history.error.len() + attempts + overrides + origin;
    let tree =
        match history.extension.workflow.map(|id| id.tree).or(history.extension.store.map(|id| id.tree)) {
            Some(tree) if change.tree_owned_by(run)?.is_some() => change.tree_bytes(tree)?,
            Some(_) | None => 0,
        };
    // A replacement ends the run of the previous revision, so each of those runs counts one revision.
    let spec = job.filter(|job| !job.spec.is_periodic()).map_or(0, |job| spec_bytes(&job.spec));
    Ok((own + spec) as u64 + tree)
}

/// Returns the size of a periodic job that has ended. Its retained revisions are assumed to be as large as the newest.
pub(super) fn of_job(change: &Change<'_>, job: &JobRow) -> u64 {
    if change.feature_level() < HISTORY_BYTES {
        return 0;
    }
    spec_bytes(&job.spec) as u64 * u64::from(job.revision.min(REVISIONS_MAX + 1))
}

fn spec_bytes(spec: &JobSpec) -> usize {
    let params = spec.params.iter().chain(spec.secret_params.reveal());
    let params: usize = params.map(|(name, value)| name.len() + value.len()).sum();
    let steps = spec.extension.workflow.as_ref().map_or(0, |workflow| workflow.bytes());
    let failure = spec.extension.failure.as_ref().map_or(0, |failure| failure.error.len());
    ROW_BYTES + spec.payload.len() + params + steps + failure
}
