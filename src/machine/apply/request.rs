//! Idempotency: every retry of a request gets the response to the first attempt.
//!
//! For a client session, the responses to the last 1,024 sequence numbers are retained. An older number is
//! rejected rather than executed again, because its result is unknown. For a request id, the response is
//! retained for the request window. A different request that reuses a key is rejected.

use crate::domain::{ClientId, Millis, Timestamp};
use crate::machine::base::BaseError;
use crate::machine::change::Change;
use crate::machine::command::{Fingerprint, RequestKey};
use crate::machine::key::Key;
use crate::machine::limits::CLIENT_WINDOW;
use crate::machine::reply::{Refusal, Reply};
use crate::machine::row::{Answer, AnswerRow, ClientRow, RequestRow, Row};
use crate::machine::rows::Rows;

/// The granularity with which the last use of a client session is recorded.
const LAST_USED_STEP: Millis = Millis::from_secs(60);

/// Replays the stored response if the fingerprints match, and rejects the request otherwise.
fn again(first: Answer, asked: Fingerprint, asks: Fingerprint) -> Reply {
    if asked == asks {
        Reply::Again(Box::new(first.into()))
    } else {
        Reply::Refused(Refusal::RequestMismatch)
    }
}

impl Rows<'_> {
    /// Returns the reply for a retry with this key, if the request was applied and its response is still
    /// retained.
    ///
    /// # Errors
    /// Fails if the base store cannot be read.
    pub fn first_reply(&self, request: &RequestKey) -> Result<Option<Reply>, BaseError> {
        let (key, asks) = match request {
            RequestKey::None => return Ok(None),
            RequestKey::Session { client, sequence, asks } => (Key::Answer(*client, *sequence), *asks),
            RequestKey::Id { id, asks } => (Key::Request(id.clone()), *asks),
        };
        Ok(match self.get(&key)? {
            Some(Row::Answer(known)) => Some(again(known.answer, known.asks, asks)),
            Some(Row::Request(known)) => Some(again(known.answer, known.asks, asks)),
            _ => None,
        })
    }
}

/// Replays the response to a duplicate request. Executes a new request and stores its response.
pub(super) fn once(
    change: &mut Change<'_>,
    request: &RequestKey,
    execute: impl FnOnce(&mut Change<'_>) -> Result<Answer, BaseError>,
) -> Result<Reply, BaseError> {
    match request {
        RequestKey::None => execute(change).map(Reply::from),
        RequestKey::Session { client, sequence, asks } => {
            by_session(change, Numbered { client: *client, sequence: *sequence, asks: *asks }, execute)
        }
        RequestKey::Id { id, asks } => {
            if let Some(known) = change.request(id)? {
                return Ok(again(known.answer, known.asks, *asks));
            }
            let answer = execute(change)?;
            let row = RequestRow { at: change.now(), asks: *asks, answer: answer.clone() };
            change.put_request(id, row)?;
            Ok(answer.into())
        }
    }
}

struct Numbered {
    client: ClientId,
    sequence: u64,
    asks: Fingerprint,
}

fn by_session(
    change: &mut Change<'_>,
    request: Numbered,
    execute: impl FnOnce(&mut Change<'_>) -> Result<Answer, BaseError>,
) -> Result<Reply, BaseError> {
    let Numbered { client, sequence, asks } = request;
    let Some(row) = change.client(client)? else { return Ok(Reply::Refused(Refusal::UnknownClient(client))) };
    // A sequence number above the highest one seen cannot be a retry, so the lookup is skipped.
    if sequence <= row.high
        && let Some(known) = change.answer(client, sequence)?
    {
        return Ok(again(known.answer, known.asks, asks));
    }
    if row.high.saturating_sub(sequence) >= CLIENT_WINDOW {
        return Ok(Reply::Refused(Refusal::RequestTooOld { client, sequence }));
    }
    let answer = execute(change)?;
    change.put_answer(client, sequence, AnswerRow { asks, answer: answer.clone() })?;
    let high = row.high.max(sequence);
    forget(change, client, row.high, high)?;
    let last_used = minute(change.now());
    if high != row.high || last_used != row.last_used {
        change.put_client(client, ClientRow { high, last_used })?;
    }
    Ok(answer.into())
}

/// Deletes the responses that fall out of the window. It deletes at most one window, however far the sequence
/// number jumps.
fn forget(change: &mut Change<'_>, client: ClientId, from: u64, to: u64) -> Result<(), BaseError> {
    let first = from.saturating_add(1).saturating_sub(CLIENT_WINDOW);
    let last = to.saturating_add(1).saturating_sub(CLIENT_WINDOW).min(first.saturating_add(CLIENT_WINDOW));
    (first..last).try_for_each(|sequence| change.delete(Key::Answer(client, sequence)))
}

pub(super) fn minute(at: Timestamp) -> Timestamp {
    Timestamp::from_millis(at.as_millis() / LAST_USED_STEP.get() * LAST_USED_STEP.get())
}

impl From<Answer> for Reply {
    fn from(answer: Answer) -> Reply {
        match answer {
            Answer::Submitted(answers) => Reply::Submitted(answers),
            Answer::Cancelled(answer) => Reply::Cancelled(answer),
            Answer::Terminating(execution) => Reply::Terminating(execution),
            Answer::Retried(run) => Reply::Retried(run),
            Answer::Acted(answer) => Reply::Acted(answer),
            Answer::Refused(refusal) => Reply::Refused(refusal),
            Answer::Updated(answer) => Reply::Updated(answer),
            Answer::Done => Reply::Done,
            Answer::Switched(changed) => Reply::Switched(changed),
            Answer::FeedbackMoved(count) => Reply::FeedbackMoved(count),
        }
    }
}
