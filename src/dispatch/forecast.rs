//! Predicts the occurrences of a periodic job that are not due yet. Pure: the rows and the time are inputs.
//!
//! A cron job has its stored look-ahead, followed by the times that [`cron_planner`](super::cron_planner) will add. A repeat
//! job has its grid. A fixed delay is estimated as a grid whose step includes the usual duration of a run. The forecast
//! assumes that nobody changes the job, and that a pause without an end lasts.

use std::cell::OnceCell;

use raftsman_calendar::PreparedCron;
use raftsman_domain::{Millis, Timestamp};
use raftsman_state_machine::rules::work::counting::Counting;
use raftsman_state_machine::schema::row::Recurrence;

use crate::cron_planner::UnplannedJob;

/// What a forecast depends on besides the job's schedule.
#[derive(Clone, Copy, Debug, Default)]
pub struct Conditions {
    pub now: Timestamp,
    /// When the job's suspension ends, if it is suspended. [`Timestamp::MAX`] means never.
    pub suspended_until: Option<Timestamp>,
    /// When the pause of the job's node group ends, if it is paused. [`Timestamp::MAX`] means never.
    pub paused_until: Option<Timestamp>,
    pub current_run: CurrentRun,
    pub usual_duration: Millis,
    pub counting: Counting,
}

/// The state of a job's oldest active run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum CurrentRun {
    #[default]
    None,
    Waiting,
    ExecutingSince(Timestamp),
}

/// A predicted occurrence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Occurrence {
    pub scheduled: Timestamp,
    /// The scheduled time plus the offset of the job's spread.
    pub due: Timestamp,
    /// Whether the time depends on when earlier runs end.
    pub is_estimate: bool,
}

/// The future occurrences of one job. All ranges are ranges of due times, and are `(after, until]`.
#[derive(Debug)]
pub struct Forecast {
    job: UnplannedJob,
    conditions: Conditions,
    /// The first scheduled times, in ascending order.
    known: Vec<Timestamp>,
    rest: Rest,
}

/// The scheduled times after the known ones.
#[derive(Debug)]
enum Rest {
    None,
    /// The expression is parsed only if a query reaches beyond the look-ahead.
    Cron {
        after: Timestamp,
        calendar: OnceCell<Option<Box<PreparedCron>>>,
    },
    Grid(Grid),
}

#[derive(Clone, Copy, Debug)]
struct Grid {
    first: Timestamp,
    step: Millis,
    count: u64,
}

impl Forecast {
    pub fn new(job: UnplannedJob, conditions: Conditions) -> Forecast {
        let mut forecast = Forecast { job, conditions, known: Vec::new(), rest: Rest::None };
        if conditions.suspended_until != Some(Timestamp::MAX) {
            forecast.predict();
        }
        forecast
    }

    /// Returns the first occurrence in a range.
    pub fn first(&self, after: Timestamp, until: Timestamp) -> Option<Occurrence> {
        let (after, until) = self.scheduled_range(after, until);
        let scheduled =
            self.known.iter().copied().find(|time| *time > after).or_else(|| match &self.rest {
                Rest::None => None,
                Rest::Cron { after: planned, .. } => {
                    self.cron(until)?.occurrences(after.max(*planned)).next()
                }
                Rest::Grid(grid) => grid.nth(grid.count_until(after)),
            })?;
        (scheduled <= until).then(|| self.occurrence(scheduled))
    }

    /// Returns the last occurrence in a range.
    pub fn last(&self, after: Timestamp, until: Timestamp) -> Option<Occurrence> {
        let (after, until) = self.scheduled_range(after, until);
        let of_rest = match &self.rest {
            Rest::None => None,
            Rest::Cron { after: planned, .. } => {
                self.cron(until).and_then(|cron| cron.last_between(after.max(*planned), until, 1).pop())
            }
            Rest::Grid(grid) => grid.count_until(until).checked_sub(1).and_then(|last| grid.nth(last)),
        };
        let scheduled = of_rest.or_else(|| self.known.iter().copied().rfind(|time| *time <= until))?;
        (scheduled > after).then(|| self.occurrence(scheduled))
    }

    /// Counts the occurrences in a range without listing them.
    pub fn count(&self, after: Timestamp, until: Timestamp) -> u64 {
        let (after, until) = self.scheduled_range(after, until);
        let of_rest = match &self.rest {
            Rest::None => 0,
            Rest::Cron { after: planned, .. } => {
                self.cron(until).map_or(0, |cron| cron.count_between(after.max(*planned), until))
            }
            Rest::Grid(grid) => grid.count_until(until).saturating_sub(grid.count_until(after)),
        };
        self.known.iter().filter(|time| after < **time && **time <= until).count() as u64 + of_rest
    }

    /// Whether the job is suspended now, and will still be at `time`.
    pub fn is_suspended_at(&self, time: Timestamp) -> bool {
        self.conditions.suspended_until.is_some_and(|until| time < until)
    }

    /// Returns the end of the node group's pause if an occurrence becomes due during it.
    pub fn paused_until(&self, occurrence: Occurrence) -> Option<Timestamp> {
        self.conditions.paused_until.filter(|until| occurrence.due < *until)
    }

    /// Whether the pause of the node group is certain to keep an occurrence from running.
    pub fn is_skipped_by_pause(&self, occurrence: Occurrence) -> bool {
        let Some(until) = self.paused_until(occurrence) else { return false };
        if let Some(deadline) = self.job.job.spec.start_deadline {
            return occurrence.due + deadline < until;
        }
        let follows_another = || self.first(Timestamp::ZERO, occurrence.due - Millis::new(1)).is_some();
        self.job.job.spec.rely_on_previous_cycle
            && (self.conditions.current_run == CurrentRun::Waiting || follows_another())
    }

    fn predict(&mut self) {
        let row = &self.job.row;
        match row.recurrence {
            Recurrence::Planned { ref ahead, ended, .. } => {
                self.known.extend(ahead);
                if !ended && row.extension.idle_until.is_none() {
                    let after = row.planned_until().max(row.resumed.unwrap_or_default());
                    self.rest = Rest::Cron { after, calendar: OnceCell::new() };
                }
            }
            Recurrence::Grid { next, interval, remaining } => {
                let grid = Grid { first: next, step: interval, count: remaining.unwrap_or(u64::MAX) };
                let rest =
                    if row.extension.fixed_delay { self.fixed_delay(grid) } else { self.fixed_rate(grid) };
                self.rest = Rest::Grid(rest.before(self.job.row.extension.end));
                let end = self.job.row.extension.end;
                self.known.retain(|time| end.is_none_or(|end| *time < end));
            }
            Recurrence::Stopped { .. } => {}
        }
    }

    /// A job that counts runs makes up for the occurrences that a suspension or a pause skips.
    fn fixed_rate(&self, grid: Grid) -> Grid {
        let (spec, conditions) = (&self.job.job.spec, &self.conditions);
        if conditions.counting == Counting::Occurrences || grid.count == 0 {
            return grid;
        }
        let due_before =
            |time: Timestamp| Grid { count: u64::MAX, ..grid }.before(Some(time - self.delay())).count;
        let mut skipped = conditions.suspended_until.map_or(0, due_before);
        if let Some(until) = conditions.paused_until
            && spec.rely_on_previous_cycle
            && spec.start_deadline.is_none()
        {
            let runs = u64::from(conditions.current_run != CurrentRun::Waiting);
            if grid.count > runs {
                skipped = skipped.max(due_before(until).saturating_sub(runs));
            }
        }
        Grid { count: grid.count.saturating_add(skipped), ..grid }
    }

    /// Records the pending occurrence as known, and returns the estimates that follow it.
    fn fixed_delay(&mut self, grid: Grid) -> Grid {
        let Conditions { now, suspended_until, paused_until, current_run, usual_duration, counting } =
            self.conditions;
        let (delay, interval) = (self.delay(), grid.step);
        let end_of_run = |due: Timestamp| due.max(paused_until.unwrap_or(now)).max(now) + usual_duration;
        let mut next = match current_run {
            CurrentRun::None => grid.first,
            CurrentRun::Waiting => grid.first.max(end_of_run(now) + interval),
            CurrentRun::ExecutingSince(since) => grid.first.max(now.max(since + usual_duration) + interval),
        };
        let mut count = grid.count;
        if let Some(resumed) = suspended_until.filter(|resumed| next + delay < *resumed) {
            next = resumed + interval;
            count = count.saturating_sub(u64::from(counting == Counting::Occurrences));
        }
        self.known.extend((count > 0).then_some(next));
        let step =
            Millis::new(interval.get().saturating_add(delay.get()).saturating_add(usual_duration.get()));
        Grid { first: end_of_run(next + delay) + interval, step, count: count.saturating_sub(1) }
    }

    /// Converts a range of due times to scheduled times, without those that have passed or that a suspension skips.
    fn scheduled_range(&self, after: Timestamp, until: Timestamp) -> (Timestamp, Timestamp) {
        let skipped_until = self.conditions.suspended_until.unwrap_or_default() - Millis::new(1);
        let after = after.max(self.conditions.now).max(skipped_until);
        (after - self.delay(), until - self.delay())
    }

    /// Returns the job's calendar if it can have an occurrence between the look-ahead and `until`.
    fn cron(&self, until: Timestamp) -> Option<&PreparedCron> {
        match &self.rest {
            Rest::Cron { after, calendar } if *after < until => {
                calendar.get_or_init(|| self.job.prepared_cron()?.ok().map(Box::new)).as_deref()
            }
            Rest::Cron { .. } | Rest::None | Rest::Grid(_) => None,
        }
    }

    fn occurrence(&self, scheduled: Timestamp) -> Occurrence {
        let is_pending =
            self.conditions.current_run == CurrentRun::None && self.known.first() == Some(&scheduled);
        let is_estimate = self.job.row.extension.fixed_delay && !is_pending;
        Occurrence { scheduled, due: scheduled + self.delay(), is_estimate }
    }

    fn delay(&self) -> Millis {
        self.job.row.extension.delay
    }
}

impl Grid {
    /// Leaves out the times at or after `end`. The largest timestamp stands for "never", so it is no time either.
    fn before(self, end: Option<Timestamp>) -> Grid {
        Grid { count: self.count_until(end.unwrap_or(Timestamp::MAX) - Millis::new(1)), ..self }
    }

    /// Counts the times up to and including `until`.
    fn count_until(self, until: Timestamp) -> u64 {
        if until < self.first {
            return 0;
        }
        self.count.min(until.since(self.first).get() / self.step.get().max(1) + 1)
    }

    fn nth(self, index: u64) -> Option<Timestamp> {
        (index < self.count).then(|| self.first + Millis::new(self.step.get().saturating_mul(index)))
    }
}
