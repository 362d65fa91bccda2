//! Tracks the revisions of calendars, and decides which occurrences they allow.

use jiff::tz::TimeZone;

use super::History;
use crate::domain::{CalendarName, Timestamp};
use crate::simulation::coverage::RareEvent;
use crate::state_machine::schema::calendar::SetCalendar;

impl History {
    pub(super) fn calendar_changed(&mut self, set: &SetCalendar) {
        self.count_event(RareEvent::CalendarEdits);
        if let Some(calendar) = &set.calendar {
            self.calendars.entry(set.name.clone()).or_default().push((self.now, calendar.clone()));
        }
    }

    /// The times at which the calendar changed.
    pub(in crate::simulation) fn calendar_edits(
        &self,
        name: &CalendarName,
    ) -> impl Iterator<Item = Timestamp> {
        self.calendars.get(name).into_iter().flatten().map(|(since, _)| *since)
    }

    /// Returns whether `time` is on a working day of the last revision that was set before it.
    pub(in crate::simulation) fn is_working_time(
        &self,
        name: &CalendarName,
        zone: &TimeZone,
        time: Timestamp,
    ) -> bool {
        let mut revisions = self.calendars.get(name).into_iter().flatten();
        let millis = i64::try_from(time.as_millis()).expect("a time near 2030");
        let date =
            zone.to_datetime(jiff::Timestamp::from_millisecond(millis).expect("a time near 2030")).date();
        revisions.rfind(|(since, _)| *since < time).is_some_and(|(_, calendar)| calendar.is_working_day(date))
    }
}
