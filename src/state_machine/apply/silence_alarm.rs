//! Starts, changes or ends a silence. A silenced alarm is still raised and recovers as usual, but sends no
//! notifications.

use crate::ReadRows;
use crate::schema::alarm::SilenceRow;
use crate::schema::command::SilenceAlarm;
use crate::schema::key::Key;
use crate::schema::level::HEALTH;
use crate::schema::reply::Reply;
use crate::schema::row::Row;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

pub(super) fn apply(change: &mut Change<'_>, silence: &SilenceAlarm) -> Result<Reply, BaseError> {
    let key = Key::Silence(silence.rule, silence.subject.clone());
    match silence.until.filter(|until| *until > change.now()) {
        Some(until) => {
            // An extended silence keeps its start, so that it still covers the alarms that were raised in it.
            let extended = change.silence(silence.rule, silence.subject.as_ref())?;
            let extended =
                extended.filter(|row| row.until > change.now() && change.feature_level() >= HEALTH);
            let since = extended.map_or(change.now(), |row| row.since);
            let row = SilenceRow { since, until, by: silence.by.clone() };
            change.put_untyped(key, Row::Silence(Box::new(row)))?;
        }
        None => change.delete(key)?,
    }
    Ok(Reply::Done)
}
