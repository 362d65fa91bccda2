//! Reads the checkpoints of a run.

use std::ops::Bound;
use std::sync::Arc;

use crate::ReadRows;
use crate::schema::checkpoint::{CheckpointRow, StoreId};
use crate::schema::key::Key;
use crate::schema::row::Row;
use crate::schema::workflow::TreePart;
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;

/// Some checkpoints, and the cursor of the next page if there is one.
pub type CheckpointPage = (Vec<Arc<CheckpointRow>>, Option<u64>);

impl Rows<'_> {
    pub fn checkpoint(&self, id: StoreId, name: &str) -> Result<Option<Arc<CheckpointRow>>, BaseError> {
        Ok(match self.get(&id.checkpoint_key(name))? {
            Some(Row::Checkpoint(row)) if row.name == name => Some(row),
            Some(_) | None => None,
        })
    }

    /// Returns all checkpoints in the order of their creation.
    pub fn checkpoints(&self, id: StoreId) -> Result<Vec<Arc<CheckpointRow>>, BaseError> {
        let (mut rows, _) = self.checkpoint_page(id, 0, u64::MAX)?;
        rows.sort_unstable_by_key(|row| (row.number, row.updated));
        Ok(rows)
    }

    /// Returns the checkpoints from the cursor `first` on, until they have reached `bytes_max`.
    pub fn checkpoint_page(
        &self,
        id: StoreId,
        first: u64,
        bytes_max: u64,
    ) -> Result<CheckpointPage, BaseError> {
        let key = |hash| Key::Tree(id.tree, TreePart::Checkpoint(id.node, hash));
        let (mut rows, mut bytes) = (Vec::new(), 0);
        for row in self.scan(Bound::Included(&key(first)), &key(u64::MAX)) {
            let (Key::Tree(_, TreePart::Checkpoint(_, hash)), Row::Checkpoint(row)) = row? else { continue };
            if bytes >= bytes_max {
                return Ok((rows, Some(hash)));
            }
            bytes += row.bytes();
            rows.push(row);
        }
        Ok((rows, None))
    }
}
