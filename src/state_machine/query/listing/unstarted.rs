//! Finds the one-shot jobs of a node group that have never started, in batches for `CancelWaiting`.
//!
//! A sweep reads the active runs once, in the order of their ids, and stops at the jobs that are newer than itself.

use std::fmt;
use std::str::FromStr;

use raftsman_domain::{JobId, NodeGroup, Position, RunId, Timestamp};

use super::SCANNED_MAX;
use super::cursor::{ParseCursorError, parse_field, parse_time};
use crate::schema::command::{CancelWaiting, SweepCursor};
use crate::schema::key::Key;
use crate::schema::limits::CANCEL_WAITING_MAX;
use crate::schema::row::{ActiveRun, JobRow, Row};
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;

impl Rows<'_> {
    /// Returns an id above those of all existing jobs. No later job gets a smaller one.
    pub fn next_job_id_min(&self) -> JobId {
        let meta = self.meta();
        JobId(Position::new(meta.id_base + meta.applied + 1, 0))
    }

    /// Returns the command for the batch after `from`, or for the first batch of a new sweep.
    ///
    /// # Errors
    /// Fails if the disk fails.
    pub fn cancel_waiting(
        &self,
        node_group: NodeGroup,
        from: Option<SweepCursor>,
        reason: String,
    ) -> Result<CancelWaiting, BaseError> {
        let (end, began) = (self.next_job_id_min(), self.meta().now);
        let mut cursor = from.unwrap_or(SweepCursor { after: RunId::default(), end, began });
        let (mut runs, mut next) = (Vec::new(), None);
        for (scanned, row) in self.scan_active(cursor.after).enumerate() {
            let (Key::Active(run), Row::Active(live)) = row? else { continue };
            if run.job >= cursor.end {
                break;
            }
            if scanned == SCANNED_MAX || runs.len() == CANCEL_WAITING_MAX {
                next = Some(cursor);
                break;
            }
            cursor.after = run;
            if is_unstarted(&live, &node_group) {
                runs.push(run);
            }
        }
        Ok(CancelWaiting { node_group, runs, began: cursor.began, next, reason })
    }
}

/// Whether the run is queued in this node group because its job was submitted, and has done no work.
pub(crate) fn is_unstarted(live: &ActiveRun, group: &NodeGroup) -> bool {
    live.node_group == *group
        && live.executions == 0
        && !(live.periodic || live.manual || live.is_in_flight())
        && live.extension.child.is_none()
}

/// A job that a restore holds may have run in the lost part of the history, and waits for a person's review.
pub(crate) fn is_unchanged_one_shot(job: &JobRow, since: Timestamp) -> bool {
    !job.spec.is_periodic() && !job.is_held() && job.updated <= since
}

impl fmt::Display for SweepCursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {}", self.after, self.end, self.began.as_millis())
    }
}

impl FromStr for SweepCursor {
    type Err = ParseCursorError;
    fn from_str(text: &str) -> Result<SweepCursor, ParseCursorError> {
        let [after, end, began] = text.split(' ').collect::<Vec<_>>()[..] else {
            return Err(ParseCursorError);
        };
        Ok(SweepCursor { after: parse_field(after)?, end: parse_field(end)?, began: parse_time(began)? })
    }
}
