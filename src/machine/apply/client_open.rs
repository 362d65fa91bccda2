//! Opens a session for a JobClient process. Requests within a session carry sequence numbers for
//! deduplication.

use crate::domain::ClientId;
use crate::machine::apply::request;
use crate::machine::base::BaseError;
use crate::machine::change::Change;
use crate::machine::command::ClientOpen;
use crate::machine::reply::Reply;
use crate::machine::row::ClientRow;

/// Not idempotent: a resent command opens another session, and the unused session eventually expires.
pub(super) fn apply(change: &mut Change<'_>, _open: &ClientOpen) -> Result<Reply, BaseError> {
    let client = ClientId(change.new_id());
    change.put_client(
        client,
        ClientRow { highest_sequence: 0, last_used: request::round_to_minute(change.now()) },
    )?;
    Ok(Reply::ClientOpened(client))
}
