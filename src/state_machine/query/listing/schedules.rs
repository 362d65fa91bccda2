//! Lists the active periodic jobs, in an order that the caller decides.
//!
//! No index has that order. A page therefore examines one window of jobs in id order and sorts it. The
//! cursor fixes both ends of the window, so jobs that are added or removed move no other job to another
//! window. Only a job whose rank changes between two pages can be listed twice or missed.

use std::fmt;
use std::ops::Bound;
use std::str::FromStr;
use std::sync::Arc;

use raftsman_domain::{JobId, Position, Scope, Timestamp};

use super::cursor::{ParseCursorError, parse_field};
use super::filter::JobFilter;
use super::set_members::MemberKey;
use crate::query::lookup::Page;
use crate::schema::key::Key;
use crate::schema::row::{JobRow, PeriodicRow, Row};
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;

/// The number of periodic jobs that one page examines. The protocol documents it.
const WINDOW_JOBS_MAX: usize = 10_000;

/// Returns the place of a job in the order, or `None` to leave the job out.
pub type Ranking<'a> = &'a dyn Fn(JobId, &Arc<JobRow>, &PeriodicRow) -> Result<Option<u64>, BaseError>;

/// A request for one page of schedules.
#[derive(Clone, Debug)]
pub struct ScheduleListRequest {
    pub filter: JobFilter,
    pub scope: Scope,
    /// Selects the jobs with a failure at or after this time.
    pub failed_since: Option<Timestamp>,
    pub cursor: ScheduleCursor,
    pub limit: usize,
}

/// A listed job. Entries sort in the order of the listing.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ScheduleEntry {
    rank: u64,
    key: MemberKey,
    pub job: JobId,
}

/// Where a page starts. The default is the start of the listing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ScheduleCursor {
    /// The last job of the previous window.
    window_after: Option<JobId>,
    /// The last job of this window, if another window follows.
    window_last: Option<JobId>,
    /// The last entry of this window that was listed.
    listed: Option<ScheduleEntry>,
}

impl Rows<'_> {
    /// Returns a page of schedules. A page other than the last may be short or even empty.
    pub fn schedules(
        &self,
        list: &ScheduleListRequest,
        rank: Ranking<'_>,
    ) -> Result<Page<ScheduleEntry, ScheduleCursor>, BaseError> {
        let cursor = &list.cursor;
        // No job has the smallest possible id, so the exclusive bound skips nothing.
        let from = Key::Periodic(cursor.window_after.unwrap_or(JobId(Position::MIN)));
        let end = Key::Periodic(JobId(Position::MAX));
        let (mut entries, mut window_last, mut examined) = (Vec::new(), cursor.window_last, None);
        for (count, row) in self.scan(Bound::Excluded(&from), &end).enumerate() {
            let (Key::Periodic(id), Row::Periodic(periodic)) = row? else { continue };
            if window_last.is_some_and(|last| id > last) {
                break;
            }
            if count >= WINDOW_JOBS_MAX {
                window_last = examined;
                break;
            }
            examined = Some(id);
            let entry = self.schedule_entry(list, rank, id, &periodic)?;
            entries.extend(entry.filter(|entry| cursor.listed.as_ref().is_none_or(|listed| entry > listed)));
        }
        entries.sort_unstable();
        let next = if entries.len() > list.limit {
            entries.truncate(list.limit);
            let listed = entries.last().cloned();
            Some(ScheduleCursor { window_after: cursor.window_after, window_last, listed })
        } else {
            window_last.map(|last| ScheduleCursor { window_after: Some(last), ..ScheduleCursor::default() })
        };
        Ok(Page { rows: entries, next })
    }

    /// Returns the entry of a job that matches. The job's row holds the payload, so it is read last.
    fn schedule_entry(
        &self,
        list: &ScheduleListRequest,
        rank: Ranking<'_>,
        id: JobId,
        periodic: &PeriodicRow,
    ) -> Result<Option<ScheduleEntry>, BaseError> {
        let group = &periodic.node_group;
        if !list.scope.has_group(group) || list.filter.node_group.as_ref().is_some_and(|only| only != group) {
            return Ok(None);
        }
        if let Some(since) = list.failed_since
            && self
                .run_summary(id)?
                .and_then(|summary| summary.last_failure)
                .is_none_or(|run| run.ended < since)
        {
            return Ok(None);
        }
        let matches = |job: &JobRow| {
            job.spec.is_periodic() && list.scope.has_job(&job.spec) && list.filter.matches_job(id, job)
        };
        let Some(job) = self.job_row(id)?.filter(|job| matches(job)) else { return Ok(None) };
        let key = MemberKey(group.clone(), job.spec.task_id.clone());
        Ok(rank(id, &job, periodic)?.map(|rank| ScheduleEntry { rank, key, job: id }))
    }
}

impl fmt::Display for ScheduleCursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = |job: Option<JobId>| job.map(|job| job.to_string()).unwrap_or_default();
        write!(f, "{} {}", text(self.window_after), text(self.window_last))?;
        match &self.listed {
            Some(ScheduleEntry { rank, key, job }) => write!(f, " {rank} {job} {key}"),
            None => Ok(()),
        }
    }
}

impl FromStr for ScheduleCursor {
    type Err = ParseCursorError;
    fn from_str(text: &str) -> Result<ScheduleCursor, ParseCursorError> {
        let bound = |text: &str| (!text.is_empty()).then(|| parse_field::<JobId>(text)).transpose();
        let fields: Vec<&str> = text.splitn(5, ' ').collect();
        let listed = match fields[..] {
            [_, _] => None,
            [_, _, rank, job, key] => {
                Some(ScheduleEntry { rank: parse_field(rank)?, key: key.parse()?, job: parse_field(job)? })
            }
            _ => return Err(ParseCursorError),
        };
        Ok(ScheduleCursor { window_after: bound(fields[0])?, window_last: bound(fields[1])?, listed })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cursor_round_trips_and_invalid_text_is_rejected() {
        let job = JobId(Position::new(42, 1));
        let key = MemberKey("a group".parse().unwrap(), "a task / of words".parse().unwrap());
        let listed = Some(ScheduleEntry { rank: 2, key, job });
        for cursor in [
            ScheduleCursor { window_after: Some(job), ..ScheduleCursor::default() },
            ScheduleCursor { window_after: None, window_last: Some(job), listed },
        ] {
            assert_eq!(cursor.to_string().parse(), Ok(cursor));
        }
        for invalid in ["", "42.0", "x ", "  x 42.0 g\nt", "  0 42.0 g"] {
            assert!(invalid.parse::<ScheduleCursor>().is_err(), "{invalid:?}");
        }
    }
}
