//! Reads the inputs of a child: the states and results of the children of the steps that precede it.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use raftsman_domain::{JobId, RunId, Step, StepName, Workflow};

use crate::ReadRows;
use crate::rules::runs::Page;
use crate::rules::step_output::ResultStep;
use crate::rules::steps::{ChildView, PAGE_BYTES};
use crate::schema::level;
use crate::schema::row::FinalState;
use crate::schema::workflow::{
    ChildEnd, ChildExtension, ChildLink, ChildRow, StepRow, StepState, WorkflowId, WorkflowRow,
};
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;
use crate::views::steps::StepsView;

/// The position of a step in its definition, and the index of one of its children.
pub type InputCursor = (usize, u32);

/// The step whose predecessors are the inputs of a child.
#[derive(Clone, Debug)]
pub struct InputScope {
    id: WorkflowId,
    definition: Arc<Workflow>,
    progress: Arc<WorkflowRow>,
    position: usize,
    crosses_groups: bool,
    shows_blocked_steps: bool,
}

impl InputScope {
    pub fn step(&self) -> &Step {
        &self.definition.steps[self.position]
    }

    /// The run that the step belongs to.
    pub fn run(&self) -> RunId {
        self.progress.run
    }

    /// Whether the step has the named predecessor or, without a name, any predecessor.
    pub fn has_predecessor(&self, only: Option<&StepName>) -> bool {
        self.step().predecessors().any(|name| only.is_none_or(|only| only == name))
    }

    /// Returns a further input for a step that did not succeed, if none of its children shows that.
    fn placeholder(&self, step: &StepRow) -> Option<ChildView> {
        if !self.shows_blocked_steps || !step.state.is_failure() || step.failed > 0 {
            return None;
        }
        let (final_state, error) = match (step.state, self.progress.first_failed_step()) {
            (StepState::Failed, _) => (FinalState::Failed, step.error.clone()),
            (_, Some(failed)) => {
                (FinalState::Cancelled, format!("the step was blocked after step {} failed", failed.name))
            }
            (_, None) => {
                (FinalState::Cancelled, "the step was blocked, because its workflow was stopped".to_owned())
            }
        };
        let at = step.ended?;
        let end = Some(ChildEnd { at, final_state, result: Bytes::new(), error, items: None, node: None });
        let row = ChildRow {
            job: JobId::default(),
            key: String::new(),
            created: at,
            end,
            extension: ChildExtension::default(),
        };
        Some(ChildView { index: step.created, row: Arc::new(row), active: None })
    }
}

impl Rows<'_> {
    /// Returns the child's own step or, if that lacks the wanted predecessors, the nearest enclosing step that has them.
    ///
    /// # Errors
    /// Fails if the disk fails, as do all other reads in this file.
    pub fn input_scope(
        &self,
        link: &ChildLink,
        feature_level: u32,
        only: Option<&StepName>,
    ) -> Result<Option<InputScope>, BaseError> {
        let Some((StepsView { definition, progress: Some((id, progress)) }, position)) =
            self.step_of_child(link)?
        else {
            return Ok(None);
        };
        // The pages of one list can come from different JobTrackers, so all of them change the rules together.
        let crosses_groups = feature_level >= level::COMPOSITION;
        let shows_blocked_steps = level::Rule::BlockedStepsAreInputs.applies_at(feature_level);
        let own = InputScope { id, definition, progress, position, crosses_groups, shows_blocked_steps };
        if crosses_groups
            && !own.has_predecessor(only)
            && let Some(outer) =
                self.active_run(link.parent)?.and_then(|parent| parent.extension.child.clone())
            && let Some(outer) = self.input_scope(&outer, feature_level, only)?
            && outer.has_predecessor(only)
        {
            return Ok(Some(outer));
        }
        Ok(Some(own))
    }

    /// Returns a page of the children of the scope's predecessors, in the order of the definition. `only` selects one
    /// predecessor.
    pub fn inputs(
        &self,
        scope: &InputScope,
        only: Option<&StepName>,
        first: InputCursor,
        limit: usize,
    ) -> Result<Page<(StepName, ChildView), InputCursor>, BaseError> {
        let mut page = Page { rows: Vec::new(), next: None };
        let wanted: BTreeSet<&StepName> =
            scope.step().predecessors().filter(|name| only.is_none_or(|only| only == *name)).collect();
        let mut bytes = 0;
        for (source, step) in scope.progress.steps.iter().enumerate().skip(first.0) {
            if !wanted.contains(&step.name) {
                continue;
            }
            let from = if source == first.0 { first.1 } else { 0 };
            let placeholder = scope.placeholder(step);
            let (id, row) = if placeholder.is_some() {
                (scope.id, step.clone())
            } else {
                self.input_step(scope, source)?
            };
            let children = self.step_children((id, &row), None, from, limit - page.rows.len())?;
            for mut child in children.rows.into_iter().chain(placeholder.filter(|_| children.next.is_none()))
            {
                if bytes >= PAGE_BYTES || page.rows.len() >= limit {
                    page.next = Some((source, child.index));
                    return Ok(page);
                }
                if scope.crosses_groups {
                    self.show_ignored_failure(id, &mut child)?;
                }
                bytes += child.bytes();
                page.rows.push((step.name.clone(), child));
            }
            if let Some(index) = children.next {
                page.next = Some((source, index));
                break;
            }
        }
        Ok(page)
    }

    /// Marks a successful group as failed if its result is missing because an optional step failed.
    fn show_ignored_failure(&self, id: WorkflowId, child: &mut ChildView) -> Result<(), BaseError> {
        if child.row.has_succeeded()
            && child.row.end.as_ref().is_some_and(|end| end.result.is_empty())
            && let Some(inner) = ResultStep::within(self, id, &child.row)?
            && inner.row.state == StepState::FailureIgnored
            && let Some(end) = &mut Arc::make_mut(&mut child.row).end
        {
            end.final_state = FinalState::Failed;
            end.error = format!("step {} failed: {}", inner.path, inner.row.error);
        }
        Ok(())
    }

    /// Returns the step whose children represent the predecessor at `position`.
    fn input_step(&self, scope: &InputScope, position: usize) -> Result<(WorkflowId, StepRow), BaseError> {
        let row = &scope.progress.steps[position];
        if scope.crosses_groups {
            let inner = ResultStep::of(self, scope.id, (&scope.definition.steps[position], row))?;
            // A group that failed in a different step represents itself, so that the failure remains visible.
            let has_same_outcome = row.state == StepState::Succeeded
                || inner.row.state == StepState::Failed && inner.row.failed > 0;
            if has_same_outcome && !inner.row.has_discarded_results() {
                return Ok((inner.workflow, inner.row));
            }
        }
        Ok((scope.id, row.clone()))
    }
}
