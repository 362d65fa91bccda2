//! Deduplicates a command that has no request key of its own. As for a submit, the request id is stored with
//! the first response.

use super::request;
use crate::machine::base::BaseError;
use crate::machine::change::Change;
use crate::machine::command::{Once, RequestKey};
use crate::machine::reply::Reply;
use crate::machine::row::Answer;

pub(super) fn apply(change: &mut Change<'_>, once: &Once) -> Result<Reply, BaseError> {
    let key = RequestKey::Id { id: once.id.clone(), asks: once.asks };
    request::once(change, &key, |change| Ok(answer(super::apply(change, &once.act)?)))
}

/// Converts the reply of a wrapped command to the response that is stored for retries.
fn answer(reply: Reply) -> Answer {
    match reply {
        Reply::Switched(changed) => Answer::Switched(changed),
        Reply::FeedbackMoved(count) => Answer::FeedbackMoved(count),
        Reply::Refused(refusal) => Answer::Refused(refusal),
        Reply::Done
        | Reply::ClientOpened(_)
        | Reply::Submitted(_)
        | Reply::Cancelled(_)
        | Reply::Terminating(_)
        | Reply::Retried(_)
        | Reply::Acted(_)
        | Reply::Updated(_)
        | Reply::Online(_)
        | Reply::Dispatched(_)
        | Reply::Completed(_)
        | Reply::Again(_) => Answer::Done,
    }
}
