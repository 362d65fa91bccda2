//! Starts, changes or ends a silence. A silenced alarm is still raised and recovers as usual, but sends no
//! notifications.

use crate::schema::alarm::SilenceRow;
use crate::schema::command::SilenceAlarm;
use crate::schema::key::Key;
use crate::schema::reply::Reply;
use crate::schema::row::Row;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

pub(super) fn apply(change: &mut Change<'_>, silence: &SilenceAlarm) -> Result<Reply, BaseError> {
    let key = Key::Silence(silence.rule, silence.subject.clone());
    match silence.until.filter(|until| *until > change.now()) {
        Some(until) => {
            let row = SilenceRow { since: change.now(), until, by: silence.by.clone() };
            change.put_untyped(key, Row::Silence(Box::new(row)))?;
        }
        None => change.delete(key)?,
    }
    Ok(Reply::Done)
}
