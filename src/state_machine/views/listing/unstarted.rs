//! Finds the one-shot jobs of a node group that have never started, in batches for `CancelWaiting`.
//!
//! A sweep reads the active runs once, in the order of their ids, and stops at the jobs that are newer than itself. Within the
//! backlog of another group, it jumps to the group's next job.

use std::fmt;
use std::str::FromStr;

use raftsman_domain::{JobId, NodeGroup, Position, RunId};

use super::SCANNED_MAX;
use super::candidates::IdUnion;
use super::cursor::{ParseCursorError, parse_field, parse_time};
use crate::rules::runs::Order;
use crate::rules::unstarted::is_unstarted;
use crate::schema::command::{CancelWaiting, SweepCursor};
use crate::schema::key::Key;
use crate::schema::limits::CANCEL_WAITING_MAX;
use crate::schema::row::Row;
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;
use crate::tables::secondary_index::IndexKey;

/// A jump costs about as much as reading this many runs.
const OTHER_RUNS_BEFORE_JUMP: usize = 64;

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
        let mut group_jobs = self.jobs_of_group(&node_group);
        let (mut active, mut other_runs) = (self.scan_active(cursor.after), 0);
        for scanned in 0.. {
            let Some(row) = active.next() else { break };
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
            other_runs = if live.node_group == node_group { 0 } else { other_runs + 1 };
            if other_runs >= OTHER_RUNS_BEFORE_JUMP
                && let Some(jobs) = &mut group_jobs
            {
                let Some(job) = jobs.seek(run.job.as_u64()) else { break };
                if job > run.job.as_u64() {
                    active = self.scan_active(RunId::of_whole(JobId::from_u64(job - 1)));
                }
                other_runs = 0;
            }
        }
        Ok(CancelWaiting { node_group, runs, began: cursor.began, next, reason })
    }

    /// Returns ids that include all jobs of the group, or `None` while the secondary index is being built.
    fn jobs_of_group(&self, group: &NodeGroup) -> Option<IdUnion> {
        let (segments, key) = (self.index_segments()?, IndexKey::Group(group.clone()));
        Some(IdUnion::new(
            segments.iter().filter_map(|segment| segment.get(&key).cloned()).collect(),
            Order::Oldest,
        ))
    }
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
