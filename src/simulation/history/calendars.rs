//! Tracks the revisions of calendars, and decides which of them applies to an occurrence.
//!
//! An occurrence follows the revision that was current at its time. If the leader had not planned that far by then, as
//! after an outage, it follows the revision that was current when the leader did.

use std::sync::Arc;

use jiff::tz::TimeZone;
use raftsman_domain::{CalendarName, JobId, Timestamp, WorkCalendar};
use raftsman_state_machine::Reply;
use raftsman_state_machine::schema::calendar::SetCalendar;
use raftsman_state_machine::schema::command::Plan;
use raftsman_state_machine::schema::reply::Rejection;

use super::{History, Revision};
use crate::coverage::RareEvent;

/// A plan decided with `calendar` about the occurrences up to `until` that no earlier plan had reached.
#[derive(Debug)]
pub(super) struct PlannedPeriod {
    name: CalendarName,
    calendar: Arc<WorkCalendar>,
    until: Timestamp,
}

impl History {
    pub(super) fn calendar_changed(&mut self, set: &SetCalendar) {
        self.count_event(RareEvent::CalendarEdits);
        let Some(calendar) = &set.calendar else { return };
        self.calendars.entry(set.name.clone()).or_default().push((self.now, calendar.clone()));
        for period in self.planned_periods.values_mut().flatten().filter(|period| period.name == set.name) {
            period.until = period.until.min(self.now);
        }
    }

    pub(super) fn record_planned_periods(&mut self, plans: &Plan, reply: &Reply) {
        for plan in &plans.jobs {
            let newest = self.jobs.get(&plan.job).and_then(|revisions| revisions.last());
            let Some(name) = newest.and_then(|revision| revision.spec.extension.calendar.clone()) else {
                continue;
            };
            let revisions = self.calendars.get(&name).map_or(&[][..], Vec::as_slice);
            let is_accepted = plan.extension.calendar_revision == revisions.len() as u64
                && *reply != Reply::Rejected(Rejection::PlanOutdated(plan.job));
            let Some((_, calendar)) = revisions.last().filter(|_| is_accepted) else { continue };
            let is_open_ended = plan.ended || plan.extension.idle_until.is_some();
            let last = plan.scheduled_times.last().filter(|_| !is_open_ended);
            let period = PlannedPeriod {
                name,
                calendar: Arc::clone(calendar),
                until: last.copied().unwrap_or(Timestamp::MAX),
            };
            self.planned_periods.entry((plan.job, plan.revision)).or_default().push(period);
        }
    }

    /// The times at which the calendar changed.
    pub(crate) fn calendar_edits(&self, name: &CalendarName) -> impl Iterator<Item = Timestamp> {
        self.calendars.get(name).into_iter().flatten().map(|(since, _)| *since)
    }

    /// Returns whether the job's occurrence at `time` is on a working day.
    pub(crate) fn is_working_time(
        &self,
        (job, revision): (JobId, &Revision),
        zone: &TimeZone,
        time: Timestamp,
    ) -> bool {
        let mut periods = self.planned_periods.get(&(job, revision.number)).into_iter().flatten();
        let planned_with = periods.find(|period| time <= period.until).map(|period| &period.calendar);
        let calendar = planned_with.or_else(|| {
            let revisions = self.calendars.get(revision.spec.extension.calendar.as_ref()?)?;
            revisions.iter().rfind(|(since, _)| *since < time).map(|(_, calendar)| calendar)
        });
        let millis = i64::try_from(time.as_millis()).expect("a time near 2030");
        let date =
            zone.to_datetime(jiff::Timestamp::from_millisecond(millis).expect("a time near 2030")).date();
        calendar.is_some_and(|calendar| calendar.is_working_day(date))
    }
}
