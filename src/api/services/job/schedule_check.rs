//! Checks that a job's calendar, start, end and spread fit its schedule. The state machine cannot, because it does not
//! evaluate cron expressions.

use std::sync::Arc;

use raftsman_calendar::check_schedule;
use raftsman_domain::{FieldError, JobSpec, Timestamp, WorkCalendar};
use raftsman_state_machine::{BaseError, ReadRows, Rows};

use crate::common::backend::Backend;

/// Returns the calendar that the job names, if it exists.
pub(crate) fn calendar_of(rows: &Rows<'_>, spec: &JobSpec) -> Result<Option<Arc<WorkCalendar>>, BaseError> {
    let Some(name) = &spec.extension.calendar else { return Ok(None) };
    Ok(rows.calendar(name)?.map(|row| Arc::clone(&row.calendar)))
}

/// Checks the job against this node's copy of its calendar. A calendar that is missing or cannot be read is left to the
/// state machine, which reads it again.
pub(crate) fn check(tracker: &dyn Backend, spec: &JobSpec, now: Timestamp) -> Result<(), Vec<FieldError>> {
    let Some(fields) = spec.extension.allocated() else { return Ok(()) };
    let read = |_| tracker.with_state(|machine| calendar_of(machine.tables(), spec)).ok().flatten();
    let calendar = fields.calendar.as_ref().and_then(read);
    let from =
        fields.end.map_or(now, |_| tracker.with_state(|machine| machine.tables().schedule_start(spec, now)));
    check_schedule(spec, calendar.as_deref(), from).map_err(|violation| vec![violation])
}

/// Whether a new definition asks for other times than the stored job has.
pub(crate) fn has_other_times(stored: &JobSpec, new: &JobSpec, now: Timestamp) -> bool {
    let mut retimed = JobSpec { schedule: new.schedule.clone(), ..stored.clone() };
    let (times, new) = (&mut *retimed.extension, &new.extension);
    (times.start, times.end, times.calendar, times.shift) =
        (new.start, new.end, new.calendar.clone(), new.shift);
    !retimed.is_equivalent_to(stored, now)
}

/// Whether a change needs the check. A job whose last occurrence has passed can still change in other respects. An earlier end
/// needs none either, because it ends the schedule if it leaves no occurrence. The start may be removed with it.
pub(crate) fn changes_timing(before: &JobSpec, after: &JobSpec) -> bool {
    let (old, new) = (&before.extension, &after.extension);
    let ends_earlier = new.end.is_some_and(|end| old.end.is_none_or(|old_end| end < old_end));
    let keeps_window = if ends_earlier {
        new.start.is_none() || new.start == old.start
    } else {
        (old.start, old.end) == (new.start, new.end)
    };
    before.schedule != after.schedule
        || !keeps_window
        || (&old.calendar, old.shift, old.spread) != (&new.calendar, new.shift, new.spread)
}
