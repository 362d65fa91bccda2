//! Finds the calendars that may run out, for the alarm `calendar_expiry`.

use raftsman_domain::{CalendarName, Day, Millis, Timestamp};
use raftsman_state_machine::StateMachine;

/// A calendar that jobs use and that has a last covered date.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct FiniteCalendar {
    pub(super) name: CalendarName,
    pub(super) covered_until: Day,
    pub(super) jobs: usize,
}

/// There are no calendars below feature level 10, so older nodes never find this alarm in the log.
pub(super) fn in_use(machine: &StateMachine) -> Vec<FiniteCalendar> {
    let calendars = machine.tables().indexes().calendars();
    let finite = calendars.all().filter_map(|(name, row)| {
        let (covered_until, jobs) = (row.calendar.covered_until?, calendars.job_count(name));
        Some(FiniteCalendar { name: name.clone(), covered_until, jobs })
    });
    finite.filter(|calendar| calendar.jobs > 0).collect()
}

impl FiniteCalendar {
    /// The end of the last covered date in UTC, because a calendar has no time zone.
    pub(super) fn runs_out(&self) -> Timestamp {
        let since_epoch = self.covered_until.date().duration_since(jiff::civil::date(1970, 1, 1));
        Timestamp::ZERO + Millis::from_secs(since_epoch.as_secs().unsigned_abs() + 24 * 3600)
    }
}
