//! The rule of feature level 17 for a file that edits the steps of an ended one-shot workflow. Later levels do not use this
//! file; their rule is in `rules/work/step_edits.rs`.

use raftsman_domain::{JobSpec, RunId, Step, When, Workflow};

use super::StoredJob;
use crate::ReadRows;
use crate::rules::work::step_edits::{may_have_same_work, remains};
use crate::rules::work::{is_same_step, work_hash};
use crate::schema::command::RetryTarget;
use crate::schema::job_set::SetMemberRow;
use crate::schema::level::Rule;
use crate::schema::row::FinalState;
use crate::schema::workflow::{StepRow, StepState, WorkflowId};
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;

/// What an edit means for the work that a run has done, from the mildest to the strongest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Edit {
    /// A retry runs everything that has changed.
    Correction,
    /// A retry would ignore the change, or apply it to only a part of a step.
    NeedsChoice,
    /// A successful step has changed.
    NewWork,
}

/// Returns how the job continues with the steps of `new`, or `None` if they are new work that starts from the beginning.
pub(super) fn continuation(
    rows: &Rows<'_>,
    (job, member): (&StoredJob, Option<&SetMemberRow>),
    new: &JobSpec,
) -> Result<Option<super::Step>, BaseError> {
    let applies = Rule::GraphEditsRepeatNoStep.applies_at(rows.meta().feature_level) && !new.is_periodic();
    let Some(edited) = new.extension.workflow.as_ref().filter(|_| applies) else { return Ok(None) };
    let last = RunId { job: job.id, number: job.row.next_number.saturating_sub(1) };
    let Some((run, ended)) = rows.progress_owner(last)? else { return Ok(None) };
    let (Some(id), Some(mut used)) = (rows.tree_owner(run)?, rows.finished_spec(run, &ended)?) else {
        return Ok(None);
    };
    let (Some(old), Some(progress)) = (used.extension.workflow.replace(edited.clone()), rows.workflow(id)?)
    else {
        return Ok(None);
    };
    let has_succeeded = ended.final_state == FinalState::Succeeded;
    let is_terminated = ended.final_state == FinalState::Failed;
    // An operator who cancelled or dismissed the run does not want it to continue.
    let is_open = has_succeeded
        || (is_terminated || ended.final_state == FinalState::Dead) && ended.resolution().is_none();
    if !has_succeeded {
        // A missing secret may be the cause of the failure.
        used.secret_params = new.secret_params.clone();
    }
    let has_same_input = super::has_same_work(rows.meta().feature_level, &used, new);
    // An update or a trigger may have given the run other input, although that of the file has not changed.
    let mut unedited = new.clone();
    unedited.extension.workflow.clone_from(&job.row.spec.extension.workflow);
    let edits_only_steps =
        has_same_input || member.and_then(|member| member.extension.work) == Some(work_hash(&unedited));
    if !is_open || !edits_only_steps || job.row.spec.node_group != new.node_group {
        return Ok(None);
    }
    let mut keeps_work = false;
    let mut edit = if has_same_input && !is_terminated { Edit::Correction } else { Edit::NeedsChoice };
    for (step, row) in old.steps.iter().zip(&progress.steps).filter(|(step, _)| step.when == When::Success) {
        let successor = edited.position(&step.name).map(|position| &edited.steps[position]);
        if let Some(successor) = successor {
            edit = edit.max(edit_of_step(rows, (id, row), (step, successor), has_succeeded)?);
        }
        keeps_work |= remains(step, edited) && rows.step_has_partial_work(id, step, row)?;
    }
    let retry = if ended.extension.outcome_unknown || edit == Edit::NeedsChoice {
        None
    } else if has_succeeded {
        edited.steps.iter().any(|step| old.position(&step.name).is_none()).then_some(RetryTarget::Run(run))
    } else {
        Some(RetryTarget::Unresolved(run))
    };
    Ok((keeps_work && edit != Edit::NewWork).then_some(super::Step::Continue(job.id, retry)))
}

/// Judges a group by its nested steps. `is_kept` means that the enclosing workflow has succeeded, so no retry resumes it.
fn edit_of_step(
    rows: &Rows<'_>,
    (id, row): (WorkflowId, &StepRow),
    (old, new): (&Step, &Step),
    is_kept: bool,
) -> Result<Edit, BaseError> {
    if is_same_step(old, new) {
        return Ok(Edit::Correction);
    }
    let (has_succeeded, has_work) =
        (row.state == StepState::Succeeded, rows.step_has_partial_work(id, old, row)?);
    if has_work
        && old.has_one_child()
        && let Some((before, after)) = old.workflow.as_deref().zip(new.workflow.as_deref())
        && let Some(nested) = rows.child(id, row.slot, 0)?.and_then(|child| child.steps_in(id))
    {
        // The nested steps inherit the input of their group.
        let outer = Step { workflow: old.workflow.clone(), ..new.clone() };
        if !may_have_same_work(old, &outer) || !before.steps.iter().any(|step| remains(step, after)) {
            return Ok(Edit::NewWork);
        }
        let own = if is_same_step(old, &outer) { Edit::Correction } else { Edit::NeedsChoice };
        return Ok(own.max(edit_of_group(rows, nested, (before, after), is_kept || has_succeeded)?));
    }
    Ok(match (has_succeeded, has_work || is_kept) {
        (true, _) if !may_have_same_work(old, new) => Edit::NewWork,
        (true, _) | (false, true) => Edit::NeedsChoice,
        (false, false) => Edit::Correction,
    })
}

fn edit_of_group(
    rows: &Rows<'_>,
    id: WorkflowId,
    (old, new): (&Workflow, &Workflow),
    is_kept: bool,
) -> Result<Edit, BaseError> {
    let Some(progress) = rows.workflow(id)? else { return Ok(Edit::NeedsChoice) };
    let mut edit = if is_kept { Edit::NeedsChoice } else { Edit::Correction };
    for step in old.steps.iter().filter(|step| step.when == When::Success) {
        if let Some((row, at)) = progress.step(&step.name).zip(new.position(&step.name)) {
            edit = edit.max(edit_of_step(rows, (id, row), (step, &new.steps[at]), is_kept)?);
        }
    }
    Ok(edit)
}
