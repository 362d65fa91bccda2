//! Typed reads of the rows of workflows outside a transaction.

use std::sync::Arc;

use raftsman_domain::{Item, Position, RunId, Workflow};

use super::base_store::BaseError;
use super::row_reader::Rows;
use crate::schema::key::Key;
use crate::schema::row::Row;
use crate::schema::workflow::{ChildRow, TreeId, TreePart, WorkflowId, WorkflowRow};

impl Rows<'_> {
    /// Returns the progress of a workflow.
    ///
    /// # Errors
    /// Fails if the disk fails, as do all other reads in this file.
    pub fn workflow(&self, id: WorkflowId) -> Result<Option<Arc<WorkflowRow>>, BaseError> {
        let key = Key::Tree(id.tree, TreePart::Workflow(id.node));
        self.typed(&key, |row| if let Row::Workflow(row) = row { Some(row) } else { None })
    }

    pub fn definition(&self, id: WorkflowId) -> Result<Option<Arc<Workflow>>, BaseError> {
        let key = Key::Tree(id.tree, TreePart::Definition(id.node));
        self.typed(&key, |row| if let Row::Definition(row) = row { Some(row) } else { None })
    }

    pub fn child(&self, id: WorkflowId, slot: u32, index: u32) -> Result<Option<Arc<ChildRow>>, BaseError> {
        let key = Key::Tree(id.tree, TreePart::Child(id.node, slot, index));
        self.typed(&key, |row| if let Row::Child(row) = row { Some(row) } else { None })
    }

    pub fn item(&self, tree: TreeId, batch: Position, number: u32) -> Result<Option<Arc<Item>>, BaseError> {
        let key = Key::Tree(tree, TreePart::Item(batch, number));
        self.typed(&key, |row| if let Row::Item(row) = row { Some(row) } else { None })
    }

    /// Returns the root workflow of the tree that this finished run owns.
    pub fn tree_owned_by(&self, run: RunId) -> Result<Option<WorkflowId>, BaseError> {
        self.typed(&Key::TreeOwner(run), |row| if let Row::TreeOwner(id) = row { Some(id) } else { None })
    }
}
