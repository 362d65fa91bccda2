//! Resumes a workflow in a manual retry. Only the children that did not succeed run again, and every step that followed
//! them is evaluated afresh. Steps are matched by name, so the retry can use a newer revision. [`RetryScope`] names the
//! two retries that differ from this.

pub(crate) mod gaps;
mod idle_groups;
pub(crate) mod preview;
pub(super) mod replaced_steps;

use std::sync::Arc;

use raftsman_domain::{JobSpec, RunId, Step, StepName, Workflow};

use self::gaps::Gaps;
use super::enabled_steps::declares_approval;
use super::graph_edits::cleanup::{self, Preceding};
use super::{approvers, graph_edits, reapproval};
use crate::ReadRows;
use crate::rules::work::step_edits::step_of;
use crate::schema::level::{COMPOSITION, Rule};
use crate::schema::reply::Rejection;
use crate::schema::row::{FinalState, HistoryRow};
use crate::schema::workflow::{
    Resumption, RetryScope, StepChoices, StepRow, StepState, WorkflowId, WorkflowRow,
};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// Returns the end of the rejection of a retry if the run that has continued the work needs no retry either.
pub(crate) fn needless_retry(
    change: &Change<'_>,
    successor: RunId,
) -> Result<Option<&'static str>, BaseError> {
    // A rejection is stored with its request, so its text depends on the feature level.
    if !Rule::EditedStepsAreRetried.applies_at(change.feature_level()) {
        return Ok(None);
    }
    if change.active_run(successor)?.is_some() {
        return Ok(Some(" and has not ended yet; wait for that run"));
    }
    let row = change.history_row(successor)?.filter(|row| row.final_state == FinalState::Succeeded);
    Ok(row.map(|_| " and has succeeded, so no retry is needed"))
}

/// Decides which steps the retry of `run` continues. `None` means that the retry starts from the beginning.
pub(crate) fn plan(
    change: &Change<'_>,
    (run, original): (RunId, &HistoryRow),
    spec: &JobSpec,
    steps: &StepChoices,
) -> Result<Result<Option<Arc<Resumption>>, Rejection>, BaseError> {
    let rejected = |problem: String| Ok(Err(Rejection::Workflow(problem)));
    let from_beginning = || match *steps == StepChoices::default() {
        true => Ok(Ok(None)),
        false => rejected(format!("run {run} has no steps to rerun or skip; retry it without naming steps")),
    };
    // A retry that never started stands for the run that it was to continue.
    let from = original.extension.workflow.map(|_| run.number).or(original.extension.resumes);
    let Some(from) = from.filter(|_| spec.extension.parent.is_none()) else { return from_beginning() };
    let owner = RunId { number: from, ..run };
    let Some(id) = change.tree_owned_by(owner)? else {
        let id = change.history_row(owner)?.and_then(|row| row.extension.workflow);
        let newer = id.map(|id| change.rows_before().workflow(id)).transpose()?;
        return rejected(match newer.flatten() {
            Some(row) => {
                let ending = needless_retry(change, row.run)?.unwrap_or("; retry that run instead");
                format!("run {} has continued the steps of run {run}{ending}", row.run)
            }
            None => {
                format!("the steps of run {run} have expired; trigger the job to start from the beginning")
            }
        });
    };
    let row = change.required_workflow(id)?;
    let definition = match spec.definition() {
        Some(definition) => definition,
        None if row.returned.is_some() => {
            let returned = change.required_definition(id)?;
            if let Some(problem) = returned_steps_error(&returned, spec) {
                return rejected(format!("{problem}, or trigger the job to start from the beginning"));
            }
            returned
        }
        None => return from_beginning(),
    };
    let old_definition = change.required_definition(id)?;
    if let Some(rejection) = approvers::check_skips(change, [&definition, &old_definition], &row, &steps.skip)
    {
        return Ok(Err(rejection));
    }
    let scope = scope(change, (owner, id), &definition, steps)?;
    if let Some(problem) = graph_edits::missing_choice(change, (id, scope), &definition, Some(steps))? {
        return rejected(problem);
    }
    let effective = match reapproval::choices(change, owner, spec, steps)? {
        Ok(effective) => effective,
        Err(problem) => return rejected(problem),
    };
    let has_succeeded =
        change.feature_level() >= COMPOSITION && original.final_state == FinalState::Succeeded;
    if has_succeeded && *steps == StepChoices::default() {
        let carries = carries(change, (id, scope), &definition, (steps, &[]))?;
        if carries.iter().all(|carry| *carry == Carry::Keep) {
            return rejected(format!(
                "all children of run {run} have succeeded, so a retry would execute nothing; name the steps to \
                 repeat with `--rerun`, or trigger the job to start from the beginning"
            ));
        }
    }
    let carries = carries(change, (id, scope), &definition, (&effective, &[]))?;
    if (has_succeeded || !steps.rerun.is_empty())
        && let Some(rejection) =
            approvers::check_rerun(change, spec, (&definition, &carries), (&old_definition, &row))
    {
        return Ok(Err(rejection));
    }
    let is_reset = |position: usize| carries[position] == Carry::Reset;
    let discarded = super::data_flow::discarded_results_error(change, id, &definition, is_reset)?;
    match choices_error(&definition, (&row, scope), &effective).or(discarded) {
        Some(problem) => rejected(problem),
        None => Ok(Ok(Some(Arc::new(Resumption { from, steps: steps.clone() })))),
    }
}

/// Returns the scope of a retry that continues the steps of `owner`, which are stored under `id`.
pub(crate) fn scope(
    change: &Change<'_>,
    (owner, id): (RunId, WorkflowId),
    definition: &Workflow,
    choices: &StepChoices,
) -> Result<RetryScope, BaseError> {
    let (old, progress) = (change.required_definition(id)?, change.required_workflow(id)?);
    let has_failed = progress.steps.iter().any(|step| step.state.is_failure());
    // An edit stays in force until its retries have succeeded.
    if has_failed && progress.extension.retry_scope == RetryScope::Edit
        || change.history_row(owner)?.is_some_and(|run| run.extension.pending_edit.is_some())
    {
        return Ok(RetryScope::Edit);
    }
    // An update, or a job file at an earlier feature level, has left no pending edit.
    if Rule::EditedStepsAreRetried.applies_at(change.feature_level())
        && gaps::has_grown_group(&old, definition)
        && change.job(owner.job)?.is_some_and(|job| !job.spec.is_periodic())
    {
        return Ok(RetryScope::Edit);
    }
    let only_tolerated = Rule::RetriesReachNestedFailures.applies_at(change.feature_level())
        && !has_failed
        && progress.halt.is_none()
        && definition.steps.iter().all(|step| own_carry(step, (&old, &progress), choices) == Carry::Keep);
    Ok(if only_tolerated { RetryScope::ToleratedFailures } else { RetryScope::Failures })
}

/// Checks steps that an earlier execution returned against the revision that is to continue them, because an update
/// may have narrowed `may_spawn`.
pub(super) fn returned_steps_error(returned: &Workflow, spec: &JobSpec) -> Option<String> {
    let errors: Vec<String> = returned.check_returned(spec).err()?.iter().map(ToString::to_string).collect();
    Some(format!("the job no longer allows the steps that its execution returned: {}", errors.join("; ")))
}

fn choices_error(
    definition: &Workflow,
    (row, scope): (&WorkflowRow, RetryScope),
    steps: &StepChoices,
) -> Option<String> {
    if let Some(name) = steps.rerun.iter().chain(&steps.skip).find(|name| definition.position(name).is_none())
    {
        let known: Vec<&str> = definition.steps.iter().map(|step| step.name.as_str()).collect();
        return Some(format!("the workflow has no step {name}; its steps are {}", known.join(", ")));
    }
    if let Some(name) = steps.skip.iter().find(|name| steps.rerun.contains(name)) {
        return Some(format!("step {name} cannot be both rerun and skipped"));
    }
    // Skipping a successful group leaves out the steps that an edit has added to it.
    let can_gain_steps = |name: &StepName| {
        scope == RetryScope::Edit && step_of(definition, name).is_some_and(|step| step.workflow.is_some())
    };
    let has_succeeded = |name: &&StepName| {
        row.step(name).is_some_and(|step| step.state == StepState::Succeeded) && !can_gain_steps(name)
    };
    steps
        .skip
        .iter()
        .find(has_succeeded)
        .map(|name| format!("step {name} has succeeded, so it cannot be skipped"))
}

/// What a retry does with the progress of a step.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Carry {
    /// The step does not run again.
    Keep,
    /// The step keeps its successful children.
    Resume,
    /// The step starts from nothing.
    Reset,
}

/// Returns the progress with which `run` continues the workflow.
pub(crate) fn resumed_row(
    change: &mut Change<'_>,
    (run, id): (RunId, WorkflowId),
    definition: &Workflow,
    (choices, enabled): (&StepChoices, &[StepName]),
    (scope, preceding): (RetryScope, Preceding),
) -> Result<WorkflowRow, BaseError> {
    let (old, old_definition) = (change.required_workflow(id)?, change.required_definition(id)?);
    let mut carries = carries(change, (id, scope), definition, (choices, enabled))?;
    if preceding == Preceding::NewWork {
        cleanup::repeat_steps(definition, (&old, scope), &mut carries);
    }
    let mut row =
        WorkflowRow { run, started: change.now(), steps: Vec::new(), halt: None, ..WorkflowRow::clone(&old) };
    row.extension.retry_scope = scope;
    row.extension.outdated_slots.clear();
    row.extension.cleanup_slots.clear();
    let mut cleans_up = vec![false; carries.len()];
    if Rule::GraphEditsRepeatNoStep.applies_at(change.feature_level()) {
        row.extension.removed_steps = graph_edits::removed_steps(change, id, definition)?;
        let working = idle_groups::working_steps(change, (id, scope), (definition, &carries), &choices.skip)?;
        cleans_up = cleanup::groups_to_clean_up(definition, &old, (&carries, working), preceding);
    }
    for ((step, mut carry), cleans_up) in definition.steps.iter().zip(carries.iter().copied()).zip(cleans_up)
    {
        let is_outdated =
            !has_same_children(step, (&old_definition, &old)) || gets_new_items(step, definition, &carries);
        if cleans_up && !is_outdated {
            carry = Carry::Resume;
            row.extension.cleanup_slots.extend(old.step(&step.name).map(|row| row.slot));
        }
        let mut new = match (old.step(&step.name), carry) {
            (Some(old), Carry::Keep) => old.clone(),
            (Some(old), Carry::Resume) => StepRow {
                keeps_results: old.keeps_results && change.feature_level() >= COMPOSITION,
                total: old.total,
                created: old.created,
                succeeded: old.succeeded,
                items: old.items,
                batch: old.batch,
                bytes: old.bytes,
                ..StepRow::pending(step.name.clone(), old.slot)
            },
            (None, _) | (_, Carry::Reset) => {
                row.next_slot += 1;
                StepRow::pending(step.name.clone(), row.next_slot - 1)
            }
        };
        if change.feature_level() >= COMPOSITION && carry == Carry::Keep && is_outdated {
            row.extension.outdated_slots.push(new.slot);
        }
        if carry != Carry::Keep {
            row.extension.skip_decisions.remove(&new.slot);
        }
        // Skipping an approval grants it, which only the caller of this retry may do.
        let is_still_skipped = Rule::UnreachedSkipsAreKept.applies_at(change.feature_level())
            && old.step(&step.name).is_some_and(|row| row.skip && row.state == StepState::Blocked)
            && !choices.rerun.contains(&step.name)
            && !declares_approval(step);
        new.skip |= is_still_skipped || choices.skip.contains(&step.name);
        row.steps.push(new);
    }
    let is_used = |slot: &u32| row.steps.iter().any(|step| step.slot == *slot);
    row.extension.skip_decisions.retain(|slot, _| is_used(slot));
    row.extension.returned_approvers.retain(|slot, _| is_used(slot));
    // The rows of abandoned slots stay until the tree is removed, but no longer count towards its limit.
    let bytes = |row: &WorkflowRow| row.steps.iter().map(|step| step.bytes).sum::<u64>();
    change.release_tree_bytes(id.tree, bytes(&old) - bytes(&row))?;
    Ok(row)
}

/// Decides for each step of `definition` what it carries over. `enabled` names the skipped steps whose condition now holds.
pub(super) fn carries(
    change: &Change<'_>,
    (id, scope): (WorkflowId, RetryScope),
    definition: &Workflow,
    (choices, enabled): (&StepChoices, &[StepName]),
) -> Result<Vec<Carry>, BaseError> {
    let (old_definition, old_progress) = (change.required_definition(id)?, change.required_workflow(id)?);
    let old = (&*old_definition, &*old_progress);
    // A step has children if it ran in part before an earlier retry skipped it.
    let can_resume = |step: &Step| {
        Rule::EnabledStepsKeepProgress.applies_at(change.feature_level())
            && !choices.rerun.contains(&step.name)
            && old.1.step(&step.name).is_some_and(|row| row.created > 0)
            && has_same_children(step, old)
    };
    let carry = |step: &Step| match enabled.contains(&step.name) {
        true if can_resume(step) => Carry::Resume,
        true => Carry::Reset,
        false => own_carry(step, old, choices),
    };
    let mut carries: Vec<Carry> = definition.steps.iter().map(carry).collect();
    let has_failed = |step: &Step| old.1.step(&step.name).is_some_and(|row| row.state.is_failure());
    // The steps that followed a replaced outcome run again, so only the retry of a successful run replaces a tolerated failure.
    let is_edit = scope == RetryScope::Edit;
    let mut replaced: Vec<bool> = definition.steps.iter().map(|step| !is_edit && has_failed(step)).collect();
    if is_edit
        || change.feature_level() >= COMPOSITION
            && old.1.halt.is_none()
            && !old.1.steps.iter().any(|step| step.state.is_failure())
            && carries.iter().all(|carry| *carry == Carry::Keep)
    {
        let mut gaps = Gaps::new(scope);
        for (position, step) in definition.steps.iter().enumerate() {
            let Some((before, row)) = step_of(old.0, &step.name).zip(old.1.step(&step.name)) else {
                continue;
            };
            // More items would make the steps that have read them start from nothing.
            let has_read_items = definition.steps.iter().any(|reader| {
                reader.items_from() == Some(&step.name)
                    && old.1.step(&reader.name).is_some_and(|row| row.created > 0)
            });
            if carries[position] == Carry::Keep
                && !choices.skip.contains(&step.name)
                && !(is_edit && has_read_items && before == step)
                && gaps.in_step(change, id, (before, row), step)?
            {
                carries[position] = if has_same_children(step, old) { Carry::Resume } else { Carry::Reset };
                replaced[position] = !is_edit || has_read_items;
            }
        }
    }
    let predecessors = predecessor_positions(definition);
    let protected = if Rule::GraphEditsRepeatNoStep.applies_at(change.feature_level()) {
        graph_edits::protected_steps((definition, &predecessors), old, &choices.rerun, replaced)
    } else {
        vec![false; carries.len()]
    };
    // Any other step after one that runs starts from nothing, even if a protected step lies between them.
    let working = idle_groups::working_steps(change, (id, scope), (definition, &carries), &choices.skip)?;
    let affected = graph_edits::spread(working, &predecessors, |_, _| true);
    for (position, edges) in predecessors.iter().enumerate() {
        if !protected[position] && edges.iter().any(|before| affected[*before]) {
            carries[position] = Carry::Reset;
        }
    }
    for (position, step) in definition.steps.iter().enumerate() {
        if carries[position] == Carry::Resume && gets_new_items(step, definition, &carries) {
            carries[position] = Carry::Reset;
        }
    }
    Ok(carries)
}

/// Returns for each step the positions of its direct predecessors.
pub(super) fn predecessor_positions(definition: &Workflow) -> Vec<Vec<usize>> {
    let positions = |step: &Step| step.predecessors().filter_map(|name| definition.position(name)).collect();
    definition.steps.iter().map(positions).collect()
}

/// Whether the source of the step's items runs again, so that its stored children no longer match them.
fn gets_new_items(step: &Step, definition: &Workflow, carries: &[Carry]) -> bool {
    step.items_from()
        .and_then(|source| definition.position(source))
        .is_some_and(|at| carries[at] != Carry::Keep)
}

/// Whether the stored children of a step are those that it now describes, so that it can continue with them.
fn has_same_children(step: &Step, (old_definition, old): (&Workflow, &WorkflowRow)) -> bool {
    old_definition.position(&step.name).is_some_and(|position| {
        old_definition.steps[position].fan_out.children == step.fan_out.children
            && !old.extension.outdated_slots.contains(&old.steps[position].slot)
    })
}

/// Decides what a step carries over, provided that none of its predecessors runs again.
fn own_carry(step: &Step, (old_definition, old): (&Workflow, &WorkflowRow), choices: &StepChoices) -> Carry {
    let Some(position) = old_definition.position(&step.name).filter(|_| !choices.rerun.contains(&step.name))
    else {
        return Carry::Reset;
    };
    match old.steps[position].state {
        StepState::Succeeded | StepState::Skipped => Carry::Keep,
        StepState::FailureIgnored if step.optional => Carry::Keep,
        // A newer revision may have changed the condition.
        StepState::ConditionUnmet if old_definition.steps[position].has_sources_of(step) => Carry::Keep,
        StepState::NotNeeded if old_definition.steps[position].when == step.when => Carry::Keep,
        _ if has_same_children(step, (old_definition, old)) => Carry::Resume,
        _ => Carry::Reset,
    }
}
