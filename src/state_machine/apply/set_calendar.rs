//! Creates, replaces or deletes a calendar. No job is rewritten: each one moves to the new revision when it is next
//! planned or settled, so the work does not depend on the number of jobs.

use std::sync::Arc;

use raftsman_domain::work_calendar::limits::CALENDARS_MAX;

use crate::schema::calendar::{CalendarRow, SetCalendar};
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
    match (&command.calendar, existing, a_job) {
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
            change.put_untyped(Key::Calendar(name.clone()), Row::Calendar(Arc::new(row)))?;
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
