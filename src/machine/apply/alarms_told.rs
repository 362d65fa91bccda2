//! Records which targets were notified of which alarms. The next leader resends every notification that is
//! not recorded here.

use crate::machine::base::BaseError;
use crate::machine::change::Change;
use crate::machine::command::AlarmsNotified;
use crate::machine::key::Key;
use crate::machine::reply::Reply;
use crate::machine::row::Row;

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
