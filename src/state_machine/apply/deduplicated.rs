//! Deduplicates a command that has no request key of its own. As for a submit, the request id is stored with
//! the first response.

use super::common::idempotency;
use crate::schema::command::{Deduplicated, RequestKey};
use crate::schema::reply::Reply;
use crate::schema::row::StoredReply;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

pub(super) fn apply(change: &mut Change<'_>, command: &Deduplicated) -> Result<Reply, BaseError> {
    let key = RequestKey::Id { id: command.id.clone(), fingerprint: command.fingerprint };
    idempotency::deduplicate(change, &key, |change| {
        Ok(stored_response(super::apply(change, &command.inner)?))
    })
}

/// Converts the reply of a wrapped command to the response that is stored for retries.
fn stored_response(reply: Reply) -> StoredReply {
    match reply {
        Reply::Changed(changed) => StoredReply::Changed(changed),
        Reply::FeedbackMoved(count) => StoredReply::FeedbackMoved(count),
        Reply::Swept(reply) => StoredReply::Swept(reply),
        Reply::Rejected(rejection) => StoredReply::Rejected(rejection),
        Reply::Done
        | Reply::ClientOpened(_)
        | Reply::Submitted(_)
        | Reply::Cancelled(_)
        | Reply::Terminating(_)
        | Reply::Retried(_)
        | Reply::Operation(_)
        | Reply::Updated(_)
        | Reply::Applied(_)
        | Reply::Pruned(_)
        | Reply::JobsCancelled(_)
        | Reply::Emitted(_)
        | Reply::Checkpointed(_)
        | Reply::Signalled(_)
        | Reply::Online(_)
        | Reply::Dispatched(_)
        | Reply::Completed(_)
        | Reply::Duplicate(_) => StoredReply::Done,
    }
}
