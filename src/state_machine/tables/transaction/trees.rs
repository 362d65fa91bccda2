//! Typed access to the rows of workflows within a transaction.

use std::fmt::Debug;
use std::sync::Arc;

use raftsman_domain::workflow::limits::TREE_BYTES_MAX;
use raftsman_domain::{Item, JobId, Position, RunId, Workflow};

use super::Change;
use crate::ReadRows;
use crate::schema::key::Key;
use crate::schema::row::Row;
use crate::schema::workflow::{ChildRow, TreeId, TreePart, WorkflowId, WorkflowRow};
use crate::tables::base_store::BaseError;
use crate::tables::read_rows::wrong_table;

/// Unwraps a row that other rows refer to. Its absence means that the tables are corrupt.
fn required<T>(row: Option<T>, key: impl Debug) -> Result<T, BaseError> {
    row.ok_or_else(|| BaseError::Corrupt { key: format!("{key:?}"), problem: "the row is missing".into() })
}

impl Change<'_> {
    pub(crate) fn required_workflow(&self, id: WorkflowId) -> Result<Arc<WorkflowRow>, BaseError> {
        required(self.workflow(id)?, (id.tree, TreePart::Workflow(id.node)))
    }

    pub(crate) fn required_definition(&self, id: WorkflowId) -> Result<Arc<Workflow>, BaseError> {
        required(self.definition(id)?, (id.tree, TreePart::Definition(id.node)))
    }

    pub(crate) fn required_child(
        &self,
        id: WorkflowId,
        slot: u32,
        index: u32,
    ) -> Result<Arc<ChildRow>, BaseError> {
        required(self.child(id, slot, index)?, (id.tree, TreePart::Child(id.node, slot, index)))
    }

    pub(crate) fn required_item(
        &self,
        tree: TreeId,
        batch: Position,
        number: u32,
    ) -> Result<Arc<Item>, BaseError> {
        required(self.item(tree, batch, number)?, (tree, TreePart::Item(batch, number)))
    }

    /// Like [`ReadRows::tree_owner`], but reads nothing if no run owns a tree.
    pub(crate) fn tree_owned_by(&self, run: RunId) -> Result<Option<WorkflowId>, BaseError> {
        if self.meta.extension.owned_trees == 0 { Ok(None) } else { self.tree_owner(run) }
    }

    pub(crate) fn put_workflow(&mut self, id: WorkflowId, row: WorkflowRow) -> Result<(), BaseError> {
        self.put(Key::Tree(id.tree, TreePart::Workflow(id.node)), Row::Workflow(Arc::new(row)))
    }

    pub(crate) fn put_definition(&mut self, id: WorkflowId, steps: Arc<Workflow>) -> Result<(), BaseError> {
        self.put(Key::Tree(id.tree, TreePart::Definition(id.node)), Row::Definition(steps))
    }

    pub(crate) fn put_child(
        &mut self,
        id: WorkflowId,
        (slot, index): (u32, u32),
        row: ChildRow,
    ) -> Result<(), BaseError> {
        self.put(Key::Tree(id.tree, TreePart::Child(id.node, slot, index)), Row::Child(Arc::new(row)))
    }

    /// Writes an item whose number has never been used in its batch.
    pub(crate) fn put_new_item(&mut self, tree: TreeId, (batch, number): (Position, u32), item: Item) {
        self.put_new(Key::Tree(tree, TreePart::Item(batch, number)), Row::Item(Arc::new(item)));
    }

    /// Counts bytes towards the limit of a tree. Returns false, and counts nothing, if they do not fit.
    pub(crate) fn reserve_tree_bytes(&mut self, tree: TreeId, bytes: u64) -> Result<bool, BaseError> {
        if bytes == 0 {
            return Ok(true);
        }
        let total = self.tree_bytes(tree)? + bytes;
        if total <= TREE_BYTES_MAX {
            self.put(Key::Tree(tree, TreePart::Bytes), Row::TreeBytes(total))?;
        }
        Ok(total <= TREE_BYTES_MAX)
    }

    pub(crate) fn release_tree_bytes(&mut self, tree: TreeId, bytes: u64) -> Result<(), BaseError> {
        if bytes == 0 {
            return Ok(());
        }
        let key = Key::Tree(tree, TreePart::Bytes);
        match self.tree_bytes(tree)?.saturating_sub(bytes) {
            0 => self.delete(key),
            left => self.put(key, Row::TreeBytes(left)),
        }
    }

    pub(crate) fn tree_bytes(&self, tree: TreeId) -> Result<u64, BaseError> {
        let key = Key::Tree(tree, TreePart::Bytes);
        match self.get(&key)? {
            Some(Row::TreeBytes(bytes)) => Ok(bytes),
            Some(_) => Err(wrong_table(&key)),
            None => Ok(0),
        }
    }

    /// Ties a tree to a run that has just finished, so that retention removes them together.
    pub(crate) fn put_tree_owner(&mut self, run: RunId, id: WorkflowId) -> Result<(), BaseError> {
        self.meta.extension.owned_trees += 1;
        self.put(Key::TreeOwner(run), Row::TreeOwner(id))
    }

    /// Detaches the tree from a finished run, if it owns one.
    pub(crate) fn take_tree_from(&mut self, run: RunId) -> Result<Option<WorkflowId>, BaseError> {
        let Some(id) = self.tree_owned_by(run)? else { return Ok(None) };
        self.meta.extension.owned_trees -= 1;
        self.delete(Key::TreeOwner(run))?;
        Ok(Some(id))
    }

    /// Marks the tree of a run that is being purged as unused, if the run owns one.
    pub(crate) fn release_tree_of(&mut self, run: RunId) -> Result<(), BaseError> {
        self.take_tree_from(run)?.map_or(Ok(()), |id| self.put(Key::UnusedTree(id.tree), Row::UnusedTree))
    }

    /// Like [`Change::release_tree_of`] for each run, but reads the owners in one batch.
    pub(crate) fn release_trees_of(&mut self, runs: &[RunId]) -> Result<(), BaseError> {
        if self.meta.extension.owned_trees == 0 {
            return Ok(());
        }
        self.prefetch(runs.iter().map(|run| Key::TreeOwner(*run)))?;
        runs.iter().try_for_each(|run| self.release_tree_of(*run))
    }

    /// Marks the trees of all runs of the jobs in `from..to` as unused, with one scan. All of these runs must be purged
    /// by this command, which bounds their number.
    pub(crate) fn release_trees_in(&mut self, from: JobId, to: JobId) -> Result<(), BaseError> {
        if self.meta.extension.owned_trees == 0 {
            return Ok(());
        }
        let first_run = |job| Key::TreeOwner(RunId { job, number: 0 });
        for (key, row) in self.scan(&first_run(from), &first_run(to), usize::MAX)? {
            let Row::TreeOwner(id) = row else { return Err(wrong_table(&key)) };
            self.meta.extension.owned_trees -= 1;
            self.delete(key)?;
            self.put(Key::UnusedTree(id.tree), Row::UnusedTree)?;
        }
        Ok(())
    }
}
