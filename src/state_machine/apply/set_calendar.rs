//! Creates, replaces or deletes a calendar.

use crate::state_machine::schema::calendar::SetCalendar;
use crate::state_machine::schema::reply::Reply;
use crate::state_machine::tables::base_store::BaseError;
use crate::state_machine::tables::transaction::Change;

pub(super) fn apply(change: &mut Change<'_>, command: &SetCalendar) -> Result<Reply, BaseError> {
    Ok(Reply::Changed(change.calendar(&command.name)?.is_some()))
}
