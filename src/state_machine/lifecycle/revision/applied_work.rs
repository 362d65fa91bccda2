//! Finds work that was applied to a one-shot job too late for its run.
//!
//! The decision waits until the run ends. Until then, another attempt can still adopt the new work, and a later apply can
//! withdraw it.

use std::sync::Arc;

use raftsman_domain::{JobId, JobSpec, RunId, Step, Timestamp, When, Workflow};

use crate::ReadRows;
use crate::rules::work::{has_other_steps, is_same_apart_from_steps, is_same_work};
use crate::schema::job_set::SetMemberRow;
use crate::schema::key::Key;
use crate::schema::level::Rule;
use crate::schema::row::{ActiveRun, FinalState, Hold, JobRow, Row, StopReason};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// A job whose run has just ended, and whose steps were edited during that run.
#[derive(Clone, Debug)]
pub(crate) struct EndedWithEdit {
    pub(crate) job: JobId,
    /// The suspension that the job has lost by ending.
    pub(crate) suspended: Option<Timestamp>,
    /// The details of that suspension.
    pub(crate) details: Option<Box<Hold>>,
}

/// Whether the job's set declares other work than the ending run has done, so that the job starts again from the beginning. The
/// run must still hold its revisions.
#[inline]
pub(crate) fn is_pending(
    change: &Change<'_>,
    (id, job): (JobId, &JobRow),
    live: &ActiveRun,
    final_state: FinalState,
) -> Result<bool, BaseError> {
    let (level, used) = (change.feature_level(), live.extension.input_revision.unwrap_or(live.revision));
    if used == job.revision
        || live.manual
        || !can_be_followed(live, final_state)
        || !Rule::AppliedWorkFollowsActiveRun.applies_at(level)
    {
        return Ok(false);
    }
    let done = change.spec_of(id, used)?;
    // An edit of the steps alone must not repeat those that succeed in the meantime.
    let is_new = |spec: &JobSpec| {
        if Rule::EditedStepsAreRetried.applies_at(level) || shares_steps_at_level_17(&done, spec) {
            !is_same_apart_from_steps(level, &done, spec)
        } else {
            !is_same_work(level, &done, spec)
        }
    };
    let Some(member) = membership(change, (id, job), &done)?.filter(|_| is_new(&job.spec)) else {
        return Ok(false);
    };
    // An update after the apply amends the applied work. An update alone adds no run.
    let is_amended = member.revision > used
        && member.extension.has_work(level, &done) == Some(false)
        && replaced_revision(change, &member)?.is_none_or(|applied| is_new(&applied));
    Ok(is_amended || member.extension.has_work(level, &job.spec) == Some(true))
}

/// Whether an edit of the steps since the ending run started is to continue that run. The run must still hold its revision.
pub(crate) fn has_edited_steps(
    change: &Change<'_>,
    (id, job): (JobId, &JobRow),
    live: &ActiveRun,
    final_state: FinalState,
) -> Result<bool, BaseError> {
    let level = change.feature_level();
    if live.revision == job.revision
        || live.extension.child.is_some()
        || !can_be_followed(live, final_state)
        || !Rule::EditedStepsAreRetried.applies_at(level)
    {
        return Ok(false);
    }
    let done = change.spec_of(id, live.revision)?;
    if Rule::UpdatedStepsAreRetried.applies_at(level) {
        return Ok(
            has_other_steps(level, &done, &job.spec) && !is_pending(change, (id, job), live, final_state)?
        );
    }
    let member = membership(change, (id, job), &done)?.filter(|member| member.revision > live.revision);
    let Some(member) = member else { return Ok(false) };
    // An update can amend or undo the edit, but starts no retry by itself.
    Ok(has_other_steps(level, &done, &job.spec)
        && replaced_revision(change, &member)?.is_none_or(|applied| has_other_steps(level, &done, &applied))
        && !is_pending(change, (id, job), live, final_state)?)
}

/// A cancel withdraws the applied work, and a periodic job has its next occurrence for it.
fn can_be_followed(live: &ActiveRun, final_state: FinalState) -> bool {
    !live.periodic && final_state != FinalState::Cancelled && live.stop != Some(StopReason::Cancel)
}

/// An update may have moved the job away from the key of its membership since the revision `done`.
fn membership(
    change: &Change<'_>,
    (id, job): (JobId, &JobRow),
    done: &JobSpec,
) -> Result<Option<Box<SetMemberRow>>, BaseError> {
    for group in [&job.spec.node_group, &done.node_group] {
        let member =
            change.set_member(group, &job.spec.task_id)?.filter(|row| row.set.is_some() && row.job == id);
        if member.is_some() {
            return Ok(member);
        }
    }
    Ok(None)
}

/// Returns the revision that was last applied, if an update has replaced it.
fn replaced_revision(change: &Change<'_>, member: &SetMemberRow) -> Result<Option<Arc<JobSpec>>, BaseError> {
    Ok(match change.get(&Key::Revision(member.job, member.revision + 1))? {
        Some(Row::Revision(update)) => Some(Arc::clone(&update.previous)),
        Some(_) | None => None,
    })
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

/// At feature level 17, edited steps start from the beginning unless both jobs execute a step, other than cleanup, with the same
/// kind and input.
fn shares_steps_at_level_17(old: &JobSpec, new: &JobSpec) -> bool {
    let [earlier, later] = [old, new]
        .map(|spec| spec.extension.workflow.as_deref().map(Workflow::all_steps).unwrap_or_default());
    let remains = |step: &Step| {
        later
            .iter()
            .any(|it| (&it.kind, &it.payload, &it.params) == (&step.kind, &step.payload, &step.params))
    };
    earlier.into_iter().any(|step| step.when == When::Success && step.kind.is_some() && remains(step))
}
