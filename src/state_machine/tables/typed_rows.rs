//! Typed reads of set members, notification targets, gates, calendars, revisions, run summaries and outbox rows outside a transaction.

use std::ops::Bound;
use std::sync::Arc;

use raftsman_domain::{AlarmTarget, CalendarName, GateName, JobId, NodeGroup, OutboxName, TaskId, Timestamp};

use super::base_store::BaseError;
use super::row_reader::Rows;
use crate::schema::calendar::CalendarRow;
use crate::schema::gate::GateRow;
use crate::schema::job_set::SetMemberRow;
use crate::schema::key::Key;
use crate::schema::outbox::{OutboxRowId, OutboxRowState};
use crate::schema::revision::RevisionRow;
use crate::schema::row::Row;
use crate::schema::run_summary::RunSummaryRow;
use crate::schema::target::{ReportsRow, TargetRow};

impl Rows<'_> {
    /// Returns what a job set last applied under this task key.
    ///
    /// # Errors
    /// Fails if the disk fails, as do all other reads in this file.
    pub fn set_member(
        &self,
        group: &NodeGroup,
        task: &TaskId,
    ) -> Result<Option<Box<SetMemberRow>>, BaseError> {
        let key = Key::SetMember(group.clone(), task.clone());
        self.typed(&key, |row| if let Row::SetMember(row) = row { Some(row) } else { None })
    }

    /// Returns the change that created this revision of the job, if it is retained.
    pub fn revision(&self, job: JobId, revision: u32) -> Result<Option<Arc<RevisionRow>>, BaseError> {
        let key = Key::Revision(job, revision);
        self.typed(&key, |row| if let Row::Revision(row) = row { Some(row) } else { None })
    }

    pub fn run_summary(&self, job: JobId) -> Result<Option<Arc<RunSummaryRow>>, BaseError> {
        self.typed(&Key::RunSummary(job), |row| if let Row::RunSummary(row) = row { Some(row) } else { None })
    }

    pub fn gate(&self, group: &NodeGroup, name: &GateName) -> Result<Option<Arc<GateRow>>, BaseError> {
        let key = Key::Gate(group.clone(), name.clone());
        self.typed(&key, |row| if let Row::Gate(row) = row { Some(row) } else { None })
    }

    pub fn calendar(&self, name: &CalendarName) -> Result<Option<Arc<CalendarRow>>, BaseError> {
        self.typed(
            &Key::Calendar(name.clone()),
            |row| if let Row::Calendar(row) = row { Some(row) } else { None },
        )
    }

    pub fn target(&self, name: &AlarmTarget) -> Result<Option<Box<TargetRow>>, BaseError> {
        self.typed(
            &Key::Target(name.clone()),
            |row| if let Row::Target(row) = row { Some(row) } else { None },
        )
    }

    /// Returns the reports that wait for a target.
    pub fn reports(&self, name: &AlarmTarget) -> Result<Option<Arc<ReportsRow>>, BaseError> {
        self.typed(
            &Key::Reports(name.clone()),
            |row| if let Row::Reports(row) = row { Some(row) } else { None },
        )
    }

    /// Returns the stored notification targets, sorted by name.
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

    pub(super) fn typed<T>(
        &self,
        key: &Key,
        unpack: impl FnOnce(Row) -> Option<T>,
    ) -> Result<Option<T>, BaseError> {
        self.get(key)?.map(|row| unpack(row).ok_or_else(|| wrong_table(key))).transpose()
    }
}

pub(super) fn named_target(entry: (Key, Row)) -> Result<(AlarmTarget, TargetRow), BaseError> {
    match entry {
        (Key::Target(name), Row::Target(row)) => Ok((name, *row)),
        (key, _) => Err(wrong_table(&key)),
    }
}

/// The error for a row that is stored under a key of a different table.
pub(super) fn wrong_table(key: &Key) -> BaseError {
    BaseError::Corrupt {
        key: format!("{key:?}"),
        problem: "the row belongs to a different table than its key".to_owned(),
    }
}
