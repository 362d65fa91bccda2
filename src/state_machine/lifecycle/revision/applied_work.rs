//! Finds work that was applied to a one-shot job too late for its run.
//!
//! The decision waits until the run ends. Until then, another attempt can still adopt the new work, and a later apply can
//! withdraw it.

use raftsman_domain::{JobId, JobSpec, RunId, Step, When, Workflow};

use crate::query::job_set::work_hash;
use crate::schema::key::Key;
use crate::schema::level::Rule;
use crate::schema::row::{ActiveRun, FinalState, JobRow, Row, StopReason};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// Whether the job's set declares other work than the ending run has done. The run must still hold its revisions.
#[inline]
pub(crate) fn is_pending(
    change: &Change<'_>,
    (id, job): (JobId, &JobRow),
    live: &ActiveRun,
    final_state: FinalState,
) -> Result<bool, BaseError> {
    let used = live.extension.input_revision.unwrap_or(live.revision);
    if used == job.revision
        || live.periodic
        || live.manual
        || final_state == FinalState::Cancelled
        || live.stop == Some(StopReason::Cancel)
        || !Rule::AppliedWorkFollowsActiveRun.applies_at(change.feature_level())
    {
        return Ok(false);
    }
    let done = change.spec_of(id, used)?;
    let is_new = |spec: &JobSpec| {
        // An edit of the steps alone must not repeat those that succeed in the meantime.
        let mut unedited = spec.clone();
        if let (Some(old), Some(new)) = (&done.extension.workflow, &spec.extension.workflow)
            && shares_work(old, new)
        {
            unedited.extension.workflow.clone_from(&done.extension.workflow);
        }
        work_hash(&unedited) != work_hash(&done)
    };
    // An update may have moved the job away from the key of its membership.
    for group in [&job.spec.node_group, &done.node_group] {
        let member = change.set_member(group, &job.spec.task_id)?;
        let Some(member) = member.filter(|row| row.set.is_some() && row.job == id) else { continue };
        let Some(declared) = member.extension.work.filter(|_| is_new(&job.spec)) else { return Ok(false) };
        // An update after the apply amends the applied work. An update alone adds no run.
        let update = change.get(&Key::Revision(id, member.revision + 1))?;
        let is_amended = member.revision > used
            && declared != work_hash(&done)
            && !matches!(update, Some(Row::Revision(update)) if !is_new(&update.previous));
        return Ok(declared == work_hash(&job.spec) || is_amended);
    }
    Ok(false)
}

/// Whether both workflows execute a step, other than cleanup, with the same kind and input.
fn shares_work(old: &Workflow, new: &Workflow) -> bool {
    let later = new.all_steps();
    let remains = |step: &Step| {
        later
            .iter()
            .any(|it| (&it.kind, &it.payload, &it.params) == (&step.kind, &step.payload, &step.params))
    };
    old.all_steps().into_iter().any(|step| step.when == When::Success && step.kind.is_some() && remains(step))
}

/// Whether a one-shot job has succeeded since this run. A retry uses the newest revision, so it would repeat that success.
pub(crate) fn has_succeeded_since(change: &Change<'_>, run: RunId, job: &JobRow) -> Result<bool, BaseError> {
    let last = RunId { number: job.next_number.saturating_sub(1), ..run };
    Ok(Rule::AppliedWorkFollowsActiveRun.applies_at(change.feature_level())
        && !job.spec.is_periodic()
        && last > run
        && change.history_row(run)?.is_some()
        && change
            .history_row(last)?
            .is_some_and(|row| row.final_state == FinalState::Succeeded && row.revision == job.revision))
}
