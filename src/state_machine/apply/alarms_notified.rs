//! Records which targets were notified of which alarms. The next leader resends every notification that is
//! not recorded here.

use crate::state_machine::schema::command::AlarmsNotified;
use crate::state_machine::schema::key::Key;
use crate::state_machine::schema::reply::Reply;
use crate::state_machine::schema::row::Row;
use crate::state_machine::tables::base_store::BaseError;
use crate::state_machine::tables::transaction::Change;

pub(super) fn apply(change: &mut Change<'_>, command: &AlarmsNotified) -> Result<Reply, BaseError> {
    for notification in &command.deliveries {
        let Some(alarm) = change.alarm(notification.rule, &notification.subject)? else { continue };
        if let Some(row) = alarm.record_notification(
            notification.id,
            &notification.target,
            notification.transition,
            change.now(),
        ) {
            change.put_untyped(
                Key::Alarm(notification.rule, notification.subject.clone()),
                Row::Alarm(Box::new(row)),
            )?;
        }
    }
    Ok(Reply::Done)
}
