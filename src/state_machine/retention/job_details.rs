//! Removes the rows that live as long as their job: its revisions, its run summary and a pruned set member.
//!
//! Range deletes and planned purges remove only one-shot jobs at their first revision. Those have no such rows, so
//! only a job that is removed individually needs this step.

use raftsman_domain::JobId;

use crate::ReadRows;
use crate::schema::key::Key;
use crate::schema::level::JOB_SETS;
use crate::schema::row::JobRow;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// Removes the details of a job that is being purged or deleted. A member that still belongs to a set stays, so that
/// applying the set does not create the job again.
pub(crate) fn remove_job_details(change: &mut Change<'_>, id: JobId, job: &JobRow) -> Result<(), BaseError> {
    if change.feature_level() < JOB_SETS || !job.may_have_details() {
        return Ok(());
    }
    if job.revision > 1 {
        // A job retains at most `REVISIONS_MAX` revisions, which bounds the scan.
        let (from, to) = Key::revisions(id);
        change.scan(&from, &to, usize::MAX)?.into_iter().try_for_each(|(key, _)| change.delete(key))?;
    }
    if change.has(&Key::RunSummary(id))? {
        change.delete(Key::RunSummary(id))?;
    }
    let (group, task) = (&job.spec.node_group, &job.spec.task_id);
    if change.set_member(group, task)?.is_some_and(|member| member.set.is_none() && member.job == id) {
        change.delete(Key::SetMember(group.clone(), task.clone()))?;
    }
    Ok(())
}
