//! Records which targets were notified of which alarms. The next leader resends every notification that is
//! not recorded here.

use crate::schema::command::AlarmsNotified;
use crate::schema::key::Key;
use crate::schema::level::JOB_SETS;
use crate::schema::limits::ALARM_TARGETS_MAX;
use crate::schema::reply::Reply;
use crate::schema::row::Row;
use crate::schema::target::TARGETS_MAX;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

pub(super) fn apply(change: &mut Change<'_>, command: &AlarmsNotified) -> Result<Reply, BaseError> {
    let stored_targets_max = if change.feature_level() >= JOB_SETS { TARGETS_MAX } else { 0 };
    for notification in &command.deliveries {
        let Some(alarm) = change.alarm(notification.rule, &notification.subject)? else { continue };
        if let Some(row) = alarm.record_notification_of(
            notification.id,
            &notification.target,
            notification.transition,
            change.now(),
            ALARM_TARGETS_MAX + stored_targets_max,
        ) {
            change.put_untyped(
                Key::Alarm(notification.rule, notification.subject.clone()),
                Row::Alarm(Box::new(row)),
            )?;
        }
    }
    Ok(Reply::Done)
}
