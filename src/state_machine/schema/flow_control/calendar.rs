//! The row and the command of business calendars. The state machine stores their dates and never interprets them.

use std::sync::Arc;

use raftsman_domain::extension::extension;
use raftsman_domain::{CalendarName, JobSet, Timestamp, WorkCalendar};
use serde::{Deserialize, Serialize};

/// A calendar, keyed by name.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct CalendarRow {
    pub revision: u64,
    pub updated: Timestamp,
    pub calendar: Arc<WorkCalendar>,
    /// The times of the changes before `updated`, newest first, and at most [`EARLIER_UPDATES_MAX`].
    pub earlier_updates: Vec<Timestamp>,
    #[serde(skip)]
    pub extension: CalendarExtension,
}

extension! {
    /// Further fields of a [`CalendarRow`].
    pub struct CalendarExtension {
        /// The job set that owns the calendar.
        [tag 1, level 13] set: Option<JobSet> = None,
    }
}

/// A job is replanned within moments of a change, so it rarely misses more than a few changes.
const EARLIER_UPDATES_MAX: usize = 64;

impl CalendarRow {
    /// Returns the revision that follows `old`, or the first one.
    pub fn next(old: Option<&CalendarRow>, now: Timestamp, calendar: Arc<WorkCalendar>) -> CalendarRow {
        let earlier_updates = old.iter().flat_map(|old| old.updates()).take(EARLIER_UPDATES_MAX).collect();
        CalendarRow {
            revision: old.map_or(1, |old| old.revision + 1),
            updated: now,
            calendar,
            earlier_updates,
            extension: old.map(|old| old.extension.clone()).unwrap_or_default(),
        }
    }

    /// The time at which an earlier revision was replaced, if that is still known.
    pub(crate) fn replaced_at(&self, revision: u64) -> Option<Timestamp> {
        self.updates().nth(usize::try_from(self.revision.checked_sub(revision + 1)?).ok()?)
    }

    fn updates(&self) -> impl Iterator<Item = Timestamp> {
        std::iter::once(self.updated).chain(self.earlier_updates.iter().copied())
    }
}

/// Creates, replaces or deletes a calendar. The reply is `Changed`, or a rejection.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetCalendar {
    pub name: CalendarName,
    /// `None` deletes the calendar.
    pub calendar: Option<Arc<WorkCalendar>>,
    /// The expected revision of a calendar that does not exist is 0.
    pub expected_revision: Option<u64>,
    #[serde(skip)]
    pub extension: SetCalendarExtension,
}

extension! {
    /// Further fields of a [`SetCalendar`].
    pub struct SetCalendarExtension {
        /// The job set that applies or prunes the calendar. A pruned calendar that is in use only leaves the set.
        [tag 1, level 13] set: Option<JobSet> = None,
        /// Whether a calendar of another set moves to this one.
        [tag 2, level 13] take_over: bool = false,
    }
}
