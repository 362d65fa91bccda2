//! Recognises a file that edits the steps of an ended one-shot workflow, but none of the work that has succeeded.

use raftsman_domain::{JobSpec, RunId, Step, When};

use super::StoredJob;
use super::work_hash::{work_hash, work_of_step};
use crate::schema::command::RetryTarget;
use crate::schema::level::Rule;
use crate::schema::row::FinalState;
use crate::schema::workflow::StepState;
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;

/// Returns how the job continues with the steps of `new`, or `None` if they are new work that starts from the beginning.
pub(super) fn continuation(
    rows: &Rows<'_>,
    job: &StoredJob,
    new: &JobSpec,
) -> Result<Option<super::Step>, BaseError> {
    let applies = Rule::GraphEditsRepeatNoStep.applies_at(rows.meta().feature_level) && !new.is_periodic();
    let Some(edited) = new.extension.workflow.as_ref().filter(|_| applies) else { return Ok(None) };
    let last = RunId { job: job.id, number: job.row.next_number.saturating_sub(1) };
    let Some((run, ended)) = rows.progress_owner(last)? else { return Ok(None) };
    let (Some(id), Some(mut used)) = (rows.tree_owned_by(run)?, rows.finished_spec(run, &ended)?) else {
        return Ok(None);
    };
    let (Some(old), Some(progress)) = (used.extension.workflow.replace(edited.clone()), rows.workflow(id)?)
    else {
        return Ok(None);
    };
    let has_succeeded = ended.final_state == FinalState::Succeeded;
    // An operator who stopped or dismissed the run does not want it to continue.
    let is_open = has_succeeded || ended.final_state == FinalState::Dead && ended.resolution().is_none();
    if !is_open || work_hash(&used) != work_hash(new) || job.row.spec.node_group != new.node_group {
        return Ok(None);
    }
    let mut keeps_work = false;
    for (step, row) in old.steps.iter().zip(&progress.steps).filter(|(step, _)| step.when == When::Success) {
        let successor = edited.position(&step.name).map(|position| &edited.steps[position]);
        if (has_succeeded || row.state == StepState::Succeeded)
            && successor.is_some_and(|it| !has_same_work(step, it))
        {
            return Ok(None);
        }
        let remains = successor.is_some() || edited.steps.iter().any(|it| has_same_work(step, it));
        keeps_work |= remains && rows.step_has_partial_work(id, step, row)?;
    }
    let retry = if ended.extension.outcome_unknown {
        None
    } else if has_succeeded {
        edited.steps.iter().any(|step| old.position(&step.name).is_none()).then_some(RetryTarget::Run(run))
    } else {
        Some(RetryTarget::Unresolved(run))
    };
    Ok(keeps_work.then_some(super::Step::Continue(job.id, retry)))
}

/// Ignores the step's name and its place in the graph.
fn has_same_work(old: &Step, new: &Step) -> bool {
    work_of_step(old.clone())
        == work_of_step(Step { name: old.name.clone(), after: old.after.clone(), ..new.clone() })
}
