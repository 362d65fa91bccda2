//! Converts another scheduler's cron expression into a Raftsman `CronSchedule`.

use raftsman_calendar::{PreparedCron, normalize_schedule};
use raftsman_domain::{CronSchedule, DstRule, FieldError, Timestamp};

use super::quartz::effective_expression;
use super::reason::{Note, Reason};

/// The time zone and DST rule with which the old scheduler evaluated its expressions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CronZone {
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
    zone: &CronZone,
    now: Timestamp,
    rewrite_reason: Reason,
    notes: &mut Vec<Note>,
) -> Result<CronSchedule, Note> {
    let expression = effective_expression(written);
    if expression != written {
        notes.push(Note::new(rewrite_reason, format!("{written:?} ran as {expression:?}")));
    }
    check_field_count(&expression)?;
    cron(expression, zone, now)
}

/// Checks that the expression has as many fields as Quartz requires.
///
/// # Errors
/// [`Reason::CronNotQuartz`] unless there are six or seven fields.
pub fn check_field_count(expression: &str) -> Result<(), Note> {
    match expression.split_whitespace().count() {
        6 | 7 => Ok(()),
        fields => Err(Note::new(Reason::CronNotQuartz, format!("{expression:?} has {fields} fields"))),
    }
}

/// Validates an expression and builds its schedule.
///
/// # Errors
/// Fails if the expression is invalid or never fires after `now`.
pub fn cron(expression: String, zone: &CronZone, now: Timestamp) -> Result<CronSchedule, Note> {
    let time_zone = zone.name.clone().unwrap_or_else(|| "UTC".into());
    let schedule = CronSchedule { expression, time_zone, dst: zone.dst };
    let invalid = |errors: Vec<FieldError>| {
        let errors: Vec<String> = errors.iter().map(ToString::to_string).collect();
        Note::new(Reason::CronInvalid, errors.join("; "))
    };
    let schedule = normalize_schedule(&schedule).map_err(invalid)?;
    let prepared = PreparedCron::new(&schedule).map_err(invalid)?;
    prepared.check_fires(now).map_err(|errors| Note::new(Reason::CronNoFuture, errors.problem))?;
    Ok(schedule)
}
