//! Converts another scheduler's cron expression into a Raftsman `CronSchedule`.

use super::quartz::as_it_ran;
use super::reason::{Note, Reason};
use crate::calendar::{PreparedCron, typed};
use crate::domain::{CronSchedule, DstRule, FieldError, Timestamp};

/// The time zone and DST rule with which the old scheduler evaluated its expressions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Zone {
    /// The zone name. `None` means UTC.
    pub name: Option<String>,
    pub dst: DstRule,
}

/// Converts an expression as the Quartz parser in LTS and XXL-JOB interpreted it. If that differs from the
/// written expression, adds a note with `rewrite_reason`.
///
/// # Errors
/// The same as [`cron`], or the error of [`check_field_count`] if Quartz could not have parsed the expression
/// either.
pub fn quartz(
    written: &str,
    zone: &Zone,
    now: Timestamp,
    otherwise: Reason,
    notes: &mut Vec<Note>,
) -> Result<CronSchedule, Note> {
    let expression = as_it_ran(written);
    if expression != written {
        notes.push(Note::new(otherwise, format!("{written:?} ran as {expression:?}")));
    }
    six_fields(&expression)?;
    cron(expression, zone, now)
}

/// Checks that the expression has as many fields as Quartz requires.
///
/// # Errors
/// [`Reason::CronNotQuartz`] unless there are six or seven fields.
pub fn six_fields(expression: &str) -> Result<(), Note> {
    match expression.split_whitespace().count() {
        6 | 7 => Ok(()),
        fields => Err(Note::new(Reason::CronNotQuartz, format!("{expression:?} has {fields} fields"))),
    }
}

/// Validates an expression and builds its schedule.
///
/// # Errors
/// Fails if the expression is invalid or never fires after `now`.
pub fn cron(expression: String, zone: &Zone, now: Timestamp) -> Result<CronSchedule, Note> {
    let time_zone = zone.name.clone().unwrap_or_else(|| "UTC".into());
    let schedule = CronSchedule { expression, time_zone, dst: zone.dst };
    let invalid = |wrong: Vec<FieldError>| {
        let wrong: Vec<String> = wrong.iter().map(ToString::to_string).collect();
        Note::new(Reason::CronInvalid, wrong.join("; "))
    };
    let schedule = typed(&schedule).map_err(invalid)?;
    let prepared = PreparedCron::new(&schedule).map_err(invalid)?;
    prepared.check_fires(now).map_err(|wrong| Note::new(Reason::CronNoFuture, wrong.problem))?;
    Ok(schedule)
}
