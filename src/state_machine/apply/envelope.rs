//! Applies the fields of an envelope around its command: the audit record, deduplication, the scope and the precondition.
//!
//! A denial or a failed precondition changes nothing and is not stored for deduplication, so the same request can succeed later.

use raftsman_domain::Principal;

use super::common::audit_records::{PendingAudit, caller_name};
use super::common::{idempotency, precondition};
use crate::schema::command::{Envelope, RequestKey};
use crate::schema::level::Rule;
use crate::schema::reply::Reply;
use crate::schema::row::StoredReply;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// Applies one command. Only a storage failure is an error; a rejection is an ordinary reply.
pub(crate) fn apply(change: &mut Change<'_>, envelope: &Envelope) -> Result<Reply, BaseError> {
    let Some(actor) = &envelope.actor else { return apply_once(change, envelope) };
    let before = PendingAudit::capture(change, &envelope.command)?;
    change.set_caller(caller_name(actor));
    if let Principal::Token { id, .. } = &actor.who {
        change.set_caller_token(id.clone());
    }
    let reply = apply_once(change, envelope)?;
    before.write(change, actor, envelope, &reply)?;
    Ok(reply)
}

/// As for a submit, the request id is stored with the first response.
fn apply_once(change: &mut Change<'_>, envelope: &Envelope) -> Result<Reply, BaseError> {
    let Some((id, fingerprint)) = envelope.request_id.clone() else { return apply_checked(change, envelope) };
    idempotency::deduplicate(change, &RequestKey::Id { id, fingerprint }, |change| {
        apply_checked(change, envelope).map(stored_response)
    })
}

fn apply_checked(change: &mut Change<'_>, envelope: &Envelope) -> Result<Reply, BaseError> {
    let command = &envelope.command;
    if let Some(guard) = &envelope.guard
        && let Some(rejection) = guard.check_state(change.rows_before(), command)?
    {
        return Ok(Reply::Rejected(rejection));
    }
    if envelope.bulk_request.is_some() && !Rule::BulkRequestsAreSummarized.applies_at(change.feature_level())
    {
        return Ok(Reply::Done);
    }
    if let Some(precondition) = &envelope.precondition
        && let Some(reply) = precondition::refusal(change, precondition, command)?
    {
        return Ok(reply);
    }
    super::apply_command(change, command)
}

/// Converts a reply to the response that is stored for retries.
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
