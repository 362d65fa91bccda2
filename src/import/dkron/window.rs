//! Converts a Dkron job's `starts_at` and `expires_at` to a start and an end time.

use raftsman_calendar::PreparedCron;
use raftsman_domain::{Millis, Schedule, Timestamp};

use super::job::Job;
use crate::{Note, Reason, RepeatGrid};

/// Dates from this year on, such as 2099-12-31 and 9999-12-31, stand for "never".
const SENTINEL_YEAR_MIN: u32 = 2099;

/// The period in which a job may run.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Window {
    /// The start, if it is in the future.
    pub(super) start: Option<Timestamp>,
    pub(super) end: Option<Timestamp>,
}

impl Window {
    /// Reads the period of a job.
    ///
    /// # Errors
    /// Fails if a time is invalid, or if the job has expired or never starts.
    pub(super) fn of(job: &Job, now: Timestamp) -> Result<Window, Note> {
        let year = |text: &str| text.split('-').next().and_then(|year| year.parse::<u32>().ok());
        let is_sentinel = |text: &str| year(text).is_some_and(|year| year >= SENTINEL_YEAR_MIN);
        let time = |name: &str, text: &str| {
            // Go writes an unset time as the year 1.
            if text.is_empty() || year(text) == Some(1) || is_sentinel(text) {
                return Ok(None);
            }
            let parsed = text.parse::<Timestamp>().map(Some);
            parsed.map_err(|error| Note::new(Reason::RowUnreadable, format!("{name}: {error}")))
        };
        if is_sentinel(&job.starts_at) {
            let message = format!("starts_at {}: the job would never start", job.starts_at);
            return Err(Note::new(Reason::CronNoFuture, message));
        }
        let start = time("starts_at", &job.starts_at)?.filter(|at| *at > now);
        match time("expires_at", &job.expires_at)? {
            Some(at) if at <= now => Err(Note::new(Reason::CronNoFuture, format!("the job expired at {at}"))),
            end => Ok(Window { start, end }),
        }
    }

    /// Checks that the schedule has an occurrence in this period, and moves a repeat job's grid to the first one.
    /// Returns the times that the job needs; a job that runs once needs none.
    ///
    /// # Errors
    /// Fails if the job would never run again.
    pub(super) fn fit(
        self,
        schedule: &mut Schedule,
        grid: &mut Option<RepeatGrid>,
        now: Timestamp,
    ) -> Result<Window, Note> {
        if self.start.is_none() && self.end.is_none() {
            return Ok(self);
        }
        // The start is inclusive.
        let after = self.start.map_or(now, |start| start - Millis::new(1));
        let (next, needed) = match (schedule, grid) {
            (Schedule::Cron(cron), _) => {
                (PreparedCron::new(cron).ok().and_then(|cron| cron.next_after(after, 1).pop()), self)
            }
            (Schedule::Repeat(repeat), Some(grid)) => {
                grid.origin = grid.next_after(after);
                repeat.first = Some(grid.origin);
                (repeat.first, self)
            }
            (Schedule::TriggerTime(at), _) => {
                (Some(*at).filter(|at| self.start.is_none_or(|start| *at >= start)), Window::default())
            }
            _ => (Some(now), Window::default()),
        };
        if next.is_some_and(|next| self.end.is_none_or(|end| next < end)) {
            return Ok(needed);
        }
        let from = self.start.map_or_else(|| "now".to_owned(), |start| format!("starts_at {start}"));
        let to = self.end.map(|end| format!(" until expires_at {end}")).unwrap_or_default();
        Err(Note::new(Reason::CronNoFuture, format!("the schedule has no occurrence from {from}{to}")))
    }
}
