//! Determines whether a job is active and therefore holds its task key. This is derived from the job's
//! remaining rows rather than stored, so that ending a run does not have to write the key.

use raftsman_domain::{JobId, JobType, NodeGroup, RunId, TaskId};

use crate::ReadRows;
use crate::schema::row::JobHead;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// Whether the job has an active run or a future occurrence.
pub(crate) fn is_active(change: &Change<'_>, id: JobId) -> Result<bool, BaseError> {
    let Some(job) = change.job(id)? else { return Ok(false) };
    if may_have_recurrence(job.spec.job_type(), job.revision) && change.periodic(id)?.is_some() {
        return Ok(true);
    }
    // Without a recurrence, only the newest run can be active.
    let newest = job.next_number.checked_sub(1).map(|number| RunId { job: id, number });
    Ok(match newest {
        Some(run) => change.active_run(run)?.is_some(),
        None => false,
    })
}

/// Whether run `number` is the only run that the job had or is scheduled to have. This is true of most jobs.
pub(crate) fn had_only_run(job: &JobHead, number: u64) -> bool {
    number == 0 && job.next_number == 1 && !may_have_recurrence(job.job_type, job.revision)
}

/// Whether the job can have a periodic row. The first revision of a one-shot job never has one.
fn may_have_recurrence(job_type: JobType, revision: u32) -> bool {
    matches!(job_type, JobType::Cron | JobType::Repeat) || revision > 1
}

/// Returns the active job that holds this task key.
pub(crate) fn task_key_holder(
    change: &Change<'_>,
    group: &NodeGroup,
    task: &TaskId,
) -> Result<Option<JobId>, BaseError> {
    let Some(id) = change.find_job(group, task)? else { return Ok(None) };
    Ok(is_active(change, id)?.then_some(id))
}
