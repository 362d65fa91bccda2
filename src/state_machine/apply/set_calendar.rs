//! Creates, replaces or deletes a calendar. No job is rewritten: each one moves to the new revision when it is next
//! planned or settled, so the work does not depend on the number of jobs.

use std::sync::Arc;

use raftsman_domain::JobSet;
use raftsman_domain::work_calendar::limits::CALENDARS_MAX;

use crate::schema::calendar::{CalendarExtension, CalendarRow, SetCalendar};
use crate::schema::effect::Effect;
use crate::schema::key::Key;
use crate::schema::reply::{Rejection, Reply};
use crate::schema::row::Row;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

pub(super) fn apply(change: &mut Change<'_>, command: &SetCalendar) -> Result<Reply, BaseError> {
    let (name, calendars) = (&command.name, change.indexes().calendars());
    let (existing, a_job) = (calendars.get(name), calendars.jobs(name).next());
    let revision = existing.map_or(0, |row| row.revision);
    if let Some(expected) = command.expected_revision.filter(|expected| *expected != revision) {
        return Ok(conflict(format!(
            "calendar {name} has revision {revision}, not {expected}; read it again and retry"
        )));
    }
    let (set, owner) = (command.extension.set.as_ref(), existing.and_then(|row| row.extension.set.as_ref()));
    let is_foreign = set.is_some() && set != owner;
    if let Some(other) =
        owner.filter(|_| is_foreign && command.calendar.is_some() && !command.extension.take_over)
    {
        return Ok(conflict(format!(
            "calendar {name} belongs to job set {other}; apply it with take_over (`--take-over`)"
        )));
    }
    let put = |change: &mut Change<'_>, row: CalendarRow, set: Option<&JobSet>| {
        let row = CalendarRow { extension: CalendarExtension { set: set.cloned() }, ..row };
        change.put_untyped(Key::Calendar(name.clone()), Row::Calendar(Arc::new(row)))
    };
    match (&command.calendar, existing, a_job) {
        (None, ..) if is_foreign => return Ok(Reply::Changed(false)),
        // A change of the owner alone is no new revision, which would make every job plan again.
        (None, Some(row), Some(_)) if set.is_some() => put(change, CalendarRow::clone(row), None)?,
        (Some(calendar), Some(row), _) if is_foreign && row.calendar == *calendar => {
            put(change, CalendarRow::clone(row), set)?
        }
        (None, None, _) => return Ok(Reply::Rejected(Rejection::UnknownCalendar(name.clone()))),
        (None, Some(_), Some(job)) => {
            return Ok(conflict(format!(
                "calendar {name} is used by job {job} ({} in total); cancel the jobs or give them another calendar",
                calendars.job_count(name)
            )));
        }
        (None, Some(_), None) => change.delete(Key::Calendar(name.clone()))?,
        (Some(calendar), Some(row), _) if row.calendar == *calendar => return Ok(Reply::Changed(false)),
        (Some(_), None, _) if calendars.all().len() >= CALENDARS_MAX => {
            return Ok(conflict(format!(
                "the cluster already has the maximum of {CALENDARS_MAX} calendars; delete one"
            )));
        }
        (Some(calendar), ..) => {
            let row = CalendarRow::next(existing.map(Arc::as_ref), change.now(), Arc::clone(calendar));
            put(change, row, set.or(owner))?;
            if let Some(job) = a_job {
                change.effect(Effect::NeedsPlan(job));
            }
        }
    }
    Ok(Reply::Changed(true))
}

fn conflict(problem: String) -> Reply {
    Reply::Rejected(Rejection::CalendarConflict(problem))
}
