//! Lists the active periodic jobs, those that need attention first.
//!
//! No index orders jobs by health. A page therefore examines one window of jobs in id order and sorts it. The
//! cursor fixes both ends of the window, so jobs that are added or removed move no other job to another
//! window. Only a job whose health changes between two pages can be listed twice or missed.

use std::fmt;
use std::ops::Bound;
use std::str::FromStr;

use raftsman_domain::{JobId, Millis, Position, Scope, Timestamp};

use super::cursor::{ParseCursorError, parse_field};
use super::filter::JobFilter;
use super::set_members::MemberKey;
use crate::query::lookup::{Page, RunState};
use crate::schema::key::Key;
use crate::schema::row::{ActiveState, JobRow, PeriodicRow, Row, SkipReason};
use crate::schema::run_summary::RunSummaryRow;
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;

/// The number of periodic jobs that one page examines. The protocol documents it.
const WINDOW_JOBS_MAX: usize = 10_000;
/// How long a due run may wait before it counts as late. Shorter waits are normal in a busy node group.
const LATE_AFTER: Millis = Millis::from_secs(60);

/// Whether a periodic job needs attention, in the order of the listing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Health {
    Failing,
    Overdue,
    Suspended,
    Healthy,
}

/// A request for one page of schedules.
#[derive(Clone, Debug)]
pub struct ScheduleListRequest {
    pub filter: JobFilter,
    pub scope: Scope,
    /// Selects the jobs with a failure at or after this time.
    pub failed_since: Option<Timestamp>,
    pub now: Timestamp,
    pub cursor: ScheduleCursor,
    pub limit: usize,
}

/// A listed job. Entries sort in the order of the listing.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ScheduleEntry {
    pub health: Health,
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
            let entry = self.schedule_entry(list, id, &periodic)?;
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
        id: JobId,
        periodic: &PeriodicRow,
    ) -> Result<Option<ScheduleEntry>, BaseError> {
        let group = &periodic.node_group;
        if !list.scope.has_group(group) || list.filter.node_group.as_ref().is_some_and(|only| only != group) {
            return Ok(None);
        }
        let summary = self.run_summary(id)?.unwrap_or_default();
        let last_failure = summary.last_failure.map(|run| run.ended);
        if list.failed_since.is_some_and(|since| last_failure.is_none_or(|ended| ended < since)) {
            return Ok(None);
        }
        let matches = |job: &JobRow| {
            job.spec.is_periodic() && list.scope.has_job(&job.spec) && list.filter.matches_job(id, job)
        };
        let Some(job) = self.job_row(id)?.filter(|job| matches(job)) else { return Ok(None) };
        let run = if periodic.active_runs > 0 { self.first_active_run(id)? } else { None };
        let run = run.and_then(|run| match run.state {
            RunState::Active(active) => Some(active),
            RunState::Ended(_) => None,
        });
        let status = ScheduleFacts {
            job: &job,
            periodic,
            summary: &summary,
            oldest_run: run.as_ref().map(|run| &run.state),
            is_held: job.suspended.is_some() || self.paused(group)?.is_some(),
        };
        let key = MemberKey(group.clone(), job.spec.task_id.clone());
        Ok(Some(ScheduleEntry { health: status.health(list.now), key, job: id }))
    }
}

/// Everything that decides the health of one job.
struct ScheduleFacts<'a> {
    job: &'a JobRow,
    periodic: &'a PeriodicRow,
    summary: &'a RunSummaryRow,
    oldest_run: Option<&'a ActiveState>,
    /// Whether an operator has suspended the job or paused its node group.
    is_held: bool,
}

impl ScheduleFacts<'_> {
    fn health(&self, now: Timestamp) -> Health {
        if self.summary.failures_in_a_row > 0 {
            Health::Failing
        } else if self.runs_too_long(now) || !self.is_held && self.is_behind(now) {
            Health::Overdue
        } else if self.is_held {
            Health::Suspended
        } else {
            Health::Healthy
        }
    }

    fn runs_too_long(&self, now: Timestamp) -> bool {
        let since = match self.oldest_run {
            Some(ActiveState::Executing { since, .. }) => *since,
            Some(ActiveState::Parent(state)) => state.since,
            Some(_) | None => return false,
        };
        self.job.spec.extension.notify.running_longer_than.is_some_and(|limit| now.since(since) > limit)
    }

    fn is_behind(&self, now: Timestamp) -> bool {
        let is_late = |due: Timestamp| now.since(due) > LATE_AFTER;
        let has_late_run = matches!(self.oldest_run, Some(ActiveState::Ready { since }) if is_late(*since));
        let is_blocked = self.oldest_run.is_some()
            && matches!(
                self.periodic.last_skip,
                Some((_, SkipReason::PreviousStillActive | SkipReason::TooManyActive))
            );
        let without_success = now.since(self.summary.last_success.unwrap_or(self.job.created));
        has_late_run
            || is_blocked
            || self.periodic.next_delayed_time().is_some_and(is_late)
            || self.job.spec.extension.notify.no_success_for.is_some_and(|limit| without_success > limit)
    }
}

impl Health {
    const ALL: [Health; 4] = [Health::Failing, Health::Overdue, Health::Suspended, Health::Healthy];
}

impl fmt::Display for ScheduleCursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = |job: Option<JobId>| job.map(|job| job.to_string()).unwrap_or_default();
        write!(f, "{} {}", text(self.window_after), text(self.window_last))?;
        match &self.listed {
            Some(ScheduleEntry { health, key, job }) => write!(f, " {} {job} {key}", *health as usize),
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
            [_, _, health, job, key] => {
                let health = *Health::ALL.get(parse_field::<usize>(health)?).ok_or(ParseCursorError)?;
                Some(ScheduleEntry { health, key: key.parse()?, job: parse_field(job)? })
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
        let listed = Some(ScheduleEntry { health: Health::Suspended, key, job });
        for cursor in [
            ScheduleCursor { window_after: Some(job), ..ScheduleCursor::default() },
            ScheduleCursor { window_after: None, window_last: Some(job), listed },
        ] {
            assert_eq!(cursor.to_string().parse(), Ok(cursor));
        }
        for invalid in ["", "42.0", "x ", "  4 42.0 g\nt", "  0 42.0 g"] {
            assert!(invalid.parse::<ScheduleCursor>().is_err(), "{invalid:?}");
        }
    }
}
