//! Lists the steps of a run, by resuming its progress in the overlay as the run itself will.

use raftsman_domain::{Children, JobSpec, RunId, Step, When, Workflow};

use super::lost_work::LostWork;
use super::{Plan, PlanEffect, Work};
use crate::ReadRows;
use crate::lifecycle::workflow::graph_edits::cleanup::Preceding;
use crate::lifecycle::workflow::retry::gaps::Gaps;
use crate::lifecycle::workflow::{enabled_steps, retry};
use crate::rules::work::step_edits::step_of;
use crate::schema::workflow::{RetryScope, StepChoices, StepRow, StepState, WorkflowId};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// The children that one plan examines for unknown outcomes and partial work.
pub(super) const CHILDREN_MAX: u32 = 4096;

/// The steps of the run whose work is done again.
#[derive(Clone, Copy)]
pub(super) struct Earlier<'a> {
    pub(super) id: WorkflowId,
    /// `None` if the new run starts from nothing.
    pub(super) resumed_with: Option<&'a StepChoices>,
    pub(super) scope: RetryScope,
    pub(super) preceding: Preceding,
}

pub(super) struct StepPlanner<'a> {
    plan: &'a mut Plan,
    run: RunId,
    /// The effect of work that the earlier run has not done. Another run may have.
    unfinished: PlanEffect,
    children_left: u32,
    /// Whether the earlier run has an unknown outcome. It is retained for longer than the child that caused it.
    pub(super) has_unknown_outcome: bool,
    /// The steps that repeat their work, except for cleanup.
    pub(super) repeated: Vec<String>,
    /// The steps that run again after an unknown outcome.
    pub(super) in_doubt: Vec<String>,
    /// The new steps that may be other names for removed steps which have done work.
    pub(super) renamed: Vec<String>,
}

impl<'a> StepPlanner<'a> {
    pub(super) fn new(plan: &'a mut Plan, run: RunId, unfinished: PlanEffect) -> StepPlanner<'a> {
        StepPlanner {
            plan,
            run,
            unfinished,
            children_left: CHILDREN_MAX,
            has_unknown_outcome: false,
            repeated: Vec::new(),
            in_doubt: Vec::new(),
            renamed: Vec::new(),
        }
    }

    pub(super) fn add(
        &mut self,
        change: &mut Change<'_>,
        (job, definition): (&JobSpec, &Workflow),
        earlier: Option<Earlier<'_>>,
        parent: &Work,
    ) -> Result<(), BaseError> {
        let rows = change.rows_before();
        let old = earlier.map(|it| rows.workflow(it.id)).transpose()?.flatten();
        let resumed = match (earlier, &old) {
            (Some(Earlier { id, resumed_with: Some(choices), scope, preceding }), Some(old)) => {
                let enabled = enabled_steps::newly_enabled(definition, old, job);
                Some(retry::resumed_row(
                    change,
                    (self.run, id),
                    definition,
                    (choices, &enabled),
                    (scope, preceding),
                )?)
            }
            _ => None,
        };
        let path =
            |name| if parent.step.is_empty() { format!("{name}") } else { format!("{}/{name}", parent.step) };
        let mut has_removed_work = false;
        if let Some((earlier, old)) = earlier.zip(old.as_ref()) {
            for row in old.steps.iter().filter(|row| definition.position(&row.name).is_none()) {
                let children = self.unsuccessful_children(change, earlier.id, row)?;
                has_removed_work |= row.succeeded > 0 || children.have_partial_work || children.are_in_doubt;
            }
        }
        let removed_earlier = old.as_ref().map_or(&[][..], |row| &row.extension.removed_steps);
        for step in &definition.steps {
            let first_item = self.plan.items.len();
            let new = resumed.as_ref().and_then(|row| row.step(&step.name));
            let old = earlier.map(|it| it.id).zip(old.as_ref().and_then(|row| row.step(&step.name)));
            let conditional = parent.conditional || is_conditional(definition, step);
            let count = new.and_then(|row| row.total).unwrap_or(declared_children(step));
            let work = Work { step: path(&step.name), count, conditional, ..parent.clone() };
            let continues = new.zip(old).is_some_and(|(new, (_, old))| new.slot == old.slot);
            if new.is_some_and(|row| row.state.has_ended()) {
                self.plan.items.push((PlanEffect::Keep, Work { conditional: false, ..work }));
            } else if new.is_some_and(|row| row.skip) {
                self.plan.items.push((PlanEffect::Drop, Work { conditional: false, ..work }));
            } else if let Some(nested) = step.workflow.as_ref().filter(|_| step.has_one_child()) {
                let child = old.map(|(id, row)| rows.child(id, row.slot, 0)).transpose()?.flatten();
                let scope = earlier.map_or(RetryScope::Failures, |it| it.scope);
                let continued = resumed.as_ref().zip(new).filter(|_| continues);
                if let (Some((id, _)), Some(child), Some((row, new))) = (old, &child, continued)
                    && child.has_succeeded()
                    && !Gaps::new(scope).reopens(change, (id, row), (step, new.slot), child)?
                {
                    self.plan.items.push((PlanEffect::Keep, work));
                    continue;
                }
                let cleans_up =
                    continued.is_some_and(|(row, new)| row.extension.cleanup_slots.contains(&new.slot));
                let preceding = if cleans_up { Preceding::NewWork } else { Preceding::Nothing };
                let none = StepChoices::default();
                let inner = old.zip(child).and_then(|((id, _), child)| child.steps_in(id));
                let inner = inner.map(|id| Earlier {
                    id,
                    resumed_with: continues.then_some(&none),
                    scope,
                    preceding,
                });
                let repeated = self.repeated.len();
                self.add(change, (&step.child_spec(job, change.now()), nested), inner, &work)?;
                if step.when != When::Success {
                    self.repeated.truncate(repeated);
                }
            } else {
                self.add_children(change, step, (old, new.filter(|_| continues)), work)?;
            }
            let is_restored = removed_earlier.contains(&step.name);
            if (is_restored || has_removed_work)
                && old.is_none()
                && step.when == When::Success
                && self.plan.doubt_from(first_item)
            {
                let steps = if is_restored { &mut self.repeated } else { &mut self.renamed };
                steps.push(path(&step.name));
            }
        }
        for row in old.iter().flat_map(|old| &old.steps) {
            if row.state.is_failure() && definition.position(&row.name).is_none() {
                self.plan.items.push((PlanEffect::Drop, Work { step: path(&row.name), ..parent.clone() }));
            }
        }
        Ok(())
    }

    /// Adds a step that runs. `continued` is its new progress, if it keeps its successful children.
    fn add_children(
        &mut self,
        change: &Change<'_>,
        step: &Step,
        (old, continued): (Option<(WorkflowId, &StepRow)>, Option<&StepRow>),
        mut work: Work,
    ) -> Result<(), BaseError> {
        let mut effect = self.unfinished;
        if let Some(row) = continued.filter(|row| row.succeeded > 0) {
            self.plan.items.push((PlanEffect::Keep, Work { count: row.succeeded, ..work.clone() }));
            work.count = work.count.saturating_sub(row.succeeded);
        }
        if let Some((id, row)) = old.filter(|_| !step.only_waits()) {
            let children = self.unsuccessful_children(change, id, row)?;
            children.lost.warn_if_executing(self.plan);
            let has_late_success = children.lost.has_succeeded && step.when == When::Success;
            if children.are_in_doubt && !has_late_success {
                effect = PlanEffect::MayRepeat;
                self.in_doubt.push(work.step.clone());
            }
            if has_late_success || continued.is_none() && (row.succeeded > 0 || children.have_partial_work) {
                effect = PlanEffect::Repeat;
                self.repeated.extend((step.when == When::Success).then(|| work.step.clone()));
            }
        }
        self.plan.items.push((effect, work));
        Ok(())
    }

    fn unsuccessful_children(
        &mut self,
        change: &Change<'_>,
        id: WorkflowId,
        row: &StepRow,
    ) -> Result<UnsuccessfulChildren, BaseError> {
        let (rows, mut found) = (change.rows_before(), UnsuccessfulChildren::default());
        let count = if row.succeeded < row.created { row.created.min(self.children_left) } else { 0 };
        self.children_left -= count;
        for index in 0..count {
            if let Some(child) = rows.child(id, row.slot, index)?.filter(|child| !child.has_succeeded()) {
                found.are_in_doubt =
                    found.are_in_doubt || rows.is_child_in_doubt(&child)?.unwrap_or(self.has_unknown_outcome);
                found.have_partial_work =
                    found.have_partial_work || rows.child_has_partial_work(id, &child)?;
                found.lost.add_child(change, id, &child, &mut self.children_left)?;
            }
        }
        Ok(found)
    }
}

/// Lists what the retry after a running workflow may run of the steps `new`. That depends on how the run ends.
pub(super) fn add_edited_steps(
    change: &Change<'_>,
    plan: &mut Plan,
    (run, id): (RunId, WorkflowId),
    new: &Workflow,
) -> Result<(), BaseError> {
    let (old, progress, has_failure) =
        (change.required_definition(id)?, change.required_workflow(id)?, has_failure(change, run)?);
    for step in &new.steps {
        let is_open =
            has_failure && progress.step(&step.name).is_some_and(|row| row.state != StepState::Succeeded);
        add_gained(plan, step.name.to_string(), step_of(&old, &step.name).filter(|_| !is_open), step);
    }
    Ok(())
}

fn add_gained(plan: &mut Plan, path: String, old: Option<&Step>, new: &Step) {
    let Some(old) = old.filter(|_| new.when == When::Success) else {
        let work = Work { step: path, count: declared_children(new), conditional: true, ..Work::default() };
        return plan.items.push((PlanEffect::Run, work));
    };
    for (before, after) in old.workflow.iter().zip(&new.workflow) {
        for step in &after.steps {
            add_gained(plan, format!("{path}/{}", step.name), step_of(before, &step.name), step);
        }
    }
}

/// Whether a child has failed in a running workflow, or in one of its running groups.
fn has_failure(change: &Change<'_>, run: RunId) -> Result<bool, BaseError> {
    let Some(id) = change.active_run(run)?.and_then(|live| live.extension.workflow) else { return Ok(false) };
    let mut found =
        change.required_workflow(id)?.steps.iter().any(|row| row.failed > 0 || row.state.is_failure());
    for child in
        change.indexes().workflows().children_after(run, RunId::default()).take(CHILDREN_MAX as usize)
    {
        found = found || has_failure(change, child)?;
    }
    Ok(found)
}

#[derive(Default)]
struct UnsuccessfulChildren {
    are_in_doubt: bool,
    have_partial_work: bool,
    lost: LostWork,
}

fn declared_children(step: &Step) -> u32 {
    match &step.fan_out.children {
        Children::One => 1,
        Children::Shards(count) => *count,
        Children::PlannedTimes(times) => u32::try_from(times.len()).unwrap_or(u32::MAX),
        Children::AutoShards | Children::Broadcast | Children::ItemsFrom(_) | Children::EachItem => 0,
    }
}

/// Whether the step has a condition, or takes its input from a step that has one.
fn is_conditional<'a>(definition: &'a Workflow, step: &'a Step) -> bool {
    let source = |step: &&'a Step| {
        let name = step.payload_from.as_ref().or(step.items_from())?;
        Some(&definition.steps[definition.position(name)?])
    };
    let mut sources = std::iter::successors(Some(step), source).take(definition.steps.len());
    sources.any(|step| step.when == When::Failure || step.only_if.is_some())
}
