//! Idempotency: every retry of a request gets the response to the first attempt.
//!
//! For a client session, the responses to the last 1,024 sequence numbers are retained. An older number is
//! rejected rather than executed again, because its result is unknown. For a request id, the response is
//! retained for the request window. A different request that reuses a key is rejected.

use raftsman_domain::{ClientId, Millis, Timestamp};

use crate::ReadRows;
use crate::schema::command::{Fingerprint, RequestKey};
use crate::schema::key::Key;
use crate::schema::limits::CLIENT_WINDOW;
use crate::schema::reply::{Rejection, Reply};
use crate::schema::row::{ClientRow, RequestRow, Row, SessionReplyRow, StoredReply};
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;
use crate::tables::transaction::Change;

/// The granularity with which the last use of a client session is recorded.
const LAST_USED_STEP: Millis = Millis::from_secs(60);

/// Replays the stored response if the fingerprints match, and rejects the request otherwise.
fn replay(first: StoredReply, stored_fingerprint: Fingerprint, fingerprint: Fingerprint) -> Reply {
    if stored_fingerprint == fingerprint {
        Reply::Duplicate(Box::new(first.into()))
    } else {
        Reply::Rejected(Rejection::RequestMismatch)
    }
}

impl Rows<'_> {
    /// Returns the reply for a retry with this key, if the request was applied and its response is still
    /// retained.
    ///
    /// # Errors
    /// Fails if the base store cannot be read.
    pub fn first_reply(&self, request: &RequestKey) -> Result<Option<Reply>, BaseError> {
        let (key, fingerprint) = match request {
            RequestKey::None => return Ok(None),
            RequestKey::Session { client, sequence, fingerprint } => {
                (Key::SessionReply(*client, *sequence), *fingerprint)
            }
            RequestKey::Id { id, fingerprint } => (Key::Request(id.clone()), *fingerprint),
        };
        Ok(match self.get(&key)? {
            Some(Row::SessionReply(stored)) => Some(replay(stored.reply, stored.fingerprint, fingerprint)),
            Some(Row::Request(stored)) => Some(replay(stored.reply, stored.fingerprint, fingerprint)),
            _ => None,
        })
    }
}

/// Replays the response to a duplicate request. Executes a new request and stores its response.
pub(in crate::apply) fn deduplicate(
    change: &mut Change<'_>,
    request: &RequestKey,
    execute: impl FnOnce(&mut Change<'_>) -> Result<StoredReply, BaseError>,
) -> Result<Reply, BaseError> {
    match request {
        RequestKey::None => execute(change).map(Reply::from),
        RequestKey::Session { client, sequence, fingerprint } => deduplicate_in_session(
            change,
            SessionRequest { client: *client, sequence: *sequence, fingerprint: *fingerprint },
            execute,
        ),
        RequestKey::Id { id, fingerprint } => {
            if let Some(stored) = change.request(id)? {
                return Ok(replay(stored.reply, stored.fingerprint, *fingerprint));
            }
            let response = execute(change)?;
            let row = RequestRow { at: change.now(), fingerprint: *fingerprint, reply: response.clone() };
            change.put_request(id, row)?;
            Ok(response.into())
        }
    }
}

/// Like [`deduplicate`], but a rejection does not use up a request id. A session never reuses a sequence number for a later
/// attempt, so its rejections are stored.
pub(in crate::apply) fn deduplicate_unless_rejected(
    change: &mut Change<'_>,
    request: &RequestKey,
    execute: impl FnOnce(&mut Change<'_>) -> Result<StoredReply, BaseError>,
) -> Result<Reply, BaseError> {
    if let RequestKey::Id { id, .. } = request
        && change.request(id)?.is_none()
    {
        return match execute(change)? {
            StoredReply::Rejected(rejection) => Ok(Reply::Rejected(rejection)),
            response => deduplicate(change, request, |_| Ok(response)),
        };
    }
    deduplicate(change, request, execute)
}

struct SessionRequest {
    client: ClientId,
    sequence: u64,
    fingerprint: Fingerprint,
}

fn deduplicate_in_session(
    change: &mut Change<'_>,
    request: SessionRequest,
    execute: impl FnOnce(&mut Change<'_>) -> Result<StoredReply, BaseError>,
) -> Result<Reply, BaseError> {
    let SessionRequest { client, sequence, fingerprint } = request;
    let Some(row) = change.client(client)? else {
        return Ok(Reply::Rejected(Rejection::UnknownClient(client)));
    };
    // A sequence number above the highest one seen cannot be a retry, so the lookup is skipped.
    if sequence <= row.highest_sequence
        && let Some(stored) = change.session_reply(client, sequence)?
    {
        return Ok(replay(stored.reply, stored.fingerprint, fingerprint));
    }
    if row.highest_sequence.saturating_sub(sequence) >= CLIENT_WINDOW {
        return Ok(Reply::Rejected(Rejection::RequestTooOld { client, sequence }));
    }
    let response = execute(change)?;
    change.put_session_reply(client, sequence, SessionReplyRow { fingerprint, reply: response.clone() })?;
    let highest_sequence = row.highest_sequence.max(sequence);
    slide_window(change, client, row.highest_sequence, highest_sequence)?;
    let last_used = round_to_minute(change.now());
    if highest_sequence != row.highest_sequence || last_used != row.last_used {
        change.put_client(client, ClientRow { highest_sequence, last_used })?;
    }
    Ok(response.into())
}

/// Deletes the responses that fall out of the window. It deletes at most one window, however far the sequence
/// number jumps.
fn slide_window(change: &mut Change<'_>, client: ClientId, from: u64, to: u64) -> Result<(), BaseError> {
    let first = from.saturating_add(1).saturating_sub(CLIENT_WINDOW);
    let last = to.saturating_add(1).saturating_sub(CLIENT_WINDOW).min(first.saturating_add(CLIENT_WINDOW));
    (first..last).try_for_each(|sequence| change.delete(Key::SessionReply(client, sequence)))
}

pub(in crate::apply) fn round_to_minute(at: Timestamp) -> Timestamp {
    Timestamp::from_millis(at.as_millis() / LAST_USED_STEP.get() * LAST_USED_STEP.get())
}

impl From<StoredReply> for Reply {
    fn from(response: StoredReply) -> Reply {
        match response {
            StoredReply::Submitted(results) => Reply::Submitted(results),
            StoredReply::Cancelled(response) => Reply::Cancelled(response),
            StoredReply::Terminating(execution) => Reply::Terminating(execution),
            StoredReply::Retried(run) => Reply::Retried(run),
            StoredReply::Operation(response) => Reply::Operation(response),
            StoredReply::Rejected(rejection) => Reply::Rejected(rejection),
            StoredReply::Updated(response) => Reply::Updated(response),
            StoredReply::Applied(results) => Reply::Applied(results),
            StoredReply::Pruned(results) => Reply::Pruned(results),
            StoredReply::Signalled(run) => Reply::Signalled(run),
            StoredReply::Swept(reply) => Reply::Swept(reply),
            StoredReply::JobsCancelled(results) => Reply::JobsCancelled(results),
            StoredReply::BulkSummary(_) => Reply::Rejected(Rejection::RequestMismatch),
            StoredReply::Done => Reply::Done,
            StoredReply::Changed(changed) => Reply::Changed(changed),
            StoredReply::FeedbackMoved(count) => Reply::FeedbackMoved(count),
        }
    }
}
