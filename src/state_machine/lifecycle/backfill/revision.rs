//! Makes the retry of a backfill use the newest revision of its periodic job, like the retry of any other run.

use std::sync::Arc;

use raftsman_domain::{JobId, JobSpec};

use crate::ReadRows;
use crate::lifecycle::revision_history;
use crate::rules::backfills::{backfill_job, named_source, origin, shares_scope};
use crate::schema::level::{COMPOSITION, Rule};
use crate::schema::reply::Rejection;
use crate::schema::row::{JobRow, LoggedOperation, Requester};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// Gives an ended backfill a new revision if its periodic job has changed, and returns the new row. Any other job stays as it
/// is, and so does a backfill whose job no longer exists.
pub(crate) fn adopt_newest_revision(
    change: &mut Change<'_>,
    id: JobId,
    backfill: &JobRow,
) -> Result<Result<Option<JobRow>, Rejection>, BaseError> {
    let old = &*backfill.spec;
    let step = old.extension.workflow.as_ref().and_then(|workflow| workflow.steps.first());
    let Some((source, step)) = named_source(old).zip(step).filter(|_| change.feature_level() >= COMPOSITION)
    else {
        return Ok(Ok(None));
    };
    let Some(job) = change.job(source)?.filter(|job| job.revision > 1 && job.updated >= backfill.created)
    else {
        return Ok(Ok(None));
    };
    let mut spec = JobSpec {
        priority: old.priority,
        submitted_by: old.submitted_by.clone(),
        ..backfill_job(&job.spec, old.task_id.clone(), step.fan_out.clone())
    };
    spec.extension.description.clone_from(&old.extension.description);
    spec.extension.notify = old.extension.notify;
    spec.extension.backfill = old.extension.backfill;
    if spec == *old {
        return Ok(Ok(None));
    }
    // The caller's scope was checked against the stored backfill only.
    let targets = old.step_targets();
    let is_in_scope =
        shares_scope(old, &job.spec) && spec.step_targets().iter().all(|new| targets.contains(new));
    // An approval that was granted for the old revision must not release the new one.
    let has_approval =
        old.extension.workflow.iter().flat_map(|steps| steps.all_steps()).any(|step| step.approval);
    let obstacles = [
        (!is_in_scope, "uses other kinds or node groups"),
        (
            !job.spec.is_periodic() || job.spec.is_on_demand() || job.spec.extension.fixed_delay,
            "has no scheduled times",
        ),
        (has_approval, "needs new approvals"),
        (spec.check().is_err(), "exceeds the limits of a backfill"),
    ];
    if let Some((_, obstacle)) = obstacles.into_iter().find(|(applies, _)| *applies) {
        return Ok(Err(Rejection::Workflow(format!(
            "backfill {id} cannot run again, because the newest revision of job {source} {obstacle}; start a new one \
             with `raftsman job backfill {source} --from FROM --to TO --missing`"
        ))));
    }
    let (revision, reason) =
        (backfill.revision + 1, format!("adopted revision {} of job {source}", job.revision));
    revision_history::record(change, (id, backfill), &spec, &reason, None)?;
    change.log_job(id, LoggedOperation::Updated(revision), Requester { by: None, reason })?;
    let row = JobRow { revision, updated: change.now(), spec: Arc::new(spec), ..backfill.clone() };
    change.put_job(id, row.clone())?;
    Ok(Ok(Some(row)))
}

/// Gives an old backfill its origin as a field, before an update can replace the description that holds it.
pub(crate) fn keeping_origin(change: &Change<'_>, old: &JobSpec, mut new: JobSpec) -> JobSpec {
    if Rule::BackfillsHaveAnOrigin.applies_at(change.feature_level())
        && let Some(origin) = origin(old)
    {
        new.extension.backfill = Some(origin);
    }
    new
}
