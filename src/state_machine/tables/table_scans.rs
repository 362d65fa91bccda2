//! Reads all notification targets, or the unconfirmed rows of an outbox.

use std::ops::Bound;

use raftsman_domain::{AlarmTarget, OutboxName, Timestamp};

use super::base_store::BaseError;
use super::read_rows::wrong_table;
use super::row_reader::Rows;
use crate::ReadRows;
use crate::schema::key::Key;
use crate::schema::outbox::{OutboxRowId, OutboxRowState};
use crate::schema::row::Row;
use crate::schema::target::TargetRow;

impl Rows<'_> {
    /// Returns the stored notification targets, sorted by name.
    ///
    /// # Errors
    /// Fails if the disk fails, as does the other read in this file.
    pub fn targets(&self) -> Result<Vec<(AlarmTarget, TargetRow)>, BaseError> {
        let (from, to) = Key::targets();
        self.scan(Bound::Included(&from), &to).map(|row| named_target(row?)).collect()
    }

    /// Returns the rows of an outbox that were submitted, and whose deletion is not confirmed.
    pub fn unconfirmed_outbox_rows(&self, outbox: &OutboxName) -> Result<Vec<OutboxRowId>, BaseError> {
        let (from, to) = (Key::first_outbox_age(Timestamp::MAX), Key::OutboxRow(OutboxRowId::default()));
        let submitted = Some(Row::OutboxRow(OutboxRowState::Submitted(outbox.clone())));
        let mut rows = Vec::new();
        for entry in self.scan(Bound::Included(&from), &to) {
            if let (Key::OutboxAge(_, row), _) = entry?
                && self.get(&Key::OutboxRow(row))? == submitted
            {
                rows.push(row);
            }
        }
        Ok(rows)
    }
}

pub(super) fn named_target(entry: (Key, Row)) -> Result<(AlarmTarget, TargetRow), BaseError> {
    match entry {
        (Key::Target(name), Row::Target(row)) => Ok((name, *row)),
        (key, _) => Err(wrong_table(&key)),
    }
}
