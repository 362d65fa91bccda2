//! Keeps a retry from using an approval that was granted for other work than the newest revision describes, and
//! from passing over a nested step that this revision enables.

use raftsman_domain::{JobSpec, RunId, Step, Workflow};

use super::enabled_steps::{declares_approval, has_enabled_step, newly_enabled};
use super::retry::{Carry, carries, scope};
use crate::ReadRows;
use crate::rules::work::changed_work;
use crate::schema::level::COMPOSITION;
use crate::schema::row::FinalState;
use crate::schema::workflow::{RetryScope, StepChoices, StepRow, StepState, WorkflowId, WorkflowRow};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// The children that one command searches for granted approvals. Beyond it, a declared approval counts as granted.
const CHILDREN_MAX: usize = 4096;
/// The consecutive retries whose work one command compares. Beyond them, the work counts as changed.
const RETRIES_MAX: usize = 32;

/// The state of a search for granted approvals.
struct Search {
    children_left: usize,
    /// Whether executions can return steps, whose approvals no definition shows.
    may_spawn: bool,
    /// Whether the retry can continue successful children.
    reopens_children: bool,
}

/// Returns the choices with which a retry continues the steps of `owner`, or the reason why an operator must choose.
///
/// An outdated approval is requested again if that repeats no successful work. Skipping it confirms it instead.
pub(crate) fn choices(
    change: &Change<'_>,
    owner: RunId,
    spec: &JobSpec,
    given: &StepChoices,
) -> Result<Result<StepChoices, String>, BaseError> {
    let mut choices = given.clone();
    let Some(id) = tree_with_other_work(change, owner, spec, given)? else { return Ok(Ok(choices)) };
    let (row, old) = (change.required_workflow(id)?, change.required_definition(id)?);
    let definition = spec.definition().unwrap_or_else(|| old.clone());
    let scope = scope(change, (owner, id), &definition, given)?;
    let (may_spawn, reopens_children) = (can_return_steps(spec, &old), scope != RetryScope::Failures);
    let mut search = Search { children_left: CHILDREN_MAX, may_spawn, reopens_children };
    let is_done = done_work(spec, &definition, (&old, &row));
    let overrides = change.history_row(owner)?.and_then(|run| run.extension.overrides.clone());
    let overridden = overrides.map(|overrides| overrides.applied_to(spec));
    let (job, mut children_left) = (overridden.as_ref().unwrap_or(spec), CHILDREN_MAX);
    // An approval also releases the skipped steps that the new params enable.
    let carries = carries(change, (id, scope), &definition, (given, &newly_enabled(&definition, &row, job)))?;
    for (position, step) in definition.steps.iter().enumerate() {
        let name = &step.name;
        let Some(before) = old.position(name).filter(|_| carries[position] != Carry::Reset) else { continue };
        if given.skip.contains(name) && carries[position] != Carry::Keep {
            continue;
        }
        let affected = with_successors(&definition, position);
        let releases_work = affected[1..].iter().any(|later| carries[*later] != Carry::Keep);
        let earlier = &row.steps[before];
        let is_outdated = (releases_work || carries[position] != Carry::Keep)
            && has_approval(change, (id, &old.steps[before], earlier), releases_work, &mut search)?;
        // The retry of an edit runs the steps that the edit has enabled.
        let runs_enabled = scope == RetryScope::Edit && carries[position] == Carry::Resume;
        if !is_outdated
            && (runs_enabled || !has_enabled_step(change, (id, step, earlier), job, &mut children_left)?)
        {
            continue;
        }
        let has_done_work = |at: &usize| carries[*at] != Carry::Reset && is_done[*at];
        if given.skip.contains(name) {
            choices.skip.retain(|skipped| skipped != name);
        } else if !affected.iter().any(has_done_work) {
            choices.rerun.push(name.clone());
        } else {
            return Ok(Err(choice_text((owner, step), carries[position], is_outdated)));
        }
    }
    Ok(Ok(choices))
}

fn choice_text((owner, step): (RunId, &Step), carry: Carry, is_outdated: bool) -> String {
    let name = &step.name;
    let (problem, effect) = if is_outdated {
        ("has changed since the approval in", "confirm the approval for the new revision")
    } else {
        ("now enables a step that did not run in", "continue without the enabled step")
    };
    let alternative = match carry {
        Carry::Keep => format!("`--skip {name}` to {effect}"),
        Carry::Resume | Carry::Reset => "roll the job back".to_owned(),
    };
    format!(
        "the job {problem} step {name} of run {owner}; retry with `--rerun {name}` to repeat that step and all later \
         ones, or {alternative}"
    )
}

/// Returns the steps of `owner`, unless its revision is known to describe the same work as `spec`.
///
/// A retry keeps an outdated approval whose later steps have all succeeded. Before successful steps are repeated, the runs
/// that `owner` continued must therefore have the same work too.
fn tree_with_other_work(
    change: &Change<'_>,
    owner: RunId,
    spec: &JobSpec,
    given: &StepChoices,
) -> Result<Option<WorkflowId>, BaseError> {
    if change.feature_level() < COMPOSITION {
        return Ok(None);
    }
    let (Some(mut run), Some(job)) = (change.history_row(owner)?, change.job(owner.job)?) else {
        return Ok(None);
    };
    let checks_earlier_runs =
        job.revision > 1 && (!given.rerun.is_empty() || run.final_state == FinalState::Succeeded);
    for _ in 0..RETRIES_MAX {
        let is_same = run.revision == job.revision
            || (change.rows_before().revision(owner.job, run.revision + 1)?)
                .is_some_and(|next| changed_work(change.feature_level(), &next.previous, spec).is_empty());
        if !is_same {
            break;
        }
        let Some(number) = run.extension.resumes.filter(|_| checks_earlier_runs) else { return Ok(None) };
        let Some(earlier) = change.history_row(RunId { number, ..owner })? else { break };
        run = earlier;
    }
    change.tree_owned_by(owner)
}

/// Returns the position of a step, followed by those of the steps that depend on it.
pub(super) fn with_successors(definition: &Workflow, position: usize) -> Vec<usize> {
    let (mut found, mut next) = (vec![position], 0);
    while let Some(name) = found.get(next).map(|at| &definition.steps[*at].name) {
        for (at, step) in definition.steps.iter().enumerate() {
            if step.predecessors().any(|before| before == name) && !found.contains(&at) {
                found.push(at);
            }
        }
        next += 1;
    }
    found
}

/// Returns for each step of `definition` whether it may have executed something successfully. A child with steps of its
/// own counts even if it failed, because some of those steps may have succeeded.
pub(super) fn done_work(
    spec: &JobSpec,
    definition: &Workflow,
    (old, progress): (&Workflow, &WorkflowRow),
) -> Vec<bool> {
    let may_spawn = can_return_steps(spec, old);
    let is_done = |step: &Step| {
        let may_have_steps = may_spawn || step.workflow.is_some();
        let row = progress.step(&step.name);
        executes(step) && row.is_some_and(|row| row.succeeded > 0 || may_have_steps && row.created > 0)
    };
    definition.steps.iter().map(is_done).collect()
}

fn can_return_steps(spec: &JobSpec, old: &Workflow) -> bool {
    !spec.extension.may_spawn.is_empty() || old.all_steps().iter().any(|step| !step.may_spawn.is_empty())
}

fn executes(step: &Step) -> bool {
    step.workflow.as_ref().map_or(step.kind.is_some(), |nested| nested.steps.iter().any(executes))
}

/// Whether the step is or contains a granted approval that still has an effect. That of a successful child has one only
/// if it releases later work. An operator who skips a step grants its approvals.
fn has_approval(
    change: &Change<'_>,
    (id, step, row): (WorkflowId, &Step, &StepRow),
    releases_work: bool,
    search: &mut Search,
) -> Result<bool, BaseError> {
    let is_skipped = row.state == StepState::Skipped;
    // A step with unfinished work of its own asks again when it resumes.
    let is_granted = step.approval && row.succeeded > 0 && (step.only_waits() || row.state.is_success());
    if releases_work && (is_granted || is_skipped && declares_approval(step)) {
        return Ok(true);
    }
    let is_declared = step.workflow.as_ref().is_some_and(|nested| nested.steps.iter().any(declares_approval));
    if step.only_waits() || !(is_declared || search.may_spawn) {
        return Ok(false);
    }
    for index in 0..row.created {
        let Some(rest) = search.children_left.checked_sub(1) else { return Ok(is_declared) };
        search.children_left = rest;
        let child = change.required_child(id, row.slot, index)?;
        let node = child.end.as_ref().and_then(|end| end.node);
        let has_effect = releases_work || search.reopens_children || !child.has_succeeded();
        let Some(node) = node.filter(|_| has_effect) else { continue };
        let id = WorkflowId { node, ..id };
        for (step, row) in
            change.required_definition(id)?.steps.iter().zip(&change.required_workflow(id)?.steps)
        {
            if is_skipped && declares_approval(step) || has_approval(change, (id, step, row), true, search)? {
                return Ok(true);
            }
        }
    }
    Ok(false)
}
