//! Raises, updates and recovers alarms. Each rule has a bounded number of subjects. At the limit, a new
//! subject evicts the one that recovered longest ago, and is ignored if the alarms of all subjects are still
//! raised, or if the queue of notifications has no room for the evicted one.

use raftsman_domain::{AlarmId, AlarmRule, AlarmSubject};

use crate::ReadRows;
use crate::lifecycle::alarm_queue;
use crate::schema::alarm::{AlarmReading, AlarmRow};
use crate::schema::command::{AlarmState, SetAlarms};
use crate::schema::key::Key;
use crate::schema::limits::ALARM_SUBJECTS_MAX;
use crate::schema::reply::Reply;
use crate::schema::row::Row;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

pub(super) fn apply(change: &mut Change<'_>, set: &SetAlarms) -> Result<Reply, BaseError> {
    for alarm in &set.changes {
        match &alarm.to {
            AlarmState::Raised(reading) => raise(change, alarm.rule, &alarm.subject, reading)?,
            AlarmState::Recovered => recover(change, alarm.rule, &alarm.subject)?,
        }
    }
    Ok(Reply::Done)
}

fn raise(
    change: &mut Change<'_>,
    rule: AlarmRule,
    subject: &AlarmSubject,
    reading: &AlarmReading,
) -> Result<(), BaseError> {
    let existing = change.alarm(rule, subject)?;
    if existing.is_none() && !make_room(change, rule)? {
        return Ok(());
    }
    let id = match existing.as_deref().filter(|row| row.is_raised()) {
        Some(row) => row.id,
        None => AlarmId(change.new_id()),
    };
    let mut row = AlarmRow::raise(existing.as_deref(), id, reading.clone(), change.now());
    if let Some(replaced) = existing.filter(|row| !row.is_raised()) {
        alarm_queue::on_replaced(change, (rule, subject), *replaced, &mut row)?;
    }
    change.put_untyped(Key::Alarm(rule, subject.clone()), Row::Alarm(Box::new(row)))
}

fn make_room(change: &mut Change<'_>, rule: AlarmRule) -> Result<bool, BaseError> {
    let (from, to) = Key::alarms_of(rule);
    let rows = change.scan(&from, &to, ALARM_SUBJECTS_MAX)?;
    if rows.len() < ALARM_SUBJECTS_MAX {
        return Ok(true);
    }
    let recovered = rows.into_iter().filter_map(|(key, row)| match row {
        Row::Alarm(row) => row.recovered.map(|at| (at, key)),
        _ => None,
    });
    let Some((_, oldest)) = recovered.min() else { return Ok(false) };
    alarm_queue::evict(change, oldest)
}

fn recover(change: &mut Change<'_>, rule: AlarmRule, subject: &AlarmSubject) -> Result<(), BaseError> {
    let Some(existing) = change.alarm(rule, subject)? else { return Ok(()) };
    match alarm_queue::recover(change, rule, subject, &existing)? {
        Some(row) => change.put_untyped(Key::Alarm(rule, subject.clone()), Row::Alarm(Box::new(row))),
        None => Ok(()),
    }
}
