//! Lists the active periodic jobs, in an order that the caller decides.
//!
//! No index has that order. A page therefore examines one window of jobs in id order and sorts it. The
//! cursor fixes both ends of the window, so jobs that are added or removed move no other job to another
//! window. Only a job whose rank changes between two pages can be listed twice or missed.
//!
//! If one window does not cover all jobs, a first pass can list the jobs that may have a problem, wherever they are.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::Bound;
use std::str::FromStr;
use std::sync::Arc;

use raftsman_domain::{JobId, Position, Scope, Timestamp};

use super::cursor::{ParseCursorError, parse_field};
use super::filter::JobFilter;
use super::set_members::MemberKey;
use crate::ReadRows;
use crate::rules::runs::Page;
use crate::schema::key::Key;
use crate::schema::row::{JobRow, PeriodicRow, Row};
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;
pub use crate::tables::schedule_signs::Suspicion;

/// The number of periodic jobs that one page examines. The protocol documents it.
pub const WINDOW_JOBS_MAX: usize = 10_000;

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

/// The jobs that a listing puts before all windows.
#[derive(Clone, Debug)]
pub struct FirstPass {
    /// The schedules that may have a problem, in the order of their ids.
    pub suspects: Vec<(JobId, Suspicion)>,
    /// The highest rank that is listed first.
    pub rank_max: u64,
    /// Whether the ranking leaves out every job that has no problem.
    pub needs_problem: bool,
}

impl FirstPass {
    fn jobs(&self, min: Suspicion) -> impl Iterator<Item = JobId> {
        self.suspects.iter().filter(move |(_, suspicion)| *suspicion >= min).map(|(job, _)| *job)
    }

    fn lists(&self, entry: &ScheduleEntry, min: Suspicion) -> bool {
        let position = self.suspects.binary_search_by_key(&entry.job, |(job, _)| *job);
        entry.rank <= self.rank_max && position.is_ok_and(|position| self.suspects[position].1 >= min)
    }
}

/// The part of a listing that a cursor is in.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Pass {
    /// The listing has no first pass.
    #[default]
    Only,
    /// It covers the jobs with at least this suspicion.
    First(Suspicion),
    /// It covers the jobs that such a first pass has not listed.
    Second(Suspicion),
}

impl Pass {
    /// The prefixes of a cursor's text.
    const PREFIXES: [(Pass, &'static str); 5] = [
        (Pass::First(Suspicion::Possible), "first-possible:"),
        (Pass::First(Suspicion::Likely), "first-likely:"),
        (Pass::Second(Suspicion::Possible), "second-possible:"),
        (Pass::Second(Suspicion::Likely), "second-likely:"),
        (Pass::Only, ""),
    ];
}

type Plans<'a> = Box<dyn Iterator<Item = Result<(JobId, Arc<PeriodicRow>), BaseError>> + 'a>;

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
    pass: Pass,
    /// The last job of the previous window.
    window_after: Option<JobId>,
    /// The last job of this window, if another window follows.
    window_last: Option<JobId>,
    /// The last entry of this window that was listed.
    listed: Option<ScheduleEntry>,
}

impl ScheduleCursor {
    /// Whether the listing needs its [`FirstPass`] to continue here, if it has one.
    pub fn uses_first_pass(&self) -> bool {
        self.pass != Pass::Only || *self == ScheduleCursor::default()
    }

    fn start_of(pass: Pass) -> ScheduleCursor {
        ScheduleCursor { pass, ..ScheduleCursor::default() }
    }
}

impl Rows<'_> {
    /// Returns a page of schedules. A page other than the last may be short or even empty.
    ///
    /// # Errors
    /// Fails if the disk cannot be read.
    pub fn schedules(
        &self,
        list: &ScheduleListRequest,
        first: Option<&FirstPass>,
        rank: Ranking<'_>,
    ) -> Result<Page<ScheduleEntry, ScheduleCursor>, BaseError> {
        let mut cursor = list.cursor.clone();
        if let Some(first) = first
            && cursor == ScheduleCursor::default()
        {
            // Many busy schedules must not push a failing one out of the first window.
            let is_crowded = first.suspects.len() > WINDOW_JOBS_MAX;
            cursor.pass = Pass::First(if is_crowded { Suspicion::Likely } else { Suspicion::Possible });
        }
        let mut page = self.window_page((list, first), &cursor, list.limit, rank)?;
        let (Pass::First(min), None) = (cursor.pass, &page.next) else { return Ok(page) };
        if min == Suspicion::Possible && first.is_some_and(|first| first.needs_problem) {
            return Ok(page);
        }
        let second = ScheduleCursor::start_of(Pass::Second(min));
        let rest = self.window_page((list, first), &second, list.limit - page.rows.len(), rank)?;
        page.rows.extend(rest.rows);
        Ok(Page { rows: page.rows, next: rest.next })
    }

    /// Returns the next entries of one window. There is no next cursor at the end of the pass.
    fn window_page(
        &self,
        (list, first): (&ScheduleListRequest, Option<&FirstPass>),
        cursor: &ScheduleCursor,
        limit: usize,
        rank: Ranking<'_>,
    ) -> Result<Page<ScheduleEntry, ScheduleCursor>, BaseError> {
        let is_wanted = |entry: &ScheduleEntry| {
            let is_in_pass = match (cursor.pass, first) {
                (Pass::First(min), Some(first)) => first.lists(entry, min),
                (Pass::Second(min), Some(first)) => !first.lists(entry, min),
                (Pass::Only, _) | (_, None) => true,
            };
            is_in_pass && cursor.listed.as_ref().is_none_or(|listed| entry > listed)
        };
        let (mut entries, mut window_last, mut examined) = (Vec::new(), cursor.window_last, None);
        for (count, row) in self.plans(&list.filter, first, cursor).enumerate() {
            let (id, periodic) = row?;
            if window_last.is_some_and(|last| id > last) {
                break;
            }
            if count >= WINDOW_JOBS_MAX {
                window_last = examined;
                break;
            }
            examined = Some(id);
            entries.extend(self.schedule_entry(list, rank, id, &periodic)?.filter(is_wanted));
        }
        entries.sort_unstable();
        let next = if entries.len() > limit {
            entries.truncate(limit);
            Some(ScheduleCursor { window_last, listed: entries.last().cloned(), ..*cursor })
        } else {
            let start = ScheduleCursor::start_of(cursor.pass);
            window_last.map(|last| ScheduleCursor { window_after: Some(last), ..start })
        };
        Ok(Page { rows: entries, next })
    }

    /// Iterates over the jobs of the cursor's pass from the start of its window, in the order of their ids.
    fn plans(&self, filter: &JobFilter, first: Option<&FirstPass>, cursor: &ScheduleCursor) -> Plans<'_> {
        // No job has the smallest possible id, so the exclusive bound skips nothing.
        let after = cursor.window_after.unwrap_or(JobId(Position::MIN));
        let named: BTreeSet<JobId> = match cursor.pass {
            Pass::First(min) => first.into_iter().flat_map(|first| first.jobs(min)).collect(),
            Pass::Only | Pass::Second(_) if !filter.ids.is_empty() => filter.ids.iter().copied().collect(),
            Pass::Only | Pass::Second(_) => {
                let rows =
                    self.scan(Bound::Excluded(&Key::Periodic(after)), &Key::Periodic(JobId(Position::MAX)));
                return Box::new(rows.filter_map(|row| match row {
                    Ok((Key::Periodic(id), Row::Periodic(periodic))) => Some(Ok((id, periodic))),
                    Ok(_) => None,
                    Err(error) => Some(Err(error)),
                }));
            }
        };
        let read = |id| self.periodic(id).map(|row| row.map(|row| (id, row))).transpose();
        Box::new(named.into_iter().filter(move |id| *id > after).filter_map(read))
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
        let Some(job) = self.job(id)?.filter(|job| matches(job)) else { return Ok(None) };
        let key = MemberKey(group.clone(), job.spec.task_id.clone());
        Ok(rank(id, &job, periodic)?.map(|rank| ScheduleEntry { rank, key, job: id }))
    }
}

impl fmt::Display for ScheduleCursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = |job: Option<JobId>| job.map(|job| job.to_string()).unwrap_or_default();
        let prefix =
            Pass::PREFIXES.iter().find(|(pass, _)| *pass == self.pass).map_or("", |(_, prefix)| prefix);
        write!(f, "{prefix}{} {}", text(self.window_after), text(self.window_last))?;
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
        let strip = |(pass, prefix): (Pass, &str)| Some((pass, text.strip_prefix(prefix)?));
        let (pass, text) = Pass::PREFIXES.into_iter().find_map(strip).ok_or(ParseCursorError)?;
        let fields: Vec<&str> = text.splitn(5, ' ').collect();
        let listed = match fields[..] {
            [_, _] => None,
            [_, _, rank, job, key] => {
                Some(ScheduleEntry { rank: parse_field(rank)?, key: key.parse()?, job: parse_field(job)? })
            }
            _ => return Err(ParseCursorError),
        };
        Ok(ScheduleCursor { pass, window_after: bound(fields[0])?, window_last: bound(fields[1])?, listed })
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
            ScheduleCursor {
                pass: Pass::Second(Suspicion::Likely),
                window_after: None,
                window_last: Some(job),
                listed,
            },
        ] {
            assert_eq!(cursor.to_string().parse(), Ok(cursor));
        }
        for invalid in ["", "42.0", "x ", "  x 42.0 g\nt", "  0 42.0 g"] {
            assert!(invalid.parse::<ScheduleCursor>().is_err(), "{invalid:?}");
        }
    }
}
