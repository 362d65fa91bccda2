//! Deletes a job and its history. The job disappears from queries at once, and later `Expire` commands remove
//! its rows and the children of its runs in bounded batches. Waiting runs are cancelled first. A job with an
//! executing run cannot be deleted.

use std::collections::BTreeSet;
use std::sync::Arc;

use raftsman_domain::{JobId, RunId};

use crate::apply::cancel;
use crate::apply::common::{idempotency, job_lookup};
use crate::lifecycle::end;
use crate::rules::job_set::StoredJob;
use crate::schema::command::{JobOperation, JobRef};
use crate::schema::effect::Effect;
use crate::schema::job_set::SetMemberRow;
use crate::schema::key::Key;
use crate::schema::level::JOB_SETS;
use crate::schema::reply::{OperationReply, Reply};
use crate::schema::revision::REVISIONS_MAX;
use crate::schema::row::{JobRow, Requester, StoredReply};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;
use crate::{ReadRows, retention};

pub(super) fn apply(change: &mut Change<'_>, command: &JobOperation) -> Result<Reply, BaseError> {
    idempotency::deduplicate(change, &command.request, |change| {
        match job_lookup::find_with_revision(change, command)? {
            Ok((id, job)) => delete(change, (id, job), command).map(StoredReply::Operation),
            Err(result) => Ok(match command.job {
                JobRef::Id(id) if retention::is_deleted_child(change, id)? => {
                    OperationReply::Deleted(id).into()
                }
                JobRef::Id(_) | JobRef::Key(..) => result,
            }),
        }
    })
}

fn delete(
    change: &mut Change<'_>,
    (id, job): (JobId, Arc<JobRow>),
    command: &JobOperation,
) -> Result<OperationReply, BaseError> {
    let executing = change.active_runs(id)?.into_iter().find(|(_, live)| live.is_in_flight());
    if let Some((run, _)) = executing {
        return Ok(OperationReply::StillExecuting(run));
    }
    if change.feature_level() >= JOB_SETS
        && StoredJob::read(change.rows_before(), id)?.is_some_and(|job| job.is_scheduled())
    {
        forget_definition(change, id, &job)?;
    }
    cancel::cancel_backfills(change, id, &Requester::of(&command.request, &command.reason))?;
    cancel::stop(change, id)?;
    let job = change.job(id)?.unwrap_or(job);
    end::unmark_end(change, id, &job)?;
    remove_job(change, id, &job)?;
    // Wake the callers that wait for this job, and start the next `Expire` without the usual delay.
    change.effect(Effect::Finished(RunId::of_whole(id)));
    change.effect(Effect::MoreToExpire);
    Ok(OperationReply::Deleted(id))
}

/// Lets the job's set create it again, because it did not end. A job that was moved is a member in an earlier node
/// group, which its revision history names.
fn forget_definition(change: &mut Change<'_>, id: JobId, job: &JobRow) -> Result<(), BaseError> {
    let mut groups = BTreeSet::from([job.spec.node_group.clone()]);
    for revision in (2..=job.revision).rev().take(REVISIONS_MAX as usize) {
        groups.extend(change.revision(id, revision)?.map(|row| row.previous.node_group.clone()));
    }
    for group in groups {
        if let Some(member) = change.set_member(&group, &job.spec.task_id)?.filter(|row| row.job == id) {
            change.put_set_member(&group, &job.spec.task_id, SetMemberRow { definition: None, ..*member })?;
        }
    }
    Ok(())
}

/// Removes the job row, frees the task key and marks the remaining rows for cleanup. The job must have no
/// active run.
fn remove_job(change: &mut Change<'_>, id: JobId, job: &JobRow) -> Result<(), BaseError> {
    let key = change.find_job(&job.spec.node_group, &job.spec.task_id)?;
    if key == Some(id) {
        change.delete(Key::TaskKey(job.spec.node_group.clone(), job.spec.task_id.clone()))?;
    }
    retention::remove_job_details(change, id, job)?;
    change.delete(Key::Job(id))?;
    change.put_deleted(id, job.spec.node_group.clone())
}
