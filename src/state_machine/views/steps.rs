//! Reads the steps of a workflow for display.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use raftsman_domain::{RunId, Workflow};

use crate::ReadRows;
use crate::rules::job_view::JobView;
use crate::rules::runs::{RunState, RunView};
use crate::rules::steps::{ChildOutcome, ChildView};
use crate::schema::row::ActiveRun;
use crate::schema::workflow::{ChildLink, ReplacedStep, WorkflowId, WorkflowRow};
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;

/// The steps of a run.
#[derive(Clone, Debug)]
pub struct StepsView {
    pub definition: Arc<Workflow>,
    /// `None` until the run has started its steps.
    pub progress: Option<(WorkflowId, Arc<WorkflowRow>)>,
}

impl ReplacedStep {
    pub fn child_view(&self) -> Option<ChildView> {
        let (index, mut row) = self.child.clone()?;
        row.extension.decision = self.decision.clone().map(Box::new);
        Some(ChildView { index, row: Arc::new(row), active: None })
    }
}

impl RunView {
    /// The steps that a retry of this run has started again, as they ended in this run.
    pub fn replaced_steps(&self) -> &[ReplacedStep] {
        match &self.state {
            RunState::Active(_) => &[],
            RunState::Ended(row) => row.extension.replaced_steps.as_deref().map_or(&[], Vec::as_slice),
        }
    }
}

impl Rows<'_> {
    /// Returns the steps of a run, or those of the job if it has no run. It returns `None` if the run is not a
    /// workflow, or if its steps have expired.
    ///
    /// # Errors
    /// Fails if the disk fails, as do all other reads in this file.
    pub fn steps_of(&self, job: &JobView, run: Option<&RunView>) -> Result<Option<StepsView>, BaseError> {
        if let Some(id) = run.and_then(RunView::workflow) {
            return self.started_steps(id);
        }
        let definition = match run.map(|run| (run.id, &run.state)) {
            Some((id, RunState::Active(active))) => {
                self.spec_of(id, active)?.and_then(|spec| spec.definition())
            }
            // The run was executed, so it belongs to a revision without steps.
            Some((_, RunState::Ended(row))) if row.executions > 0 => None,
            Some((_, RunState::Ended(_))) | None => job.row.spec.definition(),
        };
        Ok(definition.map(|definition| StepsView { definition, progress: None }))
    }

    pub fn started_steps(&self, id: WorkflowId) -> Result<Option<StepsView>, BaseError> {
        let rows = self.definition(id)?.zip(self.workflow(id)?);
        Ok(rows.map(|(definition, row)| StepsView { definition, progress: Some((id, row)) }))
    }

    /// Returns the steps that an active child belongs to, and the position of its own step among them.
    pub fn step_of_child(&self, link: &ChildLink) -> Result<Option<(StepsView, usize)>, BaseError> {
        Ok(self.started_steps(link.workflow)?.and_then(|steps| {
            let position = steps.progress.as_ref()?.1.steps.iter().position(|step| step.slot == link.slot)?;
            Some((steps, position))
        }))
    }

    /// Returns the nearest ancestor of a child whose job is suspended.
    pub fn suspended_ancestor(&self, child: &ActiveRun) -> Result<Option<RunId>, BaseError> {
        let mut next = child.extension.child.as_ref().map(|link| link.parent);
        while let Some(run) = next {
            let Some(active) = self.active_run(run)? else { break };
            if !active.despite_suspend && self.job(run.job)?.is_some_and(|job| job.suspended.is_some()) {
                return Ok(Some(run));
            }
            next = active.extension.child.as_ref().map(|link| link.parent);
        }
        Ok(None)
    }

    /// Returns the child that made a finished workflow fail: the first unsuccessful child of the step that failed first
    /// or, if that child has failed steps of its own, the child that made it fail. After a timeout, it is a child that
    /// the timeout interrupted.
    pub fn failed_descendant(&self, run: RunId) -> Result<Option<RunId>, BaseError> {
        let (mut next, mut found) = (self.tree_owner(run)?, None);
        while let Some(id) = next
            && let Some(workflow) = self.workflow(id)?
            && let Some(step) = workflow.timed_out_step().or_else(|| workflow.first_failed_step())
            && let Some(child) = self.step_children((id, step), Some(ChildOutcome::Failed), 0, 1)?.rows.pop()
        {
            next = child.row.end.as_ref().and_then(|end| end.node).map(|node| WorkflowId { node, ..id });
            found = Some(child.run());
        }
        Ok(found)
    }

    /// Returns the first active child of each step, by slot. `oldest` holds the workflow's oldest active children.
    /// A step that has none among them is represented by one of its most recent children.
    pub fn first_active_children(
        &self,
        (id, workflow): (WorkflowId, &WorkflowRow),
        oldest: &[RunId],
    ) -> Result<BTreeMap<u32, ChildView>, BaseError> {
        let running = || workflow.steps.iter().filter(|step| step.active > 0);
        let mut wanted: BTreeSet<u32> =
            running().filter(|step| step.next > 1).map(|step| step.slot).collect();
        let mut first_indexes = BTreeMap::new();
        for run in oldest {
            if wanted.is_empty() {
                break;
            }
            let link = self.active_run(*run)?.and_then(|active| active.extension.child.clone());
            if let Some(link) = link.filter(|link| link.workflow == id && wanted.remove(&link.slot)) {
                first_indexes.insert(link.slot, link.index);
            }
        }
        let mut children = BTreeMap::new();
        for step in running() {
            let first =
                first_indexes.get(&step.slot).copied().unwrap_or(step.next.saturating_sub(step.active));
            let child = self.step_children((id, step), Some(ChildOutcome::Active), first, 1)?.rows.pop();
            children.extend(child.map(|child| (step.slot, child)));
        }
        Ok(children)
    }
}
