//! Recognises unsuccessful runs that have nevertheless done some of their work.

use raftsman_domain::{RunId, Step, When};

use crate::ReadRows;
use crate::schema::checkpoint::StoreId;
use crate::schema::workflow::{ChildRow, StepRow, WorkflowId};
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;

impl Rows<'_> {
    /// Whether a run has checkpoints, or steps other than cleanup that have succeeded. A fan-out of groups counts once it has started.
    pub(crate) fn has_partial_work(
        &self,
        steps: Option<WorkflowId>,
        store: Option<StoreId>,
    ) -> Result<bool, BaseError> {
        if self.checkpoint_count(store)? > 0 {
            return Ok(true);
        }
        let Some(id) = steps else { return Ok(false) };
        let Some((definition, progress)) = self.definition(id)?.zip(self.workflow(id)?) else {
            return Ok(false);
        };
        for (step, row) in definition.steps.iter().zip(&progress.steps) {
            if self.step_has_partial_work(id, step, row)? {
                return Ok(true);
            }
        }
        Ok(progress.returned.is_some())
    }

    pub(crate) fn step_has_partial_work(
        &self,
        id: WorkflowId,
        step: &Step,
        row: &StepRow,
    ) -> Result<bool, BaseError> {
        if step.when != When::Success || step.only_waits() || row.created == 0 {
            return Ok(false);
        }
        if row.succeeded > 0 || row.created > 1 && step.workflow.is_some() {
            return Ok(true);
        }
        self.child(id, row.slot, 0)?.map_or(Ok(false), |child| self.child_has_partial_work(id, &child))
    }

    pub(crate) fn child_has_partial_work(
        &self,
        parent: WorkflowId,
        child: &ChildRow,
    ) -> Result<bool, BaseError> {
        self.has_partial_work(child.steps_in(parent), child.store_in(parent))
    }

    pub(crate) fn checkpoint_count(&self, store: Option<StoreId>) -> Result<u32, BaseError> {
        Ok(store.map(|id| self.store(id)).transpose()?.flatten().map_or(0, |row| row.names))
    }

    /// Whether the child's run has an unknown outcome, or `None` if it is no longer retained.
    pub(crate) fn is_child_in_doubt(&self, child: &ChildRow) -> Result<Option<bool>, BaseError> {
        let run = self.history_row(RunId { job: child.job, number: 0 })?;
        Ok(run.map(|run| run.extension.outcome_unknown))
    }
}

impl ChildRow {
    /// The steps of a child that has ended.
    pub(crate) fn steps_in(&self, parent: WorkflowId) -> Option<WorkflowId> {
        Some(WorkflowId { node: self.end.as_ref()?.node?, ..parent })
    }

    /// The checkpoints of a child that has ended.
    pub(crate) fn store_in(&self, parent: WorkflowId) -> Option<StoreId> {
        Some(StoreId { tree: parent.tree, node: self.extension.store? })
    }
}
