//! Opens a session for a JobClient process. Requests within a session carry sequence numbers for
//! deduplication.

use raftsman_domain::ClientId;

use crate::apply::common::idempotency;
use crate::schema::command::ClientOpen;
use crate::schema::reply::Reply;
use crate::schema::row::ClientRow;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// Not idempotent: a resent command opens another session, and the unused session eventually expires.
pub(super) fn apply(change: &mut Change<'_>, _open: &ClientOpen) -> Result<Reply, BaseError> {
    let client = ClientId(change.new_id());
    change.put_client(
        client,
        ClientRow { highest_sequence: 0, last_used: idempotency::round_to_minute(change.now()) },
    )?;
    Ok(Reply::ClientOpened(client))
}
