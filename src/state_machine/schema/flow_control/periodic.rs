//! What a [`PeriodicRow`] says about the next occurrences of its job.
//!
//! The row holds nominal times. A spread delays only the time at which each of them becomes due.

use std::fmt;

use raftsman_domain::extension::Extension as _;
use raftsman_domain::{JobSpec, Millis, ShiftProgress, Timestamp};

use crate::schema::calendar::CalendarRow;
use crate::schema::command::JobPlan;
use crate::schema::limits::{PLAN_AHEAD_MIN, PLAN_DELAYED_MAX};
use crate::schema::row::{Hold, PeriodicRow, Recurrence};

impl PeriodicRow {
    /// When a `Tick` next has work for the job: its next occurrence, unless the plan is stalled, or the end of its wait
    /// for a working day.
    pub fn due_at(&self) -> Option<Timestamp> {
        match &self.recurrence {
            Recurrence::Planned { stalled: true, .. } => None,
            Recurrence::Planned { ahead, .. } if ahead.is_empty() => {
                self.extension.idle_until.filter(|until| *until < Timestamp::MAX)
            }
            Recurrence::Planned { .. } | Recurrence::Grid { .. } | Recurrence::Stopped { .. } => {
                self.next_delayed_time()
            }
        }
    }

    /// The next scheduled time, if one is known and the job is not suspended.
    pub fn next_scheduled_time(&self) -> Option<Timestamp> {
        match &self.recurrence {
            _ if self.suspended || self.extension.on_demand || self.waits_for_run_end() => None,
            Recurrence::Planned { ahead, .. } => ahead.front().copied(),
            Recurrence::Grid { next, .. } => (!self.is_exhausted()).then_some(*next),
            Recurrence::Stopped { .. } => None,
        }
    }

    /// Whether the job has a fixed delay that has not begun, because a run is active.
    pub fn waits_for_run_end(&self) -> bool {
        self.extension.fixed_delay && self.active_runs > 0
    }

    /// The next scheduled time plus the offset of the job's spread.
    pub fn next_delayed_time(&self) -> Option<Timestamp> {
        self.next_scheduled_time().map(|next| next + self.extension.delay)
    }

    /// Whether the leader should plan more occurrences. A job whose calendar has changed needs a plan too, which only
    /// the calendar index knows.
    pub fn needs_plan(&self) -> bool {
        match &self.recurrence {
            _ if self.suspended || self.extension.idle_until.is_some() => false,
            Recurrence::Planned { ahead, ended, stalled } => {
                !ended && (*stalled || ahead.len() < PLAN_AHEAD_MIN + self.delayed_max())
            }
            Recurrence::Grid { .. } | Recurrence::Stopped { .. } => false,
        }
    }

    /// How many entries of the look-ahead may have passed without being due. An update must find all of them there.
    pub fn delayed_max(&self) -> usize {
        if self.extension.delay.is_zero() { 0 } else { PLAN_DELAYED_MAX }
    }

    /// The scheduled time after which the next plan continues.
    pub fn planned_until(&self) -> Timestamp {
        match &self.recurrence {
            Recurrence::Planned { ahead, .. } => {
                ahead.back().copied().unwrap_or(self.settled).max(self.extension.complete_until)
            }
            Recurrence::Grid { .. } | Recurrence::Stopped { .. } => self.settled,
        }
    }

    /// Whether a cron job that is not suspended may have occurrences up to `time` that its plan lacks.
    pub fn is_plan_behind(&self, time: Timestamp) -> bool {
        matches!(self.recurrence, Recurrence::Planned { .. })
            && !self.suspended
            && !self.extension.on_demand
            && !self.is_planned_beyond(time)
    }

    /// Whether the plan of a cron job covers every occurrence until `time`.
    pub(crate) fn is_planned_beyond(&self, time: Timestamp) -> bool {
        let Recurrence::Planned { ended, .. } = self.recurrence else { return false };
        ended || self.extension.idle_until.is_some() || self.planned_until() > time
    }

    /// Whether the job has no occurrences left.
    pub fn is_exhausted(&self) -> bool {
        match &self.recurrence {
            Recurrence::Planned { ahead, ended, .. } => *ended && ahead.is_empty(),
            Recurrence::Grid { next, remaining, .. } => {
                *remaining == Some(0) || self.extension.end.is_some_and(|end| *next >= end)
            }
            Recurrence::Stopped { .. } => true,
        }
    }

    /// Moves a cron job to the calendar's current revision by discarding what was planned for after the change. The
    /// planner and the state machine both call this, so they agree on where the next plan continues.
    pub fn follow(&mut self, calendar: &CalendarRow) {
        let Recurrence::Planned { ahead, ended, stalled } = &mut self.recurrence else { return };
        let missed_changes = calendar.revision.saturating_sub(self.extension.calendar_revision);
        if missed_changes == 0 {
            return;
        }
        // The plan holds until its revision was replaced. If that time is unknown, none of it can be trusted.
        let replaced = calendar.replaced_at(self.extension.calendar_revision);
        let changed = replaced.unwrap_or_else(|| {
            ahead.front().map_or(calendar.updated, |first| calendar.updated.min(*first - Millis::new(1)))
        });
        // A new working day in the past must not produce occurrences, as far as the old plan reached.
        let is_idle = self.extension.idle_until.take().is_some();
        if *ended || is_idle || ahead.back().is_some_and(|last| *last > changed) {
            let complete_until = self.extension.complete_until;
            self.extension.complete_until =
                if replaced.is_none() { changed } else { complete_until.max(changed) };
        }
        ahead.retain(|scheduled| *scheduled <= changed);
        (*ended, *stalled) = (false, false);
        self.extension.shift_progress.retain(|progress| progress.since <= changed);
        self.extension.calendar_revision = calendar.revision;
    }

    /// Begins the look-ahead of a new cron schedule with the past occurrences of the old one that are still delayed.
    pub(crate) fn keep_delayed(&mut self, old: &PeriodicRow, now: Timestamp) {
        if let (Recurrence::Planned { ahead, .. }, Recurrence::Planned { ahead: old_ahead, .. }) =
            (&mut self.recurrence, &old.recurrence)
            && !old.extension.delay.is_zero()
            && old_ahead.front().is_some_and(|first| *first <= now)
        {
            ahead.extend(old_ahead.iter().take_while(|scheduled| **scheduled <= now));
            (self.settled, self.extension.complete_until) = (old.settled, now);
        }
    }

    /// Makes a new row continue where `old` stands, because both revisions have the same cron expression. As in
    /// [`PeriodicRow::follow`], the old plan holds until `now`, and the next plan covers any time that it did not reach.
    pub(crate) fn continue_from(&mut self, old: &PeriodicRow, specs: (&JobSpec, &JobSpec), now: Timestamp) {
        let Recurrence::Planned { ahead, .. } = &old.recurrence else { return };
        let is_complete = old.is_planned_beyond(now);
        let ahead = ahead.iter().copied().take_while(|scheduled| *scheduled <= now).collect();
        self.recurrence = Recurrence::Planned { ahead, ended: false, stalled: false };
        (self.settled, self.resumed) = (old.settled, old.resumed);
        self.extension.complete_until = if is_complete { now } else { old.extension.complete_until };
        let (before, after) = (&specs.0.extension, &specs.1.extension);
        // Dates outside the old start and end have passed without a run, but are not overdue.
        let was_held_back = before.start != after.start && before.start > Some(old.settled);
        if after.shift != 0 && !was_held_back && before.end.is_none_or(|end| end > now) {
            let until = self.planned_until();
            let reached = old.extension.shift_progress.iter().filter(|progress| progress.since <= until);
            self.extension.shift_progress = reached.copied().collect();
            self.extension.unshifted_until =
                if before.calendar.is_none() { Some(until) } else { old.extension.unshifted_until };
        }
    }

    /// The progress of a job with a shift at the end of its plan.
    pub fn shift_progress(&self) -> Option<ShiftProgress> {
        let until = self.planned_until();
        self.extension.shift_progress.iter().rfind(|progress| progress.since <= until).copied()
    }

    /// Adds the progress that a plan will make, and forgets what is no longer needed. It precedes the plan's other changes.
    pub(crate) fn extend_shift_progress(&mut self, planned: &[ShiftProgress]) {
        let (settled, until) = (self.settled, self.planned_until());
        let Some(fields) = self.extension.allocated_mut() else { return };
        let steps = &mut fields.shift_progress;
        steps.retain(|progress| progress.since <= until);
        steps.drain(..steps.partition_point(|progress| progress.since <= settled).saturating_sub(1));
        steps.extend(planned);
    }

    /// Discards the look-ahead of a cron job, so that the next plan covers its occurrences again.
    pub(crate) fn discard_look_ahead(&mut self) {
        let Recurrence::Planned { ahead, ended, stalled } = &mut self.recurrence else { return };
        if let Some(fields) = self.extension.allocated_mut() {
            fields.idle_until = None;
            if let Some(first) = ahead.front() {
                fields.complete_until = fields.complete_until.min(*first - Millis::new(1));
            }
        }
        *ended &= ahead.is_empty();
        ahead.clear();
        *stalled = false;
    }
}

/// Writes `Debug` like the derive, but without an empty extension, so that the recorded formats of earlier releases
/// still match.
macro_rules! debug_with_extension {
    ($name:ident: $($field:ident),*) => {
        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                let $name { $($field,)* extension } = self;
                let mut fields = f.debug_struct(stringify!($name));
                $(fields.field(stringify!($field), $field);)*
                if !extension.is_empty() {
                    fields.field("extension", extension);
                }
                fields.finish()
            }
        }
    };
}

debug_with_extension!(
    PeriodicRow: node_group, revision, recurrence, settled, next_number, active_runs, last_skip, suspended, resumed
);
debug_with_extension!(Hold: since, by, reason);
debug_with_extension!(JobPlan: job, revision, after, resumed, suspended, skipped, scheduled_times, ended);
